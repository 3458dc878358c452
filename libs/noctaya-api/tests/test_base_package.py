"""The base package imports with nothing but pydantic installed; what needs more says which extra."""

import subprocess
import sys
import tomllib
from importlib.metadata import version
from pathlib import Path

BASE = [
    "noctaya_api.names",
    "noctaya_api.conditions",
    "noctaya_api.duration",
    "noctaya_api.quantity",
    "noctaya_api.model_source",
    "noctaya_core.engine.template",
    "noctaya_core.runtime_selection",
    "noctaya_api.structural",
    "noctaya_core.manifests.preflight",
    "noctaya_api.crd",
    "noctaya_api.crd_reference",
    "noctaya_api.v1alpha1",
]
BLOCKED = (
    "yaml grpc google uvicorn fastapi starlette httptools prometheus_client opentelemetry pydantic_settings"
)


def run(code: str) -> subprocess.CompletedProcess[str]:
    blocked = f"import sys\nfor name in {BLOCKED.split()}: sys.modules[name] = None\n"
    return subprocess.run([sys.executable, "-c", blocked + code], capture_output=True, text=True, check=False)


def test_the_base_modules_need_pydantic_only() -> None:
    done = run("".join(f"import {name}\n" for name in BASE))
    assert done.returncode == 0, done.stderr


def test_reading_manifests_without_yaml_names_the_extra() -> None:
    done = run("import noctaya_core.manifests.loading\n")
    assert done.returncode == 1
    assert "ImportError: reading YAML needs PyYAML: install pyyaml" in done.stderr


def test_generating_crds_without_yaml_names_the_extra() -> None:
    done = run("from noctaya_api.crd import main\nmain(['--output', '/nonexistent', '--check'])\n")
    assert done.returncode == 1
    assert "ImportError: generating the CRDs needs PyYAML: install pyyaml" in done.stderr


def test_no_uvicorn_newer_than_the_tested_one_can_be_installed() -> None:
    """The HTTP server overrides private methods of uvicorn."""
    project = tomllib.loads((Path(__file__).parents[1] / "pyproject.toml").read_text())["project"]
    (requirement,) = [text for text in project["optional-dependencies"]["http"] if text.startswith("uvicorn")]
    major, minor, *_ = version("uvicorn").split(".")
    assert requirement.endswith(f",<{major}.{int(minor) + 1}")
