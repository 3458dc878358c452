"""The stub as a container starts and stops it."""

import argparse
import contextlib
import os
import re
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest
from noctaya_kit import WAIT_SECONDS, until
from noctaya_model_stub.options import parse_options, settings_of
from noctaya_model_stub.server import CHAT
from noctaya_model_stub.settings import BadInput
from noctaya_model_stub.startup import GRAPH_INDEX, start_core


def start(*arguments: str, **environment: str) -> subprocess.Popen[str]:
    return subprocess.Popen(
        [sys.executable, "-m", "noctaya_model_stub", *arguments],
        env={**os.environ, **environment},
        stderr=subprocess.PIPE,
        text=True,
    )


def test_arguments_of_an_engine_are_accepted_and_sigterm_ends_it_at_once() -> None:
    arguments = ["/models/m", "--served-model-name", "org/m", "--max-model-len", "2048", "--port", "0"]
    with start(*arguments) as process:
        assert process.stderr is not None
        said = process.stderr.readline()
        found = re.search(r"org/m on port (\d+)", said)
        assert found, said
        models = httpx.get(f"http://127.0.0.1:{found[1]}/v1/models", trust_env=False, timeout=60).json()
        assert models["data"][0]["id"] == "org/m"
        process.send_signal(signal.SIGTERM)
        assert process.wait(WAIT_SECONDS) == 0


def options_of(monkeypatch: pytest.MonkeyPatch, *arguments: str) -> argparse.Namespace:
    monkeypatch.setattr(sys, "argv", ["noctaya-model-stub", *arguments])
    return parse_options()


def test_it_listens_on_loopback_unless_told_otherwise(monkeypatch: pytest.MonkeyPatch) -> None:
    assert settings_of(options_of(monkeypatch)).host == "127.0.0.1"
    assert options_of(monkeypatch, "--host", "0.0.0.0").host == "0.0.0.0"
    monkeypatch.setenv("STUB_HOST", "0.0.0.0")
    assert options_of(monkeypatch).host == "0.0.0.0"


@pytest.mark.parametrize("flag", ["--help", "-h"])
def test_help_lists_the_options(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], flag: str
) -> None:
    with pytest.raises(SystemExit, match=r"^0$"):
        options_of(monkeypatch, flag)
    assert "STUB_TOKEN_DELAY" in capsys.readouterr().out


def test_a_mistyped_option_of_its_own_is_refused_and_an_engine_s_is_not(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    assert options_of(monkeypatch, "-hf", "org/model", "--port", "1").port == 1
    with pytest.raises(BadInput, match="there is no option --stub-token-dealy"):
        options_of(monkeypatch, "--stub-token-dealy", "1s")


def test_a_crash_comes_when_and_how_it_was_ordered() -> None:
    with start("--port", "0", "--stub-exit-after", "10ms", STUB_EXIT_CODE="7") as process:
        process.communicate(timeout=WAIT_SECONDS)
    assert process.returncode == 7


def test_a_stubborn_engine_ignores_sigterm_and_leaves_a_worker(tmp_path: Path) -> None:
    file = tmp_path / "worker"
    with start("--port", "0", "--stub-ignore-sigterm", "true", "--stub-worker", str(file)) as process:
        assert process.stderr is not None
        process.stderr.readline()
        process.terminate()
        with pytest.raises(subprocess.TimeoutExpired):
            process.wait(0.2)
        process.kill()
    os.kill(int(file.read_text()), signal.SIGKILL)  # ProcessLookupError, if there were none


@pytest.mark.parametrize(
    "name",
    ["STUB_TOKEN_DELAY", "STUB_STARTUP_DELAY", "STUB_TOKEN_COUNT", "STUB_EXIT_CODE", "STUB_IGNORE_SIGTERM"],
)
def test_a_setting_that_can_not_be_used_is_named_and_ends_the_start(name: str) -> None:
    with start("--port", "0", **{name: "soon"}) as process:
        _, said = process.communicate(timeout=WAIT_SECONDS)
    assert process.returncode == 2
    assert name in said


@pytest.mark.parametrize("port", ["-1", "65536", "x", ""])
def test_a_port_that_is_none_is_refused(port: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.argv", ["stub", "--port", port])
    with pytest.raises(BadInput, match="--port"):
        parse_options()


def test_sglang_has_a_slow_health_check_unless_it_is_switched_off(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.argv", ["stub"])
    assert settings_of(parse_options()).health_delay == 0
    monkeypatch.setenv("STUB_ENGINE", "sglang")
    assert settings_of(parse_options()).health_delay > 1
    monkeypatch.setenv("SGLANG_ENABLE_HEALTH_ENDPOINT_GENERATION", "false")
    assert settings_of(parse_options()).health_delay == 0


@contextlib.contextmanager
def answering(*arguments: str, **environment: str) -> Iterator[tuple[subprocess.Popen[str], httpx.Client]]:
    """A process and a client of it."""
    with start("--port", "0", *arguments, **environment) as process:
        assert process.stderr is not None
        found = re.search(r"on port (\d+)", process.stderr.readline())
        assert found
        with httpx.Client(base_url=f"http://127.0.0.1:{found[1]}", trust_env=False, timeout=60) as client:
            yield process, client
        process.wait(WAIT_SECONDS)


def refuses_connections(client: httpx.Client) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((client.base_url.host, client.base_url.port)) != 0


@pytest.mark.parametrize("variable", ["STUB_ENGINE", "STUB_FAMILY"])
def test_vllm_drains_while_healthy_and_answers_new_requests_with_500(variable: str) -> None:
    body = {"messages": [], "stream": True}
    slow = {variable: "vllm", "STUB_TOKEN_COUNT": "100000"}
    with (
        answering("--shutdown-timeout", "600", **slow) as (process, client),
        client.stream("POST", CHAT, json=body) as answer,
    ):
        process.terminate()
        until(lambda: client.post(f"{CHAT}?tokens=1", json=body).status_code == 500, what="a drain")
        with httpx.Client(base_url=client.base_url, trust_env=False, timeout=60) as other:
            assert other.get("/health").status_code == 200
            refusal = other.post(CHAT, json=body).json()["error"]
        assert refusal["message"] == "cannot schedule new futures after shutdown"
        httpx.post(client.base_url.join("/control"), json={"tokenDelay": "0s"}, trust_env=False, timeout=60)
        assert answer.read().endswith(b"data: [DONE]\n\n")
    assert process.returncode == 0


@pytest.mark.parametrize("flags", [(), ("--shutdown-timeout", "1")])
def test_vllm_hangs_after_its_time_to_drain_until_its_clients_leave(flags: tuple[str, ...]) -> None:
    with (
        answering(*flags, STUB_ENGINE="vllm") as (process, client),
        client.stream("POST", CHAT, json={"stream": True, "max_tokens": 100_000}),
    ):
        process.terminate()
        until(lambda: refuses_connections(client), what="the end of the drain")
        with pytest.raises(subprocess.TimeoutExpired):
            process.wait(0.3)
    assert process.returncode == 0


def test_vllm_does_not_start_with_the_variable_of_a_service() -> None:
    with start("--port", "0", STUB_ENGINE="vllm", VLLM_PORT="tcp://10.0.0.1:80") as process:
        _, said = process.communicate(timeout=WAIT_SECONDS)
    assert process.returncode == 2
    assert "VLLM_PORT" in said


def test_damaged_graphs_or_a_broken_gpu_end_a_start(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("VLLM_CACHE_ROOT", str(tmp_path))
    options = options_of(monkeypatch, "--stub-compiles=true", f"--stub-ecc-file={tmp_path / 'ecc'}")
    start_core(options)
    start_core(options)

    os.truncate(tmp_path / GRAPH_INDEX, 20)
    with pytest.raises(SystemExit, match="SyntaxError"):
        start_core(options)

    (tmp_path / "ecc").touch()
    with pytest.raises(SystemExit, match="uncorrectable ECC error"):
        start_core(options)
