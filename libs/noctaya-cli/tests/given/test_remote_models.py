"""Remote models and fallbacks in the plans of a run."""

from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from noctaya_api import names
from noctaya_cli.local.plan.gateway_plan import Route, optional_settings, service_document
from noctaya_cli.local.plan.loading import start_warnings
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.start.dry_run import dry_run

from .conftest import Host
from .test_models_file import NETWORK, Followed
from .test_settings import CHAT, EMBEDDER
from .test_together import RAM

KEY = "sk-Zq7secret"
HOSTED = "models:\n  hosted: {url: 'https://api.example.com/v1', model: there, keyFile: hosted.key}\n"
BOTH = HOSTED + "  chat: {source: chat.gguf, fallback: hosted, fallbackAfter: 500ms, requestsToWake: 3}\n"


@pytest.fixture(autouse=True)
def _machine(host: Host) -> None:
    host.install("llama-server")
    host.write("chat.gguf", CHAT)
    host.write("embed.gguf", EMBEDDER)
    host.write("keys.txt", b"sk-0123456789abcdef\n")
    host.write("hosted.key", KEY.encode())


def document(plan: ServicePlan, overrides: dict[str, str] | None = None) -> dict[str, Any]:
    now = datetime.now(UTC)
    return service_document(Route(plan=plan), directory=Path(), created=now, overrides=overrides or {})


async def test_edits_of_remote_models_and_fallbacks_restart_no_engine(host: Host) -> None:
    run = Followed(host, "models:\n  chat: chat.gguf\n")
    engine = run["chat"].engine
    assert not await run.edit(BOTH + "aliases: {cloud: hosted}")
    optional = optional_settings(run["chat"].endpoint)
    assert (run["chat"].fallback, run["chat"].engine) == ("hosted", engine)
    assert (optional[names.ENV_FALLBACK_AFTER], optional[names.ENV_REQUESTS_TO_WAKE]) == ("500ms", "3")
    written = document(run["hosted"])
    assert (written["remoteUrl"], written["models"]) == ("https://api.example.com/v1", ["there"])
    assert written["engineApiKeyFile"] == str(host.folder / "hosted.key")
    assert "cloud" in written["aliases"]
    assert KEY not in repr(run.plans)


def test_an_alias_that_lists_a_remote_model_gets_a_note(host: Host) -> None:
    run = Followed(
        host, HOSTED + "  chat: chat.gguf\naliases: {fast: [chat, hosted], own: chat, far: hosted}"
    )
    assert [each.text for plan in run.plans for each in plan.notes if each.code == "alias"] == [
        "prompts for the alias fast may go to https://api.example.com/v1. The alias doesn't start chat "
        "while hosted answers; `fallback: hosted` on chat does"
    ]


def test_a_remote_model_stays_second_in_a_list_whose_first_model_is_left_out(host: Host) -> None:
    run = Followed(host, HOSTED + "  chat: missing.gguf\naliases: {fast: [chat, hosted]}")
    assert run["hosted"].aliases["fast"] == ("chat", "hosted")


def test_the_engines_key_never_goes_to_a_remote_model(host: Host) -> None:
    run = Followed(host, HOSTED.replace(", keyFile: hosted.key", ""))
    assert "engineApiKeyFile" not in document(run["hosted"], {names.ENV_ENGINE_API_KEY_FILE: "/own"})


async def test_a_remote_model_waits_for_its_key_file_and_outlasts_a_rotation(host: Host) -> None:
    run = Followed(host, BOTH.replace("hosted.key", KEY))
    assert [plan.name for plan in run.plans] == ["chat"]
    assert "the key file does not exist" in run.options.left_out["hosted"]
    assert KEY not in repr((run.reloader.state(), start_warnings(run.plans, run.options)))
    # Without its fallback, the first request must start the model.
    assert names.ENV_REQUESTS_TO_WAKE not in optional_settings(run["chat"].endpoint)
    await run.edit(BOTH)
    (host.folder / "hosted.key").unlink()
    await run.edit(BOTH + "\n")
    assert run["chat"].fallback == "hosted"


async def test_the_network_gets_a_remote_model_only_with_keys_or_by_consent(host: Host) -> None:
    host.write("open.yaml", HOSTED.encode())
    assert "at your cost" in host.refusal("open.yaml", host=NETWORK)
    assert "at your cost" in host.refusal("open.yaml", gateway_settings={names.ENV_LISTEN_ADDR: ":8080"})
    run = Followed(host, HOSTED + "keys: keys.txt", host=NETWORK)
    assert not await run.edit(HOSTED)
    assert document(run["hosted"])["clientApiKeyFile"] == str(host.folder / "keys.txt")
    assert not await run.edit(HOSTED + "keys: none")
    assert "clientApiKeyFile" not in document(run["hosted"])
    assert "at your cost" in await run.edit(HOSTED)


def test_a_dry_run_gives_manifests_that_serve_the_same(host: Host) -> None:
    options = Followed(host, BOTH).options
    dry = dry_run(options, path=host.path)
    assert f"--secret hosted-key={host.folder}" in dry.options
    assert KEY not in repr(dry)
    host.write("all.yaml", dry.manifests.encode())
    given: dict[str, Any] = {"volumes": {"chat": host.folder}, "env": RAM}
    assert "--secret hosted-key=DIR" in host.refusal("all.yaml", **given)
    given["secrets"] = {"hosted-key": host.folder}
    chat, hosted = host.plans("all.yaml", **given)
    assert (chat.fallback, hosted.endpoint.engine_key_file) == ("hosted", host.folder / "hosted.key")
    assert "public: true" in host.refusal("all.yaml", host=NETWORK, **given)
    host.write("ca.yaml", dry.manifests.replace("keyRef", "caRef").encode())
    assert document(host.plans("ca.yaml", **given)[1])["remoteCaFile"] == str(host.folder / "hosted.key")


def test_an_embedder_neither_has_a_fallback_nor_is_one(host: Host) -> None:
    text = (
        "  a: {source: embed.gguf, fallback: hosted}\n  b: embed.gguf\n  c: {source: chat.gguf, fallback: b}"
    )
    run = Followed(host, HOSTED + text)
    assert "models.yaml:3: an embedder" in run.options.left_out["a"]
    assert not run["c"].fallback
    assert "b is an embedder" in str(run["c"].notes[-1])


@pytest.mark.parametrize(("accelerators", "is_warned"), [(None, False), (1, True), (2, False)])
def test_a_fallback_that_takes_turns_with_its_model_gets_a_warning(
    host: Host, accelerators: int | None, is_warned: bool
) -> None:
    text = "models:\n  chat: {source: chat.gguf, fallback: small}\n  small: chat.gguf"
    run = Followed(host, text, accelerators=accelerators)
    assert any("don't fit together" in each for each in start_warnings(run.plans, run.options)) == is_warned
    assert "small stays loaded" in str(run["chat"].notes[-1])
