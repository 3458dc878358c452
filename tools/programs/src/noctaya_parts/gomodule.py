"""Compiles programs that have no package from their Go module. Go verifies the module's checksums."""

import json
import os
import shutil
from collections.abc import Callable
from pathlib import Path

from noctaya_kit import Child, ChildFailed

from .commands import Report, ToolError, run
from .packages import conda_forge
from .program import Program, Source, provide

GO = Program("go", conda_forge("go-nocgo=1.26"), "bin/go", r"go1\.(2[6-9]|[3-9]\d)", ("version",))
"""KEDA's go.mod asks for this version."""
QUICK_BUILD = "-gcflags=all=-l -dwarf=false"
"""Inlining and debug information take a third of the compiler's time, and tests need neither."""
UNOPTIMISED_BUILD = "-gcflags=all=-N -l -dwarf=false"
"""Quicker still, for a program that shares no compiled library with the others."""
FLAGS = ("-v", "-mod=readonly", "-buildvcs=false", "-trimpath")
"""With -trimpath, the programs of one module share its compiled packages."""
STATIC_AND_NATIVE = {"CGO_ENABLED": "0", "GOWORK": "off", "GOGC": "400", "GOOS": None, "GOARCH": None}


def go_program(
    name: str,
    module: str,
    version: str,
    package: str,
    version_variable: str | None,
    prune: Callable[[Path, Report], None] | None = None,
    *,
    variant: str = "",
    compiler_flags: str = QUICK_BUILD,
) -> Program:
    """`package` is compiled in a copy of the module, which `prune` may change first.

    `variant` ends the name of the folder in the cache.
    """

    def fill(folder: Path, report: Report) -> None:
        source = folder / "source"
        shutil.copytree(module_folder(module, version, report), source, copy_function=shutil.copyfile)
        for parent, _, _ in os.walk(source):  # Go's cache is read-only
            Path(parent).chmod(0o755)
        if prune:
            prune(source, report)
        build = [str(provide(GO, report)), "-C", str(source), "build", *FLAGS, "-o", str(folder / name)]
        stamp = f" -X {module}/{version_variable}={version}" if version_variable else ""
        build += [compiler_flags, f"-ldflags=-s -w{stamp}", package]
        _wait_for(Child(name, build, log=folder / "build.log", env=STATIC_AND_NATIVE), report)
        shutil.rmtree(source)

    return Program(name, Source(f"{name}-{version}{variant}", fill), name, use_path=False)


def _wait_for(compiler: Child, report: Report) -> None:
    try:
        while compiler.running:
            try:
                compiler.wait(10)
            except ChildFailed:
                report(f"{compiler.name}: {len(compiler.output().splitlines())} packages compiled")
    finally:
        compiler.stop()
    if compiler.exit_code != 0:
        raise ToolError(f"go build failed: {compiler.last_words(20)}")


def module_folder(module: str, version: str, report: Report) -> Path:
    """Download a module into Go's cache, if it is not there."""
    output = run(provide(GO, report), "mod", "download", "-json", f"{module}@v{version}", cwd=Path("/"))
    return Path(json.loads(output)["Dir"])
