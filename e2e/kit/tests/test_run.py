"""`./dev test`: the steps of a run and its table."""

from __future__ import annotations

import configparser
import json
from pathlib import Path

import pytest
from noctaya_kit import until
from noctaya_kit.run.__main__ import jobs_for
from noctaya_kit.run.background import Background, Job
from noctaya_kit.run.outcome import Outcome, closing_line, outcome_of, table
from noctaya_kit.run.plan import ALL, VERDICT, Step, UnknownPart, chosen

ROOT = Path(__file__).parents[3]


@pytest.fixture
def tox() -> configparser.ConfigParser:
    parser = configparser.ConfigParser(interpolation=None)
    parser.read(ROOT / "tox.ini")
    return parser


def test_everything_is_what_tox_lists(tox: configparser.ConfigParser) -> None:
    listed = {name.strip() for name in tox["tox"]["env_list"].split(",")}
    assert {step.name for step in ALL} == listed


def test_the_variables_by_which_pytest_is_told_to_count_pass_through_tox(
    tox: configparser.ConfigParser,
) -> None:
    assert {"NOCTAYA_*", "PYTEST_ADDOPTS"} <= {*tox["testenv"]["pass_env"].split()}


def test_the_quick_verdict_is_part_of_everything() -> None:
    assert {step.name for step in VERDICT} < {step.name for step in ALL}


def test_a_part_is_chosen_by_its_name() -> None:
    assert [step.name for step in chosen(["cluster", "api"], everything=False)] == ["e2e", "api"]
    with pytest.raises(UnknownPart, match="there is no part clutser; there are check, "):
        chosen(["clutser"], everything=False)


def test_what_mostly_waits_runs_beside_the_others_after_what_it_needs() -> None:
    beside = [step for step in ALL if step.beside]
    assert [job.name for job in jobs_for(ALL, beside)] == [
        "KEDA",
        "the cluster's programs",
        "images",
        "e2e",
    ]


def test_jobs_run_one_after_the_other_and_their_output_is_kept(tmp_path: Path) -> None:
    background = Background(
        [Job("first", ("-c", "print('one'); raise SystemExit(3)")), Job("second", ("-c", "print('two')"))],
        tmp_path,
    )
    background.wait("second")
    background.stop()
    assert (background.ended["first"].code, background.output("first")) == (3, "one\n")
    assert (background.ended["second"].code, background.output("second")) == (0, "two\n")


def test_a_job_that_is_stopped_ends_and_none_comes_after_it(tmp_path: Path) -> None:
    wait = "import time; print('begun'); time.sleep(600)"
    background = Background([Job("long", ("-c", wait)), Job("next", ("-c", ""))], tmp_path)
    until(lambda: background.output("long"), what="the job has begun")
    background.stop()
    assert background.ended["long"].code != 0
    assert not background.through("next")


def test_the_table_says_what_failed_why_tests_were_left_out_and_how_to_repeat(tmp_path: Path) -> None:
    record = tmp_path / "gateway.json"
    failed = ["a/test_x.py::test_one[2]", "a/test_x.py::test_two"]
    record.write_text(json.dumps({"passed": 3, "failed": failed, "skipped": ["needs Go"] * 2}) + "\n")
    outcomes = [
        outcome_of(Step("check"), 0, 5.0, tmp_path / "none.json"),
        outcome_of(Step("gateway", ("-m", "not slow")), 1, 61.0, record),
    ]
    assert table(outcomes, 66.0).splitlines() == [
        "  check              passed   0:05 min",
        "  gateway            FAILED   1:01 min  3 tests",
        "    a/test_x.py::test_one[2]",
        "    a/test_x.py::test_two",
        "    again: ./dev gateway -k 'test_one or test_two'",
        "    left out: 2 × needs Go",
        "  total                       1:06 min",
    ]
    assert closing_line(outcomes) == "3 passed, 2 failed, 2 skipped"


def test_a_step_that_failed_without_a_test_counts_and_is_repeated_whole() -> None:
    outcome = Outcome(Step("gateway", ("-m", "not slow")), ok=False, seconds=1.0)
    assert closing_line([outcome]) == "0 passed, 1 failed, 0 skipped"
    assert "again: ./dev gateway -m 'not slow'" in table([outcome], 1.0)
