"""The models files, key files and usage databases of releases open whole, and can be written to."""

from __future__ import annotations

import json
import os
import shutil
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import httpx
import pytest
from noctaya_api.duration import parse_duration
from noctaya_cli.main import app
from noctaya_cli.models.file.reading import read_models_file
from noctaya_cli.models.settings.declared import FILE_SETTINGS, GivenSettings
from noctaya_cli.models.settings.selector import parse_selector
from noctaya_kit import Child, free_ports, until
from noctaya_kit.child import start_server
from noctaya_promises.servers import serve_provider
from noctaya_service.keys.key_file import key_on
from noctaya_service.usage.database import BUSY_WAITS, RowKey
from noctaya_service.usage.writer import Batch, write_batch
from noctaya_small_models.adapters import write_gguf_adapter
from noctaya_small_models.random_models import write_shallow_model
from typer.testing import CliRunner

STORED = Path(__file__).parents[1] / "stored/a277aef9"
WITH_FALLBACK = STORED.with_name("b89481d3")
WITH_REPLICAS = STORED.with_name("3134a243")
WITH_LABELS = STORED.with_name("7b2340cf")
WITH_UPDATES = STORED.with_name("dd57bbe9")
WITH_VARIANTS = STORED.with_name("1cb7b655")
WITH_COPIES = STORED.with_name("37efa8a7")
KEYS = [
    {"name": "laptop", "rpm": None, "tpm": None, "concurrent": None, "admin": False},
    {"name": "batch", "rpm": 60, "tpm": 20000, "concurrent": 4, "admin": False},
    {"name": "ops", "rpm": 0, "tpm": None, "concurrent": None, "admin": True},
    {"name": "key-4", "rpm": None, "tpm": None, "concurrent": None, "admin": False},
]
WEIGHTS = "gguf/My Coder-Q4_K_M.gguf"
GGUF = b"GGUF\x03\0\0\0" + bytes(16)
LLAMA_SERVER = f"""#!/bin/sh
[ -z "$PORT" ] || exec "{sys.executable}" -m noctaya_model_stub --host 127.0.0.1 --port "$PORT"
"""
WITH_ADAPTERS = f"""#!/bin/sh
[ -z "$PORT" ] || STUB_FAMILY=llamacpp exec "{sys.executable}" -m noctaya_model_stub "$@"
"""


@pytest.fixture
def release() -> Path:
    """Choose the release's folder, unless the test has this parameter."""
    return STORED


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, release: Path) -> Iterator[Path]:
    """Make a user's home with the stored files and the stub as llama-server; yield the files' folder."""
    folder = Path(shutil.copytree(release, tmp_path / ".config/noctaya"))
    (state := tmp_path / ".local/state/noctaya").mkdir(parents=True)
    shutil.move(folder / "usage.sqlite", state)
    (engine := tmp_path / "llama-server").write_text(LLAMA_SERVER)
    engine.chmod(0o755)
    with pytest.MonkeyPatch.context() as patch:
        for name in [name for name in os.environ if name.startswith(("XDG_", "HF_", "OLLAMA_", "KUBE"))]:
            patch.delenv(name)
        patch.setenv("HOME", str(tmp_path))
        patch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
        patch.setenv("HF_HUB_OFFLINE", "1")
        patch.setenv("TZ", "UTC")  # usage is kept by local day
        time.tzset()
        yield folder
    time.tzset()


def noctaya(*words: str | Path) -> str:
    result = CliRunner().invoke(app, [str(word) for word in words])
    assert result.exit_code == 0, result.output
    return result.stdout


def usage() -> Any:
    return json.loads(noctaya("usage", "--local", "--since", "2026-01-01", "-o", "json"))


def stored_form(settings: GivenSettings) -> dict[str, Any]:
    """Write settings as `models.json` has them: durations in seconds, and None for what is left out."""
    values = {name: getattr(settings, name) for name in settings.given}
    for name in values.keys() & {"sleep_after", "standby", "fallback_after", "overflow_after"}:
        values[name] = parse_duration(values[name] or "0s")
    if "node_selector" in values:
        values["node_selector"] = parse_selector(settings.node_selector)
    for name in values.keys() & {"engine_args", "variants"}:
        values[name] = json.loads(json.dumps(values[name]))  # tuples become lists
    always = {"args": list(settings.engine_args), "env": settings.env, "priority": settings.priority}
    return dict.fromkeys(FILE_SETTINGS) | values | always | {"context": values.get("context_length")}


def read(path: Path) -> dict[str, Any]:
    """Read a models file into the form of `models.json`. Usage and clusters know a model by its `service`."""
    file = read_models_file(path)
    models = {
        each.name: {"service": each.service, "source": each.source, **stored_form(each.settings)}
        for each in file.entries
    }
    remotes = {
        each.name: {
            "service": each.service,
            "url": each.url,
            "model": each.model,
            "key_file": each.key_file and each.key_file.name,
        }
        for each in file.remotes
    }
    aliases = {alias: list(targets) for alias, targets in file.aliases.items()}
    return {"models": models, "remotes": remotes, "aliases": aliases}


def without_new_fields(found: Any, stored: Any) -> Any:
    """Drop the fields that a later release has added."""
    if isinstance(found, dict) and isinstance(stored, dict):
        return {name: without_new_fields(found[name], stored[name]) for name in found if name in stored}
    if isinstance(found, list) and isinstance(stored, list) and len(found) == len(stored):
        return list(map(without_new_fields, found, stored))
    return found


def assert_as_stored(path: Path) -> None:
    """Compare a models file with what the release read from it."""
    found, stored = read(path), json.loads(path.with_name("models.json").read_bytes())[path.name]
    assert list(found["models"]) == list(stored["models"])
    assert without_new_fields(found["models"], stored["models"]) == stored["models"]
    assert (found["remotes"], found["aliases"]) == (stored.get("remotes", {}), stored["aliases"])


@pytest.mark.parametrize(
    ("release", "name", "keys"),
    [
        (STORED, "models.yaml", ".config/noctaya/keys.txt"),
        (STORED, "typed-models.yaml", "secrets/client keys.txt"),
        (WITH_FALLBACK, "models.yaml", ".config/noctaya/keys.txt"),
        (WITH_FALLBACK, "deployed-models.yaml", ".config/noctaya/keys.txt"),
        (WITH_REPLICAS, "models.yaml", ".config/noctaya/keys.txt"),
        (WITH_REPLICAS, "deployed-models.yaml", ".config/noctaya/keys.txt"),
        (WITH_LABELS, "models.yaml", ".config/noctaya/keys.txt"),
        (WITH_LABELS, "deployed-models.yaml", ".config/noctaya/keys.txt"),
        (WITH_UPDATES, "models.yaml", ".config/noctaya/keys.txt"),
        (WITH_UPDATES, "deployed-models.yaml", ".config/noctaya/keys.txt"),
        (WITH_VARIANTS, "models.yaml", ".config/noctaya/keys.txt"),
        (WITH_VARIANTS, "deployed-models.yaml", ".config/noctaya/keys.txt"),
        (WITH_COPIES, "models.yaml", ".config/noctaya/keys.txt"),
        (WITH_COPIES, "deployed-models.yaml", ".config/noctaya/keys.txt"),
    ],
)
def test_a_models_file_means_what_it_meant(folder: Path, name: str, keys: str) -> None:
    assert_as_stored(folder / name)
    assert read_models_file(folder / name).keys == Path.home() / keys


@pytest.mark.parametrize(
    ("release", "name"),
    [
        (STORED, "models.yaml"),
        (STORED, "typed-models.yaml"),
        (WITH_FALLBACK, "models.yaml"),
        (WITH_REPLICAS, "models.yaml"),
        (WITH_LABELS, "models.yaml"),
        (WITH_UPDATES, "models.yaml"),
        (WITH_VARIANTS, "models.yaml"),
        (WITH_COPIES, "models.yaml"),
    ],
)
def test_adding_and_removing_a_model_changes_no_other_line(folder: Path, name: str) -> None:
    file, stored = folder / name, (folder / name).read_bytes()
    (weights := folder / "new.gguf").write_bytes(GGUF)
    noctaya("add", weights, "--name", "new", "--file", file, "--standby", "false")
    assert read(file)["models"]["new"]["source"] == str(weights)
    assert set(stored.splitlines()) < set(file.read_bytes().splitlines())
    noctaya("remove", "new", "--file", file)
    assert file.read_bytes() == stored


def test_keys_keep_their_names_and_limits_while_others_are_added_and_revoked(folder: Path) -> None:
    def assert_listed(expected: list[Any]) -> None:
        listed = json.loads(noctaya("keys", "list", "-o", "json"))
        assert without_new_fields(listed["keys"], expected) == expected
        assert listed["mistakes"] == []

    assert_listed(KEYS)
    key = noctaya("keys", "add", "phone", "--rpm", "5").strip()
    assert (folder / "keys.txt").read_text().startswith((STORED / "keys.txt").read_text() + key)
    noctaya("keys", "revoke", "laptop")
    assert_listed([*KEYS[1:], {"name": "phone", "rpm": 5}])
    assert_as_stored(folder / "models.yaml")


@pytest.mark.parametrize(
    "release", [STORED, WITH_FALLBACK, WITH_REPLICAS, WITH_LABELS, WITH_UPDATES, WITH_VARIANTS, WITH_COPIES]
)
def test_usage_has_the_numbers_that_the_release_reported(release: Path) -> None:
    """`usage.json` is what the release's `noctaya usage --since 2026-01-01 -o json` printed."""
    printed = json.loads((release / "usage.json").read_text())
    stored = {part: printed[part] for part in printed.keys() & {"services", "keys", "days", "fallbacks"}}
    assert without_new_fields(usage(), stored) == stored


@pytest.mark.parametrize("release", [WITH_FALLBACK, WITH_REPLICAS])
def test_new_waits_at_a_busy_model_can_be_read_apart_from_the_stored_waits(release: Path) -> None:
    stored = json.loads((release / "usage.json").read_text())["services"][0]
    row, batch = RowKey("2027-01-01", stored["namespace"], stored["name"], "batch"), Batch()
    batch.add("traffic", row, {"requests": 7, "waited": 7, "wait_seconds": 9})
    batch.add(BUSY_WAITS, row, {"busy_waited": 7, "busy_wait_seconds": 9})
    write_batch(Path.home() / ".local/state/noctaya/usage.sqlite", "run", batch)
    found = usage()["services"][0]["traffic"]
    assert found["waited"] - found["busyWaited"] == stored["traffic"]["waited"]
    assert found["waitSeconds"] - found["busyWaitSeconds"] == pytest.approx(stored["traffic"]["waitSeconds"])


@contextmanager
def running(folder: Path) -> Iterator[Callable[..., httpx.Response]]:
    """Run the stored models file. Yields a function that asks a model with a key."""
    if not (weights := Path.home() / WEIGHTS).exists():
        weights.parent.mkdir()
        weights.write_bytes(GGUF)
    file = folder / "models.yaml"
    file.write_text(file.read_text().replace("/home/user", str(Path.home())))

    with httpx.Client(trust_env=False, timeout=60) as client:

        def start() -> Child:
            (port,) = free_ports(1)
            client.base_url = f"http://127.0.0.1:{port}"
            argv = [Path(sys.executable).with_name("noctaya"), "run", f"--port={port}", "--host-memory=64Gi"]
            return Child("run", argv, log=folder / "run.log")

        def ask(key: str, model: str = "Coder3.5") -> httpx.Response:
            body = {"model": model, "messages": [{"role": "user", "content": "Hi"}], "max_tokens": 1}
            headers = {"authorization": f"Bearer {key}"} if key else {}
            return client.post("/v1/chat/completions", json=body, headers=headers)

        run = start_server(start, lambda: client.get("/readyz"))
        try:
            yield ask
        finally:
            run.stop()


def keys_in(folder: Path) -> list[str]:
    return [key_on(line).decode() for line in (folder / "keys.txt").read_bytes().splitlines()]


@pytest.mark.slow
def test_a_run_takes_the_stored_keys_and_adds_to_the_stored_usage(folder: Path) -> None:
    keys = keys_in(folder)
    with running(folder) as ask:
        until(lambda: ask(keys[0]).status_code == 200, within=60, what="the first answer")
        assert [ask(key).status_code for key in (*keys[1:], "")] == [200, 200, 200, 401]

    report = usage()
    answered = {row["name"]: row["traffic"]["inputTokens"] for row in report["keys"]}
    assert answered == {"laptop": 3 + 1, "batch": 1 + 1, "ops": 1, "key-4": 1 + 1}
    starts = {row["name"]: row["hours"]["starts"] for row in report["services"]}
    assert starts == {"chat": 2, "coder3-5": 1 + 1, "embed": 1, "llama3-2-3b": 0}


@pytest.mark.parametrize("release", [WITH_FALLBACK])
@pytest.mark.slow
def test_a_run_uses_the_stored_fallback_and_adds_to_its_usage(folder: Path) -> None:
    # The engine never becomes ready, so only the fallback can answer.
    (Path.home() / "llama-server").write_text('#!/bin/sh\n[ -z "$PORT" ] || exec sleep 600\n')
    file, (key, _) = folder / "models.yaml", keys_in(folder)
    with ExitStack() as stack:
        provider = serve_provider(stack, folder)
        file.write_text(file.read_text().replace("https://api.example.com", provider))
        ask = stack.enter_context(running(folder))
        until(lambda: ask(key).status_code == 200, within=60, what="the fallback's answer")
    totals = [row for row in usage()["fallbacks"] if row["day"] is None]
    assert {(row["model"], row["fallback"]) for row in totals} == {("coder3-5", "hosted-large")}
    assert sum(row["requests"] for row in totals) == 1 + 1


@pytest.mark.parametrize("release", [WITH_REPLICAS])
@pytest.mark.slow
def test_a_run_has_the_stored_replicas_and_concurrency_and_adds_to_their_usage(folder: Path) -> None:
    key, _ = keys_in(folder)
    with running(folder) as ask:
        until(lambda: ask(key).status_code == 200, within=60, what="the first answer")
        page, headers = ask(key).url.join("/noctaya/services"), {"authorization": f"Bearer {key}"}

        def rooms() -> dict[str, int]:
            services = httpx.get(page, headers=headers, trust_env=False, timeout=60).json()["services"]
            return {each["name"]: each.get("room") for each in services}

        until(lambda: rooms()["coder3-5"] == 2 * 2, within=60, what="two replicas with room for two")
    answered = {row["name"]: row["traffic"]["inputTokens"] for row in usage()["keys"]}
    assert answered == {"laptop": 2 + 2, "batch": 8}


@pytest.mark.parametrize("release", [WITH_LABELS])
@pytest.mark.slow
@pytest.mark.release
def test_a_run_adds_to_usage_that_has_waits_at_a_busy_model(folder: Path) -> None:
    key, _ = keys_in(folder)
    with running(folder) as ask:
        until(lambda: ask(key).status_code == 200, within=60, what="the first answer")
    traffic = {row["name"]: row["traffic"] for row in usage()["keys"]}
    assert traffic["laptop"]["inputTokens"] == 1 + 1
    assert traffic["batch"]["busyWaited"] == 3


@pytest.mark.parametrize("release", [WITH_UPDATES])
def test_a_run_starts_the_stored_program_and_adds_to_its_usage(folder: Path) -> None:
    key, _ = keys_in(folder)
    with running(folder) as ask:
        until(lambda: ask(key).status_code == 200, within=60, what="the first answer")
    answered = {row["name"]: row["traffic"]["inputTokens"] for row in usage()["keys"]}
    assert answered == {"laptop": 1 + 1, "batch": 1}


@pytest.mark.parametrize("release", [WITH_VARIANTS])
@pytest.mark.slow
def test_a_limited_key_opens_only_its_variants_and_adds_to_their_usage(folder: Path) -> None:
    weights = Path.home() / WEIGHTS
    weights.parent.mkdir()
    write_shallow_model(weights)
    write_gguf_adapter(weights.with_name("sql.gguf"), weights)
    (Path.home() / "llama-server").write_text(WITH_ADAPTERS)
    _, limited = keys_in(folder)
    with running(folder) as ask:
        until(lambda: "adapter.gguf" in ask(limited, "sql").text, within=60, what="the adapter's answer")
        assert ask(limited).status_code == 404
    (service,) = usage()["services"]
    answered = {row["name"]: row["traffic"]["inputTokens"] for row in service["variants"]}
    assert answered == {"sql": 1 + 1, "fast": 1}


@pytest.mark.parametrize("release", [WITH_COPIES])
@pytest.mark.slow
def test_a_run_without_reading_ahead_adds_to_its_usage(folder: Path) -> None:
    key, _ = keys_in(folder)
    with running(folder) as ask:
        until(lambda: ask(key).status_code == 200, within=60, what="the first answer")
    answered = {row["name"]: row["traffic"]["inputTokens"] for row in usage()["keys"]}
    assert answered == {"laptop": 1 + 1, "batch": 1}
