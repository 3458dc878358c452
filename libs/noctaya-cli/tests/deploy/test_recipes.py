"""The commands that the page of questions leads to, and "Come from vLLM or KubeAI", with the real planner."""

import re
import shlex
from itertools import pairwise
from pathlib import Path

import pytest
import yaml
from noctaya_cli.main import app
from typer.testing import CliRunner

from .conftest import Deploy
from .samples import gpu_node
from .store import GATEWAYS, NODES, RUNTIMES, Store, specs
from .test_rented_guide import ROOT, pieces

CONTAINER, KUBEAI_MODEL, MOVED = pieces("from-vllm-or-kubeai")


@pytest.fixture(autouse=True)
def four_gpus(api: Store) -> None:
    api.collections[NODES] = [gpu_node(count=4)]


def text(page: str) -> str:
    return (ROOT / f"docs/{page}.md").read_text(encoding="utf-8")


def deploy_arguments(page: str, beginning: str) -> list[str]:
    (line,) = re.findall(rf"^(?:\$ )?noctaya deploy ({beginning}.*)", text(page), re.MULTILINE)
    return shlex.split(line)


def engine_flags(api: Store) -> dict[str, str]:
    """Map each argument of the only service to the argument after it."""
    (spec,) = specs(api).values()
    return dict(pairwise(spec["runtime"]["argsOverride"]))


def test_one_model_gets_four_gpus(api: Store, deploy: Deploy) -> None:
    uri, *options = deploy_arguments("reference/accelerators", "hf://.* --accelerators ")
    assert deploy(*options, uri=uri).exit_code == 0
    assert specs(api)["qwen3-32b"]["resources"]["accelerators"] == 4
    assert engine_flags(api)["--tensor-parallel-size"] == "4"


def test_a_model_gets_the_tainted_node_that_it_names(api: Store, deploy: Deploy) -> None:
    taint = {"key": "dedicated", "value": "llm", "effect": "NoSchedule"}
    tainted = gpu_node("NVIDIA-L4", labels={"kubernetes.io/hostname": "gpu-1"}, taints=[taint])
    api.collections[NODES].append(tainted)
    uri, *options = deploy_arguments("guides/gpu-nodes", "hf://.* --toleration ")
    assert deploy(*options, uri=uri).exit_code == 0
    (runtime,) = api.collections[RUNTIMES]
    written = runtime["spec"]["accelerator"]
    shown = yaml.safe_load(pieces("gpu-nodes")[0])["accelerator"]
    assert shown["nodeSelector"].items() <= written["nodeSelector"].items()
    assert shown["tolerations"][0].items() <= written["tolerations"][0].items()


def test_a_team_gets_isolated_engines_at_its_own_url(apply: Deploy) -> None:
    _, *options = deploy_arguments("operate/platform", "~/")
    planned = {each["kind"]: each for each in yaml.safe_load_all(apply(MOVED, *options, "--dry-run").stdout)}
    assert planned["LLMService"]["spec"]["endpoint"]["isolateEngine"]
    url = "http://{name}.{namespace}.svc/v1".format(**planned["LLMGateway"]["metadata"])
    assert url in text("operate/platform")


def test_one_model_gets_another_image_and_its_neighbour_does_not(api: Store, deploy: Deploy) -> None:
    deploy("--name", "chat")
    deploy("--name", "other")
    uri, *options = deploy_arguments("guides/updates", "hf://.* --image ")
    assert deploy(*options, uri=uri).exit_code == 0
    runtimes = api.collections[RUNTIMES]
    images = {each["metadata"]["name"]: each["spec"]["container"]["image"] for each in runtimes}
    updated = [name for name, spec in specs(api).items() if images[spec["runtime"]["name"]] == options[-1]]
    assert updated == ["chat"]


def test_a_files_model_stays_on_a_runtime_that_was_copied_by_hand(api: Store, apply: Deploy) -> None:
    apply(MOVED)
    (runtime,) = api.collections[RUNTIMES]
    api.collections[RUNTIMES].append(runtime | {"metadata": {"name": "newer"}})
    specs(api)["qwen3-8b"]["runtime"]["name"] = "newer"
    apply(MOVED)
    assert specs(api)["qwen3-8b"]["runtime"]["name"] == "newer"


def test_the_speech_server_is_valid(tmp_path: Path) -> None:
    file = tmp_path / "models.yaml"
    (speech,) = re.findall(r"```yaml\n(models:\n  speech:[^`]+)", text("reference/models-file"))
    file.write_text(speech)
    (tmp_path / "whisper-server").touch(mode=0o755)
    environment = {"HOME": str(tmp_path), "PATH": str(tmp_path)}
    result = CliRunner().invoke(app, ["validate", str(file)], env=environment)
    assert result.exit_code == 0, result.output
    assert "whisper-server" in result.stdout


def test_a_bucket_of_google_gets_its_endpoint_and_key(deploy: Deploy) -> None:
    uri, *options = deploy_arguments("reference/weights", "s3://")
    *_, service = yaml.safe_load_all(deploy(*options, "--dry-run", uri=uri).stdout)
    source = service["spec"]["model"]["source"]
    assert source["endpoint"] == "https://storage.googleapis.com"
    assert f"create secret generic {source['secretRef']['name']} " in text("reference/weights")


def test_a_moved_model_keeps_its_image_weights_flags_and_name(api: Store, apply: Deploy) -> None:
    container = yaml.safe_load(CONTAINER)
    kubeai_model = yaml.safe_load(KUBEAI_MODEL)
    repository, *arguments = container["args"]
    flags = dict(zip(arguments[::2], arguments[1::2], strict=True))
    served_name = flags.pop("--served-model-name")
    assert dict(each.split("=") for each in kubeai_model["args"]) == flags

    _, *options = deploy_arguments("guides/from-vllm-or-kubeai", "~/")
    assert "created LLMService qwen3-8b" in apply(MOVED, *options).output
    assert api.collections[RUNTIMES][0]["spec"]["container"]["image"] == container["image"]
    assert specs(api)["qwen3-8b"]["model"]["source"]["uri"] == kubeai_model["url"] == f"hf://{repository}"
    assert flags.items() <= engine_flags(api).items()
    assert api.collections[GATEWAYS][0]["spec"]["aliases"][served_name] == "qwen3-8b"
