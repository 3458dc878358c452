"""Today's `noctaya deploy` knows the objects that earlier commits made as its own."""

import copy
import json
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
import yaml
from noctaya_api.messages.model_description import ModelDescription, parse_description
from noctaya_api.names import ANNOTATION_DESCRIPTION as DESCRIPTION
from noctaya_cli.deploy import lookup
from noctaya_cli.deploy.ownership import ANNOTATION
from noctaya_cli.errors import ModelUnavailable
from noctaya_cli.nodes.node_pools import NODE_POOLS

from .conftest import Deploy
from .samples import TOOLS, checkpoint, gguf, gpu_node, node
from .store import GATEWAYS, NODES, OWN_SERVICES, RUNTIMES, SECRETS, SERVICE, Store
from .test_pools import CARD, GKE_POOL, GPU, TYPE, node_pool
from .test_variants import World

STORED = Path(__file__).parents[4] / "e2e/promises/stored/deployed.yaml"
WITH_REPLICAS = STORED.with_name("3134a243")
WITH_LABELS = STORED.with_name("7b2340cf")
WITH_UPDATES = STORED.with_name("dd57bbe9")
WITH_VARIANTS = STORED.with_name("1cb7b655")
COLLECTIONS = {
    "InferenceRuntime": RUNTIMES,
    "LLMGateway": GATEWAYS,
    "LLMService": OWN_SERVICES,
    "Secret": SECRETS,
}


@pytest.fixture(autouse=True)
def stored_objects(api: Store) -> None:
    for obj in yaml.safe_load_all(STORED.read_text()):
        api.answer("POST", COLLECTIONS[obj["kind"]], obj)
    api.writes.clear()


def described(api: Store, name: str) -> ModelDescription:
    return parse_description(api.objects[f"{OWN_SERVICES}/{name}"]["metadata"]["annotations"][DESCRIPTION])


def specs(api: Store) -> dict[str, Any]:
    return {path: copy.deepcopy(obj.get("spec")) for path, obj in api.objects.items()}


def test_the_same_command_adds_only_a_description(api: Store, deploy: Deploy) -> None:
    words, before = ("--gateway=models", "--context-length=8192", "--", "--enforce-eager"), specs(api)
    for _ in range(2):
        done = deploy(*words)
        assert (done.exit_code, api.writes, specs(api)) == (0, [("PATCH", SERVICE)], before), done.output
    assert "nothing was changed" in done.stdout
    # That release gave the engine no parser for tools.
    assert described(api, "qwen3-8b").capabilities is None
    assert described(api, "qwen3-8b").format == "safetensors"


def test_the_same_command_works_without_the_hub(
    api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(lookup, "inspect_model", Mock(side_effect=ModelUnavailable("Unreachable", "no hub")))
    done = deploy("--gateway=models", "--context-length=8192", "--", "--enforce-eager")
    assert (done.exit_code, api.writes, "no hub" in done.stdout) == (0, [], True), done.output


def test_another_option_changes_the_service_in_place(api: Store, deploy: Deploy) -> None:
    done = deploy("--gateway=models", "--context-length=4096", "--", "--enforce-eager")
    assert done.exit_code == 0, done.output
    service = api.objects[SERVICE]
    assert service["spec"]["runtime"]["argsOverride"] == [
        "--max-model-len",
        "4096",
        *TOOLS,
        *("--scheduling-policy", "priority"),
        "--enforce-eager",
    ]
    assert service["metadata"]["labels"]["gateway"] == "models"
    assert ("PATCH", SERVICE) in api.writes


def hold_only(api: Store, file: Path) -> None:
    """Replace the cluster's objects with those of a file."""
    for collection in COLLECTIONS.values():
        for obj in api.collections.get(collection, ()):
            del api.objects[f"{collection}/{obj['metadata']['name']}"]
        api.collections[collection] = []
    for obj in yaml.safe_load_all(file.read_text()):
        assert api.answer("POST", COLLECTIONS[obj["kind"]], obj)[0] == 201
    api.writes.clear()


def test_a_file_with_a_pool_and_a_remote_model_changes_nothing_of_b89481d3(
    api: Store, deploy: Deploy
) -> None:
    hold_only(api, STORED.parent / "b89481d3/deployed.yaml")
    api.collections[NODES] = [node(labels={GKE_POOL: "system"})]
    api.collections[NODE_POOLS] = [node_pool("l4", {CARD: "l4"}, limits={GPU: 2})]
    done = deploy("--prune", uri=str(STORED.parent / "b89481d3/deployed-models.yaml"))
    assert (done.exit_code, "unchanged: chat, code" in done.stdout, api.writes) == (0, True, []), done.output


def test_the_services_of_b89481d3_get_replicas_with_the_same_engine(
    api: Store, apply: Deploy, tmp_path: Path
) -> None:
    folder = STORED.parent / "b89481d3"
    hold_only(api, folder / "deployed.yaml")
    api.collections[NODES] = [node(labels={GKE_POOL: "system"})]
    api.collections[NODE_POOLS] = [node_pool("l4", {CARD: "l4", TYPE: "g6.4xlarge"})]
    (tmp_path / "hosted.key").write_bytes((folder / "hosted.key").read_bytes())
    before = copy.deepcopy(api.collections[OWN_SERVICES])
    text = (folder / "deployed-models.yaml").read_text()
    apply(text.replace("defaults:", "defaults:\n  maxReplicas: 2"))
    for old, new in zip(before, api.collections[OWN_SERVICES], strict=True):
        spec, former = new["spec"], old["spec"]
        assert (spec["scaling"]["max"], spec["cache"]["strategy"]) == (2, "PerReplica")
        assert (spec["runtime"], spec["resources"]) == (former["runtime"], former["resources"])


def test_a_file_and_a_model_with_many_options_change_no_setting_of_a277aef9(
    api: Store, deploy: Deploy
) -> None:
    hold_only(api, STORED.with_name("deployed-file.yaml"))
    before = specs(api)
    done = deploy(uri=str(STORED.with_name("deployed-models.yaml")))
    assert (done.exit_code, "unchanged: chat, second-model" in done.stdout) == (0, True), done.output
    hardware = ("--accelerators=1", "--accelerator-memory=22Gi", "--toleration=team=ml")
    done = deploy("--name=single", "--engine=vllm", "--keep-image", "--storage-class=standard", *hardware)
    assert (done.exit_code, "already deployed" in done.stdout) == (0, True), done.output
    assert api.writes == [("PATCH", f"{OWN_SERVICES}/{name}") for name in ("chat", "second-model", "single")]
    assert specs(api) == before
    single = described(api, "single")
    assert ("tools" in (single.capabilities or ()), single.sleep_after) == (True, 600)


@pytest.fixture
def both_engines(api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch) -> None:
    """Set up the hub and the node of 3134a243 and later releases. It has memory for larger caches."""
    monkeypatch.setattr(lookup, "inspect_model", lambda uri, **_: gguf() if "GGUF" in uri else checkpoint())
    api.collections[NODES] = [gpu_node(count=8, ram="256Gi")]


@pytest.mark.usefixtures("both_engines")
def test_a_file_with_concurrency_and_replicas_changes_nothing_of_3134a243(api: Store, deploy: Deploy) -> None:
    hold_only(api, WITH_REPLICAS / "deployed.yaml")
    done = deploy("--prune", uri=str(WITH_REPLICAS / "deployed-models.yaml"))
    assert (done.exit_code, api.writes) == (0, []), done.output
    assert "unchanged: chat, code, plain-vllm, plain-llama" in done.stdout


@pytest.mark.usefixtures("both_engines")
def test_an_edit_of_one_model_leaves_the_others_of_3134a243_alone(api: Store, apply: Deploy) -> None:
    hold_only(api, WITH_REPLICAS / "deployed.yaml")
    text = (WITH_REPLICAS / "deployed-models.yaml").read_text()
    apply(text.replace("concurrency: 8", "concurrency: 16").replace("keys.txt", f"{WITH_REPLICAS}/keys.txt"))
    assert api.writes == [("PATCH", f"{OWN_SERVICES}/chat")]


@pytest.mark.usefixtures("both_engines")
@pytest.mark.parametrize(
    "command",
    [
        "hf://org/a --concurrency=2 --max-replicas=2",
        "hf://org/b-GGUF --concurrency=2 --max-replicas=2",
        "hf://org/c",
        "hf://org/d-GGUF",
    ],
)
def test_the_same_command_changes_nothing_of_3134a243(api: Store, deploy: Deploy, command: str) -> None:
    hold_only(api, WITH_REPLICAS / "deployed-singly.yaml")
    uri, *words = command.split()
    done = deploy(*words, uri=uri)
    assert (done.exit_code, "already deployed" in done.stdout, api.writes) == (0, True, []), done.output


@pytest.mark.usefixtures("both_engines")
def test_the_first_change_turns_guesses_into_facts(
    api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch
) -> None:
    hold_only(api, WITH_REPLICAS / "deployed-singly.yaml")
    path = f"{OWN_SERVICES}/c"
    before = copy.deepcopy(api.objects[path]["spec"]["runtime"])
    assert deploy("--max-replicas=2", uri="hf://org/c").exit_code == 0
    for guess in ("guess_same_engine", "guess_pool_scales"):
        monkeypatch.setattr(lookup, guess, Mock(side_effect=AssertionError))
    assert deploy("--max-replicas=3", uri="hf://org/c").exit_code == 0
    assert api.objects[path]["spec"]["runtime"] == before
    # Clusters store this digest, so another value would restart their engines at the next edit.
    record = json.loads(api.objects[path]["metadata"]["annotations"][ANNOTATION])
    assert (record["engine_request"], record["pool_scales"]) == ("8a1b2c80387cf0db", False)


@pytest.mark.usefixtures("both_engines")
def test_a_file_with_labels_changes_nothing_of_7b2340cf(api: Store, deploy: Deploy) -> None:
    hold_only(api, WITH_LABELS / "deployed.yaml")
    done = deploy("--prune", "--label=stage=test", uri=str(WITH_LABELS / "deployed-models.yaml"))
    assert (done.exit_code, api.writes) == (0, []), done.output
    assert "unchanged: chat, code" in done.stdout


@pytest.mark.usefixtures("both_engines")
def test_a_label_that_left_the_file_is_all_that_changes_of_7b2340cf(api: Store, apply: Deploy) -> None:
    hold_only(api, WITH_LABELS / "deployed.yaml")
    expected = specs(api)
    for path in (f"{GATEWAYS}/models", f"{OWN_SERVICES}/chat"):
        del expected[path]["commonMetadata"]["labels"]["cost-centre"]
    text = (WITH_LABELS / "deployed-models.yaml").read_text()
    apply(text.replace("defaults:\n  labels: {cost-centre: 0471}\n", ""), "--label=stage=test")
    assert specs(api) == expected


@pytest.mark.usefixtures("both_engines")
@pytest.mark.parametrize("uri", ["hf://org/a", "hf://org/b-GGUF"])
def test_the_same_command_changes_nothing_of_7b2340cf(api: Store, deploy: Deploy, uri: str) -> None:
    hold_only(api, WITH_LABELS / "deployed-singly.yaml")
    done = deploy("--label=stage=test", uri=uri)
    assert (done.exit_code, api.writes) == (0, []), done.output
    assert "already deployed" in done.stdout


@pytest.mark.usefixtures("both_engines")
def test_a_file_with_update_policies_changes_nothing_of_dd57bbe9(api: Store, deploy: Deploy) -> None:
    hold_only(api, WITH_UPDATES / "deployed.yaml")
    done = deploy("--prune", uri=str(WITH_UPDATES / "deployed-models.yaml"))
    assert (done.exit_code, api.writes) == (0, []), done.output
    assert "unchanged: chat, code, idle" in done.stdout


@pytest.mark.usefixtures("both_engines")
@pytest.mark.parametrize("uri", ["hf://org/a", "hf://org/b-GGUF"])
def test_the_same_command_changes_nothing_of_dd57bbe9(api: Store, deploy: Deploy, uri: str) -> None:
    hold_only(api, WITH_UPDATES / "deployed-singly.yaml")
    done = deploy("--update-policy=Verify", uri=uri)
    assert (done.exit_code, api.writes) == (0, []), done.output
    assert "already deployed" in done.stdout


@pytest.mark.usefixtures("both_engines")
def test_a_file_with_variants_and_a_template_changes_nothing_of_1cb7b655(
    api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch
) -> None:
    inspect = World(api).inspect
    monkeypatch.setattr(
        lookup, "inspect_model", lambda uri, **given: gguf() if "GGUF" in uri else inspect(uri, **given)
    )
    hold_only(api, WITH_VARIANTS / "deployed.yaml")
    done = deploy("--prune", "--no-wait", uri=str(WITH_VARIANTS / "deployed-models.yaml"))
    assert (done.exit_code, api.writes) == (0, []), done.output
    assert "unchanged: chat, code, mended" in done.stdout
