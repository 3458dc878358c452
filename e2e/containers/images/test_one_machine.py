"""The command's image on a base with real llama-server, run with the settings of compose.yaml."""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import pytest
from noctaya_api.duration import parse_duration
from noctaya_cli.local.start.units import STOP_SECONDS
from noctaya_engine.catalogue import ROOT
from noctaya_engine.debian import ensure_debian_image
from noctaya_engine.engine import Engine, limits, opened
from noctaya_engine.package_index import machine_settings
from noctaya_engine_contract.one_command import QUESTION
from noctaya_kit import Unavailable, until
from noctaya_parts import ensure
from noctaya_small_models.catalogue import GGUF, MAIN, MODELS, ensure_model

from .trials import START_SECONDS

BASE: Final = "localhost/noctaya-test-engine"
IMAGE: Final = "localhost/noctaya-test-run"
LIKE_LLAMA_CPP: Final = """
FROM {debian}
COPY llama-server /app/
RUN mv /usr/lib/*/libgomp.so* /app/ && ldconfig
ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin LLAMA_ARG_HOST=0.0.0.0 LLAMA_ARG_PORT=8080
WORKDIR /app
HEALTHCHECK CMD curl --fail http://localhost:8080/health
ENTRYPOINT ["/app/llama-server"]
"""
"""The layout of llama.cpp's images. Our build has no libraries of its own, so libgomp takes their place."""
MODELS_FILE: Final = "models:\n  chat: {source: /model.gguf, env: {LLAMA_ARG_LOG_VERBOSITY: 4}}\n"
Services = dict[str, Any]


@dataclass(frozen=True)
class Served:
    """A container without a network, which is asked from within."""

    engine: Engine
    name: str
    url: str
    config: Path

    def run(self, *command: str) -> str:
        return self.engine("exec", self.name, *command)

    def inspect(self, field: str) -> Any:
        return json.loads(self.engine("inspect", f"--format={{{{json .{field}}}}}", self.name))

    def start(self) -> None:
        self.engine("start", self.name)
        _, *check = self.inspect("Config.Healthcheck.Test")

        def is_healthy() -> bool:
            assert self.inspect("State.Running")
            return subprocess.call([*self.engine.command, "exec", self.name, *check]) == 0

        until(is_healthy, within=START_SECONDS, every=1)

    def request(self, key: str = "none", **fields: object) -> list[str]:
        """Return a command that asks for an answer with the headers of Open WebUI's server."""
        body = {"model": "chat", "messages": QUESTION, "max_tokens": 12, "temperature": 0} | fields
        headers = ["-A", "Python/3.11 aiohttp/3.12", "-H", f"Authorization: Bearer {key}"]
        url = f"{self.url}/chat/completions"
        return ["curl", "-sSN", "--noproxy", "*", *headers, "--json", json.dumps(body), url]

    def ask(self, key: str = "none", model: str = "chat") -> str:
        return self.run(*self.request(key, model=model))

    def has_engine(self) -> bool:
        return "llama-server" in self.run("sh", "-c", "cat /proc/[0-9]*/comm || true")


@pytest.fixture(scope="module")
def services() -> Services:
    """Read compose.yaml with Docker Compose."""
    program = ensure("docker-compose")["docker-compose"]
    files = [f"--file={ROOT}/container/compose.yaml", "--env-file=/dev/null"]
    printed = subprocess.check_output([program, *files, "config", "--format=json"], env={})
    return dict(json.loads(printed)["services"])


@pytest.fixture(scope="module")
def bare_engine(bare_engine: Engine) -> Iterator[Engine]:
    """Root's podman, also where the other tests use Docker. Only it makes a base without a registry."""
    if os.geteuid() != 0:
        raise Unavailable("needs root, to make a base image from Debian's packages")
    with nullcontext(bare_engine) if bare_engine.enter else opened(program="podman", report=print) as podman:
        yield podman


@pytest.fixture(scope="module")
def image(bare_engine: Engine, services: Services, tmp_path_factory: pytest.TempPathFactory) -> str:
    folder, index, build = tmp_path_factory.mktemp("base"), machine_settings(), services["noctaya"]["build"]
    packages = "apt,ca-certificates,curl,libgomp1"
    debian = ensure_debian_image(bare_engine, "debian", packages, fresh=False, report=print)
    shutil.copy(ensure("newest-llama-server")["newest-llama-server"], folder)
    (folder / "Dockerfile").write_text(LIKE_LLAMA_CPP.format(debian=debian))
    bare_engine.build(folder, "--pull=never", f"--tag={BASE}")
    context, (argument,) = Path(build["context"]), build["args"]
    options = [f"--file={context / build['dockerfile']}", f"--build-arg={argument}={BASE}"]
    # Without --layers=false, podman takes long to save a layer after each step.
    bare_engine.build_with_index(index, context, "--pull=never", "--layers=false", f"--tag={IMAGE}", *options)
    return IMAGE


@pytest.fixture
def served(bare_engine: Engine, image: str, services: Services, tmp_path: Path) -> Iterator[Served]:
    service = services["noctaya"]
    config, data = (volume["target"] for volume in service["volumes"])
    (tmp_path / "models.yaml").write_text(MODELS_FILE)
    subprocess.check_call(["chown", "-R", service["user"], tmp_path])
    name = bare_engine(
        "create",
        *("--pull=never", "--network=none", "--add-host=noctaya:127.0.0.1", *limits()),
        *("--cpus=1", "--memory=2g", f"--user={service['user']}"),
        *(f"--cap-drop={each}" for each in service["cap_drop"]),
        *(f"--security-opt={each}" for each in service["security_opt"]),
        *(f"--env={variable}={value}" for variable, value in service["environment"].items()),
        f"--stop-timeout={parse_duration(service['stop_grace_period']):.0f}",
        f"--volume={tmp_path}:{config}",
        f"--volume={data}",
        f"--volume={ensure_model(MODELS[MAIN]) / GGUF}:/model.gguf:ro",
        image,
    )
    served = Served(bare_engine, name, services["open-webui"]["environment"]["OPENAI_API_BASE_URL"], tmp_path)
    try:
        served.start()
        yield served
    finally:
        subprocess.call([*bare_engine.command, "logs", name])  # shown with a failure
        bare_engine("rm", "--force", "--time=0", "--volumes", name)


def test_compose_publishes_on_loopback_and_waits_for_answers(services: Services) -> None:
    assert {port["host_ip"] for each in services.values() for port in each["ports"]} == {"127.0.0.1"}
    assert parse_duration(services["noctaya"]["stop_grace_period"]) >= STOP_SECONDS


@pytest.mark.release
def test_a_model_wakes_answers_and_sleeps_and_edits_arrive(served: Served) -> None:
    assert served.run("stat", "--format=%u", "/proc/1") != "0"
    assert not served.has_engine()
    assert "Paris" in served.ask()
    assert served.has_engine()

    edited = served.config / "edited"
    edited.write_text(MODELS_FILE + "defaults: {sleepAfter: 1s}\n")
    shutil.chown(edited, served.config.stat().st_uid)
    edited.replace(served.config / "models.yaml")
    until(lambda: not served.has_engine(), within=START_SECONDS, every=1)

    (key,) = re.findall(r"sk-\S+", served.run("noctaya", "keys", "add", "webui"))
    until(lambda: "invalid_api_key" in served.ask(), every=1)
    assert "Paris" in served.ask(key)


@pytest.mark.release
def test_a_model_keeps_to_the_containers_cpus_and_memory(served: Served) -> None:
    assert "Paris" in served.ask()
    log = served.run("sh", "-c", "cat /data/.local/state/noctaya/run-*/*.log")
    assert set(re.findall(r"n_threads = (\d+)", log)) == {"1"}
    plan = served.run("sh", "-c", "noctaya run --dry-run 2>&1")
    (available,) = re.findall(r"needs: .* of ([\d.]+) GiB:", plan)
    assert float(available) <= 2


@pytest.mark.release
def test_it_comes_back_after_a_kill_and_finishes_its_answer_at_a_stop(served: Served) -> None:
    assert "Paris" in served.ask()
    served.engine("kill", served.name)
    served.engine("wait", served.name)
    served.start()
    assert "chat" in served.run("noctaya", "status")

    request = served.request(stream=True, max_tokens=200, ignore_eos=True)
    command = [*served.engine.command, "exec", served.name, *request]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as client:
        assert client.stdout is not None
        assert any('"content"' in line for line in client.stdout)
        with subprocess.Popen([*served.engine.command, "stop", served.name]):
            rest = client.stdout.read()
    assert '"finish_reason":"length"' in rest
    assert "data: [DONE]" in rest
    assert served.inspect("State.ExitCode") == 0
