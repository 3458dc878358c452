"""Real Codex begins a session at a provider, and goes on with the model once that is ready."""

import json
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import httpx
import pytest
from noctaya_kit import Handler, Hold, LocalServer, until

from .noctaya import NO_HEARTBEAT, SERVICE, Noctaya, manifests
from .page import KEY
from .programs import Codex
from .test_programs import assert_answered

OUTPUT = [
    {"type": "reasoning", "id": "rs_1", "summary": [], "encrypted_content": "gAAAAA-only-its-own"},
    {"type": "message", "role": "assistant", "content": [{"type": "output_text", "text": "I will plan."}]},
    {"type": "function_call", "call_id": "call_1", "name": "update_plan", "arguments": '{"plan": []}'},
]


def provider_that_ends(when: Callable[[], object]) -> type[Handler]:
    """Make a server that thinks in cipher and calls a tool, as OpenAI does."""

    class Provider(Handler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            self.send_response(200)
            self.send_header("Content-Type", "text/event-stream")
            self.end_headers()
            self.event("created", response={"id": "resp_1"})
            for item in OUTPUT:
                self.event("output_item.added", item=item)
                self.event("output_item.done", item=item)
            until(when, what="the model is ready")
            self.event("completed", response={"id": "resp_1"})

        def event(self, kind: str, **fields: object) -> None:
            data = json.dumps({"type": f"response.{kind}", **fields})
            self.wfile.write(f"event: response.{kind}\ndata: {data}\n\n".encode())

    return Provider


def is_ready(url: str, service: str) -> bool:
    listed = httpx.get(
        f"{url}/v1/models/{service}", headers={"authorization": f"Bearer {KEY}"}, trust_env=False
    )
    return bool(listed.json()["noctaya"]["state"] == "ready")


@pytest.mark.parametrize("family", ["llamacpp", pytest.param("vllm", marks=pytest.mark.release)])
def test_codex_begins_at_the_fallback_and_goes_on_with_the_model(
    tmp_path: Path, proxy: str, family: str
) -> None:
    hold = Hold(tmp_path / "hold")

    def model_is_ready() -> bool:
        hold.release()  # a model that is ready before the provider's first item would take the request back
        return is_ready(noctaya.url, SERVICE)

    with hold.held(), ExitStack() as cleanup:
        provider = LocalServer(provider_that_ends(model_is_ready))
        objects: list[Any] = manifests(family, keys=True, heartbeat=NO_HEARTBEAT, fails=False)
        runtime, *_, service, gateway = objects
        command = runtime["spec"]["container"]["command"]
        command[2] = f"{hold.shell_wait}; {command[2]}"
        service["spec"]["endpoint"] = {"fallback": "hosted"}
        gateway["spec"]["remoteModels"] = {"hosted": {"url": cleanup.enter_context(provider).url}}
        noctaya = Noctaya(tmp_path / "noctaya", objects, cleanup)
        succeeded, shown = Codex(tmp_path / "home", noctaya.url, proxy, cleanup).ask()
    assert "I will plan." in shown
    assert_answered(succeeded, shown)
