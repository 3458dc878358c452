"""A build fails without a library that the image needs, and our own base image hides no such lack."""

import re
import subprocess
import sys
from pathlib import Path

import pytest
from noctaya_engine.catalogue import ROOT

from .contents import Contents

linux = pytest.mark.skipif(sys.platform != "linux", reason="the scripts of a build run on Linux")


def run_script(name: str, *arguments: str | Path) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, ROOT / "tools/images/steps" / name, *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=False)


@linux
def test_a_named_library_that_the_base_lacks_fails_the_build(tmp_path: Path) -> None:
    done = run_script("runtime.py", tmp_path, "libabsent.so.1")
    assert done.returncode == 1
    assert "the base image lacks libabsent.so.1" in done.stderr


@linux
@pytest.mark.parametrize("library", ["libc.so.6", "libX.so.6"], ids=["only in the build stage", "nowhere"])
def test_a_needed_library_that_the_image_lacks_fails_the_build(library: str, tmp_path: Path) -> None:
    program = tmp_path / "program"
    program.write_bytes(Path("/bin/true").read_bytes().replace(b"libc.so.6", library.encode()))
    done = run_script("libraries.py", tmp_path)
    assert done.returncode == 1
    assert f"{program} needs {library}, which the image lacks" in done.stderr


def test_no_package_needs_libexpat(contents: Contents) -> None:
    """Debian's Python brings it into our own base, while the official Python has it built in."""
    compiled = [name for name in contents.files if re.fullmatch(r"opt/noctaya/.*\.so[.\d]*", name)]
    assert [name for name in compiled if b"libexpat.so" in contents.bytes_of(name)] == []
