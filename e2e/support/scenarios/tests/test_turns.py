"""Turns: many in company, one alone, in the order in which they asked."""

from __future__ import annotations

import subprocess
import sys
import threading
from pathlib import Path

import pytest
from noctaya_kit import WAIT_SECONDS, until
from noctaya_scenarios.turns import Turns

SECONDS = 20.0


def test_one_is_alone_when_the_others_have_ended_and_nobody_comes_in_meanwhile(tmp_path: Path) -> None:
    order: list[str] = []
    asked, leave = threading.Event(), threading.Event()

    def disturbs() -> None:
        with Turns(tmp_path) as turns:
            asked.set()
            with turns.alone():
                order.append("alone")
                leave.wait(SECONDS)
                order.append("leaves")

    def comes_later() -> None:
        with Turns(tmp_path):
            order.append("came later")

    first, second = threading.Thread(target=disturbs), threading.Thread(target=comes_later)
    with Turns(tmp_path), Turns(tmp_path):  # two in company
        first.start()
        assert asked.wait(SECONDS)
        assert order == []
    until(lambda: order == ["alone"], within=SECONDS, what="alone once both have gone")
    second.start()
    leave.set()
    for thread in (first, second):
        thread.join(SECONDS)
    assert order == ["alone", "leaves", "came later"]


def test_after_an_error_alone_it_is_in_company_again_and_then_gone(tmp_path: Path) -> None:
    with Turns(tmp_path) as turns:
        with pytest.raises(ZeroDivisionError), turns.alone():
            raise ZeroDivisionError
        with Turns(tmp_path) as another:
            assert another is not turns
    with Turns(tmp_path) as last, last.alone():
        assert last is not turns


def test_who_is_killed_alone_gives_its_turn_up(tmp_path: Path) -> None:
    script = (
        "import sys, time; from pathlib import Path; from noctaya_scenarios.turns import Turns\n"
        "with Turns(Path(sys.argv[1])) as turns, turns.alone():\n"
        "    print('alone', flush=True); time.sleep(600)"
    )
    argv = [sys.executable, "-c", script, str(tmp_path)]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "alone\n"
        process.kill()
    entered = threading.Event()

    def enters() -> None:
        with Turns(tmp_path) as turns, turns.alone():
            entered.set()

    threading.Thread(target=enters, daemon=True).start()
    assert entered.wait(SECONDS), "the lock of a dead process is still held"


def test_a_turn_alone_keeps_out_no_scenario_before_all_have_begun(tmp_path: Path) -> None:
    asked, begun, order = threading.Event(), threading.Event(), []

    def others_have_begun() -> bool:
        asked.set()
        return begun.is_set()

    def disturb() -> None:
        with Turns(tmp_path, others_have_begun) as turns, turns.alone():
            order.append("alone")

    thread = threading.Thread(target=disturb)
    thread.start()
    assert asked.wait(WAIT_SECONDS)
    with Turns(tmp_path):
        begun.set()
        order.append("in company")
    thread.join()
    assert order == ["in company", "alone"]
