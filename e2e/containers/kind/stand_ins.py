"""What takes the place of the registries and of Hugging Face, which the tests' own Docker doesn't reach."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Final

import yaml
from noctaya_cluster.docker import Docker
from noctaya_engine.debian import ensure_python_image
from noctaya_engine.engine import Engine
from noctaya_kit import Child
from noctaya_pages.commands import REPOSITORY
from noctaya_parts.catalogue import PROGRAMS
from noctaya_parts.commands import run
from noctaya_parts.program import provide
from noctaya_small_models import weights

from .user import await_output

PYTHON: Final = "python:3.11-slim-bookworm"
EXAMPLE: Final = "examples/many-models/cpu"
RUNTIME: Final = yaml.safe_load((REPOSITORY / EXAMPLE / "runtime.yaml").read_text())
LLAMA_CPP: Final = RUNTIME["spec"]["container"]["image"]
LLAMA_CPP_OF_COMPOSE: Final = "ghcr.io/ggml-org/llama.cpp:server"
OPEN_WEBUI: Final = "ghcr.io/open-webui/open-webui:main"
LIKE_OPEN_WEBUI: Final = f"""
FROM {LLAMA_CPP}
HEALTHCHECK NONE
STOPSIGNAL SIGKILL
ENTRYPOINT ["sleep", "infinity"]
"""
"""It only has curl, as Open WebUI's image has, to send a request with that container's settings."""
FILES: Final = (
    "bartowski/SmolLM2-135M-Instruct-GGUF/SmolLM2-135M-Instruct-Q8_0.gguf",
    "HuggingFaceTB/SmolLM2-360M-Instruct-GGUF/smollm2-360m-instruct-q8_0.gguf",
    "Qwen/Qwen2.5-0.5B-Instruct-GGUF/qwen2.5-0.5b-instruct-q4_k_m.gguf",
    "Qwen/Qwen3-0.6B-GGUF/Qwen3-0.6B-Q8_0.gguf",
)
"""The files that the manual names. Each of them holds SmolLM2-135M."""


def add_python(docker: Docker) -> None:
    base = ensure_python_image(Engine("docker"), fresh=False, report=print)
    docker("tag", base, PYTHON)


def add_servers(docker: Docker) -> None:
    """Build images under the names of llama.cpp's and Open WebUI's."""
    package = provide(replace(PROGRAMS["llama-server"], use_path=False), print).parents[1]
    recipe = Path(__file__).with_name("llama_cpp.Dockerfile")
    Engine("docker").build(package, f"--file={recipe}", f"--tag={LLAMA_CPP}")
    docker("tag", LLAMA_CPP, LLAMA_CPP_OF_COMPOSE)
    run("docker", "build", f"--tag={OPEN_WEBUI}", "-", stdin=LIKE_OPEN_WEBUI, env=docker.env)


@contextmanager
def model_hub(docker: Docker) -> Iterator[str]:
    """Serve FILES in the engine's network, at a URL that the user, containers and Pods all reach."""
    models = weights.models_directory()
    weights.ensure_weights(models)
    folder = docker.folder / "hub"
    for name in FILES:
        (folder / name).parent.mkdir(parents=True)
        (folder / name).symlink_to(models / weights.folder_of(weights.MODEL) / "model.gguf")
    network = ("nsenter", f"--net={docker.network}")
    bridge = run(*network, "ip", "-brief", "-4", "address", "show", "docker0")
    address = bridge.split()[2].partition("/")[0]
    command = [*network, sys.executable, "-m", "noctaya_model_hub", f"--host={address}", f"--folder={folder}"]
    hub = Child("the model hub", command, log=docker.folder / "hub.log")
    try:
        await_output(hub, " cdn ")
        yield hub.output().split()[1]
    finally:
        hub.stop()
