"""What spare memory gives llama-server on a cluster, and what is said if there is none."""

import pytest
from noctaya_cli.deploy import lookup
from noctaya_cli.nodes.offers import read_nodes
from noctaya_cli.planner.target import Target
from noctaya_cli.text.notes import SHORTAGE_ANNOTATION

from .conftest import Deploy
from .samples import gguf, gpu_node, node
from .store import NODES, SERVICE, Store
from .test_planning import A100, args, plan


@pytest.mark.parametrize(("ram", "is_short"), [("64Gi", False), ("14Gi", True)])
def test_the_cache_holds_a_context_if_the_node_has_that(ram: str, is_short: bool) -> None:
    made = plan(gguf(), node(ram=ram))
    assert "--ctx-size 32768" in args(made)
    assert ("--cache-ram 4608" in args(made)) != is_short
    assert (made.service["metadata"]["annotations"].get(SHORTAGE_ANNOTATION) in made.notes) == is_short


def test_the_shortage_is_kept_for_as_long_as_the_arguments(
    api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch
) -> None:
    def is_short_after(*words: str) -> bool:
        done = deploy(*words)
        assert done.exit_code == 0, done.output
        return SHORTAGE_ANNOTATION in api.objects[SERVICE]["metadata"]["annotations"]

    monkeypatch.setattr(lookup, "inspect_model", lambda *_, **__: gguf())
    api.collections[NODES] = [node(ram="14Gi")]
    assert is_short_after()
    api.collections[NODES] = [node(ram="64Gi")]
    assert is_short_after("--sleep-after=20m")
    assert not is_short_after("--sleep-after=20m", "--context-length=4096")


def test_a_large_card_has_a_context_for_each_slot() -> None:
    made = plan(gguf(), gpu_node(*A100))
    pool = "--ctx-size 163840 --kv-unified --kv-unified-per-slot 40960 --no-cache-idle-slots"
    assert args(made).endswith(f"{pool} --parallel 4 --cache-ram 5760")
    assert "concurrency" not in made.service["spec"]["scaling"]


def test_an_older_operator_gets_no_pool_which_it_would_take_for_one_context() -> None:
    pools = read_nodes([gpu_node(*A100)])
    cluster = Target(pools=pools, storage_classes={"standard": True}, knows_slot_cap=False)
    assert "--ctx-size 163840 --parallel 4" in args(plan(gguf(), inventory=cluster))


@pytest.mark.parametrize("flags", ["-ctk q8_0 -ctv q8_0", "--cache-type-v=q4_0", "-ctk bf16", "-ctk f16"])
def test_cuda_gets_a_pool_only_of_the_type_that_its_kernel_reads(flags: str) -> None:
    line = args(plan(gguf(), gpu_node(*A100), engine_args=tuple(flags.split())))
    assert "--ctx-size 163840" in line
    assert "--parallel 4" in line
    assert ("--kv-unified" in line) == (flags == "-ctk f16")
