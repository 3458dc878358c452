"""The slots of llama-server each get a context where that fits, and else have one together."""

import pytest
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_cli.fit.conversations import with_room
from noctaya_cli.fit.fitting import Constraints, Fit, fit
from noctaya_cli.fit.size import Size
from noctaya_cli.models.describe import describe
from noctaya_cli.text.sizes import GIB
from noctaya_core.engine.description import Build
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.settings import CommandLine

from .models import card, gguf_listing

LLAMA_8B = describe(
    gguf_listing(
        "llama",
        4.8,
        block_count=32,
        context_length=131072,
        embedding_length=4096,
        attention__head_count=32,
        attention__head_count_kv=8,
    )
)


@pytest.mark.parametrize(
    ("ram", "cards", "memory", "build", "flags", "warning"),
    [
        (64, (), 0, 9222, "--ctx-size 131072", ""),
        (16, (), 0, 9222, "--ctx-size 32768 --kv-unified", "share one"),
        (64, (), 10, 9222, "--ctx-size 32768 --kv-unified", "share one"),
        (16, (), 0, 5649, "--ctx-size 32768", "each request gets 8,192 tokens"),
        (64, (16,), 0, 9222, "--ctx-size 32768 --kv-unified", "share one"),
        (64, (16, 16), 0, 9222, "--ctx-size 131072", ""),
    ],
)
def test_four_slots_with_32k(
    *, ram: int, cards: tuple[int, ...], memory: int, build: int, flags: str, warning: str
) -> None:
    line = CommandLine(["--parallel", "4"])
    constraints = Constraints(line=line, context=32768, memory=memory * GIB, build=Build(version=(build,)))
    found = fit(LLAMA_8B, Family.LLAMACPP, list(map(card, cards)), ram * GIB, constraints)
    assert isinstance(found, Fit)
    args = FAMILIES[Family.LLAMACPP].launch(LLAMA_8B, found.choice, line, str).args
    assert flags in " ".join(args)
    assert ("--kv-unified" in args) == ("--kv-unified" in flags)
    assert [warning in each for each in found.warnings] == [True] * bool(warning)


def fit_with(words: str, context: int = 0) -> Fit:
    constraints = Constraints(line=CommandLine(words.split()), context=context)
    found = fit(LLAMA_8B, Family.LLAMACPP, [card(48)], 64 * GIB, constraints)
    assert isinstance(found, Fit)
    return found


@pytest.mark.parametrize("spare", [0, GIB])
def test_a_pool_needs_spare_memory_for_its_larger_mask(spare: int) -> None:
    apart = fit_with("--parallel 4", context=32768)
    room = Size(device=spare, host=32 * GIB)
    grown = with_room(apart, room, in_pod=False, may_add_slots=False, may_pool=True)
    assert grown.choice.is_pooled == bool(spare)
    assert (grown.estimate.main.buffers > apart.estimate.main.buffers) == bool(spare)
    assert grown.estimate.main.cache == apart.estimate.main.cache


@pytest.mark.parametrize("words", ["-np 4 -kvu -c 65536", "-np 4 -kvu -c 12288", "-np 4 -c 65536"])
def test_a_cap_does_not_shrink_a_cache_of_a_stated_size(words: str) -> None:
    capped = fit_with(f"{words} --kv-unified-per-slot 8192")
    assert capped.context == 8192
    assert capped.estimate == fit_with(words).estimate
