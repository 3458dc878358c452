"""Weights from the test hub, through the real prewarm agent, and `noctaya cache`."""

import asyncio
import json
import os
import subprocess
import sys
from pathlib import Path

import psutil
import pytest
from noctaya_api.model_source import parse_model_source
from noctaya_api.names import API_VERSION
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_cli.errors import ModelUnavailable
from noctaya_cli.local.plan.loading import make_plans
from noctaya_cli.local.plan.service_plan import Download
from noctaya_cli.local.weights.downloads import DownloadProgress, fetch_weights, is_complete
from noctaya_cli.main import app
from noctaya_cli.manifests.runtimes import runtime_manifest
from noctaya_cli.weights.weights_cache import weights_directory
from noctaya_model_hub import Effect, Hub, Match, Pattern
from typer.testing import CliRunner

from .conftest import GGUF, TRANSFORMERS, Host


def download_of(host: Host, uri: str) -> Download:
    host.install("vllm", "llama-server")
    (plan,) = host.plans(uri)
    assert plan.weights is not None
    return plan.weights


@pytest.mark.slow
async def test_a_complete_model_starts_without_the_hub_until_a_file_changes(host: Host, hub: Hub) -> None:
    host.install("llama-server")
    # Otherwise each run makes up its own key for the engine.
    (plan,) = host.plans("hf://org/Tiny-GGUF:Q8_0", expose_engines=True)
    assert plan.weights is not None and not is_complete(plan.weights)
    assert set(plan.aliases) == {"org/Tiny-GGUF:Q8_0", "org/Tiny-GGUF"}
    await fetch_weights(plan.weights, progress=lambda _: None)
    (file,) = plan.weights.directory.glob("*.gguf")
    assert (file.read_bytes(), is_complete(plan.weights)) == (GGUF + b"8", True)
    assert str(file) in plan.container.arguments

    hub.repositories.clear()
    assert host.plans("hf://org/Tiny-GGUF:Q8_0", expose_engines=True) == [plan]
    file.write_bytes(b"cut")
    assert not is_complete(plan.weights)
    with pytest.raises(ModelUnavailable) as caught:
        await fetch_weights(plan.weights, progress=lambda _: None)
    assert "org/Tiny-GGUF" in caught.value.message


@pytest.mark.slow
@pytest.mark.release
async def test_a_cancelled_download_leaves_no_process_and_two_runs_finish_it(
    host: Host, hub: Hub, weights_cache: Path
) -> None:
    hub.create("org/big", {**TRANSFORMERS, "model.safetensors": Pattern(size=8 << 20)})
    hub.faults.add(Match(route="cdn", path="*.safetensors", calls={1}), Effect(stall_after=4 << 20))
    download = Download(uri="hf://org/big", directory=weights_cache / "hf-0123456789abcdef")
    halfway, before = asyncio.Event(), set(psutil.Process().children())

    def progress(now: DownloadProgress) -> None:
        if now.total > now.done > 1 << 20:
            halfway.set()

    task = asyncio.create_task(fetch_weights(download, progress=progress))
    await halfway.wait()
    task.cancel()
    await asyncio.wait([task])
    assert (set(psutil.Process().children()) - before, is_complete(download)) == (set(), False)

    await asyncio.gather(*(fetch_weights(download, progress=lambda _: None) for _ in range(2)))
    assert is_complete(download)
    _, resumed = [request for request in hub.requests.of("cdn") if request.path.endswith(".safetensors")]
    assert not resumed.headers["range"].startswith("bytes=0-")


@pytest.mark.slow
async def test_a_gated_model_says_what_to_do_and_takes_either_token(
    host: Host, hub: Hub, monkeypatch: pytest.MonkeyPatch
) -> None:
    host.install("vllm")
    said = host.refusal("hf://org/gated")
    assert said.startswith("hf://org/gated: the model is gated")
    assert ("set HF_TOKEN" in said, "Secret" in said) == (True, False)
    login = host.write("huggingface/token", b"hf_right")
    download = download_of(host, "hf://org/gated")
    login.write_text("hf_expired")
    monkeypatch.setenv("HF_TOKEN", "hf_right")
    await fetch_weights(download, progress=lambda _: None)
    assert is_complete(download)


@pytest.mark.slow
def test_without_a_fitting_engine_nothing_is_downloaded(host: Host, hub: Hub, weights_cache: Path) -> None:
    host.install("llama-server")
    assert "To install vLLM" in host.refusal("hf://org/Tiny")
    hub.create("org/both", {**TRANSFORMERS, "a-Q8_0.gguf": GGUF})
    assert "as in hf://org/both/a-Q8_0.gguf@main" in host.refusal("hf://org/both@main")
    assert not weights_cache.exists()


@pytest.mark.slow
@pytest.mark.parametrize("cache", [{"prewarm": True}, {"strategy": "PerReplica"}], ids=str)
@pytest.mark.release(but_every=2)
async def test_a_manifest_gets_the_file_that_its_engine_names(
    host: Host, hub: Hub, cache: dict[str, object]
) -> None:
    host.install("llama-server")
    default = download_of(host, "hf://org/Tiny-GGUF")
    assert "Q8_0" in await fetch_weights(default, progress=lambda _: None)  # as left out
    spec = {
        "model": {"source": {"uri": "hf://org/Tiny-GGUF"}},
        "runtime": {"name": "llamacpp", "argsOverride": ["--model", "{{ .Model.Path }}/tiny-Q8_0.gguf"]},
        "cache": cache,
    }
    service = {"apiVersion": API_VERSION, "kind": "LLMService", "metadata": {"name": "a"}, "spec": spec}
    host.write("m/service.json", json.dumps(service).encode())
    host.write("m/runtime.json", json.dumps(runtime_manifest(Family.LLAMACPP)).encode())
    (plan,) = host.plans("m")
    assert plan.weights is not None and not is_complete(plan.weights)
    await fetch_weights(plan.weights, progress=lambda _: None)
    assert (default.directory / "tiny-Q8_0.gguf").read_bytes() == GGUF + b"8"
    assert download_of(host, "hf://org/Tiny-GGUF") == default


@pytest.mark.slow
@pytest.mark.release
async def test_a_bucket(host: Host, hub: Hub) -> None:
    hub.bucket("models", {"llm/one.gguf": GGUF, "llm/two.gguf": GGUF})
    host.install("llama-server")
    (plan,) = host.plans("s3://models/llm/one.gguf")
    assert plan.weights is not None and plan.weights.endpoint == os.environ["AWS_ENDPOINT_URL"]
    await fetch_weights(plan.weights, progress=lambda _: None)
    command = plan.container.command_line(port=1)
    assert Path(command[command.index("--model") + 1]).read_bytes() == GGUF  # noqa: ASYNC240


def cache(*words: str, code: int = 0) -> str:
    result = CliRunner().invoke(app, ["cache", *words])
    assert result.exit_code == code, result.output
    return result.output


def test_the_cache_deletes_only_its_own_entries_that_no_run_uses(weights_cache: Path, tmp_path: Path) -> None:
    assert cache() == f"nothing in {weights_cache}\n"
    used, idle, linked = (weights_cache / f"hf-{digit * 16}" for digit in "012")
    foreign = [
        weights_cache / "mine",
        weights_cache.parent / "models",
        Path(f"{idle}-copy"),
        tmp_path / "far",
    ]
    for folder in (used, Path(f"{idle}.partial"), *foreign):
        folder.mkdir(parents=True)
        (folder / "file").write_text("weights")
    linked.symlink_to(tmp_path / "far")
    Path(f"{idle}.source").write_text("hf://org/idle\x1b[2J\n")
    holder = f"""
from pathlib import Path
from noctaya_cli.weights.weights_cache import hold
hold(Path({str(used)!r}), "hf://org/used")
print(flush=True)
input()
"""
    with subprocess.Popen(
        [sys.executable, "-c", holder], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as run:
        assert run.stdout is not None and run.stdout.readline()
        listed = json.loads(cache("-o", "json"))["models"]
        assert [(model["id"], model["inUse"]) for model in listed] == [(idle.name, False), (used.name, True)]
        assert "\x1b" not in cache()
        assert "a run uses it" in cache("--remove", "hf://org/used", code=1)
        assert "is not in the cache" in cache("--remove", idle.name, "--remove", "../models", code=1)
        assert Path(f"{idle}.partial").exists()
        cache("--clean")
        assert used.exists() and not Path(f"{idle}.partial").exists()
        run.kill()
    cache("--remove", "hf://org/used")
    assert not used.exists()
    assert all((folder / "file").exists() for folder in foreign)


@pytest.mark.slow
def test_planning_protects_its_weights(host: Host, hub: Hub) -> None:
    download = download_of(host, "hf://org/Tiny")
    download.directory.mkdir()
    assert "hf://org/Tiny stays" in cache("--clean")


@pytest.mark.slow
def test_a_source_out_of_reach_costs_only_its_model(
    host: Host, hub: Hub, monkeypatch: pytest.MonkeyPatch
) -> None:
    host.install("llama-server")
    host.write("tiny.gguf")
    assert "org/typo" in host.refusal("tiny.gguf", "hf://org/typo")
    monkeypatch.setenv("NOCTAYA_PREWARM_RETRY_LIMIT", "1s")
    hub.faults.add(Match(), Effect(status=503))
    aliases = {"any": ("tiny", "tiny-2"), "far": ("tiny",)}
    options = host.options("hf://org/Tiny-GGUF", "tiny.gguf", aliases=aliases)
    (plan,) = make_plans(options, path=host.path)
    assert (plan.name, plan.aliases, list(options.left_out)) == ("tiny-2", {"any": ("tiny-2",)}, ["tiny"])
    assert host.refusal("hf://org/Tiny-GGUF").startswith("hf://org/Tiny-GGUF: ")


def test_the_cache_says_whose_copy_it_deletes_and_names_near_matches(weights_cache: Path) -> None:
    for entry, source in (("ollama", "/my.gguf (Ollama's copy)"), ("hf", "hf://org/a-GGUF:Q4_K_M")):
        (weights_cache / f"{entry}-{'0' * 16}").mkdir(parents=True)
        (weights_cache / f"{entry}-{'0' * 16}.source").write_text(source)
    assert "did you mean hf://org/a-GGUF:Q4_K_M?" in cache("--remove", "hf://org/a-GGUF", code=1)
    assert cache("--remove", "/my.gguf").startswith("deleted Ollama's copy of /my.gguf\n")


@pytest.mark.slow
@pytest.mark.release
async def test_a_named_file_comes_with_its_projector_and_then_needs_no_hub(host: Host, hub: Hub) -> None:
    files = dict.fromkeys(("eye-Q4_0.gguf", "eye-Q8_0.gguf", "mmproj-F16.gguf", "mmproj-F32.gguf"), GGUF)
    hub.create("org/eye", files)
    uri = "hf://org/eye/eye-Q4_0.gguf"
    download = download_of(host, uri)
    await fetch_weights(download, progress=lambda _: None)
    assert {file.name for file in download.directory.glob("*.gguf")} == {"eye-Q4_0.gguf", "mmproj-F16.gguf"}
    # An earlier release downloaded such a file alone.
    alone = "hf://org/eye/eye-Q8_0.gguf"
    earlier = Download(uri=alone, directory=weights_directory(parse_model_source(alone)))
    await fetch_weights(earlier, progress=lambda _: None)

    hub.repositories.clear()
    seeing, blind = host.plans(uri, alone)
    assert seeing.weights == download and is_complete(download)
    assert f"--mmproj {download.directory}/mmproj-F16.gguf" in " ".join(seeing.container.arguments)
    assert blind.weights is not None and blind.weights.directory == earlier.directory
