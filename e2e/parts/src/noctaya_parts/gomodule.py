"""Programs that nobody ships as a package are compiled from their Go module, whose go.sum Go checks."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from noctaya_kit import Child

from .packages import CondaForge
from .program import BuildError, Program, Report, provide

GO: Final = Program("go", CondaForge("go-nocgo=1.26"), "bin/go", r"go1\.(2[6-9]|[3-9]\d)", ("version",))
"""KEDA's go.mod asks for this version."""
PROGRESS_SECONDS: Final = 10.0
QUICK_BUILD: Final = "-gcflags=all=-l -dwarf=false"
"""Inlining and debug information take a third of the compiler's time, and tests need neither."""


@dataclass(frozen=True)
class GoProgram:
    """One program of a module.

    Attributes:
        name: of the program.
        module: its path; `version` without the v.
        package: its folder in the module.
        version_variable: set by the linker, or the program does not know its version.
        prune: changes the source before it is compiled.
    """

    name: str
    module: str
    version: str
    package: str
    version_variable: str
    prune: Callable[[Path, Report], None] | None = None

    @property
    def key(self) -> str:
        """The program and its version."""
        return f"{self.name}-{self.version}"

    def fill(self, folder: Path, report: Report) -> None:
        """Compile in a copy of the module."""
        source = folder / "source"
        shutil.copytree(
            module_folder(self.module, self.version, report=report), source, copy_function=shutil.copyfile
        )
        for parent, _, _ in os.walk(source):  # Go's cache is read-only
            Path(parent).chmod(0o755)
        if self.prune:
            self.prune(source, report)
        self._compile(source, folder / self.name, report)
        shutil.rmtree(source)

    def _compile(self, source: Path, target: Path, report: Report) -> None:
        """What was compiled stays in Go's cache if we die."""
        flags = f"-s -w -X {self.module}/{self.version_variable}={self.version}"
        go: list[str | Path] = [provide(GO, report), "-C", source]
        compiler = Child(
            f"go build of {self.name}",
            [
                *go,
                "build",
                "-v",
                QUICK_BUILD,
                "-mod=readonly",
                "-buildvcs=false",
                "-trimpath",  # so that the programs of one module share its compiled packages
                f"-ldflags={flags}",
                "-o",
                target,
                self.package,
            ],
            log=source.with_name("build.log"),
            # A static program for this machine, whatever the caller builds else.
            env={"CGO_ENABLED": "0", "GOWORK": "off", "GOGC": "400", "GOOS": None, "GOARCH": None},
        )
        started = reported = time.monotonic()
        try:
            while compiler.running:
                time.sleep(0.1)
                if time.monotonic() - reported >= PROGRESS_SECONDS:
                    reported = time.monotonic()
                    packages = compiler.output().count("\n")
                    report(f"{self.name}: {packages} packages compiled in {reported - started:.0f} s")
        finally:
            compiler.stop()
        if compiler.exit_code != 0:
            raise BuildError(f"{compiler.name} failed: {compiler.last_words(20)}")


def module_folder(path: str, version: str, *, report: Report = print) -> Path:
    """The source of a module in Go's module cache, read-only; downloaded if need be. Raises BuildError."""
    argv: list[str | Path] = [provide(GO, report), "mod", "download", "-json", f"{path}@v{version}"]
    done = subprocess.run(
        argv, check=False, cwd="/", stdin=subprocess.DEVNULL, capture_output=True, text=True
    )
    try:
        return Path(json.loads(done.stdout)["Dir"])
    except (ValueError, KeyError) as error:
        raise BuildError(f"go mod download {path}: {(done.stdout + done.stderr).strip()}") from error
