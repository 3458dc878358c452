"""What an edit takes away is gone at once, whatever else of it can't be applied."""

from dataclasses import replace

import pytest
from noctaya_api import names
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.plan.gateway_plan import optional_settings
from noctaya_cli.local.reload.stated_access import StatedAccess, access_of_entries, access_of_manifests
from noctaya_cli.models.on_disk.model_files import as_known

from ..running import manifests_of
from ..test_reloader import Edited, edited
from .conftest import Host
from .test_models_file import Followed
from .test_remote_models import HOSTED, _machine

__all__ = ["_machine", "edited"]

CHAT = "  chat: {source: chat.gguf, fallback: hosted, fallbackAfter: 2s}\n"
PLAIN = "  chat: chat.gguf\n"
MISTAKE = "  other: {source: chat.gguf, contxt: 1}\n"
SENT = "hosted still gets prompts at https://api.example.com/v1, also as the fallback of chat"
GATEWAY = """
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMGateway
metadata: {name: all}
spec:
  aliases: {fast: [one, hosted]}
  cors: {origins: ['https://a.example', 'https://b.example']}
  remoteModels: {hosted: {url: 'https://api.example.com/v1'}}
"""


def served(run: Followed | Edited) -> dict[str, str]:
    return {plan.name: plan.fallback for plan in run.plans}


@pytest.mark.parametrize("fallback", ["", "small"])
@pytest.mark.parametrize("entry", ["chat.gguf", "absent.gguf", "embed.gguf, engine: sglang"])
async def test_a_model_that_keeps_its_engine_gets_the_new_fallback(
    host: Host, entry: str, fallback: str
) -> None:
    others = HOSTED + "  small: {url: 'http://127.0.0.1:1/v1'}\n"
    run = Followed(host, others + CHAT)
    before = run["chat"]
    if entry == "chat.gguf":
        (host.folder / "chat.gguf").unlink()
    assert not await run.edit(f"{others}  chat: {{source: {entry}, {fallback and 'fallback: small'}}}\n")
    assert "chat" in run.options.left_out
    files = as_known(run["chat"].files, before.files)  # a run keeps the version that it serves
    assert replace(run["chat"], files=files).engine == before.engine
    assert run["chat"].fallback == fallback


async def test_an_embedder_that_keeps_its_engine_gets_no_fallback(host: Host) -> None:
    run = Followed(host, HOSTED + "  chat: embed.gguf\n")
    await run.edit(HOSTED + CHAT.replace("chat.gguf", "absent.gguf"))
    assert served(run) == {"chat": "", "hosted": ""}


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (HOSTED + CHAT + MISTAKE, {"chat": "hosted", "hosted": ""}),
        (HOSTED + PLAIN + MISTAKE, {"chat": "", "hosted": ""}),
        (HOSTED + CHAT.replace("fallback: hosted, ", ""), {"chat": "", "hosted": ""}),
        ("models:\n" + CHAT, {"chat": ""}),
        (HOSTED.replace("api.", "other.") + CHAT + MISTAKE, {"chat": ""}),
        (HOSTED.replace("hosted.key", "other.key") + CHAT + MISTAKE, {"chat": ""}),
        (HOSTED + MISTAKE, {"hosted": ""}),
        (HOSTED + CHAT.lstrip(), {"chat": "", "hosted": ""}),
    ],
    ids=["nothing", "fallback", "only its line", "remote", "url", "key", "model", "indented"],
)
async def test_a_refused_edit_takes_away(host: Host, text: str, expected: dict[str, str]) -> None:
    run = Followed(host, HOSTED + CHAT)
    before = run.plans
    assert await run.edit(text)
    assert served(run) == expected
    assert all(plan.engine == before[0].engine for plan in run.plans if plan.name == "chat")
    await run.wait(20)
    assert len(run.applied_at) == (expected != {"chat": "hosted", "hosted": ""})
    assert not await run.edit(HOSTED + CHAT)
    assert run.plans == before


async def test_aliases_and_keys_follow_a_refused_edit(host: Host) -> None:
    run = Followed(host, HOSTED + PLAIN + "aliases: {a: hosted, b: [chat, hosted], c: hosted, '*': hosted}")
    assert await run.edit(
        HOSTED + PLAIN + MISTAKE + "keys: keys.txt\naliases: {b: chat, c: other, '*': hosted}"
    )
    assert (run["chat"].aliases, run["hosted"].aliases) == ({"b": ("chat",)}, {"*": ("hosted",)})
    assert (run.options.aliases["c"], list(run.options.left_out)) == (("other",), ["other"])
    for text in ("keys: none\n", ""):
        assert await run.edit(HOSTED + PLAIN + MISTAKE + text)
        assert {plan.endpoint.api_key_file for plan in run.plans} == {host.folder / "keys.txt"}
        assert not run.options.aliases


@pytest.mark.parametrize(
    "aliases",
    ["aliases: {'*': hosted, fast: }", "aliases: {'*': hosted}\nfast: chat", "alias: {fast: [chat, hosted]}"],
    ids=["no value", "indented", "section"],
)
async def test_a_mistyped_alias_keeps_only_its_own_models(host: Host, aliases: str) -> None:
    run = Followed(host, HOSTED + PLAIN + "aliases: {'*': hosted, fast: [chat, hosted]}")
    assert await run.edit(HOSTED + PLAIN + aliases)
    assert run["chat"].aliases == {"fast": ("chat",)}
    assert "fast" not in run["hosted"].aliases


async def test_former_keys_end_although_the_new_key_file_is_missing(host: Host) -> None:
    run = Followed(host, HOSTED + PLAIN + "keys: keys.txt")
    assert "there is no file" in await run.edit(HOSTED + PLAIN + "keys: new.txt")
    assert {plan.endpoint.api_key_file for plan in run.plans} == {host.folder / "new.txt"}


@pytest.mark.parametrize("text", ["", HOSTED + "  chat: {source: [", "modles:\n" + PLAIN])
async def test_a_file_that_cannot_be_read_says_who_still_gets_prompts(host: Host, text: str) -> None:
    run = Followed(host, HOSTED + CHAT)
    assert (await run.edit(text)).endswith(SENT)
    assert run.applied_at == []


async def test_neither_a_later_mistake_nor_new_devices_bring_a_fallback_back(host: Host) -> None:
    def unchanged(options: RunOptions) -> RunOptions:
        return options

    run = Followed(host, HOSTED + CHAT)
    await run.edit(HOSTED + PLAIN + MISTAKE)
    await run.edit("models: [")
    await run.reloader.replan(unchanged, lambda *_: True, note="")
    assert not run["chat"].fallback


async def test_refused_manifests_take_away_too(edited: Edited) -> None:
    service = manifests_of("one").replace("endpoint: {", "endpoint: {fallback: hosted, ")
    edited.write("one", service)
    edited.write("gateway", GATEWAY)
    edited.start()
    edited.write("two", manifests_of("two").replace("target: 1", "targt: 1"))
    await edited.wait()
    assert edited.applied == []
    edited.write("one")
    narrower = GATEWAY.replace(", hosted]", "]").replace(", 'https://b.example'", "")
    edited.write("gateway", narrower + "  authentication: {secretRef: {name: keys, key: api-keys}}\n")
    await edited.wait()
    one, _, hosted = edited.plans
    assert (one.fallback, one.aliases, hosted.aliases) == ("", {"fast": ("one",)}, {})
    assert {optional_settings(plan.endpoint)[names.ENV_CORS_ORIGINS] for plan in edited.plans} == {
        "https://a.example"
    }
    assert {plan.endpoint.api_key_file for plan in edited.plans} == {edited.root / "api-keys"}
    edited.write("gateway", "kind: [")
    await edited.wait()
    assert list(served(edited)) == ["one", "two", "hosted"]
    edited.write("gateway", GATEWAY.replace("api.", "other."))
    (edited.folder / "one.yaml").unlink()
    await edited.wait()
    assert list(served(edited)) == ["two"]


TRUSTING = "  chat: {source: chat.gguf, args: [--media-path, /srv], env: {HF_TOKEN: abc}}\n"


@pytest.mark.parametrize(
    ("entry", "setting"),
    [
        (TRUSTING.replace("/srv]", "/srv, --seed, '1']") + MISTAKE, ""),
        (TRUSTING.replace("chat.gguf", "absent.gguf"), ""),
        (TRUSTING.replace("--media-path, /srv", "") + MISTAKE, "--media-path"),
        (TRUSTING.replace("HF_TOKEN", "OTHER") + MISTAKE, "HF_TOKEN"),
        (PLAIN.replace("chat.gguf", "absent.gguf"), "--media-path"),
        (TRUSTING.replace("args:", "arg:"), ""),
        (PLAIN + "default: {args: [--media-path, /srv], env: {HF_TOKEN: abc}}\n", ""),
        ("  chat:\n    source: chat.gguf\n  args: [--media-path, /srv]\n  env: {HF_TOKEN: abc}\n", ""),
        (TRUSTING.replace("abc", "new") + MISTAKE, "HF_TOKEN"),
    ],
    ids=[
        "tuning",
        "absent source",
        "flag",
        "variable",
        "absent source without access",
        "misspelt field",
        "misspelt section",
        "indented",
        "other token",
    ],
)
async def test_no_engine_keeps_access_that_an_edit_withdraws(host: Host, entry: str, setting: str) -> None:
    run = Followed(host, HOSTED + TRUSTING)
    await run.edit(HOSTED + entry)
    assert ("chat" in served(run)) == (not setting)
    if setting:
        assert setting in run.reloader.state()["left_out"]["chat"]
    assert not await run.edit(HOSTED + PLAIN)
    assert "chat" in served(run)


@pytest.mark.parametrize(
    ("runtime", "args", "setting"),
    [
        ("r", ["--trust-remote-code"], ""),
        ("r", [], "--trust-remote-code"),
        ("typo", [], "--trust-remote-code"),
    ],
)
def test_a_manifests_runtime_withdraws_access(runtime: str, args: list[str], setting: str) -> None:
    def stated(name: str, words: list[str]) -> StatedAccess:
        service = {"kind": "LLMService", "metadata": {"name": "chat"}, "spec": {"runtime": {"name": name}}}
        engine = {
            "kind": "InferenceRuntime",
            "metadata": {"name": "r"},
            "spec": {"container": {"args": words}},
        }
        return access_of_manifests([service, engine])

    assert stated(runtime, args).withdrawn_since(stated("r", ["--trust-remote-code"]), "chat") == setting


ENTRY = {"args": ["--trust-remote-code"], "env": {"HF_TRUST_REMOTE_CODE": "1"}, "minReplicas": 1}


@pytest.mark.parametrize(
    ("entries", "lost"),
    [
        ({"chat": ENTRY | {"args": []}, "new": ENTRY}, "--trust-remote-code"),
        ({"chat": ENTRY | {"env": {"HF_TRUST_REMOTE_CODE": "0"}}}, "HF_TRUST_REMOTE_CODE"),
    ],
)
def test_access_is_withdrawn_although_its_words_remain_elsewhere(entries: dict, lost: str) -> None:
    before = access_of_entries({"chat": ENTRY}, {})
    assert lost in access_of_entries(entries, {}).withdrawn_since(before, "chat")


def test_a_default_that_a_model_overrides_is_not_its_access() -> None:
    entries = {"own": {"env": {"HF_TOKEN": "own"}}, "plain": {}}
    before = access_of_entries(entries, {"defaults": {"env": {"HF_TOKEN": "shared"}}})
    after = access_of_entries(entries, {})
    assert not after.withdrawn_since(before, "own")
    assert "HF_TOKEN" in after.withdrawn_since(before, "plain")
