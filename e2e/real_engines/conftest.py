import subprocess
import sys
from collections.abc import Generator
from pathlib import Path

import pytest

LOG_LINES = 80
ROOT = Path(__file__).resolve().parents[2]


@pytest.fixture(scope="session")
def noctaya(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The command, in an environment that has only what the wheel `noctaya` requires."""
    venv, uv = tmp_path_factory.mktemp("installed"), [sys.executable, "-m", "uv", "--quiet"]
    subprocess.run([*uv, "venv", "--python", sys.executable, venv], check=True)
    pins = ["--constraint", str(ROOT / "constraints.txt"), "--reinstall-package", "noctaya"]
    subprocess.run([*uv, "pip", "install", "--python", venv / "bin/python", *pins, ROOT], check=True)
    return venv / "bin/noctaya"


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Function) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Add the engines' output to each failure."""
    report = yield
    run = (item.funcargs or {}).get("run")
    if report.failed and run is not None and run.log.exists():
        lines = run.log.read_text(errors="replace").splitlines()[-LOG_LINES:]
        report.sections.append((f"the end of {run.log}", "\n".join(line[:300] for line in lines)))
    return report
