"""The source and the images of releases, from this repository's history, for tests of an upgrade."""

import shutil
from collections.abc import Sequence
from itertools import chain
from pathlib import Path
from typing import Final

from noctaya_parts import Report
from noctaya_parts.cache import locked
from noctaya_parts.commands import ToolMissing, probe, run

from .catalogue import GIT, IMAGES, ROOT
from .engine import cache_folder, opened
from .images import base_options
from .package_index import machine_settings

COMMIT: Final = "37efa8a7"
"""The last release."""
VERSIONS: Final = {
    "5886975e": "0.5.0",
    "a277aef9": "0.6.0",
    "b89481d3": "0.7.0",
    "3134a243": "0.8.0",
    "7b2340cf": "0.9.0",
    "dd57bbe9": "0.10.0",
    "1cb7b655": "0.11.0",
    COMMIT: "0.12.0",
}
"""The version of each commit that a cluster is upgraded from."""
VERSION: Final = VERSIONS[COMMIT]
NAMES: Final = ("operator", "gateway", "aggregate-scaler", "prewarm-agent")
RECIPE: Final = ("Dockerfile", ".dockerignore", "constraints.txt", "tools/images/steps/*.py")
"""Built with today's copies of these, a release's images share the layers of their libraries with today's."""


def source(commit: str = COMMIT) -> Path:
    """Return a folder with a release's files. Raises ToolMissing in a clone without its history."""
    folder = cache_folder() / commit / "source"
    with locked(folder.with_name("lock"), waiting=lambda: None):
        if not folder.exists():
            if not probe(*GIT, "rev-parse", "--verify", f"{commit}^{{commit}}"):
                raise ToolMissing(f"this clone lacks the commit {commit}; run git fetch --unshallow")
            archive, unfinished = folder.with_suffix(".tar"), folder.with_suffix(".partial")
            shutil.rmtree(unfinished, ignore_errors=True)
            unfinished.mkdir()
            run(*GIT, "archive", f"--output={archive}", commit)
            run("tar", "-xf", archive, "-C", unfinished)
            archive.unlink()
            unfinished.rename(folder)
    return folder


def ensure(commit: str = COMMIT, *, names: Sequence[str] = NAMES, report: Report = print) -> list[Path]:
    """Return the archives of a release's images, built from its source unless they are cached."""
    folder = source(commit)
    archives = {name: folder.with_name(f"{name}.tar") for name in names}
    if all(archive.exists() for archive in archives.values()):
        return list(archives.values())
    with opened(report=report) as engine:
        for file in chain.from_iterable(map(ROOT.glob, RECIPE)):
            copy = folder / file.relative_to(ROOT)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(file, copy)
        index = machine_settings()
        options = base_options(engine, report=report)
        for name, archive in archives.items():
            if not archive.exists():
                reference = f"{IMAGES[name].reference.rpartition(':')[0]}:{VERSIONS[commit]}"
                report(f"{name}: building {reference} from {commit}")
                arguments = f"--build-arg=IMAGE={name}", f"--build-arg=VERSION={VERSIONS[commit]}"
                engine.build_with_index(index, folder, f"--tag={reference}", *arguments, *options)
                (unfinished := archive.with_suffix(".partial")).unlink(missing_ok=True)
                engine.save(reference, unfinished)
                unfinished.replace(archive)
    return list(archives.values())
