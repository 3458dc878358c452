import json
import math
from contextlib import ExitStack
from pathlib import Path

import pytest
from noctaya_bench.busy import traffic
from noctaya_bench.busy.clients import BatchResult, Timing, play, run_batch
from noctaya_bench.busy.engine.profiles import Profile
from noctaya_bench.busy.engine.server import Engine
from noctaya_bench.lab import Lab
from noctaya_bench.measures.busy_models import report_throughput
from noctaya_bench.measures.replica_choice import slowed, waits_of
from noctaya_model_stub import Settings, Stub


def trace_of(folder: Path, *requests: tuple[int, int, list[int]]) -> list[traffic.Question]:
    rows = (
        {"timestamp": at, "input_length": length, "output_length": 3, "hash_ids": hashes}
        for at, length, hashes in requests
    )
    (folder / "trace.jsonl").write_text("".join(f"{json.dumps(row)}\n" for row in rows))
    return traffic.read_trace(folder / "trace.jsonl")


async def test_a_traces_chats_have_its_lengths_and_share_what_its_hashes_share(tmp_path: Path) -> None:
    questions = trace_of(tmp_path, (0, 1600, [0, 1, 2, 3]), (1, 2100, [0, 1, 2, 4, 5]), (2, 600, [0, 6]))
    first, follow_up, other = (json.loads(each.body())["messages"] for each in questions)
    assert [message["role"] for message in follow_up] == ["system", "user", "assistant", "user"]
    assert follow_up[:2] == first[:2]
    assert other[0] == first[0]
    engine = Engine(Profile(slots=4, step_ms=1), "model")
    async with await engine.listen(0) as server:
        timings = await play([server.sockets[0].getsockname()[1]], questions)
    assert all(0 < timing.wait < math.inf for timing in timings)
    counts = engine.scheduler.counts
    assert (counts.prompt_tokens, counts.cached_tokens) == (4300, 4 * traffic.BLOCK)


def test_a_trace_is_cut_and_slowed(tmp_path: Path) -> None:
    questions = trace_of(tmp_path, (9000, 1, [0]), (1000, 1, [1]), (5000, 1, [2]))
    assert [each.at for each in slowed(questions, 8)] == [0, 5]


def test_a_wrong_line_of_a_trace_is_named(tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="line 2: expected a JSON object with timestamp"):
        trace_of(tmp_path, (0, 1, [0]), (0, 1, []))


@pytest.mark.parametrize(
    ("fault", "failed"), [({}, 0), ({"failStatus": 429}, 5), ({"cutAfter": 2}, 5)], ids=str
)
async def test_only_a_complete_answer_counts(fault: dict[str, int], failed: int) -> None:
    async with Stub(Settings(family="llamacpp", slots=1, embeddings=True)) as stub:
        for name, value in fault.items():
            stub.behaviour.set(name, value)
        for answer_tokens in (4, 0):
            assert (await run_batch([stub.port], traffic.batch(5, 3, answer_tokens), 2)).failed == failed


def test_waits_leave_out_the_warm_up_are_in_simulated_time_and_endless_for_a_failure() -> None:
    timings = [Timing(10, 10 + wait, whole=wait != 3) for wait in range(6)]
    assert waits_of(timings) == [5, 10, math.inf, 20, 25]


@pytest.mark.parametrize(("seconds", "missed"), [(102, False), (104, True)])
def test_throughput_is_judged_by_noctayas_slowest_way(tmp_path: Path, seconds: int, missed: bool) -> None:
    runs = [BatchResult(each, 0) for each in (100, 100, seconds, 200)]
    with ExitStack() as stack:
        lab = Lab(tmp_path, stack, stack, True, None, "", "")
        report_throughput(lab, ["straight", "Noctaya, one", "Noctaya, two", "SMG"], {"chats": runs})
    assert lab.finding.rows[-1] == ("SMG", "0.50 x", "0")
    assert lab.finding.missed is missed
