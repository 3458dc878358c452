"""Follows the guide to an installation without the internet, in an unpacked bundle.

These are substituted, and nothing else:

- What the guide downloads outside: our own builds of the images, and SmolLM2-135M as the weights.
- KEDA's images and chart: the cluster has KEDA already, built from its source.
- The registry has no TLS, so the commands get the options that the guide names for that case.
"""

import shutil
import sys
from pathlib import Path
from typing import Final

import noctaya_parts
import yaml
from noctaya_engine import images
from noctaya_engine.catalogue import VERSION
from noctaya_pages.commands import fences, printed_commands
from noctaya_pages.stage import Shell
from noctaya_parts.commands import run
from noctaya_release.bundle import BUNDLE, this_platform
from noctaya_release.destination import OURS
from noctaya_release.layout import Layout
from noctaya_release.release import make_files
from noctaya_release.repository import Repository
from noctaya_small_models import weights
from noctaya_small_models.catalogue import GGUF, ensure_model

from noctaya_scenarios.newcomer import LLAMACPP_IMAGE

GUIDE: Final = "docs/guides/offline.md"
REGISTRY: Final = "registry.example.com"
GUIDES_MODEL: Final = "qwen"


def printed(beginning: str) -> str:
    """Find the guide's first command with this beginning."""
    return next(command for command in printed_commands(GUIDE) if command.startswith(beginning))


class OfflineSite:
    """A shell in the bundle's folder, with a virtual environment and a kubeconfig of its own."""

    def __init__(self, folder: Path, kubeconfig: Path, registry: str) -> None:
        self._folder, self._registry = folder, registry
        self._bundle = folder / f"noctaya-{VERSION}"
        copy = Path(shutil.copyfile(kubeconfig, folder / "kubeconfig"))
        self._shell = Shell(folder, kubeconfig=copy, names={REGISTRY: registry}, programs=folder / "venv/bin")
        self._shell.environment["PATH"] += f":{noctaya_parts.ensure('oras')['oras'].parent}"

    def collect(self) -> None:
        """Make the folder that a reader carries in."""
        make_files(self._folder / "release", Repository.of({}), platforms=[this_platform()])
        run("tar", "-xf", self._folder / "release" / BUNDLE, "-C", self._folder)
        self.run(printed("grep "))
        self.run("sed -i /kedacore/d images.txt")
        for name, image in images.ensure(*OURS, "oras", "llamacpp-server").items():
            reference = LLAMACPP_IMAGE if name == "llamacpp-server" else image.reference
            path, tag = reference.partition("/")[2].split(":")
            Layout(self._bundle / "images" / path).add(tag, [image.tar])
        (self._bundle / "weights").mkdir()
        shutil.copyfile(ensure_model(weights.MODEL) / GGUF, self._bundle / f"weights/{GUIDES_MODEL}.gguf")

    def carry_in(self) -> None:
        """Fill the registry, and install the command."""
        self.run(f"{printed('sh mirror.sh push ')} --to-plain-http")
        self.run(printed("(cd weights ").replace("oras push", "oras push --plain-http"))
        run(sys.executable, "-m", "venv", self._folder / "venv")
        self.run(printed("pip install "))

    def write_models(self, **fields: object) -> None:
        """Write the guide's models file, with further fields for its model."""
        text = next(block.content for block in fences(GUIDE) if block.content.startswith("# models.yaml"))
        file = yaml.safe_load(text.replace(REGISTRY, self._registry))
        file["models"][GUIDES_MODEL] |= fields
        (self._bundle / "models.yaml").write_text(yaml.safe_dump(file))

    def deploy(self, options: str = "", *, code: int = 0) -> str:
        """Run the guide's `deploy` with further options, and return its output."""
        return self.run(f"{printed('noctaya deploy ')} --endpoint http://{REGISTRY} {options}", code=code)

    def run(self, command: str, *, code: int = 0) -> str:
        """Check a command's exit code, and return its output."""
        output = self._shell.run(f"cd {self._bundle} && {command}", within=400, code=code)
        print(f"$ {command}\n{output[-3000:]}")
        return output
