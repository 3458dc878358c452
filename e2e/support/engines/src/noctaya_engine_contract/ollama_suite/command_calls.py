"""Calls through the command `ollama`."""

import json

from noctaya_kit import until

from ..families import CITY
from .calls import ANSWER, JSON_PROMPT, PROMPT, TEXTS, Clients, call, red_square
from .models import CHAT, EMBED, PLAIN, VISION


@call(CHAT)
def command_run(clients: Clients, model: str) -> None:
    assert clients.command("run", model, "--verbose", PROMPT) == ANSWER


@call(CHAT)
def command_run_with_a_schema(clients: Clients, model: str) -> None:
    answer = clients.command("run", model, "--format", json.dumps(CITY), JSON_PROMPT)
    assert json.loads(answer) == {"city": "Paris"}


@call(VISION)
def command_run_with_an_image(clients: Clients, model: str) -> None:
    (image := clients.home / "red.png").write_bytes(red_square())
    answer = clients.command("run", model, "--format", json.dumps(CITY), f"{JSON_PROMPT} {image}")
    assert json.loads(answer) == {"city": "Paris"}


@call(EMBED)
def command_run_an_embedder(clients: Clients, model: str) -> None:
    assert len(json.loads(clients.command("run", model, "--dimensions", "32", TEXTS[0]))) == 32


@call(PLAIN)
def command_list(clients: Clients, model: str) -> None:
    assert "could not connect" not in clients.command("--version")
    assert model in clients.command("list").split()


@call(PLAIN)
def command_show(clients: Clients, model: str) -> None:
    shown = " ".join(clients.command("show", model).split())
    assert "architecture llama" in shown
    assert "Capabilities completion" in shown


@call(EMBED)
def command_ps_and_stop(clients: Clients, model: str) -> None:
    clients.package.embed(model, TEXTS[0])
    (row,) = (line for line in clients.command("ps").splitlines() if line.startswith(f"{model}:latest"))
    assert "100% CPU" in row
    assert row.rstrip().endswith("from now"), row
    clients.command("stop", model)
    until(lambda: model not in clients.loaded(), what="the model is unloaded")
    clients.command("stop", "unknown", succeeds=False)


@call(EMBED)
def command_pull(clients: Clients, model: str) -> None:
    clients.command("pull", "--insecure", model)
    clients.command("pull", "--insecure", "unknown", succeeds=False)
