"""A fake card in slices whose node declares its memory, and llama.cpp's own program as the engine for it."""

import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import noctaya_parts
from noctaya_cluster.host.image import write_image
from noctaya_core.cluster.cards import GPU_MEMORY
from noctaya_kit import Object

from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import STUB_IMAGE
from noctaya_scenarios.newcomer import GPU_LABELS, LLAMACPP_CUDA_IMAGE
from noctaya_scenarios.scarcity import offered
from noctaya_scenarios.scene import READY_SECONDS, Scene

GPU: Final = "nvidia.com/gpu"
SLICES: Final = 4
_LABELS: Final = GPU_LABELS | {f"{GPU}.replicas": str(SLICES), f"{GPU}.count": "1"}
_TOOLS: Final = ("sh", "cat", "sleep")
"""What the operator's hooks expect of llama.cpp's images."""
_MKL_PARTS: Final = ("core", "sequential", "intel_lp64", "def")
"""The libraries that MKL opens by itself, so that `ldd` doesn't list them."""
_ENTRY: Final = """\
#!/bin/sh
export MKL_THREADING_LAYER=SEQUENTIAL LLAMA_ARG_THREADS=1
exec /llama/bin/llama-server "$@"
"""


@dataclass(frozen=True)
class SharedCard:
    scene: Scene
    node: str

    def declare(self, size: str | None) -> None:
        """Give models this much of the card, and wait until the kubelet offers it."""
        path = f"/api/v1/nodes/{self.node}"
        node = self.scene.api.merge(f"{path}/status", {"status": {"capacity": {GPU_MEMORY: size}}})
        stored = node["status"]["capacity"].get(GPU_MEMORY)

        def is_offered() -> bool:
            allocatable = self.scene.api.get(path)["status"]["allocatable"]
            return GPU in allocatable and allocatable.get(GPU_MEMORY) == stored

        self.scene.until(is_offered, within=READY_SECONDS, what=f"{size} of {GPU_MEMORY}")

    def take_slice(self, name: str) -> Object:
        """Start a Pod of another workload, which holds a slice and declares no memory."""
        container = {"name": name, "image": STUB_IMAGE, "resources": {"limits": {GPU: "1"}}}
        container["command"] = ["python3", "-c", "import signal; signal.pause()"]
        return self.scene.run_pod(name, {"containers": [container], "terminationGracePeriodSeconds": 1})


@contextmanager
def shared_card(scene: Scene) -> Iterator[SharedCard]:
    """Let one node offer an NVIDIA card in slices. `deploy` sees it from any namespace."""
    with offered(scene, GPU, SLICES) as node:
        path = f"/api/v1/nodes/{node}"
        scene.api.merge(path, {"metadata": {"labels": _LABELS}})
        try:
            yield SharedCard(scene, node)
        finally:
            scene.api.merge(path, {"metadata": {"labels": dict.fromkeys(_LABELS)}})
            scene.api.merge(f"{path}/status", {"status": {"capacity": {GPU_MEMORY: None}}})


def load_llama_server(lab: Lab, folder: Path) -> None:
    """Give the nodes a build of llama-server for CPUs, as the image that `deploy` chooses for NVIDIA."""
    program = noctaya_parts.ensure("llama-server")["llama-server"].resolve()
    prefix = program.parents[1]
    tools = {f"bin/{name}": Path(shutil.which(name) or name) for name in _TOOLS}
    needed = {program, *_libraries_of(program, *tools.values())}
    needed.update(file for part in _MKL_PARTS for file in prefix.glob(f"lib/libmkl_{part}.so.*"))
    entry = folder / "llama-server"
    entry.write_text(_ENTRY)
    files = tools | {"app/llama-server": entry}
    for file in sorted(needed):
        place = "llama" / file.relative_to(prefix) if file.is_relative_to(prefix) else file.relative_to("/")
        files[str(place)] = file
    archive = folder / "llama-server.tar"
    write_image(files, archive, names=[LLAMACPP_CUDA_IMAGE], entry=["/app/llama-server"], user=0)
    lab.cluster.load_image(archive)
    archive.unlink()


def _libraries_of(*programs: Path) -> set[Path]:
    listing = subprocess.check_output(["ldd", *programs], text=True)
    return {Path(path.replace("/bin/../", "/")) for path in re.findall(r"(/\S+) \(0x", listing)}
