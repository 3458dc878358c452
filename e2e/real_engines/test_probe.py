"""The gateway's test request never fails a real engine that works, whatever its model is for."""

import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from pathlib import Path

import httpx
import pytest
from noctaya_api.gateway_services import parse_service_list
from noctaya_api.messages.probe import FILE_SUFFIX, Finding, Mode, Outcome, ProbeNotice, Replica
from noctaya_api.v1alpha1.task import Task
from noctaya_engine_contract.one_command import environment_of
from noctaya_kit import Child, free_ports, until
from noctaya_small_models.catalogue import (
    EMBEDDER,
    GGML,
    GGUF,
    MAIN,
    MODELS,
    RERANKER,
    TRANSCRIBER,
    ensure_model,
)
from noctaya_small_models.random_models import write_shallow_model

pytestmark = pytest.mark.xdist_group("others")

HOST = "127.0.0.1"
KEY = "the-key-of-the-engine"


class Bench:
    """A gateway with the engine's key, and a port for one engine."""

    def __init__(self, home: Path, stack: ExitStack) -> None:
        self.home = home
        self._stack = stack
        self.port, own, scaler = free_ports(3)
        (home / "key").write_text(KEY)
        env = {
            "NOCTAYA_BACKEND_URL": f"http://{HOST}:{self.port}",
            "NOCTAYA_LISTEN_ADDR": f"{HOST}:{own}",
            "NOCTAYA_SCALER_LISTEN_ADDR": f"{HOST}:{scaler}",
            "NOCTAYA_RUNNING_REPLICAS_FILE": str(home / "running"),
            "NOCTAYA_ENGINE_API_KEY_FILE": str(home / "key"),
        }
        self.http = stack.enter_context(
            httpx.Client(base_url=f"http://{HOST}:{own}", timeout=60, trust_env=False)
        )
        self._gateway = self._start([Path(sys.executable).with_name("noctaya-gateway")], env)

    def run(self, program: str, *words: str | Path, **env: str) -> Child:
        return self._start([self.home / "bin" / program, *words], environment_of(self.home, program) | env)

    def llama_server(self, model: Path, *flags: str) -> Child:
        return self.run("llama-server", "-m", model, "--port", str(self.port), "-c", "512", *flags)

    def probe(self, task: Task | None, *baseline: str) -> Finding:
        """Have the engine probed. The notice calls it ready, so the first tries meet one that still loads."""
        replica = Replica(id="pod", host=HOST, port=self.port, ready=True)
        notice = ProbeNotice(
            id=str(task), mode=Mode.PROVE, model="model", task=task, baseline=baseline, replicas=(replica,)
        )
        (self.home / "next").write_text(notice.text())
        (self.home / "next").replace(self.home / f"running{FILE_SUFFIX}")
        self._gateway.await_ready(lambda: self.http.get("/healthz"))
        return until(self._finding, seen=self._gateway.output)

    def _finding(self) -> Finding | None:
        report = parse_service_list(self.http.get("/noctaya/services").content).services[0].probe
        assert report is not None
        finding = report.findings["pod"]
        return None if finding.outcome is Outcome.PENDING else finding

    def _start(self, command: list[str | Path], env: Mapping[str, str | None]) -> Child:
        name = Path(command[0]).name
        child = Child(name, command, log=self.home / f"{name}.log", env=env)
        self._stack.callback(child.stop, grace=1)
        return child


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    with ExitStack() as stack:
        yield Bench(tmp_path, stack)


@pytest.mark.parametrize(
    ("model", "flag", "task"),
    [
        pytest.param(MODELS[MAIN], "--jinja", Task.GENERATE, marks=pytest.mark.release),
        (EMBEDDER, "--embeddings", Task.EMBED),
        pytest.param(RERANKER, "--reranking", Task.RERANK, marks=pytest.mark.release),
    ],
)
def test_llama_server_answers_whether_or_not_the_task_is_known(
    bench: Bench, model: str, flag: str, task: Task
) -> None:
    engine = bench.llama_server(ensure_model(model) / GGUF, flag, "--api-key", KEY)
    assert bench.probe(task).outcome is Outcome.ANSWERED
    assert bench.probe(None).outcome is Outcome.ANSWERED
    engine.check_running()


@pytest.mark.release
def test_a_model_without_a_chat_template_answers_and_a_route_that_is_off_refuses(bench: Bench) -> None:
    write_shallow_model(bench.home / "base.gguf")
    bench.llama_server(bench.home / "base.gguf")
    assert bench.probe(Task.GENERATE).outcome is Outcome.ANSWERED
    assert bench.probe(Task.EMBED) == Finding(outcome=Outcome.REFUSED, status=501)


@pytest.mark.release
def test_an_engine_with_a_key_that_the_gateway_lacks_refuses(bench: Bench) -> None:
    bench.llama_server(ensure_model(EMBEDDER) / GGUF, "--embeddings", "--api-key", "another")
    assert bench.probe(None) == Finding(outcome=Outcome.REFUSED, status=401)


@pytest.mark.release
def test_an_embedder_without_pooling_fails_against_its_predecessor(bench: Bench) -> None:
    bench.llama_server(ensure_model(EMBEDDER) / GGUF, "--embeddings", "--pooling", "none")
    assert bench.probe(Task.EMBED, "/v1/embeddings").missed == "/v1/embeddings"


@pytest.mark.release
def test_whisper_answers(bench: Bench) -> None:
    flags = f"--port {bench.port} --inference-path /v1/audio/transcriptions --threads 1 --audio-ctx 256"
    bench.run("whisper-server", "-m", ensure_model(TRANSCRIBER) / GGML, *flags.split(), OMP_NUM_THREADS="1")
    assert bench.probe(None).outcome is Outcome.ANSWERED


@pytest.mark.release
@pytest.mark.parametrize(("load_timeout", "outcome"), [("5m", Outcome.ANSWERED), ("1ms", Outcome.FAILED)])
def test_a_healthy_ollama_fails_only_if_it_cannot_load(
    bench: Bench, load_timeout: str, outcome: Outcome
) -> None:
    address = f"{HOST}:{bench.port}"
    server = bench.run(
        "ollama", "serve", OLLAMA_HOST=address, OLLAMA_LOAD_TIMEOUT=load_timeout, OLLAMA_NO_CLOUD="1"
    )
    server.await_ready(lambda: bench.http.get(f"http://{address}/"))
    (bench.home / "Modelfile").write_text(f"FROM {ensure_model(MODELS[MAIN]) / GGUF}\n")
    assert (
        bench.run("ollama", "create", "model", "-f", bench.home / "Modelfile", OLLAMA_HOST=address).wait(120)
        == 0
    )
    assert bench.probe(None).outcome is outcome
