"""The two servers that the suite compares: Ollama itself, and `noctaya run` with another engine."""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import httpx
import yaml
from noctaya_kit import Child, Handler, LocalServer, free_ports
from noctaya_kit.child import start_server
from noctaya_parts import ensure

from ..families import CONTEXT_LENGTH, GREEDY_VLLM, UNCOMPILED_VLLM
from ..one_command import serving
from .models import EMBED, SUITE_MODELS, VISION, write_gguf_files, write_modelfile, write_repository

NOCTAYA: Final = Path(sys.executable).with_name("noctaya")
VISION_ON_VLLM: Final = "HuggingFaceTB/SmolVLM-256M-Instruct"
"""vLLM can't use the projector of the other servers."""


@contextmanager
def real_ollama(home: Path, names: list[str]) -> Iterator[str]:
    """Run `ollama serve` with these models in a store of its own, and give its URL."""
    program = ensure("ollama")["ollama"]
    with LocalServer(_registry(home / "models")) as registry:
        env = {"HOME": str(home), "OLLAMA_MODELS": str(home / "models"), "OLLAMA_NO_CLOUD": "1"}
        env |= {"OLLAMA_KEEP_ALIVE": "1h", "OLLAMA_MAX_LOADED_MODELS": str(len(names))}
        env |= {"HTTP_PROXY": registry.url, "HTTPS_PROXY": registry.url, "NO_PROXY": "127.0.0.1"}

        def start() -> Child:
            env["OLLAMA_HOST"] = f"http://127.0.0.1:{free_ports(1)[0]}"
            return Child("ollama", [program, "serve"], log=home / "log", env=env)

        with httpx.Client(trust_env=False) as http:
            server = start_server(start, lambda: http.get(env["OLLAMA_HOST"]))
        try:
            for number, name in enumerate(names):
                modelfile = write_modelfile(SUITE_MODELS[name], home / f"source-{number}")
                subprocess.run([program, "create", name, "-f", modelfile], env=env, check=True)
            yield env["OLLAMA_HOST"]
        finally:
            server.stop()


def _registry(store: Path) -> type[Handler]:
    """Make Ollama's proxy, which forwards nothing. It offers the store's own models for an insecure pull."""

    class Registry(Handler):
        def do_GET(self) -> None:
            _, _, host, _, namespace, name, _, tag = self.path.split("/")
            manifest = store / "manifests" / host / namespace / name / tag
            self.reply(*((200, manifest.read_bytes()) if manifest.exists() else (404,)))

    return Registry


@contextmanager
def noctaya_run(home: Path, program: str) -> Iterator[str]:
    """Serve all models of the suite from a models file, and give the URL."""
    entry = _entry_for_vllm if program == "vllm" else _entry_for_llama_server
    models = {name: entry(name, home / f"source-{number}") for number, name in enumerate(SUITE_MODELS)}
    for name in models.keys() - {EMBED}:
        models[name]["context"] = CONTEXT_LENGTH
    (home / "models.yaml").write_text(yaml.safe_dump({"models": models}))
    with serving(NOCTAYA, home, program, "models.yaml") as client:
        yield str(client.base_url).removesuffix("/v1/")


def _entry_for_llama_server(name: str, folder: Path) -> dict[str, Any]:
    return {"source": str(write_gguf_files(SUITE_MODELS[name], folder)), "args": "--threads 1 --temp 0"}


def _entry_for_vllm(name: str, folder: Path) -> dict[str, Any]:
    args = [GREEDY_VLLM, "--dtype=float32"]
    if name == VISION:
        source = f"hf://{VISION_ON_VLLM}"
        args[0] = '--override-generation-config={"temperature": 0, "max_new_tokens": 32}'
        args.append('--mm-processor-kwargs={"size": {"longest_edge": 512}}')  # one tile in place of 17
    else:
        source = str(write_repository(SUITE_MODELS[name], folder))
    return {"source": source, "args": args, "env": dict(UNCOMPILED_VLLM)}
