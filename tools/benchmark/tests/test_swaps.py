"""The order and the arithmetic of the swaps."""

from contextlib import ExitStack
from functools import partial
from itertools import groupby, pairwise
from pathlib import Path

import httpx
import pytest
from noctaya_bench.lab import Lab
from noctaya_bench.measures.swaps import ALONE, AT_ONCE, LATER, OTHER, OURS, alternate, ask, report


def test_the_systems_take_turns_and_each_request_is_for_the_other_model() -> None:
    def asked(system: str, model: str) -> None:
        requests.append((system, model))

    requests: list[tuple[str, str]] = []
    seconds = alternate({system: partial(asked, system) for system in (ALONE, OURS)}, rounds=2, pause=0)
    assert [system for system, _ in groupby(system for system, _ in requests)] == [ALONE, OURS] * 3
    assert all(one != other for one, other in pairwise(model for system, model in requests if system == OURS))
    assert (len(seconds[OURS, LATER]), len(seconds[OURS, AT_ONCE])) == (2, 4)


def test_what_a_system_adds_is_compared_round_by_round_and_only_ours_has_a_target(tmp_path: Path) -> None:
    with ExitStack() as stack:
        lab = Lab(tmp_path, stack, stack, True, None, "", "")
        report(lab, {(ALONE, LATER): [1, 2, 9], (OURS, LATER): [1.5, 8, 9.25], (OTHER, LATER): [2, 3, 10]})
    assert [row[-1] for row in lab.finding.rows] == ["-", "500", "1,000"]
    assert [row[1::2] for row in lab.finding.summary] == [("0.500 s", "0.7 s")]
    assert not lab.finding.missed


@pytest.mark.parametrize("status", [200, 404])
def test_an_error_is_no_swap(status: int) -> None:
    transport = httpx.MockTransport(lambda _: httpx.Response(status, json={"error": "no such model"}))
    with httpx.Client(transport=transport) as http, pytest.raises(RuntimeError, match="no such model"):
        ask(http, "http://127.0.0.1/v1/chat/completions", "chat")
