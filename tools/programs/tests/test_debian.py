"""Debian packages: taken as they are, installed only when something is missing, without side effects."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest
from noctaya_parts import ToolError, debian
from noctaya_parts.debian import ensure_packages

APT_GET = """#!/bin/sh
cd "${0%/*}"
./policy-rc.d
echo "policy=$? $*" >> log
for package; do :; done
case $1-$package in
  update-*) : > lists ;;
  install-unknown) echo "E: Unable to locate package $package" >&2; exit 100 ;;
  install-empty) ;;
  *) [ -e lists ] && : > "$package.installed" ;;
esac
"""
DPKG_QUERY = '#!/bin/sh\n[ -e "${0%/*}/$3.installed" ] && echo installed\n'


def write_program(file: Path, text: str) -> None:
    file.write_text(text)
    file.chmod(0o755)


@pytest.fixture(autouse=True)
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """We are root, and the PATH is one folder with a fake apt-get, a fake dpkg-query and `tool`."""
    for name, text in {"apt-get": APT_GET, "dpkg-query": DPKG_QUERY, "tool": ""}.items():
        write_program(tmp_path / name, text)
    (tmp_path / "lists").touch()
    (tmp_path / "log").touch()
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    monkeypatch.setattr(debian, "POLICY", tmp_path / "policy-rc.d")
    return tmp_path


def calls(machine: Path) -> list[list[str]]:
    return [line.split() for line in (machine / "log").read_text().splitlines()]


def test_an_installed_package_or_a_program_of_its_name_is_enough(machine: Path) -> None:
    (machine / "library.installed").touch()
    ensure_packages("tool", "library")
    assert calls(machine) == []


def test_an_installation_removes_nothing_and_starts_no_service(machine: Path) -> None:
    ensure_packages("tool", "library")
    (install,) = calls(machine)
    assert {"policy=101", "--no-remove", "library"} <= set(install)
    assert "tool" not in install
    assert not debian.POLICY.exists()


def test_old_lists_are_updated_once(machine: Path) -> None:
    (machine / "lists").unlink()
    ensure_packages("library")
    assert [call[1] for call in calls(machine)] == ["install", "update", "install"]


def test_a_failure_quotes_apt_and_leaves_no_policy() -> None:
    with pytest.raises(ToolError, match="apt-get install unknown: E: Unable to locate package unknown"):
        ensure_packages("unknown")
    assert not debian.POLICY.exists()


def test_a_machines_own_policy_is_kept(machine: Path) -> None:
    write_program(debian.POLICY, "#!/bin/sh\nexit 7\n")
    ensure_packages("library")
    assert [call[0] for call in calls(machine)] == ["policy=7"]
    assert debian.POLICY.exists()


def test_the_policy_of_a_killed_process_forbids_nothing() -> None:
    with subprocess.Popen(["/bin/sh", "-c", ":"]) as gone:
        gone.wait()
    with debian.no_service_starts():
        debian.POLICY.write_text(debian.POLICY.read_text().replace(str(os.getpid()), str(gone.pid)))
        assert subprocess.call([debian.POLICY]) == 0


def test_without_root_the_error_is_the_command_to_run(machine: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    with pytest.raises(ToolError, match=r"sudo apt-get install one two$"):
        ensure_packages("one", "tool", "two")
    assert calls(machine) == []


def test_without_apt_the_error_names_the_packages(machine: Path) -> None:
    (machine / "apt-get").unlink()
    with pytest.raises(ToolError, match=r"no apt-get.*one two"):
        ensure_packages("one", "two")


def test_a_package_that_is_still_missing_is_an_error() -> None:
    with pytest.raises(ToolError, match="empty is still missing"):
        ensure_packages("empty")
