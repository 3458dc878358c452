from collections.abc import Iterator
from contextlib import ExitStack
from os.path import commonprefix
from pathlib import Path

import pytest
from noctaya_bench.__main__ import parse_arguments
from noctaya_bench.lab import Lab
from noctaya_bench.measures import agent_sessions, long_conversation
from noctaya_bench.measures.agent_sessions import VARIANTS, Cost
from noctaya_bench.measures.long_conversation import PLAIN, SAVING, Return
from noctaya_bench.measures.together import OLLAMA
from noctaya_bench.sessions import COLUMNS, Turn, cost_of_sleeping, first_sessions, read_sessions, requests_of

HEAD = ",".join(COLUMNS) + "\n"


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[Lab]:
    with ExitStack() as stack:
        yield Lab(tmp_path, stack, stack, quick=True, another=None, python="", baseline="")


@pytest.fixture
def trace(tmp_path: Path) -> Path:
    rows = ["a,0,100,100,0,9", "a,400,1,200,100,9", "b,900,1,100,0,9", "b,1202,1,100,100,9", "c,0,1,100,0,9"]
    (tmp_path / "trace.csv").write_text(HEAD + "\n".join(rows))
    return tmp_path / "trace.csv"


def test_a_pause_begins_at_the_end_of_the_sessions_last_answer(trace: Path) -> None:
    sessions = read_sessions(trace)
    pauses = [[turn.after_pause for turn in session] for session in sessions]
    assert pauses == [[False, False], [False, True], [False]]
    assert cost_of_sleeping(sessions) == 2


def test_sessions_are_taken_in_order_until_they_have_enough_pauses(trace: Path) -> None:
    sessions = read_sessions(trace)
    assert first_sessions(sessions, pauses=1) == sessions[:2]
    assert first_sessions(sessions, pauses=2) == sessions


def test_only_the_replay_gets_a_trace_of_sessions(trace: Path) -> None:
    assert {"A1", "B4", "S9"} & {*parse_arguments(["all", f"--trace={trace}"]).only} == {"A1"}
    assert parse_arguments(["agents"]).only == ["A2"]


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("second,chat\n0,1", "with the columns session, "),
        (HEAD + "a,0,1", "line 2: expected numbers"),
        (HEAD + "a,0,1,10,11,1", "line 2: same_tokens must be"),
        (HEAD + "a,0,1,10,0,1", "no session has a pause"),
    ],
)
def test_a_wrong_trace_is_refused(trace: Path, text: str, reason: str) -> None:
    trace.write_text(text)
    with pytest.raises(ValueError, match=reason):
        read_sessions(trace)


def test_prompts_overlap_as_recorded_and_a_side_request_follows_the_fifth() -> None:
    counts = [(1600, 0), (4800, 0), (3200, 1600), (2400, 800), (4000, 3200), (4160, 4000)]
    session = [Turn(prompt, same, 32, after_pause=False) for prompt, same in counts]
    prompts = [request.prompt for request in requests_of([session, session[:1]])]
    assert list(map(len, prompts)) == [100, 300, 200, 150, 250, 40, 260, 100]
    shared = [len(commonprefix([prompts[6], each])) for each in prompts]  # noqa: RUF071  not paths
    assert shared == [100, 0, 200, 50, 250, 0, 260, 0]


def test_sessions_are_compared_with_a_model_that_neither_sleeps_nor_saves(lab: Lab) -> None:
    costs = [Cost(100, 10, 5), Cost(90, 11, 6), Cost(250, 30, 20), Cost(125, 20, 9)]
    agent_sessions.report(lab, dict(zip(VARIANTS, costs, strict=True)))
    assert [row[1] for row in lab.finding.summary] == ["1.25 x", "1.10 x (CPU 1.20 x)"]
    assert lab.finding.missed


def test_the_median_first_token_is_compared_with_both_other_systems(lab: Lab) -> None:
    ours = [Return(seconds, 1.0, 7000, 1.0) for seconds in (9.0, 1.0, 2.0)]
    others = {PLAIN: [Return(40.0, 10.0, 7000, 1.0)], OLLAMA: [Return(10.0, 4.0, 7000, 1.0)]}
    long_conversation.report(lab, {SAVING: ours, **others})
    results = [row[1] for row in lab.finding.summary]
    assert results == ["0.050 x (2.00 s; CPU 0.100 x)", "0.200 x (2.00 s; CPU 0.250 x)"]
    assert not lab.finding.missed
