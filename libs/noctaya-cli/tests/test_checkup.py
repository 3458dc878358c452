"""`noctaya doctor` on one machine, and its choice between that machine and a cluster."""

import json
import shutil
import sys
from pathlib import Path

import pytest
from noctaya_cli.errors import ModelUnavailable
from noctaya_cli.local.directory.runs import FILE
from noctaya_cli.weights import lookups

from .cluster.fake_api import FakeApi
from .given.conftest import Host, hub
from .test_local_status import home
from .test_targets import noctaya, run_with

__all__ = ["home", "hub"]

LLAMA_SERVER = """case "$1" in
--version) echo "version: 9222 (9a532ae4b)" >&2;;
--help) echo "--ctx-size --parallel --host --list-devices --fit-ctx";;
--list-devices) printf 'Available devices:\\n{devices}';;
*) exit 1;;
esac"""
CUDA = "  CUDA0: NVIDIA GeForce RTX 4090 (24080 MiB, 23000 MiB free)\\n"
NVIDIA_SMI = "echo '0, 24564, {free}, GPU-0a, 580.65.06, [N/A], 8.9, NVIDIA GeForce RTX 4090'"
MODELS = "config/noctaya/models.yaml"


@pytest.fixture
def host(home: Path, monkeypatch: pytest.MonkeyPatch) -> Host:
    host = Host(home)
    monkeypatch.setattr("platform.system", lambda: "Linux")
    monkeypatch.delenv("KUBECONFIG")
    for name, value in {"HOME": home, "PATH": host.path, "XDG_CONFIG_HOME": home / "config"}.items():
        monkeypatch.setenv(name, str(value))
    monkeypatch.setattr("noctaya_cli.doctor.machine_checks.LITTLE_ROOM", 0)
    monkeypatch.setattr("noctaya_cli.doctor.host.ROOT", home)
    host.install("llama-server", script=LLAMA_SERVER.format(devices=""))
    return host


def found(*words: str, code: int = 0) -> str:
    result = noctaya("doctor", "-o", "json", *words)
    assert result.exit_code == code, result.output
    findings = json.loads(result.stdout)
    assert all(each["remedy"] for each in findings if each["level"] != "good")
    return "\n".join("{level} {area}: {what} | {remedy}".format(**each) for each in findings)


def test_a_new_machine_needs_only_an_engine(host: Host) -> None:
    result = noctaya("doctor")
    assert (result.exit_code, result.stdout.splitlines()[-1]) == (0, "nothing wrong was found")
    assert f"good engines: llama.cpp 9222 at {host.path}/llama-server runs on the CPU" in found()
    (host.folder / "bin/llama-server").unlink()
    assert "problem engines: no engine is on this shell's PATH | To install llama.cpp: " in found(code=1)


@pytest.mark.parametrize(
    ("devices", "free", "expected"),
    [
        (CUDA, 23540, "llama-server runs on GPU 0 (NVIDIA GeForce RTX 4090)"),
        (
            CUDA,
            23540,
            "good accelerators: GPU 0 (NVIDIA GeForce RTX 4090): 24.0 GiB, 23.0 GiB free, driver 580",
        ),
        (CUDA, 4000, "warning accelerators: GPU 0"),
        ("", 23540, "warning engines: this build of llama.cpp can't use NVIDIA GeForce RTX 4090"),
    ],
)
def test_a_card_and_the_build_for_it(host: Host, devices: str, free: int, expected: str) -> None:
    host.install("llama-server", script=LLAMA_SERVER.format(devices=devices))
    host.install("nvidia-smi", script=NVIDIA_SMI.format(free=free))
    assert expected in found()


def test_a_driver_that_fails_and_bad_variables(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    host.install("nvidia-smi", script="echo 'Driver/library version mismatch'; exit 18")
    assert "warning accelerators: nvidia-smi failed with exit code 18 (Driver/library" in found()
    host.install("nvidia-smi", script=NVIDIA_SMI.format(free=1))
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", "")
    monkeypatch.setenv("NOCTAYA_HOST_MEMORY", "much")
    text = found(code=1)
    assert "problem memory: NOCTAYA_HOST_MEMORY='much'" in text
    assert "| Unset CUDA_VISIBLE_DEVICES" in text


def test_each_model_needs_its_weights_and_an_engine(host: Host) -> None:
    models = {"a": host.write("a.gguf"), "b": host.weights("b"), "c": host.folder / "gone.gguf"}
    host.write(MODELS, json.dumps({"models": {name: str(path) for name, path in models.items()}}).encode())
    text = found(code=1)
    assert "good models: llama.cpp can load a |" in text
    assert f"problem models: b: {models['b']} needs vllm" in text
    assert "| To install vLLM: " in text
    assert "gone.gguf: there is no such file" in text
    other = host.write("other.yaml", b"models:\n  a:\n    sorce: a.gguf\n")
    assert f"problem models: {other}:3" in found("--file", str(other), code=1)
    assert "absent.yaml" in found("--file", "absent.yaml", code=1)


@pytest.mark.usefixtures("hub")
def test_the_disk_needs_room_for_what_is_not_downloaded(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    host.write(MODELS, b"models:\n  a: hf://org/Tiny-GGUF:Q4_K_M\n")
    full = shutil.disk_usage(sys.prefix)._replace(free=1)
    monkeypatch.setattr("shutil.disk_usage", lambda _: full)
    text = found(code=1)
    assert "llama.cpp can load a" in text
    assert "still to be downloaded | `noctaya cache --clean`" in text.partition("problem cache")[2]


def test_a_hub_out_of_reach_and_a_cache_that_is_a_file(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    def offline(*_: object) -> None:
        raise ModelUnavailable("NetworkFault", "the hub does not answer")

    host.write(MODELS, b"models:\n  a: hf://org/a\n")
    monkeypatch.setattr(lookups, "read_contents", offline)
    monkeypatch.setenv("XDG_CACHE_HOME", str(host.write("file")))
    assert noctaya("doctor").stdout.splitlines()[-1] == "0 problems, 1 warning; 1 could not be checked"


def test_a_run_knows_better_than_this_shell_what_it_serves(host: Host) -> None:
    models, status = host.write(MODELS, b"models:\n  chat: ./elsewhere.gguf\n"), run_with("chat") / FILE
    state = json.loads(status.read_text()) | {"models_file": str(models)}
    status.write_text(json.dumps(state))
    assert "serves 1 model" in found()
    status.write_text(json.dumps(state | {"left_out": {"big": "no room"}, "edit_refusal": "a mistake"}))
    text = found(code=1)
    assert "problem run: big is left out: no room" in text
    assert "problem run: the last edit was refused: a mistake" in text


def test_a_cluster_is_examined_as_without_this_machine(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    with FakeApi() as api:
        file = str(api.kubeconfig(host.folder))
        monkeypatch.setenv("KUBECONFIG", file)
        alone = noctaya("doctor")
        assert "engines" not in alone.stdout
        assert "good engines" in found("--local")
        run_with("chat")
        both = noctaya("doctor")
        assert both.stdout.startswith("On this machine:")
        assert (both.stdout.endswith(alone.stdout), both.exit_code) == (True, alone.exit_code)
        assert "engines" not in noctaya("doctor", "--kubeconfig", file).stdout
        assert json.loads(noctaya("doctor", "-o", "json").stdout)[0]["area"] == "kubernetes"


def test_a_named_kubeconfig_that_is_missing_fails(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    missing = str(host.folder / "missing")
    results = [noctaya("doctor", "--kubeconfig", missing), noctaya("doctor", "--context", "a")]
    assert [each.stdout for each in results] == ["", ""]
    monkeypatch.setenv("KUBECONFIG", missing)
    for each in (*results, noctaya("doctor")):
        assert (each.exit_code, "there is no kubeconfig" in each.stderr) == (1, True)
    assert noctaya("doctor", "--local", "--context", "a").exit_code == 2


def test_an_engine_that_cannot_run_is_a_problem(host: Host) -> None:
    host.install("llama-server", script="echo error while loading shared libraries >&2; exit 127")
    (line,) = (each for each in found(code=1).splitlines() if "llama.cpp" in each)
    assert line.startswith("problem engines: llama.cpp can't run on this machine")
    assert "exit code 127 (error while loading shared libraries)" in line


def test_a_key_line_gets_its_corrected_form_without_the_key(host: Host) -> None:
    host.write(MODELS, f"keys: keys.txt\nmodels:\n  a: {host.write('a.gguf')}\n".encode())
    lines = b"sk-0123456789abcdef name=app Models=a, b\nsk-0123456789fedcba name=all models=* rpm=5\n"
    host.write("config/noctaya/keys.txt", lines)
    text = found()
    assert "write it as `name=app key=KEY models=a,b`" in text
    assert "write it as `KEY name=all rpm=5`; the key is disabled" in text
    assert "0123456789" not in text
