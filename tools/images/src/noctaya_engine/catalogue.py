"""The images of this repository: what each is called and made from."""

import re
import time
import tomllib
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from noctaya_parts.commands import probe

ROOT: Final = Path(__file__).resolve().parents[4]
GIT: Final = ("git", "-c", f"safe.directory={ROOT}", "-C", str(ROOT))
VERSION: str = tomllib.loads((ROOT / "services/gateway/pyproject.toml").read_text())["project"]["version"]
REGISTRY: Final = "noctaya.invalid/noctaya"
"""Where images are until they are pushed. Nobody can own a name under `.invalid` (RFC 6761)."""
LIBRARY: Final = "libs/noctaya-api"
COPIED: Final = re.compile(r"^COPY (?!--)(.+) \S+$", re.MULTILINE)


@dataclass(frozen=True)
class Image:
    name: str
    reference: str
    folder: str  # of its package, or of a Dockerfile of its own
    part: str = ""  # a program of noctaya_parts, which the Dockerfile copies from the context `parts`

    @property
    def full_reference(self) -> str:
        """Without a registry in the name, podman would add `localhost`."""
        has_host = "." in self.reference.rpartition("/")[0].partition("/")[0]
        return self.reference if has_host else f"docker.io/{self.reference}"

    @property
    def dockerfile(self) -> Path:
        """The folder's own, else the repository's, which takes the image's name as the argument IMAGE."""
        own = ROOT / self.folder / "Dockerfile"
        return own if own.exists() else ROOT / "Dockerfile"

    @property
    def inputs(self) -> list[str]:
        """Files and folders of the repository that the image is made from, and the Dockerfile."""
        text = self.dockerfile.read_text().replace("${FOLDER}", self.folder)
        copied = " ".join(COPIED.findall(text)).split()
        if f"FOLDER={self.folder} LIBRARY={LIBRARY}" not in text:  # copied for all, but not installed
            copied = [name for name in copied if not name.startswith(LIBRARY)]
        return [str(self.dockerfile.relative_to(ROOT)), *copied]

    def files(self) -> dict[str, Path]:
        """Every file of the inputs by its path in the repository."""
        places = [ROOT / name for name in self.inputs]
        found = {file for place in places for file in (place.rglob("*") if place.is_dir() else [place])}
        return {
            str(file.relative_to(ROOT)): file
            for file in sorted(found)
            if file.is_file() and "__pycache__" not in file.parts
        }

    def revision(self) -> tuple[str, str]:
        """The last commit that touched the inputs, `-dirty` when they differ from it, and its time."""
        last = probe(*GIT, "log", "-1", "--format=%H %ct", "--", *self.inputs)
        commit, seconds = last.split() or ("unknown", "0")
        if last and probe(*GIT, "status", "--porcelain", "--", *self.inputs):
            commit += "-dirty"
        return commit, time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(int(seconds)))


IMAGES: Final = {
    image.name: image
    for image in (
        Image("operator", f"{REGISTRY}/noctaya:{VERSION}", "services/operator"),
        Image("gateway", f"{REGISTRY}/noctaya-gateway:{VERSION}", "services/gateway"),
        Image(
            "aggregate-scaler", f"{REGISTRY}/noctaya-aggregate-scaler:{VERSION}", "services/aggregate-scaler"
        ),
        Image("prewarm-agent", f"{REGISTRY}/noctaya-prewarm-agent:{VERSION}", "services/prewarm-agent"),
        Image("model-stub", f"{REGISTRY}/model-stub:{VERSION}", "e2e/support/model_stub"),
        Image("model-hub", f"{REGISTRY}/model-hub:{VERSION}", "e2e/support/model_hub"),
        Image("llamacpp-server", f"{REGISTRY}/llamacpp-server:{VERSION}", "e2e/model_servers/llamacpp"),
        Image("oras", "ghcr.io/oras-project/oras:v1.3.0", "tools/images/oras", part="oras"),
    )
}
