"""How saved conversations are listed and deleted."""

import os
import time
from pathlib import Path

import pytest
from noctaya_cli.local.prompt_cache import folders
from noctaya_cli.main import app
from typer.testing import CliRunner

from ..given.conftest import Host
from ..given.test_settings import CHAT


def save(
    service: str, name: str, *, hours: float = 0, is_whole: bool = True, file: str = "models.yaml"
) -> Path:
    slot = folders.create(service, f"engine-{name}", folders.owner_of(Path(file))) / f"{name}.slot"
    slot.write_bytes(bytes(1000))
    os.utime(slot, (0, time.time() - hours * 3600))
    if is_whole:
        slot.with_suffix(".json").write_text("{}")
    return slot.parent


def left() -> set[str]:
    return {each.stem for each in folders.root_folder().glob("*/*/*")}


def noctaya(line: str) -> str:
    result = CliRunner().invoke(app, line)
    assert result.exit_code == 0, result.output
    return result.output


@pytest.mark.parametrize(
    ("budgets", "kept"),
    [({}, {"new", "old", "saving"}), ({"a": 1500}, {"new", "saving"}), ({"a": 0}, set())],
)
def test_a_sweep(budgets: dict[str, int], kept: set[str]) -> None:
    for name, hours in {"new": 1, "old": 23, "expired": 25}.items():
        save("a", name, hours=hours)
    save("a", "saving", is_whole=False)
    save("a", "cut", hours=1, is_whole=False)
    save("b", "other")
    save("a", "foreign", hours=2, file="other.yaml")
    owner = folders.owner_of(Path("models.yaml"))
    folders.sweep({(name, owner): budget for name, budget in budgets.items()})
    assert left() == {"other", "foreign", *kept}


def test_a_folder_without_an_owner_goes_to_the_engine_that_can_read_it() -> None:
    saved = save("a", "chat")
    unowned = saved.rename(saved.with_suffix(""))
    folders.sweep({("a", "mine"): 0})
    assert not any(folders.create("a", "other-engine", "mine").iterdir())
    lock = folders.lock(unowned)
    assert not any(folders.create("a", unowned.name, "mine").iterdir())
    os.close(lock)
    assert (folders.create("a", unowned.name, "mine") / "chat.slot").exists()


def test_the_commands_list_and_delete(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(host.folder))
    host.write("models.yaml", b"models:\n  named: hf://org/a\n  other: hf://org/b\n")
    *_, awake = (save(name, name) for name in ("named", "stray", "awake"))
    lock = folders.lock(awake)
    assert "prompts-stray" in noctaya("cache")
    noctaya("cache --clean --file models.yaml")
    assert left() == {"named", "awake"}
    noctaya("cache --remove prompts-awake")
    assert left() == {"named"}
    assert awake.is_dir()
    os.close(lock)
    save("named", "foreign", file="other.yaml")
    assert "the prompt cache of named was deleted" in noctaya("remove named --file models.yaml")
    assert left() == {"foreign"}


def test_an_engine_takes_over_its_conversations_of_several_releases() -> None:
    unowned = save("a", "unowned")
    unowned.rename(unowned.with_suffix(""))
    save("a", "own")
    save("a", "other")
    save("a", "foreign", file="other.yaml")
    lock = folders.lock(save("a", "running"))
    former = [f"engine-{name}" for name in ("unowned", "own", "foreign", "running")]
    folder = folders.create("a", "new", folders.owner_of(Path("models.yaml")), former)
    os.close(lock)
    assert {each.stem for each in folder.iterdir()} == {"unowned", "own"}


@pytest.mark.parametrize("moved", ["config/models.yaml", "config"])
def test_conversations_follow_a_models_file_behind_a_link(host: Host, moved: str) -> None:
    host.install("llama-server")
    weights = host.write("a.gguf", CHAT)
    text = f"models:\n  a: {{source: {weights}, promptCacheDisk: 1Gi}}\n"
    file = str(host.write("config/models.yaml", text.encode()))
    save("a", "chat", file=file)
    save("a", "older", file=file)
    foreign = save("a", "chat", file="other.yaml")
    link = host.folder / moved
    link.symlink_to(link.rename(host.folder / "dotfiles"))

    cache = host.plans(file)[0].prompt_cache
    assert (folders.create("a", "engine-chat", cache.owner, (), cache.former_owners) / "chat.slot").exists()
    noctaya(f"remove a --file {file}")
    assert list(folders.root_folder().rglob("*.slot")) == [foreign / "chat.slot"]
