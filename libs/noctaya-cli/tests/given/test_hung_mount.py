"""Models on a mount that hangs."""

import os
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from noctaya_cli.fit.size import Capacity
from noctaya_cli.local.given.lineup import Lineup
from noctaya_cli.local.memory.experience import key_of
from noctaya_cli.local.plan.loading import make_plans
from noctaya_cli.models.on_disk import mounts
from noctaya_cli.models.on_disk.model_files import as_known
from noctaya_cli.models.on_disk.mounts import MountHangs, await_files

from .conftest import Host
from .test_settings import CHAT


class Mount:
    """Blocks each look at a path in a folder `nas`, while `answers` is clear."""

    def __init__(self) -> None:
        self.answers = threading.Event()
        self.answers.set()
        self.blocked: list[threading.Thread] = []

    def look(self, real: Callable[..., object], path: object, **options: Any) -> object:
        if "/nas/" in f"{path}/" and not self.answers.is_set():
            assert threading.current_thread().daemon, f"{path} would block the run"
            self.blocked.append(threading.current_thread())
            self.answers.wait()
        return real(path, **options)

    def come_back(self) -> None:
        self.answers.set()
        for thread in self.blocked:
            thread.join()


@pytest.fixture
def mount(monkeypatch: pytest.MonkeyPatch) -> Iterator[Mount]:
    mount = Mount()
    for name in ("stat", "lstat", "statvfs"):
        monkeypatch.setattr(os, name, partial(mount.look, getattr(os, name)))
    monkeypatch.setattr(mounts, "BRIEF_SECONDS", 2)
    monkeypatch.setattr(mounts, "PLAN_SECONDS", 2)
    yield mount
    mount.come_back()


async def test_starts_fail_on_one_thread_until_the_mount_is_back(
    mount: Mount, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    words = [f"--model={tmp_path}/nas/chat.gguf"]
    mount.answers.clear()
    with monkeypatch.context() as patch:
        patch.setattr(mounts, "START_SECONDS", 0.1)
        for _ in range(5):
            with pytest.raises(MountHangs, match=r"nas/chat\.gguf does not answer"):
                await await_files(words, lambda: False)
    assert len(mount.blocked) <= 1
    mount.come_back()
    await await_files(words, lambda: False)


def test_an_edit_applies_beside_models_that_hang(host: Host, mount: Mount) -> None:
    host.install("llama-server")
    for name in ("nas/old.gguf", "nas/new.gguf", "folder/near.gguf"):
        host.write(name, CHAT)
    host.write("models.yaml", b"models: {old: nas/old.gguf}")
    options = host.options("models.yaml")
    (before,) = make_plans(options, path=host.path)

    mount.answers.clear()
    host.write("models.yaml", b"models: {old: nas/old.gguf, new: nas/new.gguf, near: folder}")
    assert options.lineup
    options = options.lineup.after_edit(options)
    old, near = make_plans(options, path=host.path)
    old = replace(old, files=as_known(old.files, before.files))  # a run keeps the version that it serves
    assert (old.engine, near.name) == (before.engine, "near")
    assert "nas/new.gguf does not answer" in options.left_out["new"]
    with pytest.raises(MountHangs):
        key_of(old, Capacity(), path=host.path)

    mount.come_back()
    assert options.lineup
    assert not options.lineup.after_edit(options).left_out


def test_the_start_of_a_run_waits_for_a_disk_to_spin_up(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    host.install("llama-server")
    host.write("chat.gguf", CHAT)
    host.write("models.yaml", b"models: {chat: chat.gguf}")
    lineup = host.options("models.yaml").lineup
    assert isinstance(lineup, Lineup)
    monkeypatch.setattr(mounts, "PLAN_SECONDS", 0)
    monkeypatch.setattr(mounts, "_probe", lambda _: time.sleep(0.2))
    assert not replace(lineup, file=None).planned(lineup.file, lineup.written, wait=60).left_out
