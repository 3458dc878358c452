"""The bundle: what an installation needs of a clone, and what it needs where there is no internet."""

import platform
import sys
import tarfile
import tempfile
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final, NamedTuple

import yaml
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_cli.models.engines import PROGRAMS
from noctaya_cli.planner.images import default_image
from noctaya_engine.catalogue import VERSION
from noctaya_parts.commands import run
from noctaya_parts.versions import KEDA

from noctaya_release.destination import OURS, Destination


class Platform(NamedTuple):
    """A Linux machine on which the command installs without an index."""

    python: str
    processor: str


BUNDLE: Final = "noctaya-bundle.tar.gz"
"""Its name has no version, so one address gives the latest."""
PLATFORMS: Final = tuple(
    Platform(python, processor)
    for python in ("3.11", "3.12", "3.13", "3.14")
    for processor in ("x86_64", "aarch64")
)
MIRROR: Final = Path(__file__).with_name("mirror.sh")
_KEDA_IMAGES: Final = ("keda", "keda-metrics-apiserver", "keda-admission-webhooks")
_MANYLINUX: Final = (*(f"manylinux_2_{minor}" for minor in range(28, 16, -1)), "manylinux2014")
"""The tags of wheels that run on RHEL 8 and on anything newer."""


def this_platform() -> Platform:
    """Describe the Python that runs this code."""
    return Platform(f"{sys.version_info.major}.{sys.version_info.minor}", platform.machine())


def write_bundle(folder: Path, sources: Path, *, platforms: Iterable[Platform] = PLATFORMS) -> None:
    """Pack the bundle into `folder`, which has the command's wheel, under the paths that the manual names."""
    wheel = folder / f"noctaya-{VERSION}-py3-none-any.whl"
    with tempfile.TemporaryDirectory(prefix="noctaya-bundle-") as scratch:
        made = Path(scratch)
        (made / "images.txt").write_text("".join(f"{line}\n" for line in install_images(sources)))
        (made / "engine-images.txt").write_text("".join(f"{line}\n" for line in engine_images()))
        for each in platforms:
            download_wheels(made / "wheels", sources, each)
        copied = (sources / "charts", sources / "examples", sources / "LICENSE", MIRROR, wheel)
        with tarfile.open(folder / BUNDLE, "w:gz", dereference=True) as bundle:
            for path in (*copied, *sorted(made.iterdir())):
                bundle.add(path, f"noctaya-{VERSION}/{path.name}")


def install_images(sources: Path) -> list[str]:
    """List the images of the operator's chart in `sources`, and those of KEDA's chart."""
    values = yaml.safe_load((sources / "charts/operator/values.yaml").read_text())["image"]
    registry = Destination.parse(values["registry"])
    keda = (f"ghcr.io/kedacore/{name}:{KEDA}" for name in _KEDA_IMAGES)
    return [*map(registry.image, OURS), values["oras"], *keda]


def engine_images() -> Iterator[str]:
    """List the images that `deploy` chooses from, each with its engine and hardware in a comment."""
    for family in PROGRAMS:
        for vendor in Vendor:
            if image := default_image(family, vendor):
                # ORAS has no default registry.
                has_host = "." in image.partition("/")[0]
                full_name = image if has_host else f"docker.io/{image}"
                yield f"{full_name} # {family} {vendor}"


def download_wheels(folder: Path, sources: Path, target: Platform) -> None:
    """Download the command's dependencies, at the tested versions. Raises ToolError."""
    python = f"--python-version={target.python}"
    # uv resolves, because pip would evaluate the requirements' markers for this machine.
    pinned = run(
        *(sys.executable, "-m", "uv", "pip", "compile", "--quiet", "--no-header", "--no-annotate", python),
        f"--python-platform={target.processor}-{_MANYLINUX[0]}",
        f"--constraint={sources / 'constraints.txt'}",
        sources / "pyproject.toml",
    )
    run(
        *(sys.executable, "-m", "pip", "download", "--quiet", "--no-deps", "--only-binary=:all:", python),
        *(f"--platform={tag}_{target.processor}" for tag in _MANYLINUX),
        f"--dest={folder}",
        *pinned.split(),
        timeout=900,
    )
