"""The parts of a release, as files in one folder, and their upload.

At the top of the folder is what people download: the bundle, charts, wheels, bills of materials,
`SHA256SUMS`. Below `images` are the images, by architecture.
"""

import hashlib
import shutil
import sys
import tempfile
from collections.abc import Iterable
from pathlib import Path
from typing import Final

import noctaya_parts
from noctaya_engine import images
from noctaya_engine.archive import architecture_of
from noctaya_engine.catalogue import VERSION
from noctaya_parts.commands import ToolError, run

from noctaya_release.bundle import PLATFORMS, Platform, write_bundle
from noctaya_release.destination import OURS, short_name
from noctaya_release.layout import Layout
from noctaya_release.registry import Registry
from noctaya_release.repository import Repository, copy_sources

CHECKSUMS: Final = "SHA256SUMS"
"""Of the files; their provenance is about the same list."""
IMAGES: Final = "IMAGES.sha256"
"""Names and digests of what was pushed, in the same form."""
SOURCE: Final = "org.opencontainers.image.source"


def make_images(folder: Path) -> None:
    """Build the images for this machine's architecture."""
    for name, built in images.ensure(*OURS).items():
        architecture = architecture_of(built.tar)
        place = folder / "images" / architecture
        place.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(built.tar, place / f"{name}.tar")
        shutil.copyfile(built.sbom, folder / f"{short_name(name)}-{architecture}.cdx.json")


def make_files(folder: Path, repository: Repository, *, platforms: Iterable[Platform] = PLATFORMS) -> None:
    """Package charts and wheels, which are the same for every processor, and list all files."""
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="noctaya-release-") as copy:
        sources = Path(copy)
        copy_sources(sources, registry=repository.registry)
        helm = noctaya_parts.ensure("helm")["helm"]
        for chart in OURS:
            run(helm, "package", sources / "charts" / chart, f"--destination={folder}")
        run(sys.executable, sources / "tools/release/wheels.py", folder)
        write_bundle(folder, sources, platforms=platforms)
    write_checksums(folder)


def write_checksums(folder: Path) -> None:
    """List the files at the top of the folder, for `sha256sum --check`."""
    files = sorted(
        file for file in folder.iterdir() if file.is_file() and file.name not in {CHECKSUMS, IMAGES}
    )
    lines = (f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in files)
    (folder / CHECKSUMS).write_text("".join(lines))


def upload(folder: Path, repository: Repository, registry: Registry) -> None:
    """Push images, each under one name for all architectures, and charts."""
    layout, lines = Layout(folder / "images" / "layout"), []
    for name in OURS:
        archives = _required(folder.glob(f"images/*/{name}.tar"), f"image {name}", folder)
        digest = layout.add(name, archives, labels={SOURCE: repository.url} if repository.url else {})
        reference = registry.push_image(layout, name)
        print(f"{reference}@{digest}", flush=True)
        lines.append(f"{digest.removeprefix('sha256:')}  {reference.rpartition(':')[0]}\n")
    (folder / IMAGES).write_text("".join(lines))
    for archive in _required(folder.glob("noctaya*.tgz"), "chart", folder):
        registry.push_chart(archive)
        chart = archive.stem.removesuffix(f"-{VERSION}")
        print(f"{registry.destination.charts}/{chart} --version={VERSION}", flush=True)


def _required(found: Iterable[Path], what: str, folder: Path) -> list[Path]:
    files = sorted(found)
    if not files:
        raise ToolError(f"there is no {what} in {folder}: `./dev release {folder}` makes everything")
    return files
