"""`noctaya run` for real: the real gateway, real processes, the stub of a model."""

import asyncio
import contextlib
import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

import httpx
import psutil
import pytest
from noctaya_cli.control.local import LocalControl
from noctaya_cli.local.directory.runs import read_run
from noctaya_cli.views.next_sleep import Cause, next_sleep
from noctaya_kit import eventually

from .running import Run, ask, pid_of, stream
from .true_status import check_status


async def test_looking_wakes_nothing_a_request_does_and_idle_ends_it(
    run: Run, client: httpx.AsyncClient
) -> None:
    run.new_interpreter = True
    run.add("one")
    (url,) = await run.start()
    assert (await client.get(f"{url}/models")).json()["data"][0]["id"] == "one"
    assert run.events("process_started") == []
    reply = await ask(client, url)
    assert reply.status_code == 200
    assert reply.headers["x-noctaya-cold-start"] == "true"
    (started,) = run.events("process_started")
    assert pid_of(reply) == started["pid"]
    await eventually(lambda: len(run.events("replica_gone")) == 1)
    assert not psutil.pid_exists(started["pid"])
    kinds = [
        run.events(kind)[0]["monotonic"]
        for kind in ("requested", "activated", "process_started", "replica_ready")
    ]
    assert kinds == sorted(kinds)
    await eventually(lambda: run.usage("one").starts and run.usage("one").replicas.saved)
    spans = [(span.state, span.device) for span in run.usage("one").history]
    assert spans == [("Starting", "cpu"), ("Awake", "cpu")]
    assert run.end(signal.SIGINT) == 0


@pytest.mark.slow
async def test_g9_a_model_that_crashes_is_told_to_held_requests_early(
    run: Run, client: httpx.AsyncClient
) -> None:
    run.add("one", "--stub-startup-delay", "10m", "--stub-exit-after", "100ms", "--stub-exit-code", "7")
    (url,) = await run.start()
    reply = await ask(client, url)
    assert reply.status_code == 503
    assert reply.json()["error"]["code"] == "activation_failed", "and not activation_timeout"
    assert "exit code 7" in reply.json()["error"]["message"]
    assert await check_status(run, client, url, "one")
    assert run.end(signal.SIGTERM) == 0


@pytest.mark.slow
async def test_a_stream_in_flight_ends_well_when_it_is_interrupted(
    run: Run, client: httpx.AsyncClient
) -> None:
    run.add("one")
    (url,) = await run.start()
    _, lines = await stream(client, url, tokens=20)
    ending = asyncio.create_task(asyncio.to_thread(run.end, signal.SIGINT))
    assert "data: [DONE]" in [line async for line in lines]
    assert await ending == 0


@pytest.mark.release
@pytest.mark.slow
async def test_g8_scale_in_cuts_no_stream(run: Run, client: httpx.AsyncClient) -> None:
    run.add("one", maximum=2, scaling="min: 2")
    (url,) = await run.start()
    await eventually(lambda: len(run.events("replica_ready")) == 2)
    streams = {}
    while len(streams) < 2:  # an idle replica would go first
        reply, lines = await stream(client, url, tokens=150)
        streams[pid_of(reply)] = lines
    await run.edit(run.manifests.replace("max: 2", "max: 1").replace("min: 2", "min: 1"))
    await eventually(lambda: len(run.events("replica_draining")) == 1)
    for lines in streams.values():
        assert "data: [DONE]" in [line async for line in lines]
    assert run.end(signal.SIGTERM) == 0


@pytest.mark.slow
async def test_an_interrupt_during_the_start_ends_it_too(run: Run) -> None:
    run.new_interpreter = True  # a forked gateway may serve before the signal comes
    run.add("one")
    starting = asyncio.create_task(run.start())
    await eventually(lambda: len(run.events("gateway_started")) == 1)
    assert await asyncio.to_thread(run.end, signal.SIGINT) == 0
    starting.cancel()
    await asyncio.wait({starting})


@pytest.mark.slow
async def test_a_second_signal_ends_at_once(run: Run, client: httpx.AsyncClient) -> None:
    run.new_interpreter = True
    run.add("one")
    (url,) = await run.start()
    _, lines = await stream(client, url, tokens=600)
    assert run.process is not None
    run.process.signal(signal.SIGINT)
    await eventually(lambda: "stopping" in run.output)
    assert await asyncio.to_thread(run.end, signal.SIGINT) == 0
    seen: list[str] = []
    with contextlib.suppress(httpx.TransportError):
        async for line in lines:
            seen.append(line)  # noqa: PERF401  what came before the error counts
    assert len([line for line in seen if "token" in line]) < 599


@pytest.mark.slow
async def test_a_killed_noctaya_leaves_no_process(
    run: Run, client: httpx.AsyncClient, tmp_path: Path
) -> None:
    worker = tmp_path / "worker"
    run.add("one", "--stub-ignore-sigterm", "true", "--stub-worker", str(worker), idle="300s")
    (url,) = await run.start()
    await ask(client, url)
    pids = {process.pid for process in run.below()}
    assert int(worker.read_text()) in pids
    assert len(pids) == 5  # two guards, the gateway, the model, its worker
    assert await asyncio.to_thread(run.end, signal.SIGKILL) == -signal.SIGKILL


@pytest.mark.slow
async def test_a_killed_gateway_comes_back(run: Run, client: httpx.AsyncClient) -> None:
    run.add("one", idle="300s")
    (url,) = await run.start()

    async def serves_beyond(seconds: float) -> bool:
        await ask(client, url)
        return run.usage("one").replica_seconds.serving > seconds

    await eventually(lambda: serves_beyond(0), every=1)
    before = run.usage("one")
    found = read_run(run.file.parent)
    assert found is not None
    control = LocalControl(found)

    def sleep_cause() -> Cause | None:
        sleep = next_sleep(control.explain("one").service, control.now())
        return sleep.cause if sleep else None

    await eventually(lambda: sleep_cause() is Cause.IDLE)
    (gateway,) = run.events("gateway_started")
    os.kill(gateway["pid"], signal.SIGKILL)

    async def answered() -> bool:
        try:
            return (await ask(client, url)).status_code == 200
        except httpx.TransportError:
            return False

    await eventually(lambda: len(run.events("gateway_started")) == 2)
    await eventually(lambda: control.usage().services[0].traffic)
    assert sleep_cause() is Cause.UNKNOWN  # the new gateway hasn't seen the last request
    await eventually(answered, every=0.2)
    assert not await check_status(run, client, url, "one")
    await eventually(lambda: sleep_cause() is Cause.IDLE)
    await eventually(lambda: serves_beyond(before.replica_seconds.serving), every=1)
    assert run.usage("one").since == before.since
    assert run.end(signal.SIGTERM) == 0


@pytest.mark.slow
def test_a_port_in_use_is_told_before_anything_starts(tmp_path: Path) -> None:
    running = Run(tmp_path)
    (tmp_path / "models").mkdir()
    running.add("one")
    file = tmp_path / "all.yaml"
    file.write_text(running.manifests)
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        done = subprocess.run(
            [
                *(sys.executable, "-m", "noctaya_cli", "run", str(file)),
                *("--volume", f"models={tmp_path / 'models'}", "--port", str(port)),
            ],
            capture_output=True,
            text=True,
            env=os.environ | {"XDG_STATE_HOME": str(tmp_path)},
            check=False,
        )
    assert done.returncode == 1
    cause = f"can't listen on 127.0.0.1:{port}: Address already in use"
    assert done.stderr == f"error: {cause}; choose another --port or --host\n"
    assert not (tmp_path / "noctaya").exists()
