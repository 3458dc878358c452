"""Real engines that pass their health checks and stop answering come back without a person."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import psutil
import pytest
from noctaya_engine_contract.families import VLLM
from noctaya_engine_contract.going_bad import ENGINE_KEY, FALLBACK, HASTY_CLIENTS, MODEL, faulty_run
from noctaya_engine_contract.one_command import QUESTION, ask
from noctaya_engine_contract.patient_clients import ANSWERED, INTERRUPTED, patient_stream
from noctaya_engine_contract.run import Run
from noctaya_kit import until
from noctaya_small_models.catalogue import MAIN
from noctaya_small_models.random_models import write_shallow_model

pytestmark = [pytest.mark.xdist_group("others"), pytest.mark.timeout(900)]


def test_a_llama_server_that_gives_only_errors_is_replaced(tmp_path: Path) -> None:
    with faulty_run(tmp_path) as run:
        run.faults.fail()
        run.ask_until(MODEL, every=0.5)
        assert [each["reason"] for each in run.events("engine_replaced")] == ["RequestsFailing"]
        page = run.wait_for_output("because it answered a test request with status 500", "explain", MODEL)
        assert "Compute error" in page
        run.wait_for_output("Compute error", "logs", MODEL, "--failed")


@pytest.mark.parametrize(
    "has_hasty_clients", [True, pytest.param(False, marks=pytest.mark.release)], ids=["hasty", "only streams"]
)
def test_a_hung_llama_server_is_replaced_under_a_stream_that_stays(
    tmp_path: Path, has_hasty_clients: bool
) -> None:
    stall_seconds = 20 if has_hasty_clients else 60
    with faulty_run(tmp_path, stall_seconds=stall_seconds, settings={"concurrency": 1}) as run:
        url = str(run.client.base_url)
        run.faults.hang()
        with patient_stream(url) as first:
            run.await_running()
            if has_hasty_clients:
                run.raise_suspicion()
            until(run.was_closed, within=400, every=1)
            with patient_stream(url) as second:
                assert first.result() in INTERRUPTED
                assert second.result() == ANSWERED
        assert [each["reason"] for each in run.events("engine_replaced")] == ["EngineSilent"]


@pytest.mark.release
@pytest.mark.parametrize(
    ("program", "slots", "flags"),
    [
        ("llama-server", 1, []),
        ("llama-server", 4, []),
        ("llama-server", 1, ["--no-slots"]),
        ("llama-server", 1, ["--api-key", ENGINE_KEY]),
        ("oldest-llama-server", 1, ["--slots"]),
    ],
    ids=["one slot", "four slots", "no slots", "own key", "oldest"],
)
def test_a_llama_server_in_a_long_prompt_is_left_alone(
    tmp_path: Path, program: str, slots: int, flags: list[str]
) -> None:
    """The prompt has over 30 batches, and takes seven times `stallTimeout`. In slot 0 it starves others."""
    weights = tmp_path / "model.gguf"
    write_shallow_model(weights)
    arguments = ["--batch-size", "64", "--parallel", str(slots), *flags]
    settings = {"source": str(weights), "context": 4096, "concurrency": slots, "args": arguments}
    with faulty_run(tmp_path, stall_seconds=25, program=program, settings=settings) as run:
        run.faults.slow_down(5)
        with patient_stream(str(run.client.base_url), "a" * 2150, key=ENGINE_KEY, id_slot=0) as long:
            run.await_running()
            for _ in range(1 if slots == 1 else 3):  # a wait in line doesn't count once a slot ends it
                run.raise_suspicion()
            assert long.result() == ANSWERED
        assert run.was_closed() or ENGINE_KEY in flags, "only a refused probe ends the suspicion at once"
        assert len(run.events("process_started")) == 1
        assert not run.events("engine_replaced")


@pytest.mark.release
def test_the_fallback_answers_until_a_stuck_llama_server_is_replaced(tmp_path: Path) -> None:
    with faulty_run(tmp_path, stall_seconds=40, has_fallback=True) as run:
        stuck = psutil.Process(run.events("process_started")[0]["pid"])
        run.faults.hang()
        run.ask_until(FALLBACK, every=1)
        assert "requests go to its fallback" in run.wait_for_output("EngineSilent", "explain", MODEL)
        run.ask_until(MODEL, every=2)
        assert [each["reason"] for each in run.events("engine_replaced")] == ["EngineSilent"]
        assert not stuck.is_running()


@pytest.mark.release
def test_a_llama_server_that_is_too_slow_for_its_clients_is_left_alone(tmp_path: Path) -> None:
    def is_closed() -> bool:
        assert not run.who_answers()
        return run.was_closed()

    with faulty_run(tmp_path) as run:
        run.faults.slow_down(70)  # the first test request waits for a minute
        until(is_closed, within=400)
        until(lambda: run.events("phase")[-1]["phase"] == "Ready", within=400, every=1)
        run.faults.heal()
        assert "Paris" in ask(run.client, MODEL)
        assert len(run.events("process_started")) == 1


@pytest.mark.release
@pytest.mark.parametrize("has_liveness", [True, False])
def test_a_vllm_with_a_suspended_core_is_replaced(tmp_path: Path, has_liveness: bool) -> None:
    """With any liveness probe, the run sees the suspension. Without one, only the test request shows it."""
    body = {"model": MAIN, "messages": QUESTION, "max_tokens": 1}

    def is_replaced() -> bool:
        with ThreadPoolExecutor(HASTY_CLIENTS) as pool:
            for _ in range(HASTY_CLIENTS):
                pool.submit(run.http.post, "/v1/chat/completions", json=body, timeout=10)
        return not core.is_running()

    with closing(Run(VLLM, tmp_path, stub_neighbour=True)) as run:
        runtime, service, *_ = run.manifests
        service["spec"]["endpoint"]["stallTimeout"] = "20s"
        health = runtime["spec"]["health"]
        health["liveness"]["httpGet"]["path"] = "/health"
        if not has_liveness:
            del health["liveness"]
        run.start()
        assert "choices" in run.http.post("/v1/chat/completions", json=body).json()

        processes = psutil.Process(run.engine_pid(MAIN)).children(recursive=True)
        (core,) = (each for each in processes if "EngineCor" in each.name())
        core.suspend()
        assert run.http.get(f"{run.engine_url(MAIN)}/health").is_success
        until(is_replaced, within=400)
        assert "choices" in run.http.post("/v1/chat/completions", json=body).json()
        assert len(run.events("process_started", MAIN)) == 2
        assert has_liveness or run.events("engine_replaced", MAIN)
