"""A program is the machine's own where that will do, else it is installed once."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from noctaya_parts import Report, ToolError, ToolMissing, ensure
from noctaya_parts.catalogue import UnknownPart
from noctaya_parts.program import Program, provide


class Folder:
    """A source that writes a program, and can be made to fail."""

    key = "tool-1"

    def __init__(self) -> None:
        self.fills = 0
        self.error: Exception | None = None

    def fill(self, folder: Path, report: Report) -> None:
        self.fills += 1
        write_program(folder / "bin" / "tool", "cached")
        if self.error:
            raise self.error


def write_program(path: Path, version: str) -> None:
    path.parent.mkdir(parents=True)
    path.write_text(f"#!/bin/sh\necho {version}\n")
    path.chmod(0o755)


@pytest.fixture
def source(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Folder:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("KUBEBUILDER_ASSETS", str(tmp_path / "assets"))
    return Folder()


def test_a_program_of_the_machine_is_used_in_a_usable_version_only(source: Folder, tmp_path: Path) -> None:
    write_program(tmp_path / "assets" / "tool", "v1.34.2")
    reports: list[str] = []
    tool = Program("tool", source, "bin/tool", r"v1\.34\.")
    assert provide(tool, reports.append) == tmp_path / "assets" / "tool"
    assert reports == [f"tool: {tmp_path}/assets/tool (v1.34.2)"]
    newer = Program("tool", source, "bin/tool", r"v1\.35\.")
    assert provide(newer, reports.append) == tmp_path / "cache/noctaya/programs/tool-1/bin/tool"


def test_it_is_installed_once_for_all_who_ask(source: Folder) -> None:
    with ThreadPoolExecutor(4) as pool:
        paths = set(pool.map(lambda _: provide(Program("tool", source, "bin/tool"), str), range(8)))
    assert source.fills == 1
    assert [path.read_text() for path in paths] == ["#!/bin/sh\necho cached\n"]


def test_what_an_interrupted_installation_left_is_not_used(source: Folder) -> None:
    source.error = KeyboardInterrupt()  # type: ignore[assignment]
    with pytest.raises(KeyboardInterrupt):
        provide(Program("tool", source, "bin/tool"), str)
    source.error = None
    provide(Program("tool", source, "bin/tool"), str)
    assert source.fills == 2


def test_a_missing_program_is_named_with_what_would_bring_it(source: Folder) -> None:
    source.error = ToolError("no network")
    with pytest.raises(ToolMissing, match=r"tool is missing: no network\. Or put tool on the PATH"):
        provide(Program("tool", source, "bin/tool"), str)
    with pytest.raises(UnknownPart, match=r"no program etdc; there are .*etcd"):
        ensure("etdc")
