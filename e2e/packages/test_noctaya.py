"""`noctaya` runs models outside a checkout, installed by pip from a git URL or by uv from a wheel."""

import json
import os
import shutil
import subprocess
import sys
import urllib.request
import zipfile
from pathlib import Path

import pytest
from noctaya_kit import Child, json_lines, until

ROOT = Path(__file__).resolve().parents[2]
UV = (sys.executable, "-m", "uv")
STUB = Path(sys.executable).with_name("noctaya-model-stub")
MANIFESTS = """
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata: {{name: stub}}
spec:
  vendor: cpu
  family: custom
  container:
    image: example/stub
    command: ["{stub}"]
    args: ["--host", "127.0.0.1", "--port", "8000"]
    port: {{}}
"""
SERVICE = """
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata: {{name: {name}}}
spec:
  model: {{source: {{uri: "pvc://models/{name}"}}}}
  runtime: {{name: stub}}
"""
pytestmark = [pytest.mark.slow, pytest.mark.timeout(300, func_only=True)]


def repository(folder: Path) -> str:
    """The address of a git repository with the tree as it is now, committed or not."""
    listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    files = subprocess.run(listing, cwd=ROOT, capture_output=True, text=True, check=True).stdout
    for name in filter(None, files.split("\0")):
        source, target = ROOT / name, folder / name
        target.parent.mkdir(parents=True, exist_ok=True)
        if source.is_symlink() or source.exists():
            shutil.copy2(source, target, follow_symlinks=False)
    git = ["git", "-C", str(folder), "-c", "user.name=test", "-c", "user.email=test@example.com"]
    for words in (["init", "--quiet"], ["add", "--all"], ["commit", "--quiet", "--message", "The tree"]):
        subprocess.run([*git, *words], check=True)
    return f"git+file://{folder}"


@pytest.fixture(
    scope="module",
    params=[pytest.param("pip with a git URL", marks=pytest.mark.release), "uv tool with a wheel"],
)
def noctaya(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The installed command."""
    folder = tmp_path_factory.mktemp("installed")
    pins = ROOT / "constraints.txt"
    if request.param.startswith("pip"):
        subprocess.run([sys.executable, "-m", "venv", folder / "venv"], check=True)
        install = [folder / "venv/bin/pip", "install", "--quiet", "--no-compile", "--constraint", pins]
        subprocess.run([*install, repository(folder / "repository")], check=True)
        return folder / "venv/bin/noctaya"
    places = {"UV_TOOL_DIR": str(folder / "tools"), "UV_TOOL_BIN_DIR": str(folder / "bin")}
    (wheel,) = request.getfixturevalue("wheels").glob("noctaya-*.whl")
    install = [*UV, "tool", "install", "--quiet", "--python", sys.executable, "--constraints", pins, wheel]
    subprocess.run(install, env={**os.environ, **places}, check=True)
    return folder / "bin/noctaya"


def test_a_git_url_installs_the_files_of_the_wheel(wheels: Path, tmp_path: Path) -> None:
    target = tmp_path / "installed"
    install = [*UV, "pip", "install", "--quiet", "--python", sys.executable, "--no-deps", "--target", target]
    subprocess.run([*install, repository(tmp_path / "repository")], check=True)
    (wheel,) = wheels.glob("noctaya-*.whl")
    with zipfile.ZipFile(wheel) as archive:
        assert [name for name in archive.namelist() if not (target / name).exists()] == []
    assert (target / "bin/noctaya").exists()


def ask(url: str, model: str) -> str:
    """The first words of a model's answer."""
    body = {"model": model, "messages": [{"role": "user", "content": "Hello!"}]}
    request = urllib.request.Request(
        f"{url}/chat/completions", json.dumps(body).encode(), {"content-type": "application/json"}
    )
    with urllib.request.urlopen(request, timeout=120) as answer:
        return str(json.load(answer)["choices"][0]["message"]["content"])


@pytest.mark.parametrize("names", [("one",), ("one", "two")])
def test_it_runs_models_outside_a_checkout(noctaya: Path, names: tuple[str, ...], tmp_path: Path) -> None:
    for name in names:
        (tmp_path / "models" / name).mkdir(parents=True)
    services = "".join(SERVICE.format(name=name) for name in names)
    (tmp_path / "all.yaml").write_text(MANIFESTS.format(stub=STUB) + services)
    events = tmp_path / "events"
    command = ["bash", "-c", 'cd "$0" && exec "$@"', str(tmp_path), str(noctaya), "run", "all.yaml"]
    command += ["--volume", "models=models", "--port", "0", "--events", str(events)]
    kind = "address" if len(names) > 1 else "service_started"
    run = Child("noctaya run", command, log=tmp_path / "log", env={"XDG_STATE_HOME": str(tmp_path)})
    try:
        until(lambda: run.check_running() or any(line["event"] == kind for line in json_lines(events)))
        url = next(line["url"] for line in json_lines(events) if line["event"] == kind)
        assert all(ask(url, name) for name in names)
    finally:
        assert run.stop(grace=60) == 0


def test_every_command_is_there(noctaya: Path, tmp_path: Path) -> None:
    """Those for clusters find their client: what is missing is a kubeconfig."""
    env = {**os.environ, "HOME": str(tmp_path), "KUBECONFIG": str(tmp_path / "none")}
    for command in ("status", "explain", "doctor", "top", "ui", "wake", "pin", "unpin", "sleep"):
        words = [command, "smollm2"] if command in {"explain", "wake", "pin", "unpin", "sleep"} else [command]
        done = subprocess.run(
            [noctaya, *words], env=env, cwd=tmp_path, capture_output=True, text=True, check=False
        )
        assert done.returncode == 1
        assert "there is no kubeconfig" in done.stderr
    examples = next(noctaya.resolve().parents[1].glob("lib/python*/site-packages/noctaya_cli/files/examples"))
    subprocess.run([noctaya, "validate", examples / "quickstart"], check=True)
