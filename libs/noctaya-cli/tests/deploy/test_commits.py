"""A second `deploy` names a commit that the hub has got since the download."""

import shlex
from unittest.mock import Mock

import pytest
from noctaya_cli.deploy import lookup
from noctaya_cli.errors import ModelUnavailable

from .conftest import Deploy
from .store import OWN_SERVICES, READY, Store, specs

URI = "hf://org/chat"
CHAT = f"{OWN_SERVICES}/chat"
NEWEST = "0" * 40
OLDER = "a" * 40


def download(api: Store, commit: str, uri: str = URI) -> None:
    api.objects[CHAT]["status"] = READY | {"model": {"uri": uri, "revision": commit}}
    api.writes.clear()


def test_the_printed_step_takes_the_newer_commit(api: Store, deploy: Deploy) -> None:
    deploy(uri=URI)
    download(api, NEWEST)
    assert "the hub now has" not in deploy(uri=URI).stdout

    download(api, OLDER)
    (note,) = (line for line in deploy(uri=URI).stdout.splitlines() if "the hub now has" in line)
    assert "chat has commit aaaaaaa, and the hub now has 0000000" in note
    assert not api.writes
    assert note in deploy("--update-policy=Verify", uri=URI).stdout

    uri, _, *options = shlex.split(note.partition(", deploy ")[2])
    assert "the hub now has" not in deploy(*options, uri=uri).stdout
    assert specs(api)["chat"]["model"]["source"]["uri"] == f"{URI}@{NEWEST}"


def test_a_file_gets_the_note_after_a_rollback_too(api: Store, apply: Deploy) -> None:
    file = f"models: {{chat: {URI}}}"
    apply(file)
    download(api, OLDER)
    assert f"to take that commit, change its source to {URI}@{NEWEST}" in apply(file).stdout

    download(api, NEWEST, "hf://org/old")
    api.objects[CHAT]["status"]["update"] = {"state": "RolledBack", "lastGood": {"source": "hf://org/old"}}
    assert f"the update of chat, change its source to {URI}@{NEWEST}" in apply(file, code=1).stdout


@pytest.mark.parametrize(("uri", "lookups"), [(URI, 1), (f"{URI}@{OLDER}", 0), ("modelscope://org/chat", 0)])
def test_a_second_run_needs_no_hub(
    api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch, uri: str, lookups: int
) -> None:
    deploy(uri=uri)
    download(api, OLDER, uri)
    hub = Mock(side_effect=ModelUnavailable("Unreachable", "the hub is down"))
    monkeypatch.setattr(lookup, "inspect_model", hub)
    assert deploy(uri=uri).exit_code == 0
    assert hub.call_count == lookups
