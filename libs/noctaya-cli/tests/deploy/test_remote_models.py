"""`noctaya deploy FILE` with remote models and fallbacks."""

import base64
import json
from pathlib import Path
from typing import Any

import pytest
import yaml
from noctaya_api.v1alpha1 import LLMGateway
from noctaya_cli.cluster.access import SERVICES
from noctaya_cli.deploy import lookup
from noctaya_cli.main import app
from noctaya_core.remote_models import remote_document
from typer.testing import CliRunner

from . import samples
from .conftest import KEY, Deploy
from .store import GATEWAYS, NODES, SECRETS, Store, specs

GATEWAY, SECRET = f"{GATEWAYS}/models", f"{SECRETS}/models-remote-keys"
URL = "https://api.example.com/v1"
# `apply` checks that no output has the key of keys.txt.
HOSTED = f"  hosted: {{url: '{URL}', model: big, keyFile: keys.txt}}\n"
CHAT = "  chat: {source: hf://org/a, fallback: hosted, fallbackAfter: 2s, requestsToWake: 3}\n"
OPEN = "keys: none\nmodels:\n"


def stored_key(api: Store) -> dict[str, str]:
    return {name: base64.b64decode(value).decode() for name, value in api.objects[SECRET]["data"].items()}


def test_a_remote_model_is_written_rotated_moved_and_pruned(
    api: Store, apply: Deploy, tmp_path: Path
) -> None:
    text = OPEN + CHAT + HOSTED + "aliases: {gpt: hosted}\n"
    dry = apply(text, "--dry-run")
    assert "kubectl create secret generic models-remote-keys" in dry.stderr
    assert "chat, hosted are at" in apply(text).stdout
    spec = api.objects[GATEWAY]["spec"]
    assert spec == next(yaml.safe_load_all(dry.stdout))["spec"]
    entry = LLMGateway.model_validate(api.objects[GATEWAY]).spec.remote_models["hosted"]
    assert (entry.url, entry.model, entry.public) == (URL, "big", True)
    assert entry.key_ref is not None
    assert stored_key(api) == {entry.key_ref.key: KEY}
    assert KEY not in json.dumps(api.objects)
    fallback = {"fallback": "hosted", "fallbackAfter": "2s", "requestsToWake": 3}
    assert specs(api)["chat"]["endpoint"].items() >= fallback.items()

    api.writes.clear()
    apply(text)
    assert api.writes == []
    (tmp_path / "keys.txt").write_text("OPENAI_API_KEY=another-key\n")
    apply(text)
    assert (api.writes, stored_key(api)) == ([("PATCH", SECRET)], {entry.key_ref.key: "another-key"})

    apply(text.replace("api.example.com", "other.example.com"))
    assert list(stored_key(api)) == [spec["remoteModels"]["hosted"]["keyRef"]["key"]] != [entry.key_ref.key]

    assert "--prune deletes it and its key" in apply(OPEN + "  chat: hf://org/a\n").stdout
    assert specs(api)["chat"]["endpoint"].keys().isdisjoint(fallback)
    assert (list(spec["remoteModels"]), spec["aliases"]["gpt"]) == (["hosted"], "hosted")
    spec["remoteModels"]["by-hand"] = {"url": URL}
    apply(OPEN + "  chat: hf://org/a\n", "--prune")
    assert (list(spec["remoteModels"]), list(spec["aliases"])) == (["by-hand"], ["org/a"])
    assert SECRET not in api.objects


def test_deploy_says_where_prompts_may_go(apply: Deploy) -> None:
    said = apply(OPEN + CHAT + HOSTED + "aliases: {fast: [chat, hosted]}\n").stdout
    assert f"chat has the fallback hosted, so prompts may go to {URL}" in said
    assert f"prompts for the alias fast may go to {URL}" in said


def test_keys_take_back_the_consent_to_an_open_url(api: Store, apply: Deploy) -> None:
    assert "serves hosted, without an API key" in apply(OPEN + HOSTED).stdout
    assert "serves hosted, with an API key" in apply("keys: keys.txt\nmodels:\n" + HOSTED).stdout
    assert "public" not in api.objects[GATEWAY]["spec"]["remoteModels"]["hosted"]


@pytest.mark.parametrize("options", [(), ("--dry-run",)])
def test_a_refusal_changes_nothing(api: Store, apply: Deploy, options: tuple[str, ...]) -> None:
    assert "`keys: none`" in apply("models:\n" + HOSTED, *options, code=1).stderr
    assert "does not exist" in apply(OPEN + HOSTED.replace("keys.txt", "absent"), *options, code=1).stderr
    api.objects[f"/openapi/v3{SERVICES}"] = {"keepWarm": {}}
    assert "too old for remote models" in apply(OPEN + HOSTED, *options, code=1).stderr
    assert api.writes == []


def test_a_remote_model_replaces_a_service_only_with_prune(api: Store, apply: Deploy) -> None:
    aliases = "aliases: {gpt: hosted}\n"
    apply(OPEN + "  hosted: hf://org/a\n" + aliases)
    assert "an LLMService has the name hosted" in apply(OPEN + HOSTED + aliases, code=1).stderr
    apply(OPEN + HOSTED + aliases, "--prune")
    assert (specs(api), api.objects[GATEWAY]["spec"]["aliases"]["gpt"]) == ({}, "hosted")


def test_a_service_that_replaces_a_remote_model_leaves_no_way_back(api: Store, apply: Deploy) -> None:
    aliases = "aliases: {gpt: hosted}\n"
    apply(OPEN + HOSTED + aliases)
    apply(OPEN + "  hosted: hf://org/a\n" + aliases)
    spec = api.objects[GATEWAY]["spec"]
    assert (spec["remoteModels"], spec["aliases"]["gpt"], SECRET in api.objects) == ({}, "hosted", False)
    spec["remoteModels"]["chat"] = {"url": URL}
    assert "was not made by" in apply(OPEN + "  chat: hf://org/a\n", code=1).stderr


def test_remove_deletes_a_remote_model_with_its_key(api: Store, apply: Deploy, tmp_path: Path) -> None:
    apply(OPEN + CHAT + HOSTED + "aliases: {gpt: [chat, hosted]}\n")
    result = CliRunner().invoke(app, f"remove hosted --kubeconfig {api.kubeconfig(tmp_path)}")
    assert "deleted remote model hosted" in result.output
    assert "chat loses its fallback hosted" in result.output
    spec = api.objects[GATEWAY]["spec"]
    assert (spec["remoteModels"], spec["aliases"]["gpt"], SECRET in api.objects) == ({}, "chat", False)


@pytest.mark.parametrize("own", ["preload: false", "sleepAfter: 1h"])
def test_one_field_of_a_fallback_does_not_keep_its_accelerator(api: Store, apply: Deploy, own: str) -> None:
    apply(OPEN + CHAT + f"  hosted: {{source: hf://org/b, {own}}}\n")
    assert specs(api)["hosted"]["scaling"] == specs(api)["chat"]["scaling"]


def test_an_own_fallback_stays_awake_only_on_cpus(
    api: Store, apply: Deploy, monkeypatch: pytest.MonkeyPatch
) -> None:
    text = OPEN + CHAT + "  hosted: {source: hf://org/b}\n"
    assert "the fallback hosted takes an accelerator" in apply(text).stdout
    assert specs(api)["hosted"]["scaling"].items() >= {("min", 0), ("keepWarm", "1h")}
    api.collections[NODES] = [samples.node()]
    monkeypatch.setattr(lookup, "inspect_model", lambda uri, **_: samples.gguf())

    def least(text: str) -> list[int]:
        printed = yaml.safe_load_all(apply(text, "--dry-run").stdout)
        return [each["spec"]["scaling"]["min"] for each in printed if each["kind"] == "LLMService"]

    text = text.replace("hosted", "small").replace("chat", "large")
    assert least(text) == [0, 1]
    assert least(text.replace("org/b", "org/b, sleepAfter: 5m")) == [0, 0]


@pytest.mark.parametrize("options", [("--gateway=models",), ("--gateway=models", "--dry-run"), ()])
def test_one_model_does_not_take_the_name_of_a_remote_model(
    api: Store, apply: Deploy, deploy: Deploy, options: tuple[str, ...]
) -> None:
    apply(OPEN + HOSTED)
    if not options:
        del api.objects[GATEWAY]["spec"]["serviceSelector"]  # it then selects every service
    api.writes.clear()
    result = deploy("--name=hosted", "--no-wait", *options)
    assert (result.exit_code, api.writes) == (1, [])
    assert "has a remote model with the name hosted" in result.stderr


def test_a_model_that_fails_loses_what_the_file_takes_away(api: Store, apply: Deploy) -> None:
    text = OPEN + CHAT + HOSTED + "aliases: {gpt: hosted, old: chat}\n"
    apply(text)
    edited = OPEN + "  chat: hf://gated/b\n" + HOSTED + "  new: hf://org/a\naliases: {gpt: new}\n"
    assert "chat no longer has the fallback hosted" in apply(edited, code=1).stdout
    assert specs(api)["chat"]["model"]["source"]["uri"] == "hf://org/a"
    assert "fallback" not in specs(api)["chat"]["endpoint"]
    aliases = api.objects[GATEWAY]["spec"]["aliases"]
    assert (aliases["gpt"], "old" in aliases) == ("new", False)
    apply(text)
    assert specs(api)["chat"]["endpoint"]["fallback"] == "hosted"


def test_a_remote_model_stays_second_in_a_list_whose_first_model_fails(api: Store, apply: Deploy) -> None:
    failing = "  chat: {source: hf://org/a, memory: 9000Gi}\n"
    apply(OPEN + failing + HOSTED + "aliases: {fast: [chat, hosted]}\n", code=1)
    assert api.objects[GATEWAY]["spec"]["aliases"]["fast"] == ["chat", "hosted"]


def test_prune_deletes_a_remote_model_although_another_model_fails(api: Store, apply: Deploy) -> None:
    apply(OPEN + CHAT + HOSTED)
    apply(OPEN + "  chat: {source: hf://org/a, memory: 9000Gi}\n", "--prune", code=1)
    assert not api.objects[GATEWAY]["spec"]["remoteModels"]


def test_a_context_that_older_crds_drop_gets_a_warning(
    api: Store, apply: Deploy, monkeypatch: pytest.MonkeyPatch
) -> None:
    text, answer = OPEN + HOSTED.replace("model: big", "context: 128k"), api.answer
    assert "dropped" not in apply(text).stdout

    def drop_context(*request: Any) -> object:
        api.objects[GATEWAY]["spec"]["remoteModels"]["hosted"].pop("context", None)
        return answer(*request)

    monkeypatch.setattr(api, "answer", drop_context)
    assert "warning: the cluster has dropped the context of hosted" in apply(text).stdout


def test_a_context_is_written_and_taken_back(api: Store, apply: Deploy) -> None:
    apply(OPEN + HOSTED.replace("model: big", "context: 128k"))
    entry = LLMGateway.model_validate(api.objects[GATEWAY]).spec.remote_models["hosted"]
    document = remote_document("hosted", entry, namespace="default", aliases={}, environment={})
    assert json.loads(document["modelDescription"]) == {"context": 131072}
    apply(OPEN + HOSTED)
    assert "context" not in api.objects[GATEWAY]["spec"]["remoteModels"]["hosted"]


@pytest.mark.parametrize("other", ["https://other.example.com/v1", "https://api.example.com/other/v1"])
def test_after_each_write_a_url_has_its_own_key(
    api: Store, apply: Deploy, tmp_path: Path, other: str
) -> None:
    apply(OPEN + HOSTED)
    pairs = set()

    def look(*_: str) -> None:
        entry = api.objects[GATEWAY]["spec"]["remoteModels"]["hosted"]
        pairs.add((entry["url"], stored_key(api).get(entry["keyRef"]["key"])))

    api.before = look
    (tmp_path / "keys.txt").write_text("another-key")
    apply(OPEN + HOSTED.replace(URL, other))
    assert pairs == {(URL, KEY), (other, "another-key")}
    assert list(stored_key(api).values()) == ["another-key"]
    api.writes.clear()
    apply(OPEN + HOSTED.replace(URL, other))
    assert api.writes == []


def test_remove_and_prune_say_which_models_lose_their_fallback(
    api: Store, apply: Deploy, tmp_path: Path
) -> None:
    apply(OPEN + CHAT + "  code: hf://org/c\n  hosted: hf://org/b\n")
    said = CliRunner().invoke(app, f"remove hosted --kubeconfig {api.kubeconfig(tmp_path)}").output
    assert ("chat loses its fallback hosted" in said, "code loses" in said) == (True, False)
    apply(OPEN + CHAT + HOSTED)
    assert (
        "its fallback hosted"
        not in apply((OPEN + CHAT + HOSTED).replace("hosted", "cloud"), "--prune").stdout
    )
    assert (
        apply(OPEN + "  chat: hf://org/a\n", "--prune").stdout.count("chat no longer has the fallback cloud")
        == 1
    )
