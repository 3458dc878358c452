"""Real engines load the GGUF model that a service's URI names, with the example runtimes and no argument."""

import asyncio
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from noctaya_api.model_source import parse_model_source
from noctaya_cli.local.plan.service_plan import Download
from noctaya_cli.local.weights.downloads import fetch_weights
from noctaya_cli.weights.weights_cache import weights_directory
from noctaya_engine_contract.clients import Call
from noctaya_engine_contract.families import LLAMACPP, OLLAMA
from noctaya_engine_contract.run import Run
from noctaya_kit import beside
from noctaya_model_hub import Hub, running_hub
from noctaya_parts import ensure
from noctaya_small_models.catalogue import GGUF, MAIN, MODELS, ensure_model

pytestmark = pytest.mark.xdist_group("others")
URI = "hf://org/m-GGUF:q8_0"


@pytest.fixture(
    params=[LLAMACPP, pytest.param(OLLAMA, marks=pytest.mark.release)], ids=lambda each: each.name
)
def run(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Run]:
    with closing(Run(request.param, tmp_path)) as run:
        yield run


def shards_of(model: Path, folder: Path) -> dict[str, bytes]:
    """A model as llama.cpp's own tool splits it."""
    tool = Path(ensure("llama-server")["llama-server"]).resolve().with_name("llama-gguf-split")
    subprocess.run([tool, "--split-max-tensors", "150", model, folder / "m-Q8_0"], check=True)
    shards = {f"Q8_0/{file.name}": file.read_bytes() for file in folder.glob("m-Q8_0-*.gguf")}
    assert len(shards) > 1
    return shards


def test_a_quantisation_in_a_subfolder_is_loaded(
    run: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    model = ensure_model(MODELS[MAIN]) / GGUF
    # Ollama imports no split models.
    files = shards_of(model, tmp_path) if run.family is LLAMACPP else {"Q8_0/m-Q8_0.gguf": model.read_bytes()}
    hub = Hub()
    hub.create("org/m-GGUF", {**files, "m-Q4_K_M.gguf": b"another quantisation"})
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))  # that of the run
    source = parse_model_source(URI)
    with beside(running_hub(hub)) as served:
        download = Download(
            uri=source.canonical_uri, directory=weights_directory(source), endpoint=served.url
        )
        asyncio.run(fetch_weights(download, progress=lambda _: None))
    assert {request.path for request in hub.requests.of("resolve")} == set(files)

    spec = run.manifests[1]["spec"]
    spec["model"]["source"], spec["cache"] = {"uri": URI}, {"prewarm": True}
    spec["runtime"]["argsOverride"] = ["--threads", "1"] if run.family is LLAMACPP else []
    run.start()
    assert Call(run.url, "chat", MAIN).send().content
