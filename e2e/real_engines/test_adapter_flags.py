"""llama-server takes the flags for the adapters of variants, and then shares no prompt between them."""

from pathlib import Path

import httpx
import pytest
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_cli.machine.builds import installed_build
from noctaya_core.engine._adapter_flags import adapter_launch
from noctaya_core.engine.adapters import AdapterVersion, EngineAdapters
from noctaya_core.engine.settings import CommandLine
from noctaya_kit import Child, free_ports
from noctaya_kit.child import start_server
from noctaya_parts import ensure
from noctaya_small_models.adapters import write_gguf_adapter
from noctaya_small_models.random_models import write_shallow_model

pytestmark = pytest.mark.xdist_group("others")
VERSIONS = tuple(AdapterVersion(folder=f"{name}-1", digest="1", rank=8) for name in ("law", "sql"))


@pytest.mark.parametrize("build", ["llama-server", "oldest-llama-server"])
def test_only_the_same_adapter_continues_from_a_cached_prompt(build: str, tmp_path: Path) -> None:
    program, base = ensure(build)[build], tmp_path / "base.gguf"
    write_shallow_model(base)
    for file in ("own.gguf", *(f"{each.folder}/{each.file}" for each in VERSIONS)):
        write_gguf_adapter(tmp_path / file, base, scale=0.01)
    own = [str(program), "-m", str(base), "-c", "512", "-t", "1", "--lora", str(tmp_path / "own.gguf")]
    version = installed_build(Family.LLAMACPP, {"PATH": str(program.parent)}).version
    adapters = EngineAdapters(directory=str(tmp_path), versions=VERSIONS)
    launch = adapter_launch(Family.LLAMACPP, adapters, CommandLine(own), version)
    with httpx.Client(timeout=120, trust_env=False) as http:

        def start() -> Child:
            (port,) = free_ports(1)
            http.base_url = httpx.URL(f"http://127.0.0.1:{port}")
            return Child(
                build, [*own, *launch.args, "--port", str(port)], log=tmp_path / "log", env=launch.env
            )

        def is_cached(letter: str, adapter: int | None) -> bool:
            chosen = {"lora": [{"id": adapter, "scale": 1}], "cache_prompt": True} if adapter else {}
            answer = http.post("/completion", json={"prompt": letter * 100, "n_predict": 1, **chosen})
            return int(answer.json()["timings"]["prompt_n"]) < 50

        engine = start_server(start, lambda: http.get("/health"))
        try:
            assert [each["scale"] for each in http.get("/lora-adapters").json()] == [1, 0, 0]
            assert [is_cached("a", adapter) for adapter in (1, 1, None, 2)] == [False, True, False, False]
            assert not is_cached("b", 1)  # this would move the first prompt to the cache in RAM
            assert not is_cached("a", 1)
        finally:
            engine.kill()
