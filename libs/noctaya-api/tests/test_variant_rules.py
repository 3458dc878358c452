"""What engines are told of the adapters of variants, and what answers under each name."""

import subprocess
from collections.abc import Sequence
from typing import Any

import pytest
from noctaya_api.model_source import parse_model_source
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmservice_variants import Variant
from noctaya_core.engine.adapters import AdapterSupport, AdapterVersion, EngineAdapters
from noctaya_core.engine.expansion import expand
from noctaya_core.engine.plan import EnginePlan, plan_engine
from noctaya_core.engine.storage import Storage
from noctaya_core.variants import AdapterResult, Engines, report_variants, wanted_adapters

OLD = AdapterVersion(folder="sql-1", digest="1", rank=8)
NEW = AdapterVersion(folder="sql-2", digest="2", rank=16)
LARGE = AdapterVersion(folder="sql-3", digest="3", rank=48)
SQL = Variant.model_validate({"name": "sql", "adapter": {"uri": "hf://acme/sql"}})
ON_DEMAND = AdapterSupport(loads_on_demand=True)
AT_START = AdapterSupport()
LORA = "--enable-lora --max-lora-rank 16 --max-loras 8"
FILES = "--lora-scaled /a/sql-1/adapter.gguf:0,/a/sql-2/adapter.gguf:0"
PATHS = "sql-1=/a/sql-1 sql-2=/a/sql-2"


def plan(family: str, words: Sequence[str], image: str = "own", **env: str) -> EnginePlan:
    variables = [{"name": name, "value": value} for name, value in env.items()]
    container = {"image": image, "command": words, "env": variables, "port": {"containerPort": 8000}}
    runtime = InferenceRuntime.model_validate(
        {"metadata": {"name": "r"}, "spec": {"family": family, "vendor": "cpu", "container": container}}
    )
    spec = {"model": {"source": {"uri": "pvc://w"}}, "runtime": {"name": "r"}}
    service = LLMService.model_validate({"metadata": {"name": "m"}, "spec": spec})
    given = (service, runtime, parse_model_source("pvc://w"), Storage(directory="/w"))
    return plan_engine(*given, adapters=plan_engine(*given).adapter_support.for_engine([NEW, OLD], "/a"))


@pytest.mark.parametrize(
    ("family", "image", "line", "added"),
    [
        ("vllm", "own", "vllm serve /w", LORA),
        ("vllm", "own", "vllm serve /w --enable_lora --max-lora-rank=64", "--max-loras 4"),
        ("vllm", "own", "vllm serve /w --max-loras 30", "--enable-lora --max-lora-rank 16"),
        ("vllm", "own", "vllm serve /w --max-cpu-loras 2", LORA.replace("8", "2")),
        ("vllm", "own", "vllm serve /w -dp 2", f"{LORA} --api-server-count 1"),
        ("llamacpp", "own", "llama-server --lora own.gguf", FILES),
        (
            "llamacpp",
            "own",
            "llama-server -cram 9 --cache-prompt",
            f"{FILES} --no-cache-prompt --cache-ram 0",
        ),
        ("llamacpp", "x/llama.cpp:server-v1.0.0-b12359-b1b770d", "llama-server -cram 9", FILES),
        (
            "llamacpp",
            "x/llama.cpp:server-b5649",
            "llama-server",
            "--lora-scaled /a/sql-1/adapter.gguf 0 --lora-scaled /a/sql-2/adapter.gguf 0",
        ),
        ("sglang", "own", "sglang serve", f"--enable-lora --lora-paths {PATHS} --lora-strict-loading"),
        ("sglang", "lmsysorg/sglang:v0.5.8", "sglang serve", f"--enable-lora --lora-paths {PATHS}"),
        ("sglang", "own", "sglang serve --lora-paths x=/x", f"--enable-lora --lora-paths x=/x {PATHS}"),
    ],
)
def test_flags_follow_those_of_the_owner(family: str, image: str, line: str, added: str) -> None:
    assert " ".join(plan(family, line.split(), image).args) == added


def test_the_caches_of_an_unknown_llamacpp_are_off() -> None:
    off = {entry["name"] for entry in plan("llamacpp", ["llama-server"]).env if entry["value"] == "0"}
    assert off == {"LLAMA_ARG_CACHE_PROMPT", "LLAMA_ARG_CACHE_RAM"}


def test_clients_may_name_the_owners_adapters_and_no_folder() -> None:
    assert plan("sglang", ["sglang", "--model-path", "/w", "--lora-paths", "x=/x"]).models == ("/w", "x")


@pytest.mark.parametrize(
    "script",
    [
        "vllm serve /w/sub",
        "true && vllm serve \\\n '/w/sub' # a comment\n",
        "N=$$(echo 1); vllm serve /w/sub 2>&1 | cat; true",
        "if false; then vllm serve /w/sub -q; else vllm serve /w/sub; fi",
        'vllm serve "$@" & wait',
    ],
)
def test_flags_reach_an_engine_that_a_shell_starts(script: str) -> None:
    engine = plan("vllm", ["sh", "-c", f'vllm() {{ echo "$@"; }}; {script}', "sh", "/w/sub"])
    words = [expand(word, {}) for word in (*engine.command, *engine.args)]
    assert subprocess.check_output(words, text=True) == f"serve /w/sub {LORA}\n"
    assert engine.adapter_support.base_name == "/w/sub"


@pytest.mark.parametrize(
    ("family", "words", "env", "cause"),
    [
        ("ollama", ["ollama", "serve"], {}, "need vLLM, llama.cpp or SGLang"),
        ("vllm", ["vllm", "serve", "/w", "--api-server-count=2"], {}, "--api-server-count"),
        ("vllm", ["vllm", "serve", "/w"], {"VLLM_PLUGINS": "ascend"}, "add lora_filesystem_resolver"),
        ("vllm", ["vllm", "serve", "/w"], {"VLLM_SKIP_MODEL_NAME_VALIDATION": "1"}, "VLLM_SKIP"),
        ("vllm", ["sh", "-c", "export VLLM_SKIP_MODEL_NAME_VALIDATION=1; vllm serve /w"], {}, "VLLM_SKIP"),
        ("vllm", ["sh", "-c", "vllm serve `cat path`"], {}, "only at run time"),
    ],
)
def test_an_engine_that_cannot_apply_adapters_starts_as_before(
    family: str, words: list[str], env: dict[str, str], cause: str
) -> None:
    engine = plan(family, words, **env)
    assert cause in engine.adapter_support.obstacle
    assert [*engine.command, *engine.args] == words


def test_only_a_higher_rank_restarts_vllm() -> None:
    assert ON_DEMAND.for_engine([], "/a") is None
    assert ON_DEMAND.for_engine([OLD], "/a") == ON_DEMAND.for_engine([OLD, NEW], "/a")
    large = EngineAdapters(directory="/a", rank=64)
    assert ON_DEMAND.for_engine([OLD, LARGE], "/a", rank=16) == large
    assert ON_DEMAND.for_engine([OLD], "/a", rank=64) == ON_DEMAND.for_engine([], "/a", rank=64) == large


def test_each_change_restarts_replicas_with_their_own_copies() -> None:
    assert ON_DEMAND.for_engine([OLD], "/a", is_shared=False) != ON_DEMAND.for_engine(
        [NEW], "/a", is_shared=False
    )


@pytest.mark.parametrize(
    ("support", "result", "rollback", "expected"),
    [
        (ON_DEMAND, {}, "", ("Pending", None)),
        (ON_DEMAND, {"failure": "DoRA"}, "", ("Failed", None)),
        (ON_DEMAND, {"versions": (OLD,), "failure": "DoRA"}, "", ("Failed", "1", "sql-1")),
        (ON_DEMAND, {"versions": (OLD,), "is_pending": True}, "", ("Pending", "1", "sql-1")),
        (ON_DEMAND, {"versions": (NEW, OLD)}, "", ("Ready", "2", "sql-2")),
        (ON_DEMAND, {"versions": (LARGE, OLD)}, "", ("Pending", "1", "sql-1")),
        (ON_DEMAND, {"versions": (LARGE,)}, "no memory", ("Failed", None)),
        (AT_START, {"versions": (NEW, OLD)}, "", ("Pending", "1", "sql-2", "sql-1")),
        (AT_START, {"versions": (NEW, OLD)}, "no memory", ("Failed", "1", "sql-1")),
        (AdapterSupport(stated_rank=8), {"versions": (NEW, OLD)}, "", ("Failed", "1", "sql-1")),
        (AdapterSupport(obstacle="no"), {"versions": (OLD,)}, "", ("Failed", None)),
    ],
)
def test_what_answers_on_an_engine_that_started_with_the_old_version(
    support: AdapterSupport, result: dict[str, Any], rollback: str, expected: tuple[object, ...]
) -> None:
    results = {"sql": AdapterResult(**result)}
    engines = Engines(
        family=Family.VLLM,
        support=support,
        serving=support.for_engine([OLD], "/a"),
        wanted=wanted_adapters([SQL], results, support, "/a"),
        failure=rollback,
    )
    report = report_variants([SQL], results, engines)
    status, entry = report.statuses[0], report.table.variants[0].adapter
    assert entry
    assert (status.state, status.digest, *entry.folders) == expected
    assert entry.coming == (status.state == "Pending")


def test_other_names_stay_closed_while_a_replica_has_a_removed_adapter() -> None:
    fast = [Variant(name="fast")]
    assert wanted_adapters(fast, {"fast": AdapterResult(versions=(OLD,))}, ON_DEMAND, "/a", rank=16) is None
    for serving in (None, ON_DEMAND.for_engine([OLD], "/a")):
        engines = Engines(family=Family.VLLM, support=ON_DEMAND, serving=serving, wanted=None)
        assert report_variants(fast, {}, engines).table.has_adapters == bool(serving)
