"""The distributions agree: one version, one licence, and `noctaya` requires what its parts do."""

import subprocess
import sys
import tomllib
import zipfile
from importlib import import_module
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
PARTS = ("libs/noctaya-api[grpc,http,telemetry,yaml]", "libs/noctaya-cli[cluster]", "services/gateway")
PARTS += ("services/prewarm-agent[huggingface,modelscope]",)
"""What the wheel `noctaya` is made of, with the extras that its commands need."""
ALONE = ("libs/noctaya-api", "libs/noctaya-cli", "services/gateway", "services/aggregate-scaler")
ALONE += ("services/operator", "services/prewarm-agent")


def project(folder: str) -> dict[str, object]:
    table: dict[str, object] = tomllib.loads((ROOT / folder / "pyproject.toml").read_text())["project"]
    return table


def requirements(part: str) -> set[str]:
    """What a package needs from the index, as images ask for it."""
    command = [sys.executable, "tools/images/steps/requirements.py", part, "libs/noctaya-api"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True)
    return set(done.stdout.splitlines())


def test_noctaya_requires_what_its_parts_require() -> None:
    needed = set().union(*map(requirements, PARTS))
    assert set(project(".")["dependencies"]) == needed


@pytest.mark.parametrize(
    ("required", "is_declared"),
    [("kubernetes", False), ("noctaya-api[http]", False), ("noctaya-api[yaml]", True), ("PyYAML>=6", True)],
)
def test_the_check_finds_an_import_that_only_another_requirement_brings(
    tmp_path: Path, required: str, is_declared: bool
) -> None:
    (tmp_path / "pyproject.toml").write_text(f'[project]\nname = "sample"\ndependencies = ["{required}"]\n')
    (tmp_path / "src/sample").mkdir(parents=True)
    (tmp_path / "src/sample/__init__.py").write_text("import json\ndef read():\n    import yaml\n")
    command = [sys.executable, "tools/checks/declared_imports.py", tmp_path]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert (done.returncode == 0) == is_declared
    assert ("sample imports yaml" in done.stdout) != is_declared


def test_there_is_one_version() -> None:
    versions = {folder: str(project(folder)["version"]).partition("+")[0] for folder in (".", *ALONE)}
    versions |= {
        name: import_module(name).__version__ for name in ("noctaya_api", "noctaya_cli", "noctaya_gateway")
    }
    assert len(set(versions.values())) == 1, versions


def test_each_distribution_has_the_licence() -> None:
    licence = (ROOT / "LICENSE").read_bytes()
    assert [folder for folder in ALONE if (ROOT / folder / "LICENSE").read_bytes() != licence] == []


@pytest.mark.slow
@pytest.mark.timeout(300, func_only=True)  # fixtures build and install
def test_wheels_have_their_files_and_no_tests(wheels: Path) -> None:
    files = {wheel.name.split("-")[0]: zipfile.ZipFile(wheel).namelist() for wheel in wheels.glob("*.whl")}
    assert set(files) == {str(project(folder)["name"]).replace("-", "_") for folder in (".", *ALONE)}
    for name, listed in files.items():
        assert any(file.endswith(".dist-info/licenses/LICENSE") for file in listed), name
        assert not [file for file in listed if "tests/" in file or "test_" in file], name
    for name in ("noctaya", "noctaya_api"):
        assert "noctaya_core/standby/program/noctaya_supervisor.py" in files[name]
        assert {f"noctaya_{part}/py.typed" for part in ("api", "service", "core")} <= set(files[name])
    for name in ("noctaya", "noctaya_cli"):
        page = (ROOT / "libs/noctaya-cli/src/noctaya_cli/ui/page").iterdir()
        assert {f"noctaya_cli/ui/page/{file.name}" for file in page} <= set(files[name])
        for wanted in ("charts/operator", "examples"):
            there = {str(file.relative_to(ROOT)) for file in (ROOT / wanted).rglob("*") if file.is_file()}
            assert there <= {file.removeprefix("noctaya_cli/files/") for file in files[name]}
