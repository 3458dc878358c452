"""Fills in the templates in `files/`."""

import sys
from collections.abc import Mapping
from pathlib import Path
from string import Template
from typing import Final

import yaml

from .network import addresses

FILES: Final = Path(__file__).with_name("files")


def template_values(machine: str, state: Path, block: int, cni_plugin: Path) -> dict[str, str | Path]:
    """Collect what the templates of a machine refer to."""
    paths = {"state": state, "folder": state / machine, "pki": state / "pki", "plugins": cni_plugin.parent}
    return {"node": machine, **paths, **addresses(block, machine)}


def arguments(program: str, values: Mapping[str, object]) -> list[str]:
    words = yaml.safe_load((FILES / "arguments.yaml").read_text())[program].split()
    return [Template(word).substitute(values) for word in words]


def write_files(machine: str, target: Path, values: Mapping[str, object]) -> None:
    """Write the configuration files for `control` or a `node`."""
    for source in (path for path in (FILES / machine).rglob("*") if path.is_file()):
        file = target / source.relative_to(FILES / machine)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(Template(source.read_text()).substitute(values))


def ctr(node: str) -> list[str]:
    """The client of a node's containerd; it works in the cluster's namespaces."""
    return ["ctr", f"--address={_socket(node)}", "--namespace=k8s.io"]


def import_command(node: str, state: Path, *archives: Path) -> list[str | Path]:
    """Return the command that loads archives into a node; it works in the node's namespaces."""
    program = sys.executable, "-I", FILES.with_name("import_images.py")
    return [*program, state / node / "containerd", _socket(node), *(each.resolve() for each in archives)]


def _socket(node: str) -> str:
    return f"/run/{node}/containerd.sock"
