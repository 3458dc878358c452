"""The recipes and the guide "Come from vLLM or KubeAI", read by the real planner."""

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
from .test_rented_guide import guide, pieces

MOVE = "from-vllm-or-kubeai"
CONTAINER, KUBEAI_MODEL, MOVED = pieces(MOVE)
THINKING, SPEECH = pieces("recipes")


@pytest.fixture(autouse=True)
def four_gpus(api: Store) -> None:
    api.collections[NODES] = [gpu_node(count=4)]


def deploy_arguments(page: str, beginning: str) -> list[str]:
    (line,) = re.findall(rf"^(?:\$ )?noctaya deploy ({beginning}.*)", guide(page), re.MULTILINE)
    return shlex.split(line)


def engine_flags(api: Store) -> dict[str, str]:
    """Map each argument of the only service to the argument after it."""
    (spec,) = specs(api).values()
    return dict(pairwise(spec["runtime"]["argsOverride"]))


def test_one_model_gets_four_gpus(api: Store, deploy: Deploy) -> None:
    uri, *options = deploy_arguments("recipes", "hf://")
    assert deploy(*options, uri=uri).exit_code == 0
    assert specs(api)["qwen3-32b"]["resources"]["accelerators"] == 4
    assert engine_flags(api)["--tensor-parallel-size"] == "4"


def test_a_team_gets_isolated_engines_at_its_own_url(apply: Deploy) -> None:
    _, *options = deploy_arguments("recipes", "~/")
    planned = {each["kind"]: each for each in yaml.safe_load_all(apply(MOVED, *options, "--dry-run").stdout)}
    assert planned["LLMService"]["spec"]["endpoint"]["isolateEngine"]
    assert "http://{name}.{namespace}.svc/v1".format(**planned["LLMGateway"]["metadata"]) in guide("recipes")


def test_thinking_on_and_off_takes_one_engine(api: Store, apply: Deploy) -> None:
    apply(THINKING, "--no-wait")
    (spec,) = specs(api).values()
    assert spec["variants"] == [{"name": "chat-fast", "defaults": {"think": False}}]


def test_the_speech_server_is_valid(tmp_path: Path) -> None:
    file = tmp_path / "models.yaml"
    file.write_text(SPEECH)
    (tmp_path / "whisper-server").touch(mode=0o755)
    environment = {"HOME": str(tmp_path), "PATH": str(tmp_path)}
    result = CliRunner().invoke(app, ["validate", str(file)], env=environment)
    assert result.exit_code == 0, result.output
    assert "whisper-server" in result.stdout


def test_a_bucket_of_google_gets_its_endpoint_and_key(deploy: Deploy) -> None:
    uri, *options = deploy_arguments("recipes", "s3://")
    *_, service = yaml.safe_load_all(deploy(*options, "--dry-run", uri=uri).stdout)
    source = service["spec"]["model"]["source"]
    assert source["endpoint"] == "https://storage.googleapis.com"
    assert f"create secret generic {source['secretRef']['name']} " in guide("recipes")


def test_a_moved_model_keeps_its_image_weights_flags_and_name(api: Store, apply: Deploy) -> None:
    container = yaml.safe_load(CONTAINER)
    kubeai_model = yaml.safe_load(KUBEAI_MODEL)
    repository, *arguments = container["args"]
    flags = dict(zip(arguments[::2], arguments[1::2], strict=True))
    served_name = flags.pop("--served-model-name")
    assert dict(each.split("=") for each in kubeai_model["args"]) == flags

    _, *options = deploy_arguments(MOVE, "~/")
    assert "created LLMService qwen3-8b" in apply(MOVED, *options).output
    assert api.collections[RUNTIMES][0]["spec"]["container"]["image"] == container["image"]
    assert specs(api)["qwen3-8b"]["model"]["source"]["uri"] == kubeai_model["url"] == f"hf://{repository}"
    assert flags.items() <= engine_flags(api).items()
    assert api.collections[GATEWAYS][0]["spec"]["aliases"][served_name] == "qwen3-8b"
