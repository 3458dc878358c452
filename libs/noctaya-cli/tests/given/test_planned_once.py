"""A command does each step once: it parses a text once, and fits a model only if its spec has changed."""

from collections.abc import Callable
from typing import Any

import pytest
from noctaya_cli.control.file.adding import Addition
from noctaya_cli.control.file.adding_variant import add_source
from noctaya_cli.models.file import editing
from noctaya_cli.planner import placement

from .conftest import Host
from .test_models_file import Followed
from .test_settings import CHAT


def count_calls(monkeypatch: pytest.MonkeyPatch, module: object, name: str) -> list[object]:
    calls: list[object] = []
    function: Callable[..., object] = getattr(module, name)

    def counted(*arguments: Any) -> object:
        calls.append(arguments)
        return function(*arguments)

    monkeypatch.setattr(module, name, counted)
    return calls


@pytest.fixture
def fits(host: Host, monkeypatch: pytest.MonkeyPatch) -> list[object]:
    host.install("llama-server")
    host.write("chat.gguf", CHAT)
    monkeypatch.setenv("PATH", host.path)
    return count_calls(monkeypatch, placement, "fit")


def test_add_parses_each_version_of_the_file_once_and_fits_once(
    host: Host, fits: list[object], monkeypatch: pytest.MonkeyPatch
) -> None:
    parses = count_calls(monkeypatch, editing, "parse_models_file")
    path = host.write("models.yaml", b"models: {old: chat.gguf}\n")
    add_source(Addition(path=path, source="chat.gguf", name="new", settings={}, replace=False), say=print)
    assert (len(parses), len(fits), "new:" in path.read_text()) == (2, 1, True)


async def test_an_edit_fits_only_the_models_whose_fit_it_changes(host: Host, fits: list[object]) -> None:
    run = Followed(host, "models: {a: chat.gguf, b: chat.gguf, c: chat.gguf}")
    assert len(fits) == 3
    b, c = "{source: chat.gguf, sleepAfter: 2m}", "{source: chat.gguf, context: 4k}"
    await run.edit(f"models: {{a: chat.gguf, b: {b}, c: {c}}}")
    assert (len(fits), run["b"].scaling.stabilization, run["c"].context) == (4, 120, 4096)
