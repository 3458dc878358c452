"""The check of every test that injects a fault into a `noctaya run`."""

import asyncio
from contextlib import suppress

import httpx
from noctaya_cli.control.local import LocalControl
from noctaya_cli.local.directory.runs import read_run
from noctaya_cli.ui import views
from noctaya_cli.views.explain import draw_explanation
from noctaya_cli.views.status import draw_fleet
from noctaya_kit import eventually

from .running import MESSAGES, Run


async def check_status(run: Run, client: httpx.AsyncClient, url: str, name: str) -> str:
    """Ask the model `name`, and fail if the request fails or is held while the status says all is well.

    Returns the reason of the problem that is shown; empty if the request was answered.
    """
    body = {"model": name, "messages": MESSAGES, "max_tokens": 1}
    request = asyncio.create_task(client.post(f"{url}/chat/completions", json=body))

    def verdict() -> list[str]:
        if request.done() and request.exception() is None and request.result().is_success:
            return [""]
        return problems(run, name)

    try:
        return (await eventually(verdict))[0]
    except AssertionError as error:
        error.add_note(f"{name} is shown as healthy, but its request is {request}")
        raise
    finally:
        request.cancel()
        with suppress(asyncio.CancelledError, httpx.HTTPError):
            await request


def problems(run: Run, name: str) -> list[str]:
    """The reasons on which `status` (which `top` draws too), `explain` and the page agree."""
    assert run.process is not None
    (folder,) = (run.state or run.directory).glob(f"noctaya/run-*-{run.process.pid}")
    if not (found := read_run(folder)) or found.service(name) is None:
        return []
    control = LocalControl(found)
    row = next(each for each in views.fleet(control)["services"] if each["name"] == name)
    table = "\n".join(draw_fleet(control.fleet(), now=control.now(), everywhere=False, width=None))
    page = "\n".join(draw_explanation(control.explain(name), width=200))
    reasons = [each["reason"] for each in row["problems"]]
    if not reasons:
        return []
    # In `explain`, the engine's own error stands for a failed start.
    has_cause = reasons[0] in {"ReplicaFailed", "StartFailed"} and "EngineFailed" in reasons
    first = "EngineFailed" if has_cause else reasons[0]
    return reasons if reasons[0] in table and f"✖ {first}" in page and "Nothing is wrong" not in page else []
