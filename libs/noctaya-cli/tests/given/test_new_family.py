"""A new engine family is one file, a value of the enum and an example."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import noctaya_api
import noctaya_core
import pytest
import yaml
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_cli.manifests.runtimes import runtime_manifest

from .conftest import Host

FACTS = """
from noctaya_core.engine.description import Format, Launch
from noctaya_core.engine.settings import Option, Sizing
from noctaya_core.engine.families._traits import EngineTraits
from noctaya_api.v1alpha1.task import Task

SIZING = Sizing(context=Option("--window"))
TRAITS = EngineTraits(
    title="Owl",
    command=("owl-server",),
    host_flag="--listen",
    ranks={Format.TRANSFORMERS: {Task.GENERATE: 1}},
    sizing=SIZING,
    launch=lambda model, choice, line, path: Launch(
        args=SIZING.args(choice, line) + line.default(Option("--kind"), model.architecture)
    ),
)
"""
EXAMPLE = """
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata: {name: owl}
spec:
  family: owl
  vendor: cpu
  container:
    image: example.com/owl
    port: {containerPort: 8000}
    args: ["{{ .Model.Path }}", --port, "8000"]
  health:
    liveness: {httpGet: {path: /health, port: http}}
"""
COMMAND = """
import pathlib, runpy, noctaya_cli.shipped
noctaya_cli.shipped.FILES = pathlib.Path("files").absolute()
runpy.run_module("noctaya_cli", run_name="__main__")
"""


@pytest.mark.slow
def test_a_made_up_family_is_chosen_and_gets_its_flags(host: Host) -> None:
    package = shutil.copytree(Path(noctaya_api.__file__).parent, host.folder / "noctaya_api")
    shutil.copytree(Path(noctaya_core.__file__).parent, host.folder / "noctaya_core")
    enum = package / "v1alpha1/inference_runtime.py"
    enum.write_text(enum.read_text().replace('    CUSTOM = "', '    OWL = "owl"\n    CUSTOM = "', 1))
    host.write("noctaya_core/engine/families/owl.py", FACTS.encode())
    host.write("files/examples/engines/owl/runtime.yaml", EXAMPLE.encode())
    host.write("files/examples/engines/vllm/runtime.yaml", json.dumps(runtime_manifest(Family.VLLM)).encode())
    host.install("owl-server", "vllm")

    def noctaya(*words: str) -> str:
        env = os.environ | {"PATH": host.path, "PYTHONPATH": str(host.folder)}
        command = [sys.executable, "-c", COMMAND, *words]
        done = subprocess.run(command, env=env, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    manifests = noctaya("run", str(host.weights("m")), "--dry-run", "--", "--window", "999")
    specs = {each["kind"]: each["spec"] for each in yaml.safe_load_all(manifests)}
    assert specs["InferenceRuntime"]["family"] == "owl"
    assert specs["LLMService"]["runtime"]["argsOverride"] == ["--kind", "LlamaForCausalLM", "--window", "999"]

    printed = noctaya("validate", str(host.write("owl.yaml", manifests.encode())))
    assert "noctaya run starts: owl-server " in printed
