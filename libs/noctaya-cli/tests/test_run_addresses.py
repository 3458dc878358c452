"""The addresses of a real `noctaya run`, and what its held requests hear when their model or the run ends."""

import asyncio
import json
import signal
import sys

import httpx
import pytest
from noctaya_kit import eventually, free_ports

from .running import Run, ask, manifests_of, until_listed

pytestmark = pytest.mark.slow
HOST = "127.0.0.24"
"""No other test listens here, so the ports after the shared one stay free between two runs."""
NEVER_LOADS = ("--stub-startup-delay", "1h")
WITHOUT_HEARTBEATS = ("heartbeatInterval: 100ms", "heartbeatInterval: 50s")


def own_addresses(run: Run) -> dict[str, str]:
    return {each["name"]: each["url"] for each in json.loads(run.file.read_text())["services"]}


@pytest.mark.skipif(sys.platform != "linux", reason="other systems have one loopback address")
async def test_an_address_stays_with_its_model_in_the_next_run(run: Run, client: httpx.AsyncClient) -> None:
    (port,) = free_ports(1)
    options = "--host", HOST, "--port", str(port)
    for name in "abc":
        run.add(name)
    shared, b, c = await run.start(*options)
    assert [shared, b, c] == [f"http://{HOST}:{port + number}/v1" for number in range(3)]
    (announced,) = await eventually(lambda: run.events("own_address"))
    a = announced["url"]
    assert own_addresses(run) == {"a": a, "b": b, "c": c}
    await eventually(lambda: f"a: for clients that name no model, it is at {a}\n" in run.output)
    assert (await ask(client, shared)).json()["error"]["code"] == "model_required"
    assert run.end(signal.SIGTERM) == 0

    run.file.unlink()
    (run.directory / "events.jsonl").unlink()
    run.manifests = manifests_of("c") + manifests_of("a")
    await run.start(*options)
    assert own_addresses(run) == {"a": a, "c": c}
    with pytest.raises(httpx.ConnectError):
        await ask(client, b)
    assert (await ask(client, a)).status_code == 200
    assert {event["service"] for event in run.events("process_started")} == {"a"}
    assert run.end(signal.SIGTERM) == 0


async def test_a_model_that_loses_access_says_so_and_returns_to_its_address(
    run: Run, client: httpx.AsyncClient
) -> None:
    run.add("one")
    run.add("two", *NEVER_LOADS, "--api-key", "first")
    run.manifests = run.manifests.replace(*WITHOUT_HEARTBEATS)
    shared, own = await run.start()
    held = asyncio.create_task(ask(client, own))
    await until_listed(client, shared, "two", lambda service: service["held"])
    changed = run.manifests.replace('"first"', '"second"')
    (draft := run.directory / "draft").write_text(changed.replace("target: 1", "target: many", 1))
    draft.replace(run.directory / "all.yaml")
    assert "the model is left out for now" in (await held).json()["error"]["message"]

    await eventually(lambda: run.events("service_stopped") and run.events("edit_refused"))
    draft.write_text(changed)
    draft.replace(run.directory / "all.yaml")
    (returned,) = await eventually(lambda: run.events("service_started")[2:])
    assert returned["url"] == own
    assert run.end(signal.SIGTERM) == 0


async def test_a_stopping_run_says_what_it_waits_for_until_that_fails(
    run: Run, client: httpx.AsyncClient
) -> None:
    run.add("one", *NEVER_LOADS)
    run.manifests = run.manifests.replace(*WITHOUT_HEARTBEATS)
    (url,) = await run.start()
    held = asyncio.create_task(ask(client, url))
    (started,) = await eventually(lambda: run.events("process_started"))
    assert run.process is not None
    run.process.signal(signal.SIGINT)
    line = "stopping: requests that wait for the start of one get up to 30s; Ctrl-C again ends them at once"
    await eventually(lambda: line in run.output)
    assert not held.done()
    (engine,) = (each for each in run.below() if each.pid == started["pid"])
    engine.kill()
    assert "is stopping, and starts no more models" in (await held).json()["error"]["message"]
    assert await asyncio.to_thread(run.process.wait, 60) == 0


@pytest.mark.release
async def test_a_stopping_run_does_not_wait_for_an_engine_that_has_failed(
    run: Run, client: httpx.AsyncClient
) -> None:
    run.add("one", *NEVER_LOADS)
    run.manifests = run.manifests.replace(*WITHOUT_HEARTBEATS)
    (url,) = await run.start()
    held = asyncio.create_task(ask(client, url))
    (started,) = await eventually(lambda: run.events("process_started"))
    (engine,) = (each for each in run.below() if each.pid == started["pid"])
    engine.kill()
    await eventually(lambda: run.events("process_started")[1:])
    ending = asyncio.create_task(asyncio.to_thread(run.end, signal.SIGINT))
    assert "is stopping, and starts no more models" in (await held).json()["error"]["message"]
    assert await ending == 0
