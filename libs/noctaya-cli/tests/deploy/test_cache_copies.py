"""`deploy` with copies of a model's cache."""

from pathlib import Path

import pytest
from noctaya_cli.cluster.access import SERVICES
from noctaya_cli.nodes.node_pools import NODE_POOLS
from noctaya_cli.validation import validate

from .conftest import Deploy
from .samples import gpu_node
from .store import NODES, OWN_SERVICES, SERVICE, Store, specs
from .test_pools import TYPE, node_pool
from .test_recipes import deploy_arguments
from .test_rented_guide import pieces
from .test_replicas import chat, engine, fill_defaults

CHAT = f"{OWN_SERVICES}/chat"
ZONE = "topology.kubernetes.io/zone"


def test_copies_come_and_go_without_a_restart(api: Store, apply: Deploy) -> None:
    apply(chat())
    fill_defaults(api)
    before = engine(api)
    for fields, expected in (("cacheCopies: 2", 2), ("cacheCopies: 3", 3), ("", None)):
        assert "updated LLMService chat: spec.cache.maxCopies\n" in apply(chat(fields)).stdout
        assert specs(api)["chat"]["cache"].get("maxCopies") == expected
        assert engine(api) == before


def test_the_option_is_kept_until_the_strategy_changes(api: Store, deploy: Deploy) -> None:
    assert "up to 2 PVCs" in deploy("--cache-copies=2").stdout
    deploy("--keep", "--sleep-after=1h")
    assert api.objects[SERVICE]["spec"]["cache"]["maxCopies"] == 2
    deploy("--keep", "--max-replicas=2")
    assert "maxCopies" not in api.objects[SERVICE]["spec"]["cache"]


@pytest.mark.parametrize("first", ["", "cacheCopies: 2"])
def test_an_edit_stays_until_the_strategy_changes(api: Store, apply: Deploy, first: str) -> None:
    apply(chat(first))
    api.edit(CHAT, {"spec": {"cache": {"maxCopies": 4}}})
    apply(chat(f"priority: 1, {first}"))
    assert specs(api)["chat"]["cache"]["maxCopies"] == 4
    apply(chat("maxReplicas: 2"))
    assert "maxCopies" not in specs(api)["chat"]["cache"]


@pytest.mark.parametrize("value", ["0", "9", "1.5", "all", "true"])
def test_a_wrong_number_is_refused(api: Store, apply: Deploy, value: str) -> None:
    assert "copies from 1 to 8" in apply(chat(f"cacheCopies: {value}"), code=1).stderr
    assert api.writes == []


def test_other_strategies_have_no_copies(api: Store, apply: Deploy) -> None:
    assert "`maxReplicas` above 1" in apply(chat("cacheCopies: 2, maxReplicas: 2"), code=1).stderr
    assert api.writes == []
    apply(chat())
    api.edit(CHAT, {"spec": {"cache": {"strategy": "HostPath"}}})
    assert "its strategy is HostPath" in apply(chat("cacheCopies: 2"), code=1).stderr


def test_the_option_is_for_the_models_of_a_file_that_can_have_copies(api: Store, apply: Deploy) -> None:
    said = apply(chat("maxReplicas: 2") + "  one: hf://org/one\n", "--cache-copies=2").stdout
    assert "--cache-copies does not apply" in said
    assert {name: each["cache"].get("maxCopies") for name, each in specs(api).items()} == {
        "chat": None,
        "one": 2,
    }


def test_an_older_operator_has_one_copy(api: Store, apply: Deploy) -> None:
    api.objects[f"/openapi/v3{SERVICES}"] = {"keepWarm": {}, "overflowAfter": {}}
    assert "too old for `cacheCopies`" in apply(chat("cacheCopies: 2"), code=1).stderr
    assert api.writes == []
    apply(chat("cacheCopies: 1"))


def test_copies_are_only_suggested_and_only_for_several_nodes(api: Store, deploy: Deploy) -> None:
    api.collections[NODES] = [gpu_node()]
    assert "--cache-copies" not in deploy("--name=first").stdout
    second = gpu_node()
    second["metadata"]["name"] = "second"
    api.collections[NODES].append(second)
    assert "one node; with --cache-copies 2" in deploy().stdout
    assert "maxCopies" not in api.objects[SERVICE]["spec"]["cache"]
    assert "--cache-copies" not in deploy("--name=decided", "--cache-copies=1").stdout


@pytest.mark.parametrize(("zones", "is_suggested"), [({}, True), ({ZONE: "a"}, False), ({ZONE: "a b"}, True)])
def test_copies_are_suggested_for_several_zones(
    api: Store, deploy: Deploy, zones: dict[str, str], is_suggested: bool
) -> None:
    api.collections |= {NODES: [], NODE_POOLS: [node_pool("gpu", {TYPE: "g6.xlarge"} | zones)]}
    assert ("one zone; with --cache-copies 2" in deploy().stdout) == is_suggested


def test_the_command_of_the_guide(api: Store, deploy: Deploy) -> None:
    uri, *options = deploy_arguments("guides/gpu-nodes", "hf://.* --cache-copies ")
    deploy(*options, uri=uri)
    assert specs(api)["chat"]["cache"]["maxCopies"] == 2


def test_the_file_of_the_guide(api: Store, apply: Deploy) -> None:
    api.collections |= {NODES: [], NODE_POOLS: [node_pool("gpu", {TYPE: "g6.xlarge g5.xlarge"})]}
    _, models = pieces("gpu-nodes")
    apply(models)
    assert specs(api)["chat"]["cache"]["maxCopies"] == 2


@pytest.mark.parametrize(("replicas", "warns"), [(1, False), (2, True)])
def test_validate_warns_of_copies_that_deploy_refuses(tmp_path: Path, replicas: int, warns: bool) -> None:
    file = tmp_path / "models.yaml"
    file.write_text(f"models:\n  chat: {{source: hf://org/model, cacheCopies: 2, maxReplicas: {replicas}}}\n")
    report = validate([file])
    assert not report.problems
    assert any("`cacheCopies` together with `maxReplicas`" in line for line in report.summary) is warns
