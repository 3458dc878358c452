"""Sleep and wake as vLLM and SGLang have them, and the fake device that records them."""

import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path

import httpx
import pytest
from noctaya_kit import until
from noctaya_model_stub import Device

VLLM = {"STUB_FAMILY": "vllm", "VLLM_SERVER_DEV_MODE": "1"}
SGLANG = {"STUB_ENGINE": "sglang"}
RELEASE, RESUME = "/release_memory_occupation", "/resume_memory_occupation"
GUARD = """
class Guard:
    def __init__(self, app):
        self.app = app

    async def __call__(self, scope, receive, send):
        if scope["path"].startswith("/v1") or (b"x-secret", b"s") in scope["headers"]:
            return await self.app(scope, receive, send)
        await send({"type": "http.response.start", "status": 403, "headers": []})
        await send({"type": "http.response.body", "body": b"closed"})
"""


@dataclass
class Engine:
    process: subprocess.Popen[str]
    http: httpx.Client
    first_line: str

    def text(self) -> str:
        answer = self.http.post("/v1/completions", json={"prompt": "Hi", "max_tokens": 1})
        return str(answer.json()["choices"][0]["text"])


Start = Callable[..., Engine]


@pytest.fixture
def device(tmp_path: Path) -> Device:
    return Device(tmp_path / "device")


@pytest.fixture
def start(device: Device) -> Iterator[Start]:
    def kill(process: subprocess.Popen[str]) -> None:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)

    def start_engine(name: str, *arguments: str, **environment: str) -> Engine:
        process = subprocess.Popen(
            [sys.executable, "-m", "noctaya_model_stub", "--port=0", f"--stub-model={name}", *arguments],
            env={
                **os.environ,
                "STUB_DEVICE_DIR": str(device.folder),
                "STUB_TOKEN_DELAY": "1ms",
                **environment,
            },
            stderr=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )
        stack.enter_context(process)
        stack.callback(kill, process)
        assert process.stderr
        line = process.stderr.readline()
        port = line.split()[-1] if " on port " in line else "1"
        http = httpx.Client(base_url=f"http://127.0.0.1:{port}", trust_env=False, timeout=60)
        return Engine(process, stack.enter_context(http), line)

    with ExitStack() as stack:
        yield start_engine


def violations(device: Device) -> list[tuple[str, str, str]]:
    return [(event.kind, event.model, event.detail) for event in device.violations()]


def test_the_device_catches_each_overlap_and_no_orderly_swap(start: Start, device: Device) -> None:
    a = start("a", "--enable-sleep-mode", STUB_GPU="true", **VLLM)
    assert a.http.post("/sleep").json() == {"status": "sleeping", "level": 1}
    b = start("b", STUB_GPU="true", **VLLM)
    assert (device.awake(), violations(device)) == (["b"], [])
    b.http.post("/sleep")  # frees nothing without the flag
    assert a.http.post("/wake_up").json() == {"status": "awake", "tags": None}
    b.process.kill()
    b.process.wait()
    device.hold("a", "sleep")
    with ThreadPoolExecutor() as pool:
        sleep = pool.submit(a.http.post, "/sleep")
        until(lambda: a.http.get("/is_sleeping").json()["is_sleeping"])
        start("c", **VLLM)
        device.release("a", "sleep")
        assert sleep.result().is_success
    assert violations(device) == [("overlap", "a", "b"), ("overlap", "c", "a")]


def test_a_child_holds_the_device_after_its_parent_was_killed(start: Start, device: Device) -> None:
    a = start("a", STUB_CORE="1h", **VLLM)
    a.process.kill()
    a.process.wait()
    b = start("b", STUB_CORE="1h", **VLLM)
    assert violations(device) == [("overlap", "b", "a")]
    os.killpg(a.process.pid, signal.SIGKILL)
    os.killpg(b.process.pid, signal.SIGTERM)  # its child ignores the signal, however young it is
    assert b.process.wait() == 0
    until(lambda: device.awake() == [])


def test_memory_comes_free_late_only_after_a_crash(start: Start, device: Device) -> None:
    a = start("a", STUB_FREE_DELAY="1h", **VLLM)
    a.process.terminate()
    a.process.wait()
    b = start("b", **VLLM)
    b.http.post("/sleep")
    c = start("c", STUB_FREE_DELAY="1h", **VLLM)
    c.process.kill()
    c.process.wait()
    assert b.http.post("/wake_up").status_code == 500
    d = start("d", **VLLM)
    assert (d.process.wait(), "out of memory" in d.first_line) == (1, True)
    assert [event.model for event in device.events("out_of_memory", "overlap")] == ["b", "d"]
    assert violations(device) == []


def test_a_sleeper_is_healthy_and_its_requests_hang_until_the_wake(start: Start, device: Device) -> None:
    a = start("a", **VLLM)
    before = a.text()
    a.http.post("/sleep")
    assert a.http.get("/health").status_code == 200
    with ThreadPoolExecutor() as pool:
        answer = pool.submit(a.text)
        until(device.violations)
        assert not answer.done()
        a.http.post("/wake_up")
        assert answer.result() == before
    assert violations(device) == [("request_at_sleeper", "a", "POST /v1/completions")]
    for fault, status in [("garbage", 200), ("fail", 500)]:
        a.http.post("/control", json={"wakeFault": fault})
        a.http.post("/sleep")
        assert a.http.post("/wake_up").status_code == status
        assert status == 500 or a.text() != before


@pytest.mark.parametrize(("query", "tokens", "end"), [("", 10**6, "abort"), ("?mode=wait", 200, "length")])
def test_a_sleep_aborts_answers_unless_it_waits(start: Start, query: str, tokens: int, end: str) -> None:
    a = start("a", **VLLM)
    body = {"prompt": "Hi", "max_tokens": tokens, "ignore_eos": True, "stream": True}
    with a.http.stream("POST", "/v1/completions", json=body) as stream, ThreadPoolExecutor() as pool:
        sleep = pool.submit(a.http.post, f"/sleep{query}")
        assert f'"finish_reason":"{end}"' in stream.read().decode()
        assert sleep.result().is_success


def test_development_routes_need_their_mode_and_only_middleware_guards_them(
    start: Start, tmp_path: Path
) -> None:
    assert start("a", STUB_FAMILY="vllm").http.post("/sleep").status_code == 404
    keyed = start("b", "--api-key", "k", **VLLM).http
    assert (keyed.get("/v1/models").status_code, keyed.get("/is_sleeping").status_code) == (401, 200)
    (tmp_path / "guard.py").write_text(GUARD)
    guarded = start("c", "--middleware", "guard.Guard", PYTHONPATH=str(tmp_path), **VLLM)
    assert (guarded.http.post("/sleep").text, guarded.text()) == ("closed", "token0 ")
    assert guarded.http.get("/is_sleeping", headers={"x-secret": "s"}).json() == {"is_sleeping": False}


@pytest.mark.parametrize("backup", [["--enable-weights-cpu-backup"], []])
def test_sglang_keeps_its_weights_only_with_a_backup(start: Start, device: Device, backup: list[str]) -> None:
    a = start("a", "--enable-memory-saver", "--admin-api-key", "s", *backup, **SGLANG)
    before, admin = a.text(), {"authorization": "Bearer s"}
    native = a.http.post("/generate", json={"text": "Hi", "sampling_params": {"max_new_tokens": 1}})
    assert native.json()["text"] == before
    assert a.http.post(RELEASE, json={}).status_code == 401
    assert a.http.post(RELEASE, headers=admin).status_code == 400
    assert a.http.post(RELEASE, json={}, headers=admin).is_success
    assert device.awake() == []
    assert a.http.post(RESUME, json={}, headers=admin).is_success
    assert (a.text() == before) == bool(backup)
    with pytest.raises(httpx.TransportError):
        a.http.post(RESUME, json={}, headers=admin)
    assert a.process.wait() == 137


def test_nvidia_smi_shows_the_id_and_the_memory(start: Start, device: Device, tmp_path: Path) -> None:
    device.write_nvidia_smi(tmp_path)
    query = [f"{tmp_path}/nvidia-smi", "--query-gpu=uuid,memory.used", "--format=csv,noheader,nounits"]
    a = start("a", **VLLM)
    assert subprocess.check_output(query, text=True) == f"{device.id}, 20480\n"
    a.http.post("/sleep")
    assert subprocess.check_output(query, text=True) == f"{device.id}, 1024\n"


def test_engines_share_the_cards_of_a_capacity_as_far_as_they_fit(
    start: Start, device: Device, tmp_path: Path
) -> None:
    def smi(query: str) -> list[str]:
        words = [f"{tmp_path}/nvidia-smi", query, "--format=csv,noheader,nounits"]
        return sorted(subprocess.check_output(words, text=True).splitlines())

    device.set_capacity(10_000, cards=2)
    device.write_nvidia_smi(tmp_path)
    device.use_elsewhere(1000, card=1)
    a = start("a", STUB_MEMORY="6000", CUDA_VISIBLE_DEVICES="0,1", **VLLM)
    a.http.post("/sleep")
    b = start("b", STUB_MEMORY="4000", CUDA_VISIBLE_DEVICES=device.ids[1], **VLLM)
    assert smi("--query-gpu=index,memory.used,memory.free") == ["0, 512, 9488", "1, 5512, 4488"]
    assert f"{b.process.pid}, {device.ids[1]}, 4000" in smi("--query-compute-apps=pid,gpu_uuid,used_memory")
    assert "out of memory" in a.http.post("/wake_up").text
    device.use_elsewhere(0, card=1)
    assert a.http.post("/wake_up").is_success
    assert device.awake() == ["a", "b"]
    assert violations(device) == [("excess", "a", "card 1: 5488 MiB needed, 4488 MiB free")]


@pytest.mark.parametrize(
    ("environment", "flags", "size", "error"),
    [
        (VLLM, "--gpu-memory-utilization=0.5", 5000, "Free memory on device"),
        (VLLM, "--gpu-memory-utilization 0.1 --kv-cache-memory-bytes 4G", 5396, "CUDA out of memory"),
        (SGLANG, "--mem-fraction-static 0.9 --max-total-tokens 65536", 2324, "Not enough memory"),
        ({"STUB_FAMILY": "llamacpp"}, "--ctx-size 8192", 1428, "cudaMalloc failed"),
    ],
)
def test_an_engine_takes_what_its_flags_say_or_fails_in_its_own_words(
    start: Start, device: Device, environment: dict[str, str], flags: str, size: int, error: str
) -> None:
    device.set_capacity(10_000)
    start("a", *flags.split(), STUB_WEIGHTS_MEMORY="1000", **environment)
    assert device.used() == size
    device.use_elsewhere(8800 - size)
    b = start("b", *flags.split(), STUB_WEIGHTS_MEMORY="1000", **environment)
    assert b.process.wait() != 0
    assert b.process.stderr
    assert error in b.first_line + b.process.stderr.read()
