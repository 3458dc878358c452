"""Spare memory gives llama-server a prompt cache and slots, and takes nothing from other models."""

import itertools
import random
from collections.abc import Sequence

import pytest
from noctaya_cli.devices.host import HostMemory
from noctaya_cli.local.given import target
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.planner import planning
from noctaya_cli.text.notes import shortage_annotation

from .conftest import Host
from .test_models_file import Followed
from .test_settings import GIB, cards, gguf, line
from .test_together import large_gguf, number, size

SHAPE = {"block_count": 32, "embedding_length": 4096, "context_length": 32_768}
SHAPE |= {"attention.head_count": 32, "attention.head_count_kv": 8}
DENSE = gguf("llama", "{{ messages }}", **SHAPE)
"""Its whole context takes 4 GiB."""
WINDOWS = gguf("gemma3", "{{ messages }}", **SHAPE, **{"attention.sliding_window": 1024})


@pytest.fixture(autouse=True)
def _weights(host: Host) -> None:
    host.install("llama-server")
    large_gguf(host, "windows.gguf", 8, WINDOWS)
    for name, gibibytes in {"small": 1, "chat": 5, "large": 17, "huge": 40}.items():
        large_gguf(host, f"{name}.gguf", gibibytes, DENSE)


def plans(host: Host, models: str, ram: int) -> list[ServicePlan]:
    host.write("models.yaml", f"models: {{{models}}}".encode())
    return host.plans("models.yaml", env={"NOCTAYA_HOST_MEMORY": f"{ram}Gi"})


def contexts(plan: ServicePlan) -> float:
    return number("--ctx-size", plan) / 32_768


def test_models_that_take_turns_each_get_the_whole_cache(host: Host) -> None:
    cards(host, 24_564)
    for plan in plans(host, "a: chat.gguf, b: large.gguf, c: large.gguf", 20):
        assert number("--cache-ram", plan) == 8192


def test_a_long_context_gets_more_than_the_engines_default(host: Host) -> None:
    (plan,) = plans(host, "a: {source: chat.gguf, context: 64k}", 64)
    assert number("--cache-ram", plan) == 16_384


@pytest.mark.parametrize(
    ("ram", "count", "said"), [(12, 1, "of the 4.0 GiB"), (32, 1, "one at a time;"), (64, 4, "")]
)
def test_the_cache_comes_before_the_slots(host: Host, ram: int, count: int, said: str) -> None:
    (plan,) = plans(host, "a: chat.gguf", ram)
    assert (contexts(plan), number("--parallel", plan)) == (count, 4)
    assert ("--kv-unified" in line(plan)) == (count == 1)
    assert (number("--cache-ram", plan) == 8192) == (ram > 12)
    text = "".join(shortage_annotation(plan.notes).values())
    assert said in text if said else not text


@pytest.mark.parametrize(("names", "replicas"), [("abcd", 1), ("a", 4), ("a", 1)])
def test_models_with_whole_cards_divide_the_ram(host: Host, names: str, replicas: int) -> None:
    cards(host, *[24_564] * 4)
    models = ", ".join(
        f"{name}: {{source: chat.gguf, context: 128k, maxReplicas: {replicas}}}" for name in names
    )
    host.write("models.yaml", f"models: {{{models}}}".encode())
    for plan in host.plans("models.yaml", accelerators=4, env={"NOCTAYA_HOST_MEMORY": "128Gi"}):
        assert 8192 < number("--cache-ram", plan) <= 16_384


def test_a_model_with_windows_gets_as_many_slots_as_fit(host: Host) -> None:
    cards(host, 13_000)
    (plan,) = plans(host, "a: windows.gguf", 64)
    assert 1 < contexts(plan) == number("--parallel", plan) < 4
    assert number("--ctx-checkpoints", plan) == 8


def test_a_stated_memory_is_used_and_not_exceeded(host: Host) -> None:
    (plan,) = plans(host, "a: {source: chat.gguf, memory: 14Gi}", 128)
    assert (size(plan).host, contexts(plan)) == (14 * GIB, 1)
    assert 4096 < number("--cache-ram", plan) < 5120


def test_busy_ram_is_left_to_other_programs(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(target, "host_memory", lambda _: HostMemory(total=64 * GIB, free=32 * GIB))
    assert sum(size(each).host for each in plans(host, "a: chat.gguf, b: chat.gguf", 64)) < 32 * GIB


@pytest.mark.parametrize("seed", range(12))
def test_replicas_that_fit_together_still_do(host: Host, monkeypatch: pytest.MonkeyPatch, seed: int) -> None:
    dice = random.Random(seed)
    ram, card = dice.choice([48, 64, 128]), dice.choice([0, 48, 80])
    counts = [dice.choice([1, 1, 3]) for _ in range(dice.randint(2, 4))]
    sources = dice.choices(["small", "chat", "windows", "large"], k=len(counts))
    models = ", ".join(
        f"m{n}: {{source: {each}.gguf, maxReplicas: {counts[n]}}}" for n, each in enumerate(sources)
    )
    if card:
        cards(host, card << 10)

    def fit(planned: Sequence[ServicePlan], awake: Sequence[int]) -> bool:
        sizes = [size(plan) for plan, count in zip(planned, awake, strict=True) for _ in range(count)]
        return (
            sum(each.host for each in sizes) <= ram * GIB and sum(each.device for each in sizes) <= card * GIB
        )

    grown = plans(host, models, ram)
    monkeypatch.setattr(planning, "with_spare_memory", lambda sized, *_: sized)
    lean = plans(host, models, ram)
    assert [each.context for each in grown] == [each.context for each in lean]
    for awake in itertools.product(*(range(count + 1) for count in counts)):
        assert fit(grown, awake) == fit(lean, awake)


@pytest.mark.parametrize(
    ("edited", "count"),
    [
        ("a: chat.gguf, b: small.gguf", 4),
        ("a: chat.gguf, b: large.gguf", 1),
        ("a: chat.gguf, b: huge.gguf", 4),
        ("a: {source: chat.gguf, maxReplicas: 3}", 1),
    ],
)
async def test_an_edit_restarts_a_model_only_if_its_slots_are_in_the_way(
    host: Host, edited: str, count: int
) -> None:
    cards(host, 40_960)
    run = Followed(host, "models: {a: chat.gguf}")
    before = line(run["a"])
    await run.edit(f"models: {{{edited}}}")
    assert run.applied_at
    assert (contexts(run["a"]), line(run["a"]) == before) == (count, count == 4)
