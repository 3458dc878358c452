"""`noctaya validate` on trees, overlays and pipes, and its warnings about likely mistakes."""

import json
from pathlib import Path

import pytest
import yaml
from noctaya_cli.main import app
from typer.testing import CliRunner, Result

from .test_validate import noctaya

EXAMPLES = Path(__file__).parents[3] / "examples"
HEAD = "apiVersion: serving.noctaya.io/v1alpha1\nkind: LLMService\nmetadata: {name: tiny}\n"
SERVICE = HEAD + "spec: {model: {source: {uri: hf://org/tiny}}, runtime: {name: engine}}\n"


def write(root: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


def test_subdirectories_are_named_or_read(tmp_path: Path) -> None:
    write(tmp_path, {"a.yaml": SERVICE, "team/b/b.yaml": HEAD, ".git/c.yaml": "["})
    flat, tree = noctaya("validate", tmp_path), noctaya("validate", "-R", tmp_path)
    assert flat.exit_code == 0
    assert "subdirectories such as team/b are not read; name them, or use validate -R" in flat.stdout
    assert tree.exit_code == 1
    assert [line for line in tree.stderr.splitlines() if "team/b/b.yaml" not in line] == []


@pytest.mark.parametrize("patch", [HEAD + "spec: {scaling: {max: 3}}", "- {op: remove, path: /spec/cache}"])
def test_an_overlay_gets_one_message_that_says_how_to_check_it(tmp_path: Path, patch: str) -> None:
    overlay = "resources: [../base]\npatches: [{path: patch.yaml}]\n"
    write(tmp_path, {"prod/kustomization.yaml": overlay, "prod/patch.yaml": patch})
    done = noctaya("validate", tmp_path / "prod")
    (line,) = done.stderr.splitlines()
    assert done.exit_code == 1
    assert line.endswith(f"kubectl kustomize {tmp_path}/prod | noctaya validate -")


def test_a_kustomization_hides_no_problem_of_its_resources(tmp_path: Path) -> None:
    write(tmp_path, {"kustomization.yaml": "resources: [./a.yaml]\nnamespace: a\n", "a.yaml": HEAD})
    assert "a.yaml:1 (document 1) LLMService/tiny spec: is required" in noctaya("validate", tmp_path).stderr


def test_a_kustomization_that_only_lists_the_files_is_not_mentioned(tmp_path: Path) -> None:
    write(tmp_path, {"kustomization.yaml": "resources: [a.yaml]\n", "a.yaml": SERVICE})
    done = noctaya("validate", tmp_path)
    assert (done.exit_code, "kustom" in done.output) == (0, False)


def test_standard_input_is_read() -> None:
    done = CliRunner().invoke(app, ["validate", "-"], input=SERVICE)
    assert (done.exit_code, done.stdout.partition(",")[0]) == (0, "LLMService/tiny: hf://org/tiny")


def validated(
    folder: Path, *, arguments: list[str], command: tuple[str, ...] = (), spec: str = "", drains: bool = True
) -> Result:
    container = {"image": "vllm", "command": command, "args": arguments, "port": {"containerPort": 8000}}
    runtime = {
        "apiVersion": "serving.noctaya.io/v1alpha1",
        "kind": "InferenceRuntime",
        "metadata": {"name": "engine"},
        "spec": {
            "family": "vllm",
            "vendor": "nvidia",
            "container": container,
            "lifecycle": {"preStopDrain": drains},
            "accelerator": {"resourceName": "nvidia.com/gpu"},
        },
    }
    service = SERVICE.replace("spec: {", "spec: {" + spec)
    write(folder, {"runtime.json": json.dumps(runtime), "service.yaml": service})
    return noctaya("validate", folder)


MODEL = "{{ .Model.Path }}"
SPREAD = "cache: {strategy: PerReplica}, "


@pytest.mark.parametrize(
    ("arguments", "spec", "warning"),
    [
        ([], "resources: {memory: 24}, ", "spec.resources.memory is 24 bytes; did you mean 24Gi?"),
        ([], "resources: {memory: 512m}, ", "spec.resources.memory is 0.512 bytes; did you mean 512Mi?"),
        ([], "cache: {size: 40}, ", "spec.cache.size is 40 bytes; did you mean 40Gi?"),
        ([], "resources: {cpu: 500}, ", "spec.resources.cpu is 500 cores"),
        ([], "endpoint: {stallTimeout: 5ms}, ", "spec.endpoint.stallTimeout is under a second"),
        (
            [],
            SPREAD + "scaling: {target: 128, max: 3}, ",
            "only 1 of 3 replicas; raise maxQueue to at least 384",
        ),
        ([], SPREAD + "scaling: {target: 49, max: 3}, ", ""),
        ([], SPREAD + "scaling: {target: 128, min: 3, max: 3}, ", ""),
        ([], SPREAD + "scaling: {metric: load, concurrency: 50, max: 3}, ", "concurrency 50 the load starts"),
        ([], SPREAD + "scaling: {metric: load, target: 128, max: 3}, ", ""),
        (["--max-model-len 16384"], "", "list --max-model-len and its value separately"),
        (["--port=8080"], "", "--port 8080, but requests and probes go to the containerPort, 8000"),
        (["--tensor_parallel_size", "2"], "", "needs 2 accelerators, but spec.resources.accelerators is 1"),
        (["-tp", "2", "-pp", "2"], "resources: {accelerators: 2}, ", "needs 4 accelerators"),
        (["-tp", "2", "--port", "8000"], "resources: {accelerators: 2, memory: 24Gi}, ", ""),
        (["--port", "1", "--port", "$(PORT)"], "", ""),
        (["--chat-template", "- be brief"], "", ""),
    ],
)
def test_likely_mistakes_get_a_warning(tmp_path: Path, arguments: list[str], spec: str, warning: str) -> None:
    done = validated(tmp_path, arguments=[MODEL, *arguments], spec=spec)
    warnings = [line for line in done.stdout.splitlines() if ": warning: " in line]
    warnings = [line for line in warnings if "is not replaced" not in line]
    assert done.exit_code == 0, done.output
    assert [warning in line for line in warnings] == [True] * bool(warning), warnings


@pytest.mark.parametrize("spec", ["", "endpoint: {stallTimeout: 0s}, "])
def test_missing_settings_against_a_frozen_engine_get_a_warning(tmp_path: Path, spec: str) -> None:
    done = validated(tmp_path, arguments=[MODEL], spec=spec)
    assert done.exit_code == 0
    assert "warning: the runtime engine has no health.liveness" in done.stdout
    assert ("warning: spec.endpoint.stallTimeout is not set" in done.stdout) == (not spec)


@pytest.mark.parametrize(
    ("scaling", "cuts"), [("max: 2", True), ("max: 1", False), ("min: 2, max: 2", False)]
)
def test_a_scale_in_without_a_drain_gets_a_warning(tmp_path: Path, scaling: str, cuts: bool) -> None:
    done = validated(tmp_path, arguments=[MODEL], spec=f"scaling: {{{scaling}}}, ", drains=False)
    assert ("a scale-in cuts the running answers" in done.stdout) == cuts


@pytest.mark.parametrize("cache", ["", SPREAD])
def test_a_cache_that_keeps_replicas_on_one_node_is_named(tmp_path: Path, cache: str) -> None:
    said = validated(tmp_path, arguments=[MODEL], spec=cache + "scaling: {max: 2}, ").stdout
    assert ("set spec.cache.strategy to PerReplica or SharedPVC" in said) == (not cache)


@pytest.mark.parametrize(("pods", "warns"), [(2, True), (3, False)])
def test_the_queues_of_all_gateway_pods_count(tmp_path: Path, pods: int, *, warns: bool) -> None:
    head = HEAD.replace("LLMService", "LLMGateway").replace("tiny", "all")
    service = SERVICE.replace("spec: {", "spec: {" + SPREAD + "scaling: {target: 128, max: 3}, ")
    write(tmp_path, {"a.yaml": service, "b.yaml": head + f"spec: {{replicas: {pods}}}"})
    done = noctaya("validate", tmp_path)
    assert (done.exit_code, "raise maxQueue to at least" in done.stdout) == (0, warns)


@pytest.mark.parametrize(
    ("annotation", "cause"),
    [
        ("{", "is ignored: Invalid JSON"),
        ('{"context": "long"}', "is ignored: context: Input should be a valid integer"),
        (
            json.dumps({"sourceNames": ["x" * 300] * 16}),
            "is ignored: it has 4865 bytes, and the limit is 4096",
        ),
        ('{"sleepAfter": 1, "size": 1, "contxt": 1}', "has the unknown member 'contxt'"),
    ],
    ids=["syntax", "member", "size", "typo"],
)
def test_an_ignored_description_gets_a_warning(tmp_path: Path, annotation: str, cause: str) -> None:
    service = yaml.safe_load(SERVICE)
    service["metadata"]["annotations"] = {"serving.noctaya.io/description": annotation}
    write(tmp_path, {"service.json": json.dumps(service)})
    done = noctaya("validate", tmp_path)
    assert done.exit_code == 0, done.output
    assert f"warning: the annotation serving.noctaya.io/description {cause}" in done.stdout
    assert done.stdout.count("warning: the annotation") == 1


def test_in_a_script_only_the_engine_is_looked_at(tmp_path: Path) -> None:
    script = f"exporter --port 9100 & exec vllm serve {MODEL} --port 8001"
    output = validated(tmp_path, command=("sh", "-c"), arguments=[script]).stdout
    assert ("--port 8001, but" in output, "--port 9100, but" in output) == (True, False)


def test_no_example_gets_a_warning() -> None:
    folders = {file.parent for file in EXAMPLES.rglob("runtime.yaml")}
    assert [folder for folder in folders if ": warning: " in noctaya("validate", folder).stdout] == []
