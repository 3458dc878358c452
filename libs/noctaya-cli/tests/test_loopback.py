"""A local engine listens on loopback, whatever its manifest says; one that does not is reported."""

import ipaddress
import socket
import struct
import sys
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import httpx
import pytest
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_cli.local.plan import planning
from noctaya_cli.local.plan.planning import Provisions, plan_service
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.replicas import listeners
from noctaya_cli.local.replicas.replica import ReplicaPhase
from noctaya_cli.shipped import shipped
from noctaya_core.manifests.loading import load_manifests

from .running import Run, ask

pytestmark = pytest.mark.usefixtures("any_program")
ANY = "0.0.0.0"
linux_only = pytest.mark.skipif(sys.platform != "linux", reason="reads /proc/net")


@pytest.fixture
def any_program(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(planning, "check_program", lambda *_: None)


def runtime(family: str | None, *words: str, **env: str) -> InferenceRuntime:
    variables = [{"name": name, "value": value} for name, value in env.items()]
    container = {
        "image": "example/model",
        "command": words[:1],
        "args": words[1:],
        "env": variables,
        "port": {},
    }
    spec = {"vendor": "cpu", "container": container} | ({"family": family} if family else {})
    return InferenceRuntime.model_validate({"metadata": {"name": "engine"}, "spec": spec})


def plan(engine: InferenceRuntime, *, expose: bool = False, **spec: Any) -> ServicePlan:
    whole = {"model": {"source": {"uri": "hf://org/m"}}, "runtime": {"name": engine.name}} | spec
    service = LLMService.model_validate({"metadata": {"name": "tiny"}, "spec": whole})
    return plan_service(service, engine, Provisions(expose_engines=expose))


def line(planned: ServicePlan) -> str:
    return " ".join(planned.container.command_line(port=1234))


def unsure(planned: ServicePlan) -> bool:
    return any("can't tell this engine to listen on 127.0.0.1" in note for note in map(str, planned.notes))


@pytest.mark.parametrize(
    ("family", "given", "wanted"),
    [
        ("vllm", "vllm serve m --host 0.0.0.0", "vllm serve m --host 127.0.0.1"),
        ("vllm", "vllm serve m --host=:: --port 1", "vllm serve m --host=127.0.0.1 --port 1"),
        ("vllm", "vllm serve m --host $(POD_IP)", "vllm serve m --host 127.0.0.1"),
        ("vllm", "./start --config c.yaml", "./start --config c.yaml --host 127.0.0.1"),
        (None, "vllm serve m", "vllm serve m --host 127.0.0.1"),
        (None, "python -m vllm.entrypoints.x", "python -m vllm.entrypoints.x --host 127.0.0.1"),
        ("vllm", "bash start.sh -c 4", "bash start.sh -c 4 --host 127.0.0.1"),
        ("sglang", "sglang serve", "sglang serve --host 127.0.0.1"),
        ("llamacpp", "llama-server -c 4096 --host 0.0.0.0", "llama-server -c 4096 --host 127.0.0.1"),
        ("tgi", "launcher --hostname localhost", "launcher --hostname 127.0.0.1"),
        ("tei", "router --hostname=0.0.0.0", "router --hostname=127.0.0.1"),
        ("ollama", "env OLLAMA_HOST=0.0.0.0 ollama serve", "env OLLAMA_HOST=127.0.0.1:1234 ollama serve"),
    ],
)
def test_the_flag_is_rewritten_or_added(family: str | None, given: str, wanted: str) -> None:
    engine = runtime(family, *given.split())
    assert (line(plan(engine)), unsure(plan(engine))) == (wanted, False)
    assert line(plan(engine, expose=True)) == given


@pytest.mark.parametrize(
    ("family", "script"),
    [
        ("vllm", 'cd /; exec vllm serve m --host <"$HOST"|127.0.0.1> --port $PORT'),
        ("vllm", "vllm serve m \\\n  --host \\\n  <0.0.0.0|127.0.0.1>\\\n  --port $PORT"),
        ("vllm", "psql --host $DB && vllm serve m <|--host 127.0.0.1 >--port $PORT > log"),
        ("vllm", "fetch --port 1; python -m vllm.entrypoints.x <|--host 127.0.0.1 >--port=$PORT"),
        ("sglang", '"$PYTHON" start.py --host=<${HOST:-0.0.0.0}|127.0.0.1>; echo done'),
        ("llamacpp", "(llama-server --host <'0.0.0.0'|127.0.0.1>) & wait"),
        ("llamacpp", "export LLAMA_ARG_HOST=<0.0.0.0|127.0.0.1>; llama-server"),
        ("tei", "HOSTNAME=<$(hostname -i)|127.0.0.1> text-embeddings-router"),
        ("ollama", "OLLAMA_HOST=127.0.0.1:11435 import; OLLAMA_HOST=<0.0.0.0|127.0.0.1>:$PORT ollama serve"),
        ("ollama", 'OLLAMA_HOST="<|127.0.0.1>:$PORT" ollama serve'),
        ("ollama", "OLLAMA_HOST=http://<[::]|127.0.0.1>:$PORT ollama serve"),
    ],
)
def test_a_script_changes_only_at_the_engines_address(family: str, script: str) -> None:
    """`<before|after>` marks the change."""
    head, _, rest = script.partition("<")
    change, _, tail = rest.partition(">")
    before, after = (head + part + tail for part in change.split("|"))
    planned = plan(runtime(family, "/bin/bash", "-euo", "pipefail", "-c", before))
    assert (planned.container.arguments[-1], unsure(planned)) == (after, False)


def test_a_script_that_passes_its_arguments_on_gets_the_flag_among_them() -> None:
    planned = plan(runtime("vllm", "sh", "-c", 'exec vllm serve "$@"', "--", "m"))
    assert line(planned) == 'sh -c exec vllm serve "$@" -- m --host 127.0.0.1'


def test_a_services_own_arguments_are_rewritten_too() -> None:
    planned = plan(runtime("vllm", "vllm"), runtime={"name": "engine", "argsOverride": ["--host", ANY]})
    assert line(planned) == "vllm --host 127.0.0.1"
    assert any("--expose-engines" in note for note in map(str, planned.notes))


@pytest.mark.parametrize(
    ("family", "name", "wanted"),
    [
        ("llamacpp", "LLAMA_ARG_HOST", "127.0.0.1"),
        ("tgi", "HOSTNAME", "127.0.0.1"),
        ("tei", "HOSTNAME", "127.0.0.1"),
        ("ollama", "OLLAMA_HOST", "127.0.0.1:1234"),
    ],
)
def test_the_variable_wins_over_manifest_template_and_shell(family: str, name: str, wanted: str) -> None:
    template = {"spec": {"containers": [{"name": "serving", "env": [{"name": name, "value": ANY}]}]}}
    for planned in (
        plan(runtime(family, "engine")),
        plan(runtime(family, "engine", **{name: ANY})),
        plan(runtime(family, "engine"), podTemplate=template),
    ):
        assert planned.container.process_environment(port=1234, base={name: ANY})[name] == wanted
        assert (line(planned), unsure(planned)) == ("engine", False)


@pytest.mark.parametrize(
    ("family", "words"),
    [
        ("custom", ("serve", "--host", ANY)),
        ("custom", ("serve",)),
        (None, ("serve",)),
        ("vllm", ("sh", "-c", "./start.sh --port $PORT")),
        ("llamacpp", ("sh", "-c", "$SERVER --host $ADDRESS")),
    ],
)
def test_what_can_not_be_rewritten_stays_and_gets_a_note(family: str | None, words: tuple[str, ...]) -> None:
    planned = plan(runtime(family, *words))
    assert (line(planned), unsure(planned)) == (" ".join(words), True)


def test_an_unknown_engine_that_names_loopback_gets_no_note() -> None:
    assert not unsure(plan(runtime("custom", "serve", "--bind", "127.0.0.1:$(PORT)")))


@pytest.mark.parametrize("family", ["llamacpp", "ollama", "sglang", "tei", "tgi", "vllm"])
def test_no_example_engine_listens_on_all_interfaces(family: str) -> None:
    (example,) = load_manifests([Path(shipped(f"examples/engines/{family}/runtime.yaml"))]).runtimes
    container = example.spec.container
    container = container.model_copy(update={"command": container.command or ["engine"]})
    planned = plan(
        example.model_copy(update={"spec": example.spec.model_copy(update={"container": container})})
    )
    text = f"{line(planned)} {planned.container.environment}"
    assert (ANY in text, "127.0.0.1" in text, unsure(planned)) == (False, True, False)


@linux_only
def test_the_kernels_table_is_read() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()):
        assert listeners.listening_addresses(server.getsockname()[1]) == [ipaddress.ip_address("127.0.0.1")]


def table(file: Path, *hosts: str, port: int) -> Path:
    """A socket table in the kernel's format."""
    rows = ["  sl  local_address rem_address   st tx_queue rx_queue"]
    for host in hosts:
        words = "".join(
            f"{word:08X}" for (word,) in struct.iter_unpack("=I", ipaddress.ip_address(host).packed)
        )
        rows.append(f"   0: {words}:{port:04X} 00000000:0000 0A 00000000:00000000")
    file.write_text("\n".join(rows) + "\n")
    return file


@pytest.mark.parametrize(
    ("hosts", "shown"),
    [
        ((ANY, "::"), "0.0.0.0:1234 and [::]:1234"),
        (("192.0.2.7",), "192.0.2.7:1234"),
        (("::1", "::ffff:127.0.0.1"), ""),
    ],
)
async def test_an_engine_beyond_loopback_is_reported_once_it_is_ready(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, hosts: tuple[str, ...], shown: str
) -> None:
    monkeypatch.setattr(
        listeners, "TABLES", (table(tmp_path / "tcp", *hosts, port=1234), tmp_path / "absent")
    )
    warnings: list[str] = []
    check = listeners.ListenerCheck(warnings.append)
    replica: Any = SimpleNamespace(name="tiny-0", port=1234, phase=ReplicaPhase.LOADING)
    await check.look([replica])
    assert warnings == []
    replica.phase = ReplicaPhase.READY
    await check.look([replica])
    await check.look([replica])
    assert [text.partition(": other")[0] for text in warnings] == (
        [f"tiny-0 listens on {shown}"] if shown else []
    )


@pytest.mark.slow
@linux_only
async def test_a_run_moves_its_engine_and_keeps_every_other_listener_on_loopback(
    run: Run, client: httpx.AsyncClient
) -> None:
    run.add("one", "--host", "127.0.0.2", idle="300s")  # stands for any address but the one that is wanted
    run.manifests = run.manifests.replace("family: custom", "family: llamacpp")
    (url,) = await run.start("--operations-port", "0")
    assert (await ask(client, url)).status_code == 200
    sockets = [each for process in run.below() for each in process.net_connections("tcp")]
    assert [each.laddr.ip.removeprefix("::ffff:") for each in sockets if each.status == "LISTEN"] == [
        "127.0.0.1"
    ] * 4


@pytest.mark.parametrize(
    ("given", "wanted"),
    [
        ("-p $(PORT):8000", "-p 127.0.0.1:1234:8000 image --host 0.0.0.0 --port 8000"),
        (
            "--publish=0.0.0.0:$(PORT):$(PORT)",
            "--publish=127.0.0.1:1234:1234 image --host 0.0.0.0 --port 1234",
        ),
        ("--network host", "--network host image --host 127.0.0.1 --port 1234"),
    ],
)
def test_a_container_is_reached_on_loopback(given: str, wanted: str) -> None:
    words = f"docker run {given} image --host 0.0.0.0 --port 8000".split()
    assert line(plan(runtime("llamacpp", *words))).startswith(f"docker run {wanted}")


def test_a_container_that_cannot_be_reached_or_killed_gets_advice() -> None:
    notes = str(plan(runtime("llamacpp", "sh", "-c", "podman run -p 8000:8000 image")).notes)
    assert "write -p $(PORT):8000" in notes
    assert "make docker or podman itself the command" in notes


@pytest.mark.parametrize(
    ("more", "is_open"),
    [("", False), ("-p 127.0.0.1:80:80", False), ("-p 80:80", True), ("-P", True), ("-p [::]:80:80", True)],
)
def test_a_containers_open_port_gets_a_note(more: str, is_open: bool) -> None:
    words = f"docker run -p $(PORT):8000 {more} image".split()
    assert ("without an API key" in str(plan(runtime("llamacpp", *words)).notes)) == is_open
