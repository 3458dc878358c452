"""Which models get a prompt cache on disk."""

from dataclasses import replace
from pathlib import Path

import pytest
from noctaya_api import names
from noctaya_cli.deploy.file.planning import file_request
from noctaya_cli.local.plan.gateway_plan import service_settings
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.models.file.reading import read_models_file
from noctaya_cli.planner.spec import ModelSpec

from ..given.conftest import Host
from ..given.test_concurrency import WINDOWS, models_file
from ..given.test_settings import CHAT, EMBEDDER, gguf
from ..given.test_together import RAM

HYBRID = gguf(
    "mamba", context_length=8192, **{"ssm.state_size": 16, "ssm.inner_size": 64, "ssm.conv_kernel": 4}
)
OLD, NEW = "version: 1 (3c585b3)", "version: 1.0.0-dev (build 1, commit f5e6915)"


def planned(host: Host, fields: str, weights: bytes = CHAT, printed: str = OLD) -> ServicePlan:
    file = models_file(host, f"context: 4096, {fields}", weights)
    host.install("llama-server", script=f"echo '{printed}' >&2")
    plan = host.plans(file, env=RAM, engine_key="key")[0]
    return replace(plan, files={})  # each call writes the weights again


def test_only_turning_it_on_or_off_changes_the_engine(host: Host) -> None:
    off, small, large = (planned(host, f"promptCacheDisk: {each}") for each in ("false", "1Gi", "2Gi"))
    assert off == planned(host, "")
    assert off.container.arguments == small.container.arguments
    assert off.engine != small.engine == large.engine
    assert large.prompt_cache.budget == 2 << 30
    assert f"--cache-ram {large.prompt_cache.host_cache >> 20}" in " ".join(large.container.arguments)
    assert names.ENV_PROMPT_CACHE_DIR in service_settings(small, Path("/run"))
    assert names.ENV_PROMPT_CACHE_DIR not in service_settings(off, Path("/run"))


@pytest.mark.parametrize(
    ("weights", "fields", "printed", "reason"),
    [
        (CHAT, "engine: ollama", NEW, "it needs llama.cpp"),
        (EMBEDDER, "", NEW, "no conversations"),
        (CHAT, "args: --slot-save-path /x", NEW, "its own --slot-save-path"),
        (CHAT, "args: --no-slots", NEW, "turned off"),
        (CHAT, "args: --sleep-idle-seconds 60", NEW, "reloads weights itself"),
        (CHAT, "args: --sleep-idle-seconds -1", NEW, ""),
        (CHAT, "args: -hfd org/draft", NEW, "downloads weights itself"),
        (CHAT, "", f"{OLD} --ctx-size --parallel --host --slot-save-path", "too old"),
        (CHAT, "args: --mmproj ./a.gguf", OLD, "images needs llama.cpp 1.0.0"),
        (WINDOWS, "", OLD, "window needs llama.cpp 1.0.0"),
        (HYBRID, "", OLD, "recurrent model needs llama.cpp 1.0.0"),
        (CHAT, "args: --lora ./a.gguf", NEW, "with an adapter"),
        (CHAT, "args: --lora ./a.gguf", OLD, ""),
        (WINDOWS, "", NEW, ""),
        (HYBRID, "", NEW, ""),
    ],
    ids=lambda value: "" if isinstance(value, bytes) else None,
)
def test_a_note_says_why_not(host: Host, weights: bytes, fields: str, printed: str, reason: str) -> None:
    plan = planned(host, f"promptCacheDisk: 1Gi, {fields}", weights, printed)
    assert reason in "".join(each.text for each in plan.notes if each.code == "prompt-cache")
    assert plan.container.saves_slots == plan.prompt_cache.is_used == (not reason)


def test_it_changes_nothing_on_a_cluster(host: Host) -> None:
    def specs(field: str) -> tuple[ModelSpec, ...]:
        path = host.write("models.yaml", f"models:\n  a: {{source: 'hf://org/a', {field}}}\n".encode())
        return file_request(read_models_file(path), ModelSpec(uri="", name=""), lambda _: "").models

    assert specs("promptCacheDisk: 1Gi") == specs("")


@pytest.mark.usefixtures("hub")
def test_a_download_is_named_by_its_file(host: Host) -> None:
    host.install("llama-server", script=f"echo '{NEW}'")
    (plan,) = host.plans("hf://org/Tiny-GGUF:Q4_K_M", prompt_cache_disk="1Gi")
    assert plan.prompt_cache.is_used
    assert plan.weights
    assert str(plan.weights.directory / "tiny-Q4_K_M.gguf") in plan.container.arguments
