"""Fails if a service or library imports a distribution that it doesn't require.

Such an import works only while another requirement happens to bring the distribution along.
What a project requires through an extra of noctaya-api counts as declared.
"""

import argparse
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from functools import cache
from importlib import metadata
from pathlib import Path

import grimp
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).resolve().parents[2]
LIBRARY = ROOT / "libs/noctaya-api"
STANDARD_LIBRARY = sys.stdlib_module_names | {"compression"}  # which is new in Python 3.14


def declared(folder: Path) -> set[str]:
    """Return the names of the distributions that a project requires, with all its extras."""
    project = tomllib.loads((folder / "pyproject.toml").read_text())["project"]
    extras = ",".join(project.get("optional-dependencies", {}))
    script = ROOT / "tools/images/steps/requirements.py"
    lines = subprocess.check_output([sys.executable, script, f"{folder}[{extras}]", LIBRARY], text=True)
    return {canonicalize_name(Requirement(line).name) for line in lines.splitlines()}


@cache
def providers() -> dict[str, set[str]]:
    """Map each installed top-level module to the distributions that have files in it."""
    installed = metadata.packages_distributions()
    return {module: set(map(canonicalize_name, names)) for module, names in installed.items()}


def undeclared(folder: Path) -> Iterator[str]:
    """Describe each module that a project imports and none of its requirements provides."""
    sys.path.insert(0, str(folder / "src"))
    packages = [file.parent.name for file in folder.glob("src/*/__init__.py")]
    graph = grimp.build_graph(
        *packages,
        include_external_packages=True,
        exclude_type_checking_imports=True,
        cache_dir=None,
    )
    required = declared(folder)
    for module in sorted(filter(graph.is_module_squashed, graph.modules)):
        if module in STANDARD_LIBRARY or module.startswith("noctaya_"):
            continue
        if required.isdisjoint(providers().get(module, ())):
            importer = min(graph.find_modules_that_directly_import(module))
            yield f"{importer} imports {module}, which {folder}/pyproject.toml doesn't require"


def main() -> int:
    shipped = [file.parent for place in ("libs", "services") for file in Path(place).glob("*/pyproject.toml")]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folders", nargs="*", type=Path, default=shipped, metavar="FOLDER")
    findings = [line for folder in parser.parse_args().folders for line in undeclared(folder)]
    print("\n".join(findings) or "all imports are declared")
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
