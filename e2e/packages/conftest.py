"""The wheels of this repository, as a release has them."""

import subprocess
import sys
from pathlib import Path

import pytest


@pytest.fixture(scope="session")
def wheels(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with the sdist and the wheel of every distribution."""
    out = tmp_path_factory.mktemp("wheels")
    script = Path(__file__).parents[2] / "tools/release/wheels.py"
    subprocess.run([sys.executable, script, out], check=True)
    return out
