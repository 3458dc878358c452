"""The sizes and flags of several given models, and what the start says about them."""

import itertools
import os
from typing import Any

import pytest
from noctaya_cli.fit.size import Size
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.scaling.room import Limits, MachineRoom, Need, node_of
from noctaya_cli.local.start.dry_run import dry_run
from noctaya_cli.main import app
from typer.testing import CliRunner

from .conftest import Host
from .test_settings import CHAT, EMBEDDER, GIB, RERANKER, cards, checkpoint, gguf, line
from .test_standby import HOUR, MANIFEST, value_of

RAM = {"NOCTAYA_HOST_MEMORY": "128Gi"}
TOKEN = 36 * 2 * 8 * 128 * 2
"""Bytes of a token in the cache of `checkpoint`."""
ENCODER = {"architectures": ["BertModel"], "model_type": "bert", "max_position_embeddings": 512}
ENCODER |= {"num_hidden_layers": 24, "hidden_size": 1024}


@pytest.fixture(autouse=True)
def _engines(host: Host) -> None:
    host.install("vllm", "sglang", "llama-server", "ollama", "text-generation-launcher")
    for name, content in {"chat": CHAT, "embed": EMBEDDER, "rank": RERANKER}.items():
        host.write(f"{name}.gguf", content)
    checkpoint(host, "encoder", 1, **ENCODER)


def plans(host: Host, *words: str, **options: Any) -> list[ServicePlan]:
    return host.plans(*words, **{"env": RAM} | options)


def summary(host: Host, *words: str, **options: Any) -> str:
    return "\n".join(dry_run(host.options(*words, **{"env": RAM} | options), path=host.path).summary)


def size(plan: ServicePlan) -> Size:
    assert plan.turns.size is not None, plan.notes
    return plan.turns.size


def number(flag: str, plan: ServicePlan) -> float:
    """The value that counts."""
    words = plan.container.command_line(port=1)
    return float([value for word, value in itertools.pairwise(words) if word == flag][-1])


def large_gguf(host: Host, name: str, gibibytes: int, content: bytes = CHAT) -> str:
    os.truncate(host.write(name, content), gibibytes * GIB)
    return name


@pytest.mark.parametrize("engine", ["llamacpp", "ollama"])
@pytest.mark.parametrize("mebibytes", [(), (24_564,)])
def test_a_chat_model_and_an_embedder_fit_together(host: Host, engine: str, mebibytes: tuple[int]) -> None:
    if mebibytes:
        cards(host, *mebibytes)
    chat, embedder = plans(host, "chat.gguf", "embed.gguf", engine=engine)
    assert bool(size(chat).device) == bool(size(embedder).device) == bool(mebibytes)
    assert "--fit-ctx" not in line(chat)
    assert "--cache-ram" in line(chat) or "LLAMA_ARG_CACHE_RAM" in str(chat.container)
    # Only a device's own memory is used up.
    slots = 4 if engine == "llamacpp" else 1
    assert f" {slots * (131_072 if mebibytes else 32_768)}" in line(chat)
    assert "chat and embed fit together, in about" in summary(host, "chat.gguf", "embed.gguf", engine=engine)


def test_whole_devices_keep_the_command_line_of_a_lone_model(host: Host) -> None:
    cards(host, 24_564, 24_564)
    words = checkpoint(host, "a", 4), "encoder"
    alone = [line(plans(host, word)[0]) for word in words]
    for options in ({}, {"accelerators": 1}):
        both = plans(host, *words, **options)
        assert [(line(each), each.turns.size) for each in both] == [(each, None) for each in alone]
    assert host.options(*words, accelerators=2).capacity is None


@pytest.mark.parametrize("engine", ["vllm", "sglang"])
def test_spare_memory_goes_to_caches_of_a_stated_size(host: Host, engine: str) -> None:
    cards(host, 81_559)
    *chats, encoder = plans(
        host, checkpoint(host, "a", 16), checkpoint(host, "b", 8), "encoder", engine=engine
    )
    assert 70 * GIB < sum(size(each).device for each in (*chats, encoder)) < 77 * GIB
    assert size(encoder).device < 3 * GIB
    if engine == "sglang":
        # Its fraction is of what the others have left free, and must hold the weights and the pool.
        pool = number("--max-total-tokens", encoder) * 24 * 1024 * 4
        assert GIB + pool < number("--mem-fraction-static", encoder) * size(encoder).device
    for plan, weights in zip(chats, (16, 8), strict=True):
        if engine == "vllm":
            cache = number("--kv-cache-memory-bytes", plan)
            assert number("--gpu-memory-utilization", plan) * (81_559 << 20) < size(plan).device - GIB / 4
        else:
            cache = number("--max-total-tokens", plan) * TOKEN
            # Its fraction is of what is free, which is at least its own size.
            assert number("--mem-fraction-static", plan) * size(plan).device > weights * GIB + cache
        assert 2 * 40_960 * TOKEN < cache < size(plan).device - (weights + 1) * GIB


@pytest.mark.parametrize(("weights", "leaves_room"), [(15.3, True), (17.5, False)])
def test_a_large_model_leaves_room_for_an_embedder_while_it_keeps_an_ample_context(
    host: Host, weights: float, leaves_room: bool
) -> None:
    cards(host, 24_564)
    words = checkpoint(host, "a", weights), checkpoint(host, "b", weights), "encoder"
    first, _, encoder = plans(host, *words)
    assert (size(first).device + size(encoder).device <= 24_564 << 20) == leaves_room
    assert 16_384 <= number("--max-model-len", first) < 32_768
    assert number("--kv-cache-memory-bytes", first) > number("--max-model-len", first) * TOKEN
    lines = "a and encoder fit together\na and b take turns" if leaves_room else "a, b and encoder take turns"
    assert lines in summary(host, *words)


def test_a_model_that_spills_spills_more_for_an_embedder(host: Host) -> None:
    cards(host, 24_564)
    large, embedder = plans(host, large_gguf(host, "large.gguf", 40), "embed.gguf")
    assert size(large).device + size(embedder).device <= 24_564 << 20
    assert number("--fit-target", large) * (1 << 20) > size(embedder).device
    assert size(large).device + size(large).host > 40 * GIB


def test_on_unequal_cards_each_model_has_a_place_where_all_fit(host: Host) -> None:
    cards(host, 24_564, 12_282)
    all_three = plans(host, checkpoint(host, "a", 15), checkpoint(host, "b", 2), "encoder")
    assert [set(each.turns.cards) for each in all_three[:2]] == [{"0"}, {"1"}]
    for card, memory in (("0", 24_564), ("1", 12_282)):
        assert sum(size(each).device for each in all_three if card in each.turns.cards) <= memory << 20


@pytest.mark.parametrize("order", ["0,1", "1,0"])
def test_a_model_on_unequal_cards_stays_beside_an_embedder(host: Host, order: str) -> None:
    cards(host, 24_564, 12_282)
    os.truncate(host.folder / "embed.gguf", 300 << 20)
    words = large_gguf(host, "a.gguf", 26), "embed.gguf"
    env = RAM | {"CUDA_VISIBLE_DEVICES": order, "CUDA_DEVICE_ORDER": "PCI_BUS_ID"}
    assert "a and embed fit together" in summary(host, *words, env=env)
    large, embedder = plans(host, *words, env=env)
    split = line(large).partition("--tensor-split ")[2].split()[0].split(",")
    parts = dict(zip(order.split(","), map(int, split), strict=True))
    assert parts["1"] < 12_282 < parts["0"] < size(large).device >> 20
    assert sum(parts.values()) > 26 * 1024
    capacity = host.options(*words, env=env).capacity
    assert capacity is not None
    needs = [
        Need(service=each.name, amount=each.turns.accelerators, size=size(each)) for each in (large, embedder)
    ]
    room = MachineRoom(Limits(count=2, capacity=capacity), needs, [], wanting=())
    assert embedder.turns.cards == {"0"}
    room.reserve(needs[1], node_of(frozenset({order.split(",").index("0")})))
    assert room.free_node(needs[0])


def test_models_that_take_turns_on_unequal_cards_keep_the_embedder_off_the_full_card(host: Host) -> None:
    cards(host, 24_564, 12_282)
    words = large_gguf(host, "a.gguf", 26), large_gguf(host, "b.gguf", 26), "embed.gguf"
    assert "a and b take turns" in summary(host, *words)
    assert plans(host, *words)[2].turns.cards == {"0"}


@pytest.mark.parametrize("own", ["env: {CUDA_VISIBLE_DEVICES: '1,0'}", "args: [--device, 'CUDA1,CUDA0']"])
def test_a_model_that_orders_its_own_cards_gets_no_uneven_split(host: Host, own: str) -> None:
    cards(host, 24_564, 12_282)
    large_gguf(host, "a.gguf", 26)
    host.write("models.yaml", f"models: {{a: {{source: a.gguf, {own}}}, b: embed.gguf}}".encode())
    assert "--tensor-split" not in line(plans(host, "models.yaml")[0])


def test_a_model_on_two_cards_has_its_size_on_each(host: Host) -> None:
    cards(host, 24_564, 24_564)
    for model, flag in (
        (checkpoint(host, "a", 30), "--tensor-parallel-size 2"),
        (large_gguf(host, "b.gguf", 30), "--tensor-split 1,1"),
    ):
        large, embedder = plans(host, model, "embed.gguf")
        assert flag in line(large)
        assert 15 * GIB < size(large).device <= (24_564 << 20) - size(embedder).device


def test_memory_that_is_shared_with_the_host_is_not_used_up(host: Host) -> None:
    host.install("nvidia-smi", script="echo '0, [N/A], [N/A], GPU-0, 580.1, [N/A], 12.1, NVIDIA GB10'")
    words = checkpoint(host, "a", 16), checkpoint(host, "b", 8)
    capacity = host.options(*words, env=RAM).capacity
    assert capacity and capacity.shares_host_memory
    assert 40 * GIB < sum(size(each).device + size(each).host for each in plans(host, *words)) < 80 * GIB


def test_on_cpus_the_budget_decides_who_stays(host: Host) -> None:
    words = large_gguf(host, "a.gguf", 4), large_gguf(host, "b.gguf", 4), "embed.gguf"
    assert "a, b and embed fit together" in summary(host, *words, env={"NOCTAYA_HOST_MEMORY": "16Gi"})
    text = summary(host, *words, env={"NOCTAYA_HOST_MEMORY": "8Gi"})
    assert "b and embed fit together" in text
    assert "a and b take turns in 8.0 GiB of host memory" in text


def test_models_of_which_any_two_fit_are_not_said_to_take_turns(host: Host) -> None:
    words = [large_gguf(host, f"{name}.gguf", 4) for name in "abc"]
    text = summary(host, *words, env={"NOCTAYA_HOST_MEMORY": "14Gi"})
    assert "a, b and c don't all fit at once in 14.0 GiB of host memory" in text
    assert "take turns" not in text


def test_a_run_does_not_warn_of_the_sizes_that_it_chose(host: Host) -> None:
    assert "warning" not in summary(host, "chat.gguf", "rank.gguf")


def test_a_model_may_take_all_of_a_stated_budget(host: Host) -> None:
    model = large_gguf(host, "a.gguf", 4)
    assert " of 16.0 GiB: weights" in summary(host, model, env={"NOCTAYA_HOST_MEMORY": "16Gi"})
    refusal = host.refusal(model, env={"NOCTAYA_HOST_MEMORY": "1Gi"})
    assert "--host-memory allows 1.0 GiB" in refusal and "this model with --host-memory " in refusal
    assert "machine" not in refusal


def test_the_users_flags_win_and_give_the_size(host: Host) -> None:
    cards(host, 81_920)
    words = checkpoint(host, "a", 8), checkpoint(host, "b", 8), "--"
    first, _ = plans(host, *words, "--gpu-memory-utilization", "0.5")
    assert (size(first).device, value_of("--kv-cache-memory-bytes", first)) == (40 * GIB, None)
    first, _ = plans(host, *words, "--kv-cache-memory-bytes", "10G", "--max-model-len", "5000")
    assert (size(first).device, number("--max-model-len", first)) == (20 * GIB, 5000)
    assert value_of("--kv-cache-memory-bytes", first) == "10G"
    first, _ = plans(host, *words, "--max-total-tokens", "65536", engine="sglang")
    assert (size(first).device, value_of("--max-total-tokens", first)) == (19 * GIB, "65536")


@pytest.mark.parametrize(
    ("words", "engine", "reason"),
    [
        (["m", "encoder"], "vllm", "its size can't be read from its files"),
        (["a", "b"], "tgi", "can't be held to a size"),
        (["chat.gguf", "embed.gguf", "--", "--ctx-size", "0"], "llamacpp", "can't be held to a size"),
    ],
)
def test_a_model_without_a_known_size_takes_the_whole_device(
    host: Host, words: list[str], engine: str, reason: str
) -> None:
    cards(host, 81_920)
    host.weights("m"), checkpoint(host, "a", 1), checkpoint(host, "b", 1)
    assert plans(host, *words, engine=engine)[0].turns.size is None
    text = summary(host, *words, engine=engine)
    assert reason in text
    assert text.endswith("take turns")


def test_windows_and_states_keep_only_the_checkpoints_of_the_estimate(host: Host) -> None:
    host.write("w.gguf", gguf("gemma3", "", context_length=8192, **{"attention.sliding_window": 512}))
    assert value_of("--ctx-checkpoints", plans(host, "w.gguf", "embed.gguf")[0]) == "8"


def test_a_manifest_with_a_size_is_left_room_for(host: Host) -> None:
    cards(host, 81_920)
    sized = "}, resources: {fraction: {memory: 50Gi}"
    host.write("m.yaml", (MANIFEST % ("", sized)).encode())
    assert host.options("m.yaml").accelerators == 1
    assert 20 * GIB < size(plans(host, "m.yaml", checkpoint(host, "b", 8))[1]).device < 30 * GIB


def test_residents_that_fit_are_sized_to_be_awake_together(host: Host) -> None:
    cards(host, 81_559)
    residents = plans(host, *(checkpoint(host, name, 0.9) for name in "abc"), standby=HOUR)
    assert all(each.standby for each in residents)
    assert sum(size(each).device for each in residents) < 81_559 << 20


def test_residents_in_turns_leave_room_for_each_others_remains(host: Host) -> None:
    cards(host, 24_564)
    first, *others = plans(host, *(checkpoint(host, name, 14) for name in "abc"), standby=HOUR)
    assert first.standby
    assert size(first).host > 14 * GIB
    assert size(first).device + sum(size(each).remains for each in others) <= 24_564 << 20


def test_a_model_on_two_cards_can_have_standby(host: Host) -> None:
    cards(host, 24_564, 24_564)
    large = checkpoint(host, "a", 30)
    for words in ([large], [large, "encoder"]):
        plan = plans(host, *words, standby=HOUR)[0]
        assert (bool(plan.standby), plan.turns.accelerators) == (True, 2)


def test_the_start_says_when_the_residents_exceed_the_hosts_memory(host: Host) -> None:
    cards(host, 81_559)
    words = checkpoint(host, "a", 8), checkpoint(host, "b", 8), checkpoint(host, "large", 31)
    text = summary(host, *words, standby=HOUR, env={"NOCTAYA_HOST_MEMORY": "23Gi"})
    assert "runs without standby: it would sleep in" in text.partition("large: ")[2]
    assert "warning: standby for a and b takes" in text
    assert "standby for" not in summary(host, *words, standby=HOUR)


def test_the_option_for_host_memory_wins_over_the_variable(
    host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", host.path)
    monkeypatch.setenv("NOCTAYA_HOST_MEMORY", "64Gi")
    words = ["run", "chat.gguf", "rank.gguf", "--dry-run", "--host-memory"]
    assert "of 12.0 GiB\n" in CliRunner().invoke(app, [*words, "12Gi"]).stderr
    assert "--host-memory '12': expected a size with a unit" in CliRunner().invoke(app, [*words, "12"]).stderr
    assert "from 64Mi to 1024Ti" in CliRunner().invoke(app, [*words, "32Mi"]).stderr


def test_models_that_fit_together_are_not_also_said_to_take_turns(host: Host) -> None:
    cards(host, 81_920)
    host.weights("unsized"), checkpoint(host, "a", 1), checkpoint(host, "b", 1)
    text = summary(host, "a", "b", "unsized", engine="vllm")
    assert "a and b fit together\nunsized takes turns with them" in text
