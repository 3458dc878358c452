"""Nothing in the repository names an image, an address or a package that a stranger could own."""

import re
import tomllib

import pytest
from noctaya_engine.catalogue import GIT, IMAGES, REGISTRY, ROOT
from noctaya_parts.commands import run
from packaging.requirements import Requirement
from packaging.version import Version

UNOWNED = re.compile(
    r"""
      \b(?:[\w-]+\.)+(?<!example\.)(?:io|com|org|co|dev)[:/]noctaya(?![\w.-])         # an account
    | https?://(?:[\w-]+\.)*noctaya\.(?:[a-z]+\.)?(?:io|com|org|net|dev|ai)\b         # a site
    | (?<![\w./-])(?:localhost/)?noctaya/[a-z-]+:\w                           # an image without a registry
    | \bimage:\ "?(?:localhost/)?noctaya[a-z-]*(?::|"?$)
    | \b(?:install|pipx\ run|uvx)\ (?:-[\w-]+\ )*['"]?noctaya(?:-[a-z]+)*(?:[\['"`=]|$)  # a package by name
    """,
    re.VERBOSE,
)
ALLOWED = (
    "e2e/promises/stored/",  # what former releases left in clusters
    "tools/release/tests/test_names.py",
)
FORMER_DEFAULT = re.compile(r'eq \$registry "ghcr\.io/noctaya"|former default,? `ghcr\.io/noctaya`')
"""Where the charts recognise it in order to replace it, and where the docs say so."""


def files() -> list[str]:
    return run(*GIT, "ls-files", "-z", "--cached", "--others", "--exclude-standard").strip("\0").split("\0")


@pytest.mark.parametrize(
    "line",
    [
        "registry: ghcr.io/noctaya",
        "git clone https://github.com/noctaya/noctaya",
        "git@github.com:noctaya/noctaya.git",
        "https://noctaya.github.io/charts",
        "runbook_url: https://docs.noctaya.io/alerts",
        "docker build -t noctaya/llamacpp-server:0.13.0 .",
        "image: localhost/noctaya-gateway:0.13.0",
        "pip install --upgrade noctaya",
        "pip install 'noctaya-prewarm[modelscope]'",
    ],
)
def test_such_names_are_recognised(line: str) -> None:
    assert UNOWNED.search(line)


def test_no_file_has_one() -> None:
    found = [
        f"{name}:{number}: {line.strip()}"
        for name in files()
        if not name.startswith(ALLOWED) and (ROOT / name).is_file()
        for number, line in enumerate((ROOT / name).read_text(errors="replace").splitlines(), 1)
        if "noctaya" in line and UNOWNED.search(FORMER_DEFAULT.sub("", line))
    ]
    assert found == []


def test_our_images_are_built_under_a_reserved_name() -> None:
    assert REGISTRY.partition("/")[0].endswith(".invalid")
    others = [image.name for image in IMAGES.values() if not image.reference.startswith(f"{REGISTRY}/")]
    assert others == ["oras"]


def test_our_packages_require_each_other_only_in_versions_that_pypi_refuses() -> None:
    manifests = [ROOT / name for name in files() if name.endswith("pyproject.toml")]
    projects = [tomllib.loads(manifest.read_text())["project"] for manifest in manifests]
    versions = {project["name"]: project["version"] for project in projects}
    required = {
        (wanted.name, str(wanted.specifier))
        for project in projects
        for group in (project.get("dependencies", []), *project.get("optional-dependencies", {}).values())
        for wanted in map(Requirement, group)
        if wanted.name.startswith("noctaya")
    }
    assert required == {
        (name, f"=={version}") for name, version in versions.items() if Version(version).local
    }
