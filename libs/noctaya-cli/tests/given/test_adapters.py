"""Adapters on the command line: `add`, `run`, `remove`, and the searches for models."""

import asyncio
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from gguf import GGUFWriter
from noctaya_cli.commands.options import service_or_model
from noctaya_cli.control.file import adding_variant
from noctaya_cli.local.adapters import agent
from noctaya_cli.local.adapters.agent import bring_adapter
from noctaya_cli.local.report.sentences import curl_line
from noctaya_cli.models.bases import base_doubt, likely_bases
from noctaya_cli.models.file.reading import default_path, read_models_file
from noctaya_cli.models.file.sources import resolve_source
from noctaya_cli.models.on_disk.search import models_on_disk
from noctaya_cli.weights.weights_cache import cache_directory
from noctaya_model_hub import Hub
from noctaya_service.weights.adapter_files import Adapter
from noctaya_small_models.adapters import write_peft_adapter, write_tiny_checkpoint

from .conftest import Host
from .test_file_commands import machine, noctaya  # noqa: F401 - a fixture


@pytest.fixture
def base(host: Host) -> Path:
    folder = write_tiny_checkpoint(host.folder / "tiny")
    write_peft_adapter(host.folder / "sql", folder)
    return folder


@pytest.fixture
def gguf_adapter(host: Host) -> Path:
    """An adapter without tensors, which is enough to be recognised."""
    writer = GGUFWriter(file := host.folder / "law.gguf", "llama")
    writer.add_type("adapter")
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.close()
    return file


def bases() -> dict[str, str]:
    return {name: entry.name for name, entry in read_models_file(default_path()).bases.items()}


def served(host: Host, *words: str) -> dict[str, list[str]]:
    services = (each.service for each in host.options(*words).models)
    return {each.name: [variant.name for variant in each.spec.variants] for each in services}


def test_add_finds_the_base_and_a_bad_adapter_changes_nothing(host: Host, base: Path) -> None:
    assert f"a LoRA adapter for {base}" in noctaya("add sql", code=1)
    noctaya("add tiny")
    assert "an adapter for tiny, of rank 8" in noctaya("add sql")
    assert bases() == {"sql": "tiny"}
    text = default_path().read_text()
    write_peft_adapter(host.folder / "dora", base, use_dora=True)
    for line, said in {
        "dora": "DoRA",
        "dora --name sql": "add --replace",
        "dora --name tiny": "choose another --name",
        "dora --base tin": "did you mean tiny?",
        "dora --context 8k": "shares its model's engine",
        "a.gguf --base tiny": "is no LoRA adapter",
    }.items():
        assert said in noctaya(f"add {line}", code=1)
    assert default_path().read_text() == text
    assert "\n  sql " in noctaya("list")
    noctaya("remove sql")
    assert bases() == {}


@pytest.mark.parametrize(("line", "is_kept"), [("list", True), ("remove sql", False), ("remove tiny", False)])
def test_an_added_version_is_remembered_until_it_is_removed(
    host: Host, base: Path, line: str, is_kept: bool
) -> None:
    noctaya("add tiny")
    noctaya("add sql")
    (plan,) = host.plans(str(default_path()))
    noctaya(line)
    shutil.rmtree(host.folder / "sql")
    assert (asyncio.run(bring_adapter(plan, "sql")).previous is not None) is is_kept


def test_add_says_what_a_gguf_adapter_lacks(gguf_adapter: Path) -> None:
    noctaya("add a.gguf")
    assert "name it with --base. The file has a." in noctaya("add law.gguf", code=1)
    gguf_adapter.write_bytes(gguf_adapter.read_bytes()[:-3])
    assert "can't be read" in noctaya("add law.gguf --base a", code=1)


def test_commands_take_no_variant_for_the_model_with_its_label(host: Host) -> None:
    default_path().parent.mkdir(parents=True)
    default_path().write_text(f"models: {{a-1: {{source: {host.folder}/a.gguf, variants: {{A_1: ./sql}}}}}}")
    assert [service_or_model(name) for name in ("A_1", "a_1:latest", "A-1")] == ["A_1", "A_1", "a-1"]
    noctaya("remove A_1:latest")
    assert bases() == {}


def test_an_adapter_on_a_hub_names_its_base(host: Host, hub: Hub, base: Path) -> None:
    adapter = write_peft_adapter(host.folder / "sql", base, base_model_name_or_path="org/Base")
    for name, folder in {"org/Base": base, "org/sql-lora": adapter}.items():
        hub.create(name, {file.name: file.read_bytes() for file in folder.iterdir()})
    assert served(host, "hf://org/sql-lora") == {"base": ["sql-lora"]}
    default_path().parent.mkdir(parents=True)
    default_path().write_text("models: {chat: hf://org/Base}")
    noctaya("add hf://org/sql-lora")
    assert bases() == {"sql-lora": "chat"}


def publish(hub: Hub, name: str, folder: Path) -> None:
    hub.create(name, {file.name: file.read_bytes() for file in folder.iterdir()})


def test_a_base_in_bitsandbytes_needs_the_plugin(host: Host, hub: Hub, base: Path) -> None:
    write_peft_adapter(host.folder / "sql", base, base_model_name_or_path="org/Base-unsloth-bnb-4bit")
    host.write("lib/python3/site-packages/vllm-0.35.0.dist-info/METADATA")
    publish(hub, "org/Base-unsloth-bnb-4bit", base)
    assert "give the unquantised model" in host.refusal("sql")
    assert "add hf://org/Base`" in noctaya("add sql", code=1)

    publish(hub, "org/Base", base)
    (plan,) = host.plans("sql")
    assert plan.name == "base"
    assert "no plugin for bitsandbytes" in str(plan.notes)

    host.write("lib/python3/site-packages/vllm_bnb_plugin-1.dist-info/METADATA")
    assert served(host, "sql") == {"base-unsloth-bnb-4bit": ["sql"]}


def test_a_sibling_of_the_base_gets_a_warning(host: Host, base: Path) -> None:
    write_peft_adapter(host.folder / "sql", base, base_model_name_or_path="org/Tiny-Instruct")
    noctaya("add tiny")
    assert "warning: it is an adapter for org/Tiny-Instruct" in noctaya("add sql --base tiny")
    assert "an adapter for org/Tiny-Instruct" in str(host.plans("tiny", "sql")[0].notes)


@pytest.mark.parametrize(
    "source",
    ["hf://org/Llama-3.1-8B-AWQ", "/m/llama-3.1-8b.Q8_0.gguf", "/hub/models--org--Llama-3.1-8B/snapshots/a"],
)
def test_a_copy_of_the_base_gets_no_warning(source: str) -> None:
    assert not base_doubt(Adapter(is_gguf=False, base="unsloth/Meta-Llama-3.1-8B-bnb-4bit"), source)


@pytest.mark.parametrize("source", ["tiny", "hf://org/Merged"])
def test_a_merged_fine_tune_is_sized_by_its_tensors(host: Host, hub: Hub, base: Path, source: str) -> None:
    config = json.loads((base / "config.json").read_text())
    (base / "config.json").write_text(json.dumps(config | {"dtype": "bfloat16"}))
    publish(hub, "org/Merged", base)
    (planned,) = host.options(source).models
    assert planned.placement.model.dtype == "float32"


def test_run_puts_adapters_on_one_base(host: Host, base: Path, gguf_adapter: Path) -> None:
    write_peft_adapter(host.folder / "unfinished/checkpoint-500", base)
    assert served(host, "sql", "unfinished") == {"tiny": ["sql", "unfinished"]}
    assert '"sql"' in curl_line(host.plans("sql")[0], url="http://localhost/v1", keyed=False)
    assert served(host, "a.gguf", "law.gguf") == {"a": ["law"]}
    assert f"`noctaya run MODEL {gguf_adapter}`" in host.refusal("law.gguf")


def test_the_advice_to_take_a_gguf_covers_the_adapter(host: Host, base: Path) -> None:
    for program in (host.folder / "bin").iterdir():
        program.unlink()
    host.install("llama-server")
    assert "convert_lora_to_gguf.py" in host.refusal("sql")
    assert "convert_lora_to_gguf.py" not in host.refusal("tiny")


def test_an_adapter_that_kills_the_agent_fails_alone(
    host: Host, base: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write_peft_adapter(host.folder / "deadly", base)
    (plan,) = host.plans("deadly", "sql")
    script = 'for a; do case $a in --order=*) grep -q deadly "${a#*=}" && kill -9 $$;; esac; done; exec "$@"'
    monkeypatch.setattr(agent, "AGENT_COMMAND", ("/bin/sh", "-c", script, "sh", *agent.AGENT_COMMAND))
    monkeypatch.setenv("PATH", os.defpath)
    results = asyncio.run(agent.bring_adapters(plan.adapter_base, list(plan.adapter_sources.values())))
    assert {name: bool(each.digest) for name, each in results.items()} == {"deadly": False, "sql": True}


@pytest.mark.parametrize("beside", [(), ("models.yaml",)])
def test_an_argument_has_no_previous_version_from_another_folder(
    host: Host, base: Path, beside: tuple[str, ...]
) -> None:
    host.write("models.yaml", b"models: {}")
    write_peft_adapter(host.folder / "other/sql", base, use_dora=True)
    (first,), (second,) = host.plans("sql", *beside), host.plans("other/sql", *beside)
    assert asyncio.run(bring_adapter(first, "sql")).digest
    assert asyncio.run(bring_adapter(second, "sql")).previous is None


def test_no_run_may_delete_an_added_copy_before_it_reads_the_edit(
    base: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    refusals = []

    def try_to_be_the_sole_user(*_: object) -> list[object]:
        (lock,) = cache_directory().glob("adapters-*/.users")
        code = "import fcntl, sys; fcntl.lockf(open(sys.argv[1], 'w'), fcntl.LOCK_EX | fcntl.LOCK_NB)"
        done = subprocess.run([sys.executable, "-c", code, lock], capture_output=True, text=True, check=False)
        refusals.append(done.stderr)
        return []

    noctaya("add tiny")
    monkeypatch.setattr(adding_variant, "wait_for_runs", try_to_be_the_sole_user)
    noctaya("add sql")
    assert "BlockingIOError" in refusals[0]


@pytest.mark.parametrize(("adapter", "family"), [("./sql", "vllm"), ("./law.gguf", "llamacpp")])
def test_the_engine_follows_the_adapter(host: Host, base: Path, adapter: str, family: str) -> None:
    host.write("tiny/tiny.gguf")
    host.write("models.yaml", f"models: {{tiny: {{source: ./tiny, variants: {{a: {adapter}}}}}}}".encode())
    (model,) = host.options("models.yaml").models
    assert model.runtime.spec.family == family


def test_no_adapter_is_taken_for_a_model(host: Host, base: Path, gguf_adapter: Path) -> None:
    shutil.copy(base / "config.json", host.folder / "sql")
    assert [each.name for each in resolve_source(str(host.folder))] == ["a", "b", "tiny"]
    snapshot = shutil.copytree(host.folder / "sql", host.folder / "hub/models--org--sql/snapshots/abc")
    shutil.copy(gguf_adapter, snapshot)
    assert models_on_disk({**os.environ, "HF_HUB_CACHE": str(host.folder / "hub")}) == []
    host.write("models.yaml", b"models: {law: law.gguf, sql: sql}")
    assert noctaya("validate models.yaml", code=1).count("this is no model") == 2
    assert host.options("models.yaml").left_out.keys() == {"law", "sql"}


@pytest.mark.parametrize(
    ("named", "is_gguf", "found"),
    [
        ("Qwen/Qwen3-8B", False, ["full"]),
        ("/root/hub/models--Qwen--Qwen3-8B/snapshots/abc", False, ["full"]),
        ("unsloth/qwen3-8b-unsloth-bnb-4bit", False, ["full", "awq"]),
        ("Qwen/Qwen3-8B", True, ["gguf"]),
        ("Qwen/Qwen3-8B-Base", False, []),
        ("", True, []),
    ],
)
def test_a_base_is_found_by_its_name(named: str, is_gguf: bool, found: list[str]) -> None:
    sources = {
        "full": "hf://Qwen/Qwen3-8B@main",
        "awq": "/models/Qwen3-8B-AWQ",
        "gguf": "hf://Qwen/Qwen3-8B-GGUF:Q8_0",
    }
    assert likely_bases(Adapter(is_gguf=is_gguf, base=named), sources) == found
