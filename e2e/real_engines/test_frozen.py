"""Real llama-server with default settings: a frozen one is replaced, and a slow one is left alone.

The stub stalls a stream meanwhile, which no real engine does on demand. One test has the frozen engine and
that stream, so that their waits overlap.
"""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import httpx
import psutil
import pytest
from noctaya_engine_contract.one_command import QUESTION, ask, serving
from noctaya_kit import during, json_lines, until
from noctaya_small_models.catalogue import GGUF, MAIN, MODELS, ensure_model

pytestmark = [pytest.mark.xdist_group("others"), pytest.mark.timeout(900)]
NOCTAYA = Path(sys.executable).with_name("noctaya")
BEYOND_THE_LIMIT = 80
"""Seconds. A liveness probe gives up after 70 at most."""
REQUESTS = 12
"""More than its slots, and than the HTTP threads that it has by default on a small machine."""
NICENESS = 15
SPIN = f"import time\nend = time.time() + {2 * BEYOND_THE_LIMIT}\nwhile time.time() < end: pass"
STALLING_STUB = f"""#!/bin/sh
export STUB_FAMILY=llamacpp STUB_STALL_AFTER=2
case "$*" in *--port*) exec "{sys.executable}" -m noctaya_model_stub "$@" ;; esac
"""
"""Asked for `--version`, the stub would serve on its default port."""


def events(home: Path, kind: str) -> list[dict[str, object]]:
    return [event for event in json_lines(home / "events") if event["event"] == kind]


def engine(home: Path) -> psutil.Process:
    return psutil.Process(int(str(events(home, "process_started")[-1]["pid"])))


def command(home: Path, *words: str) -> str:
    env = {"HOME": str(home), "PATH": os.defpath, "PYTHONPYCACHEPREFIX": sys.pycache_prefix or ""}
    return subprocess.run(
        [NOCTAYA, *words, "--local"], env=env, capture_output=True, text=True, check=True
    ).stdout


def wait_for_output(home: Path, text: str, *words: str) -> str:
    """Repeat a command until its output has `text`. It reads a file that the run writes a moment late."""

    def read() -> str:
        output = command(home, *words)
        assert text in output, output
        return output

    return until(read, what=text, every=1)


@contextmanager
def on_a_busy_core(process: psutil.Process) -> Iterator[None]:
    """All its threads share one core with two endless loops."""
    cores = os.sched_getaffinity(0)
    loops = [subprocess.Popen([sys.executable, "-c", SPIN]) for _ in range(2)]
    threads = [thread.id for thread in process.threads()]
    try:
        for each in (*threads, *(loop.pid for loop in loops)):
            with suppress(ProcessLookupError):
                os.sched_setaffinity(each, {min(cores)})
                os.setpriority(os.PRIO_PROCESS, each, max(NICENESS, os.nice(0)))
        yield
    finally:
        for loop in loops:
            loop.kill()
            loop.wait()
        with suppress(psutil.NoSuchProcess, ProcessLookupError):
            for thread in process.threads():
                os.sched_setaffinity(thread.id, cores)


@contextmanager
def long_requests(client: httpx.Client) -> Iterator[None]:
    """Requests whose answers are not read. Half of them are unstreamed, and so show no progress."""
    with ExitStack() as stack:
        for number in range(REQUESTS):
            body = {"messages": QUESTION, "max_tokens": 2000, "ignore_eos": True, "temperature": 0}
            body["stream"] = number % 2 == 1
            connection = stack.enter_context(closing(HTTPConnection(client.base_url.netloc.decode())))
            connection.request(
                "POST", "/v1/chat/completions", json.dumps(body), {"content-type": "application/json"}
            )
        yield


@contextmanager
def stalled_stream(home: Path, pool: ThreadPoolExecutor) -> Iterator[None]:
    """The model `a` falls silent while `b` waits for its turn. At the exit the status must show both."""
    (program := home / "bin/llama-server").parent.mkdir(parents=True)
    program.write_text(STALLING_STUB)
    program.chmod(0o755)
    for name in "ab":
        (home / f"{name}.gguf").symlink_to(ensure_model(MODELS[MAIN]) / GGUF)
    body = {"model": "a", "messages": QUESTION, "stream": True}
    with (
        serving(NOCTAYA, home, "llama-server", "a.gguf", "b.gguf", "--accelerators=1") as client,
        client.stream("POST", "/chat/completions", json=body) as answer,
    ):
        lines = answer.iter_lines()
        next(line for line in lines if line.startswith("data:"))
        other = {"model": "b", "messages": QUESTION, "max_tokens": 1}
        waiting = pool.submit(client.post, "/chat/completions", json=other)
        yield
        wait_for_output(home, "TurnStalled", "explain", "b")
        assert "ready in" not in wait_for_output(home, "StreamSilent", "status")
        command(home, "stop", "a", "--now")
        assert waiting.result().is_success


def test_a_frozen_engine_is_replaced_and_a_stalled_stream_is_shown(tmp_path: Path) -> None:
    (tmp_path / "chat.gguf").symlink_to(ensure_model(MODELS[MAIN]) / GGUF)
    with (
        ThreadPoolExecutor() as pool,
        stalled_stream(tmp_path / "stalled", pool),
        serving(NOCTAYA, tmp_path, "llama-server", "chat.gguf") as client,
    ):
        assert "Paris" in ask(client, "chat")
        until(lambda: events(tmp_path, "replica_ready"), what="the run's own probe has passed too")
        engine(tmp_path).suspend()
        body = {"messages": QUESTION, "max_tokens": 12, "temperature": 0}
        sent = pool.submit(client.post, "/chat/completions", json=body)
        until(lambda: any(each["phase"] == "Degraded" for each in events(tmp_path, "phase")), within=120)
        until(lambda: client.get("/models/chat").json()["noctaya"]["state"] != "ready")
        held = pool.submit(ask, client, "chat")
        wait_for_output(tmp_path, "chat-1 does not answer", "explain", "chat")
        assert "Paris" in held.result()
        assert sent.result().status_code in {200, 502}, "an answer or an error, but no wait"
        assert len(events(tmp_path, "process_started")) == 2
        wait_for_output(tmp_path, "Nothing is wrong", "explain", "chat")


@pytest.mark.parametrize("seconds", [3, pytest.param(BEYOND_THE_LIMIT, marks=pytest.mark.release)])
def test_a_slow_engine_with_more_requests_than_slots_is_left_alone(tmp_path: Path, seconds: int) -> None:
    def read_crowded_status() -> dict[str, Any]:
        (status,) = json.loads(command(tmp_path, "status", "-o", "json"))
        assert (status["demand"] or 0) > 4, "requests still wait for a slot"
        return dict(status)

    (tmp_path / "chat.gguf").symlink_to(ensure_model(MODELS[MAIN]) / GGUF)
    with serving(NOCTAYA, tmp_path, "llama-server", "chat.gguf") as client:
        assert "Paris" in ask(client, "chat")
        health = f"http://127.0.0.1:{events(tmp_path, 'process_started')[-1]['port']}/health"
        with on_a_busy_core(engine(tmp_path)), long_requests(client):
            during(lambda: not events(tmp_path, "replica_unready"), seconds=seconds, what="it is ready")
            assert client.get(health, timeout=60).is_success, "a thread is left for probes"
            status = until(read_crowded_status, every=1)
            assert "EngineUnresponsive" not in {each["reason"] for each in status["problems"]}
        assert "Paris" in ask(client, "chat")
        assert len(events(tmp_path, "process_started")) == 1
