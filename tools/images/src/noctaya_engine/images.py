"""Builds images into the cache. The key of an image is a hash of every file that its Dockerfile copies."""

import hashlib
import os
import platform
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

import noctaya_parts
from noctaya_parts import Report, ToolError

from .archive import architecture_of, bill_in
from .catalogue import IMAGES, ROOT, VERSION, Image
from .debian import ensure_python_image
from .engine import Engine, cache_folder, opened
from .package_index import machine_settings

PYTHON_VARIABLE: Final = "NOCTAYA_PYTHON_IMAGE"
FRESH: Final = "fresh"
"""A file with the time of the last `--fresh`. It is part of every key."""
KEPT: Final = 2
"""The cache keeps an image's newest build, and the one that another process may still be loading."""
NATIVE: Final = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())
"""This machine's architecture, as images and nodes name it."""


@dataclass(frozen=True)
class Built:
    name: str
    reference: str
    key: str
    tar: Path  # for `docker load` or `ctr images import`
    sbom: Path  # CycloneDX JSON


def ensure(
    *names: str, report: Report = print, fresh: bool = False, architecture: str = NATIVE
) -> dict[str, Built]:
    """Build these images (default: all) unless they are cached. `fresh` rebuilds with current packages."""
    if unknown := [name for name in names if name not in IMAGES]:
        raise ToolError(f"there is no image {unknown[0]!r}; there are {', '.join(IMAGES)}")
    cache_folder().mkdir(parents=True, exist_ok=True)
    if fresh:
        (cache_folder() / FRESH).write_text(str(time.time()))
    built = {
        name: planned(IMAGES[name], report=report, architecture=architecture) for name in names or IMAGES
    }
    if all(image.tar.exists() for image in built.values()):
        return built
    with opened(report=report) as engine, ThreadPoolExecutor(_builds_at_once(engine)) as pool:
        options = base_options(engine, fresh=fresh, report=report, architecture=architecture)
        options += ["--no-cache"] if fresh else []
        build = partial(_build, engine, options=options, report=report, architecture=architecture)
        missing = [IMAGES[name] for name, image in built.items() if not image.tar.exists()]
        made = [build(image) for image in missing[:1]]  # the others share its layers
        made += pool.map(build, missing[1:])
    return built | {image.name: image for image in made}


def _builds_at_once(engine: Engine) -> int:
    if engine.program == "docker":
        return 1  # builds that share a stage can fail with BuildKit's "inconsistent graph state"
    return 2  # a build waits for disk and network half of the time


def planned(image: Image, *, report: Report, architecture: str = NATIVE) -> Built:
    """The key and the paths for the image's current files, built or not."""
    folder = cache_folder()
    digest = hashlib.sha256(f"{image.reference} {os.environ.get(PYTHON_VARIABLE)}".encode())
    if (folder / FRESH).exists():
        digest.update((folder / FRESH).read_bytes())
    files = image.files()
    if image.part:
        files[image.part] = noctaya_parts.ensure(image.part, report=report)[image.part]
    for name, file in files.items():
        digest.update(f"\0{name} {file.stat().st_mode & 0o100} {file.stat().st_size}\0".encode())
        digest.update(file.read_bytes())
    key = digest.hexdigest()
    stem = folder / f"{_cached_name(image, architecture)}-{key[:12]}"
    return Built(image.name, image.reference, key, stem.with_suffix(".tar"), stem.with_suffix(".cdx.json"))


def _cached_name(image: Image, architecture: str) -> str:
    return image.name if architecture == NATIVE else f"{architecture}-{image.name}"


def base_options(
    engine: Engine, *, fresh: bool = False, report: Report, architecture: str = NATIVE
) -> list[str]:
    """Return the options that choose the base image."""
    named = os.environ.get(PYTHON_VARIABLE)
    if engine.enter and not named and architecture == NATIVE:
        # With --platform, podman would ask a registry at `localhost` for a newer version of this image.
        return [f"--build-arg=PYTHON_IMAGE={ensure_python_image(engine, fresh=fresh, report=report)}"]
    # Without it, podman would take the base image of an earlier build for another platform.
    options = [f"--platform=linux/{architecture}", *(["--pull"] if fresh else [])]
    return [*options, f"--build-arg=PYTHON_IMAGE={named}"] if named else options


def _build(engine: Engine, image: Image, *, options: list[str], report: Report, architecture: str) -> Built:
    started, unfinished = time.monotonic(), cache_folder() / f"{_cached_name(image, architecture)}.partial"
    plan = partial(planned, image, report=report, architecture=architecture)
    built = plan()
    report(f"{image.name}: building {image.reference} for {architecture}")
    unfinished.unlink(missing_ok=True)
    try:
        engine.build_with_index(machine_settings(), ROOT, *_arguments(image, options))
        engine.save(image.full_reference, unfinished)
        bill = bill_in(unfinished)
    except ToolError as error:
        unemulated = architecture != NATIVE and "exec format error" in str(error).lower()
        raise ToolError(_no_emulator(architecture) if unemulated else f"{image.name}: {error}") from error
    if (made := architecture_of(unfinished)) != architecture:
        raise ToolError(
            f"{image.name}: {engine.program} made an image for {made} instead of {architecture}. "
            f"If {PYTHON_VARIABLE} is set, it must name an image for {architecture}"
        )
    if plan() != built:  # its files were edited during the build
        return _build(engine, image, options=options, report=report, architecture=architecture)
    built.sbom.write_bytes(bill)
    unfinished.replace(built.tar)
    cached = built.tar.parent.glob(f"{_cached_name(image, architecture)}-*.tar")
    builds = sorted(cached, key=lambda tar: tar.stat().st_mtime)
    for tar in builds[:-KEPT]:
        tar.with_suffix(".cdx.json").unlink(missing_ok=True)
        tar.unlink()
    report(f"{image.name}: done in {time.monotonic() - started:.0f} s")
    return built


def _no_emulator(architecture: str) -> str:
    return (
        f"this machine is {NATIVE} and has no emulator, so it can't build images for {architecture}. "
        "Install QEMU (Debian, Ubuntu: `sudo apt-get install qemu-user-static`; Docker Desktop has it), "
        f"build on an {architecture} machine, or use the images of a release"
    )


def _arguments(image: Image, options: list[str]) -> list[str]:
    revision, created = image.revision()
    values = {"IMAGE": image.name, "VERSION": VERSION, "REVISION": revision, "CREATED": created}
    arguments = [f"--file={image.dockerfile}", f"--tag={image.full_reference}", *options]
    arguments += [f"--build-arg={name}={value}" for name, value in values.items()]
    if image.part:
        arguments.append(f"--build-context=parts={noctaya_parts.ensure(image.part)[image.part].parent}")
    return arguments
