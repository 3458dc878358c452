"""What counts as a question to two models, and the arithmetic against Ollama."""

from contextlib import ExitStack
from pathlib import Path

import httpx
import pytest
from noctaya_bench.lab import Lab
from noctaya_bench.measures.swaps import EVENTS, OURS, check_starts
from noctaya_bench.measures.together import OLLAMA, ask, report


def test_questions_are_compared_round_by_round_without_the_first(tmp_path: Path) -> None:
    with ExitStack() as stack:
        lab = Lab(tmp_path, stack, stack, True, None, "", "")
        report(lab, {OURS: [(9, 9), (1, 1), (1, 2), (4, 4)], OLLAMA: [(1, 1), (2, 2), (1, 1), (5, 5)]})
    assert lab.finding.rows[0] == (OURS, "1,000", "2,000", "3,000", "8,000", "18,000")
    assert [(row[1].partition(" (")[0], row[3]) for row in lab.finding.summary] == [("0.800 x", "1 x")]


def test_an_error_is_no_vector() -> None:
    transport = httpx.MockTransport(lambda _: httpx.Response(200, json={"error": "no such model"}))
    with (
        httpx.Client(transport=transport, base_url="http://127.0.0.1") as http,
        pytest.raises(RuntimeError, match="no such model"),
    ):
        ask("Why?", http, http)


def test_a_run_with_another_number_of_starts_is_not_reported(tmp_path: Path) -> None:
    (tmp_path / EVENTS).write_text('{"event": "process_started"}\n{"event": "note"}\n' * 3)
    with ExitStack() as stack:
        lab = Lab(tmp_path, stack, stack, True, None, "", "")
        check_starts(lab, 3)
        with pytest.raises(RuntimeError, match="has started 3 engines, and not 2"):
            check_starts(lab, 2)
