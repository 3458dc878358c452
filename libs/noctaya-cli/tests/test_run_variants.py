"""Variants in plain manifests, with the real agent and the stub of vLLM."""

import json
import signal
from pathlib import Path

import httpx
import pytest
from noctaya_cli.main import app
from noctaya_cli.weights.weights_cache import InUse, list_entries, remove_entry
from noctaya_kit import eventually
from noctaya_model_hub import Hub, running_hub
from noctaya_small_models.adapters import write_peft_adapter, write_tiny_checkpoint
from typer.testing import CliRunner

from .running import MESSAGES, Run, manifests_of

pytestmark = pytest.mark.slow


def with_adapters(**uris: str) -> str:
    text = manifests_of("base", "--model", "{{ .Model.Path }}", "--served-model-name", "base", idle="1h")
    text = text.replace("family: custom", "family: vllm")
    text = text.replace("port: {}", "port: {}\n    env: [{name: STUB_FAMILY, value: vllm}]")
    variants = [{"name": name, "adapter": {"uri": uri}} for name, uri in uris.items()]
    return text.replace("  endpoint:", f"  variants: {json.dumps(variants)}\n  endpoint:")


async def folder_of(client: httpx.AsyncClient, url: str, name: str) -> Path:
    """Ask a variant. The stub's text names the adapter that it has applied."""
    reply = await client.post(f"{url}/chat/completions", json={"model": name, "messages": MESSAGES})
    assert "choices" in reply.json(), reply.text
    return Path(reply.json()["choices"][0]["message"]["content"].split()[0].rpartition("+")[2])


async def test_an_awake_vllm_takes_adapters_and_the_next_run_needs_no_hub(
    run: Run, client: httpx.AsyncClient, weights_cache: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    models, hub = run.directory / "models", Hub()
    base = write_tiny_checkpoint(models / "base")
    write_peft_adapter(models / "sql", base)
    published = write_peft_adapter(models / "legal", base, seed=1)
    hub.create("org/legal", {each.name: each.read_bytes() for each in published.iterdir()})
    async with running_hub(hub) as served:
        monkeypatch.setenv("HF_ENDPOINT", served.url)
        run.manifests = with_adapters(sql="pvc://models/sql")
        (url,) = await run.start()
        first = await folder_of(client, url, "sql")
        starts = run.events("process_started")
        run.manifests = with_adapters(sql="pvc://models/sql", legal="hf://org/legal")
        await run.edit(run.manifests)
        legal = await folder_of(client, url, "legal")
    assert legal.name.startswith("legal-")

    async def is_retrained() -> bool:
        return await folder_of(client, url, "sql") != first

    write_peft_adapter(models / "sql", base, seed=2)
    await eventually(is_retrained, every=0.5)
    await eventually(lambda: "variant sql: a new version passed the check" in run.output)
    assert run.events("process_started") == starts
    usage = CliRunner(env={"XDG_STATE_HOME": str(run.directory)}).invoke(app, ["usage", "sql", "--local"])
    assert "`noctaya usage base` counts it" in usage.stderr
    assert first.is_dir(), "vLLM may load it again"
    (entry,) = list_entries(weights_cache)
    assert (entry.source, entry.complete) == ("pvc://models/base (adapters of base)", True)
    with pytest.raises(InUse):
        remove_entry(entry.directory)

    second = Run(run.directory / "second", run.manifests)
    second.directory.mkdir()
    (second.directory / "models").symlink_to(models)
    try:
        (url,) = await second.start()
        assert await folder_of(client, url, "legal") == legal
        await eventually(lambda: ": ready" in second.output)
        assert "failed" not in second.output
        assert first.is_dir(), "the first run's engine knows it"
        assert run.end(signal.SIGTERM) == 0
        await eventually(lambda: not first.exists())
    finally:
        second.end(signal.SIGTERM)
