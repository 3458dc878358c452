"""When an edit of the manifests is applied, and what is said about it: real files and plans, a fake clock."""

import asyncio
import os
import time
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import Mock, patch

import pytest
import yaml
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.inputs.snapshot import can_be_read_again, take_snapshot
from noctaya_cli.local.journal.events import Event, EventKind, EventLog
from noctaya_cli.local.plan.loading import make_plans
from noctaya_cli.local.plan.service_plan import ServedModel, ServicePlan
from noctaya_cli.local.reload.reloader import (
    LONG_SETTLE_TIME,
    POLL_INTERVAL,
    RETRY_INTERVAL,
    Reloader,
    with_engine_of,
)
from noctaya_core.gateway_environment import EndpointOptions
from noctaya_kit import eventually
from noctaya_service.process import file_events

from .running import manifests_of
from .test_machine import service_plan

KEYS = """
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMGateway
metadata: {name: all}
spec:
  authentication: {secretRef: {name: keys, key: api-keys}}
"""
ALMOST_SETTLED = LONG_SETTLE_TIME - 2 * POLL_INTERVAL


class Edited:
    """A folder of manifests, and a run that only records what is applied to it."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.folder = root / "manifests"
        self.folder.mkdir()
        self.applied: list[Sequence[ServicePlan]] = []
        self.events: list[Event] = []
        self._now = 0.0

    def write(self, name: str, text: str | None = None) -> Path:
        (self.root / name).mkdir(exist_ok=True)
        file = self.folder / f"{name}.yaml"
        file.write_text(manifests_of(name) if text is None else text)
        return file

    def start(self, **changes: Any) -> None:
        options = RunOptions(
            files=[self.folder],
            volumes={"models": self.root},
            secrets={"keys": self.root},
            host="127.0.0.1",
            port=0,
            logs=False,
            events=None,
            gateway_settings={},
            aliases={},
        )
        options = replace(options, **changes)
        plan, events = partial(make_plans, path=""), EventLog()
        events.subscribe(self.events.append)
        self.plans: Sequence[ServicePlan] = plan(options)
        self._reloader = Reloader(
            options,
            self,
            snapshot=take_snapshot(options.files),
            plan=plan,
            take_up=self.take_up,
            events=events,
            clock=lambda: self._now,
        )

    def apply(self, plans: Sequence[ServicePlan], options: RunOptions) -> None:
        self.plans = plans
        self.applied.append(plans)

    def failed_downloads(self) -> dict[str, str]:
        return {}

    def open(self) -> None:
        pass

    async def take_up(self) -> None:
        pass

    async def wait(self, seconds: float = LONG_SETTLE_TIME + 1) -> None:
        for _ in range(round(seconds / POLL_INTERVAL)):
            self._now += POLL_INTERVAL
            await self._reloader.look()

    async def follow(self) -> None:
        """Run in real time."""
        self._reloader._clock = time.monotonic
        await self._reloader.run()

    def said(self, kind: EventKind) -> list[str]:
        return [str(event.details["text"]) for event in self.events if event.kind is kind]


@pytest.fixture
def edited(tmp_path: Path) -> Edited:
    made = Edited(tmp_path)
    made.write("one")
    made.write("two")
    (tmp_path / "api-keys").write_text("sk-0123456789abcdef\n")
    return made


@pytest.mark.parametrize("given", ["folder", "files"])
async def test_changed_and_removed_files_take_effect(edited: Edited, given: str) -> None:
    edited.start(files=[edited.folder] if given == "folder" else sorted(edited.folder.iterdir()))
    edited.write("one", manifests_of("one", idle="9s"))
    (edited.folder / "two.yaml").unlink()
    await edited.wait()
    edited.write("two")
    await edited.wait(1)
    assert edited.said(EventKind.RELOADED) == ["changed one; removed two", "added two"]


async def test_events_tell_of_a_new_manifest_and_of_an_edit_behind_a_link(
    edited: Edited, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(file_events, "SLOW_POLL", 3600)
    monkeypatch.setattr(file_events, "_THREAD_TIMEOUT", 3600)
    target = (edited.folder / "one.yaml").rename(edited.root / "elsewhere.yaml")
    (edited.folder / "one.yaml").symlink_to(target)
    edited.start()
    with file_events.listening_in_thread():
        following = asyncio.create_task(edited.follow())
        for count, edit in enumerate(
            [
                lambda: edited.write("three"),
                lambda: target.write_text(manifests_of("one", idle="9s")),
                lambda: edited.write("four"),
            ],
            1,
        ):
            edit()
            await eventually(lambda count=count: len(edited.said(EventKind.RELOADED)) == count)
        following.cancel()
        await asyncio.wait([following])
    assert edited.said(EventKind.RELOADED) == ["added three", "changed one", "added four"]


async def test_an_editors_own_files_are_no_edit(edited: Edited) -> None:
    edited.start()
    for name in (".one.yaml.swp", "one.yaml~", "#one.yaml#", "4913"):
        (edited.folder / name).write_bytes(b"\0{")
    (edited.folder / ".#one.yaml").symlink_to("somebody@host.1234")
    await edited.wait()
    assert (edited.applied, edited.events) == ([], [])


@pytest.mark.parametrize(
    "halfway", [None, "", KEYS[:60], "# keys\n"], ids=["gone", "empty", "cut", "comment"]
)
async def test_a_slow_save_never_opens_a_service(edited: Edited, halfway: str | None) -> None:
    file = edited.write("keys", KEYS)
    edited.start()
    if halfway is None:
        file.rename(file.with_suffix(".yaml~"))
    else:
        file.write_text(halfway)
    await edited.wait(ALMOST_SETTLED)
    file.write_text(KEYS + "# a comment\n")
    await edited.wait()
    assert all(plan.endpoint.api_key_file for plans in edited.applied for plan in plans)
    assert [event.details["text"] for event in edited.events] == ["no service has changed"]


async def test_a_file_that_stays_empty_is_refused_and_so_is_deleting_keys(edited: Edited) -> None:
    file = edited.write("keys", KEYS)
    edited.start()
    file.write_text("")
    await edited.wait()
    assert edited.said(EventKind.EDIT_REFUSED) == [
        f"{file}: is empty; to remove what it held, delete the file"
    ]
    assert edited.applied == []
    file.unlink()
    await edited.wait()
    assert edited.said(EventKind.EDIT_REFUSED)[1].startswith("one, two would be open")
    assert edited.applied == []


@pytest.mark.parametrize("name", ["one", "renamed"])
async def test_a_service_that_comes_back_before_its_keys_stays_closed(edited: Edited, name: str) -> None:
    keys = edited.write("keys", KEYS)
    runtime, service = filter(None, yaml.safe_load_all(manifests_of("two")))
    service["spec"].setdefault("endpoint", {})["public"] = True
    edited.write("two", yaml.safe_dump_all([runtime, service]))
    edited.start()
    keys.unlink()
    (edited.folder / "one.yaml").unlink()
    await edited.wait()
    edited.write(name)
    await edited.wait()
    assert [plan.name for plan in edited.plans] == ["two"]
    edited.write("keys", KEYS)
    await edited.wait()
    assert [plan.name for plan in edited.plans if plan.endpoint.api_key_file] == [name]


async def test_a_broken_edit_is_reported_once_with_its_line_and_holds_back_all_others(edited: Edited) -> None:
    edited.start()
    text = manifests_of("one").replace("target: 1", "targt: 1")
    file = edited.write("one", text)
    await edited.wait()
    edited.write("three")
    await edited.wait(3 * RETRY_INTERVAL)
    (report,) = edited.said(EventKind.EDIT_REFUSED)
    assert f"{file}:{text[: text.index('targt')].count(chr(10)) + 1}" in report
    assert edited.applied == []
    edited.write("one")
    await edited.wait()
    assert edited.said(EventKind.RELOADED) == ["added three"]


async def test_an_edit_that_leaves_no_service_is_refused(edited: Edited) -> None:
    edited.start()
    edited.folder.rename(edited.root / "elsewhere")
    await edited.wait()
    (report,) = edited.said(EventKind.EDIT_REFUSED)
    assert report.startswith(f"{edited.folder}: is gone\nno LLMService")
    assert edited.applied == []


async def test_an_edit_asks_for_keys_before_their_file_is_there(edited: Edited) -> None:
    edited.start()
    edited.write("keys", KEYS.replace("api-keys", "later"))
    await edited.wait()
    assert "later does not exist" in edited.said(EventKind.EDIT_REFUSED)[0]
    assert {plan.endpoint.api_key_file for plan in edited.plans} == {edited.root / "later"}
    (edited.root / "later").write_text("sk-0123456789abcdef\n")
    await edited.wait(RETRY_INTERVAL)
    assert edited.said(EventKind.RELOADED) == ["no service has changed"]


async def test_on_the_network_only_a_public_service_loses_its_keys(edited: Edited) -> None:
    keys = edited.write("keys", KEYS)
    edited.start(host="192.0.2.1")  # nothing listens in these tests
    keys.unlink()
    await edited.wait()
    (report,) = edited.said(EventKind.EDIT_REFUSED)
    assert report.startswith("one, two would be open")
    assert edited.applied == []
    for name in ("one", "two"):
        runtime, service = filter(None, yaml.safe_load_all(manifests_of(name)))
        service["spec"].setdefault("endpoint", {})["public"] = True
        edited.write(name, yaml.safe_dump_all([runtime, service]))
    await edited.wait()
    assert edited.said(EventKind.WARNING) == ["no longer asks for an API key: one, two"]


@pytest.mark.parametrize("had_keys", [True, False])
async def test_what_a_start_refuses_for_being_open_an_edit_refuses_too(
    edited: Edited, had_keys: bool
) -> None:
    if had_keys:
        edited.write("keys", KEYS)
    edited.start(host="192.0.2.1")  # nothing listens in these tests
    edited.write("keys", KEYS + "  serviceSelector: {matchLabels: {team: a}}\n")
    await edited.wait()
    (report,) = edited.said(EventKind.EDIT_REFUSED)
    assert "LLMService/one would be open on --host" in report
    assert report.endswith("without a key: one, two") != had_keys
    assert edited.applied == []


async def test_settings_of_the_gateways_process_say_once_that_they_need_a_restart(edited: Edited) -> None:
    edited.start()
    for idle in ("1s", "2s"):
        edited.write("one", manifests_of("one", idle=idle).replace("drainTimeout: 30s", "drainTimeout: 5m"))
        await edited.wait()
    (warning,) = edited.said(EventKind.WARNING)
    assert "at most 30s" in warning


def test_a_pipe_is_not_followed(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    assert can_be_read_again([tmp_path, Path("-")])
    assert not can_be_read_again([tmp_path, tmp_path / "pipe"])


def test_an_engine_that_waits_to_be_replaced_has_the_new_keys_and_its_old_names(tmp_path: Path) -> None:
    old = service_plan(tmp_path, served=ServedModel(name="old"), options=EndpointOptions(cors_origins=("*",)))
    new = service_plan(tmp_path / "new", served=ServedModel(name="new", other_names=("more",)))
    between = with_engine_of(old, replace(new, container=replace(new.container, command=("other",))))
    assert between.container == old.container
    assert between.endpoint.api_key_file == new.endpoint.api_key_file != old.endpoint.api_key_file
    assert (between.endpoint.served, between.endpoint.options) == (old.endpoint.served, new.endpoint.options)


@pytest.mark.parametrize("step", ["_variant_fields", "KeyHistory.refusal"])
async def test_an_unforeseen_error_in_reading_an_edit_only_refuses_it(edited: Edited, step: str) -> None:
    edited.start()
    edited.write("three")
    failing = Mock(side_effect=RuntimeError("unforeseen"))
    module = Reloader.__module__
    with patch(f"{module}.{step}", failing), patch(f"{module}.read_manifest_grants", failing):
        await edited.wait()
    (refusal,) = edited.said(EventKind.EDIT_REFUSED)
    assert "unforeseen" in refusal
    assert not edited.applied

    await edited.wait(RETRY_INTERVAL)
    assert len(edited.plans) == 3
