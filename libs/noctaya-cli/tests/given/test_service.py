"""`noctaya service`."""

import plistlib
import re
import shlex
import shutil
import subprocess
import sys

import pytest
from noctaya_cli.local.start.units import Unit, systemd_unit
from noctaya_cli.main import app
from typer.testing import CliRunner, Result

from .conftest import Host

ODD = """a "b" 'c' %h $HOME \\"""
ANALYZE = shutil.which("systemd-analyze") or ""


def service(host: Host, *words: str, **variables: str) -> Result:
    host.install("llama-server")
    host.write("a.gguf")
    own = {"PATH": host.path, "HOME": str(host.folder), "XDG_CONFIG_HOME": str(host.folder / ODD)}
    return CliRunner().invoke(app, ["service", *words], env=own | variables)


@pytest.mark.slow
def test_the_command_finds_models_and_engines_with_only_the_units_environment(host: Host) -> None:
    host.write(f"{ODD}/noctaya/models.yaml", b"models: {chat: ~/a.gguf}")
    result = service(host, "--for=systemd")
    assert "systemctl --user enable --now noctaya" in result.stderr
    assert "--volume" not in result.stderr
    lines = re.findall(r"^(\w+)=(.*)", result.stdout.replace("%%", "%"), re.MULTILINE)
    settings = dict(lines)
    assert (settings["KillMode"], settings["TimeoutStopSec"]) == ("mixed", "360")
    assert settings["Restart"] == "always"
    ran = subprocess.run(
        [*shlex.split(settings["ExecStart"]), "--dry-run"],
        cwd=settings["WorkingDirectory"].removeprefix("-"),
        env=dict(shlex.split(value)[0].split("=", 1) for name, value in lines if name == "Environment"),
        capture_output=True,
        text=True,
        check=True,
    )
    assert "runs with llama-server" in ran.stderr


@pytest.mark.skipif(not ANALYZE, reason="needs systemd-analyze, of the package systemd")
def test_systemd_finds_no_fault_in_the_unit(host: Host) -> None:
    unit = host.folder / "noctaya.service"
    unit.write_text(service(host, "a.gguf", "--for=systemd", "--", "--path", ODD).stdout)
    ran = subprocess.run(
        [ANALYZE, "--user", "verify", str(unit)],
        env={"XDG_RUNTIME_DIR": str(host.folder), "HOME": str(host.folder)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert ran.returncode == 0, ran.stderr
    assert unit.name not in ran.stderr  # a setting that it ignores is only a warning


def test_text_stays_text_in_a_unit() -> None:
    lines = systemd_unit(Unit(["/o'b/n", ODD, ";", "", "a\nb"], "/a %h ", {"A": ODD})).splitlines()
    assert lines[4:7] == [
        r'''ExecStart=/bin/sh -c "exec \"$$@\"" sh "/o'b/n" "a \"b\" 'c' %%h $$HOME \\" ";" "" "a\nb"''',
        "WorkingDirectory=-/a %%h /",
        r'''Environment="A=a \"b\" 'c' %%h $HOME \\"''',
    ]


def test_a_plist_has_the_arguments_and_settings_but_no_secrets(host: Host) -> None:
    kept = {"CUDA_VISIBLE_DEVICES": "", "OLLAMA_MODELS": ODD, "HF_TOKEN_PATH": "/a@b/token"}
    secret = {"HF_TOKEN": "hush", "AWS_SECRET_ACCESS_KEY": "hush", "https_proxy": "http://a:hush@127.0.0.1"}
    result = service(host, "a.gguf", "--for", "launchd", "--", "--for", "<&>", OTHER="hush", **kept, **secret)
    agent = plistlib.loads(result.stdout_bytes)
    assert agent["ProgramArguments"][0] == sys.executable
    assert agent["ProgramArguments"][-5:] == ["run", "a.gguf", "--", "--for", "<&>"]
    assert kept.items() <= agent["EnvironmentVariables"].items()
    assert agent["KeepAlive"] is True
    assert "hush" not in result.output
    assert all(name in result.stderr for name in secret)


@pytest.mark.parametrize(
    ("word", "cause"),
    [
        ("--prot=1", "--port"),
        ("--standby=soon", "--standby"),
        ("absent.yaml", "absent.yaml"),
        ("--dry-run", "serve nothing"),
        ("/dev/stdin", "give a file"),
        ("--for", "requires an argument"),
        ("\x1b", "control character"),
    ],
)
def test_bad_arguments_print_no_unit(host: Host, word: str, cause: str) -> None:
    result = service(host, "a.gguf", word)
    assert result.exit_code
    assert not result.stdout
    assert cause in result.stderr
