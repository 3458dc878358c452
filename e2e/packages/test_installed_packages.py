"""Each wheel, built and installed alone, starts with only what it declares and drags no foreign weight in."""

import json
import os
import re
import signal
import subprocess
import sys
import urllib.request
from pathlib import Path

import pytest
from noctaya_api import __version__

ROOT = Path(__file__).resolve().parents[2]
UV = (sys.executable, "-m", "uv")
Installed = tuple[str, Path]
pytestmark = pytest.mark.timeout(300, func_only=True)  # fixtures build and install

#: distribution -> (console script, what must not come along)
PACKAGES = {
    "noctaya-gateway": (
        "noctaya-gateway",
        {"kubernetes", "rich", "grpcio-tools"},
    ),
    "noctaya-aggregate-scaler": (
        "noctaya-aggregate-scaler",
        {"kubernetes", "rich", "pyyaml", "httpx"},
    ),
    "noctaya-operator": ("noctaya-operator", {"rich", "grpcio-tools", "cryptography"}),
    "noctaya-prewarm": (
        "noctaya-prewarm",
        {"kubernetes", "rich", "fastapi", "grpcio", "huggingface-hub", "modelscope-hub"},
    ),
    "noctaya-cli": ("noctaya", {"kubernetes", "fastapi"}),
}

#: distribution -> (arguments, what must be named, exit code) of a start that can't work
REFUSED = {
    "noctaya-gateway": ((), "NOCTAYA_SCALER_LISTEN_ADDR", 1),
    "noctaya-aggregate-scaler": ((), "NOCTAYA_SCALER_LISTEN_ADDR", 1),
    "noctaya-operator": ((), "NOCTAYA_WORKERS", 1),
    "noctaya-prewarm": (("wait", "--marker", "/absent/.noctaya-ready"), "NOCTAYA_PREWARM_DEADLINE", 2),
    "noctaya-cli": (("validate", "absent.yaml"), "absent.yaml", 1),
}


@pytest.fixture(scope="module", params=PACKAGES)
def installed(
    request: pytest.FixtureRequest, wheels: Path, tmp_path_factory: pytest.TempPathFactory
) -> Installed:
    """A virtual environment that holds one distribution and what it declares."""
    name: str = request.param
    # One path for all, so that the bytecode of common libraries under PYTHONPYCACHEPREFIX stays valid.
    venv = tmp_path_factory.getbasetemp() / "alone"
    subprocess.run([*UV, "venv", "--quiet", "--clear", "--python", sys.executable, str(venv)], check=True)
    pins = ("--constraint", str(ROOT / "constraints.txt"))
    install = (*UV, "pip", "install", "--quiet", "--python", str(venv / "bin/python"), *pins)
    (wheel,) = wheels.glob(f"{name.replace('-', '_')}-*.whl")  # by its name, the index would be asked for it
    subprocess.run([*install, "--find-links", str(wheels), wheel], check=True)
    return name, venv


def distributions(venv: Path) -> set[str]:
    listing = [*UV, "pip", "list", "--quiet", "--format", "freeze", "--python", str(venv / "bin/python")]
    out = subprocess.run(listing, capture_output=True, text=True, check=True).stdout
    return {re.split(r"[=@ ]", line)[0].lower() for line in out.splitlines()}


def test_the_console_script_tells_its_version(installed: Installed) -> None:
    name, venv = installed
    script = venv / "bin" / PACKAGES[name][0]
    done = subprocess.run([script, "--version"], capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    assert re.search(rf"\b{re.escape(__version__)}\b", done.stdout)


def test_nothing_undeclared_or_foreign_is_installed(installed: Installed) -> None:
    name, venv = installed
    assert PACKAGES[name][1] & distributions(venv) == set()


def test_a_bad_start_is_refused_by_name(installed: Installed) -> None:
    name, venv = installed
    arguments, named, code = REFUSED[name]
    env = {**os.environ, "NOCTAYA_BACKEND_URL": "http://127.0.0.1:9", named: "nonsense"}
    command = [str(venv / "bin" / PACKAGES[name][0]), *arguments]
    done = subprocess.run(command, env=env, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == code
    assert named in done.stderr + done.stdout
    assert "Traceback" not in done.stderr


@pytest.mark.parametrize("installed", ["noctaya-gateway"], indirect=True)
def test_the_gateway_serves_and_leaves_cleanly(installed: Installed) -> None:
    _, venv = installed
    env = {
        **os.environ,
        "NOCTAYA_BACKEND_URL": "http://127.0.0.1:9",
        "NOCTAYA_LISTEN_ADDR": "127.0.0.1:0",
        "NOCTAYA_SCALER_LISTEN_ADDR": "127.0.0.1:0",
        "NOCTAYA_LAME_DUCK": "0s",
    }
    command = [str(venv / "bin/noctaya-gateway")]
    with subprocess.Popen(command, env=env, stderr=subprocess.PIPE, text=True) as process:
        try:
            assert process.stderr is not None
            lines = (json.loads(line) for line in process.stderr)
            port = next(line["port"] for line in lines if line.get("listener") == "http")
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/healthz", timeout=60) as answer:
                assert answer.status == 200
            process.send_signal(signal.SIGTERM)
            process.stderr.read()
            assert process.wait(timeout=60) == 0
        finally:
            process.kill()
