"""What `fit` chooses, warns of and refuses."""

from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_cli.fit.fit_text import fit_rows, refusal_text
from noctaya_cli.fit.fitting import Fit
from noctaya_cli.text.sizes import GIB
from noctaya_core.engine.description import CacheKind, Device, Format, Layers, Model

from ..deploy.samples import config
from .models import (
    DENSE_GGUF,
    EMBEDDER_GGUF,
    HYBRID,
    LLAMA_70B,
    LLAMACPP,
    MIXTURE_GGUF,
    QWEN3_8B,
    VLLM,
    card,
    checkpoint,
    fitted,
    refused,
    result,
)

APPLE = Device(vendor=Vendor.CPU, memory=48 * GIB, shares_host_memory=True)


def ids(fit: Fit) -> str:
    return "".join(each.id for each in fit.choice.devices)


@pytest.mark.parametrize("family", [LLAMACPP, Family.OLLAMA])
@pytest.mark.parametrize("cards", [(), (APPLE,)])
def test_in_the_hosts_memory_the_context_stops_at_the_aim(family: Family, cards: tuple[Device, ...]) -> None:
    choice = fitted(DENSE_GGUF, family, *cards).choice
    assert (choice.context, choice.context_is_minimum) == (32_768, False)
    assert fitted(replace(DENSE_GGUF, max_context=8192), family, *cards).choice.context == 8192


def test_a_shorter_context_says_how_much_memory_it_lacks() -> None:
    short = fitted(DENSE_GGUF, LLAMACPP, host=10)
    assert (
        fit_rows(short)["context"]
        == "19,456 of the model's 40,960 tokens, since 32,768 need 1.8 GiB more memory"
    )
    assert fitted(DENSE_GGUF, LLAMACPP, host=10 + 1.9 / 0.85).context == 32_768


def test_the_models_limit_is_named_beside_a_default_or_a_longer_wish() -> None:
    encoder = Model(format=Format.TRANSFORMERS, is_encoder=True, weights=GIB, max_context=512)
    assert (
        fit_rows(fitted(encoder, VLLM))["context"] == "the engine's default; the model's limit is 512 tokens"
    )
    longer, whole = (fit_rows(fitted(encoder, VLLM, context=each))["context"] for each in (2048, 512))
    assert longer == "2,048 tokens, as asked; the model's limit is 512 tokens"
    assert whole == "512 tokens, as asked"


def test_a_lone_model_gets_the_whole_device() -> None:
    vllm, llamacpp = fitted(QWEN3_8B, VLLM, card(80)).choice, fitted(DENSE_GGUF, LLAMACPP, card(80)).choice
    assert (vllm.context_is_minimum, vllm.memory_fraction) == (True, 0)
    assert (llamacpp.context_is_minimum, llamacpp.context) == (True, 32_768)
    assert fitted(DENSE_GGUF, Family.OLLAMA, card(80)).choice.context == 40_960


def test_only_a_recent_vllm_counts_on_the_whole_card() -> None:
    small = checkpoint(config(24, 64, 8, 2880, 131_072, head_dim=64), 12.8)
    assert fitted(small, VLLM, card(15.9)).warnings == ()
    assert (
        "it may not fit: it needs about 15.5 GiB, and 14.3 GiB"
        in fitted(small, VLLM, card(15.9), version=(0, 20)).warnings[0]
    )


def test_only_weights_that_exceed_the_memory_are_refused() -> None:
    said = refused(LLAMA_70B, VLLM, card(24, product="RTX"))
    assert "its weights take 131.4 GiB, and 1 x RTX has 24.0 GiB" in said
    assert "this model on 8 x RTX" in said
    assert fitted(LLAMA_70B, VLLM, *[card(24)] * 8).warnings == ()
    assert fitted(QWEN3_8B, VLLM, card(16)).is_tight
    assert "the host has 4.0 GiB of RAM" in refused(DENSE_GGUF, LLAMACPP, host=4)


def test_an_asked_context_is_kept_and_one_that_fits_is_named() -> None:
    asked = fitted(QWEN3_8B, VLLM, card(20), args="--max-model-len 40K")
    assert (asked.choice.context, asked.choice.context_is_minimum) == (40_960, False)
    assert asked.warnings[0].endswith("a context of 15,360 tokens would fit")
    assert fitted(QWEN3_8B, VLLM, card(20), context=15_360).warnings == ()


def test_the_parallel_size_divides_the_heads() -> None:
    odd, cards = checkpoint(config(28, 28, 4, 3584, 32_768), 100), [card(24)] * 8
    assert "-- --tensor-parallel-size 4 --pipeline-parallel-size 2" in refused(odd, VLLM, *cards)
    assert fitted(odd, VLLM, *cards, args="-tp 4 -pp 2").warnings == ()
    assert "8 accelerators can't share its 28 attention heads" in refused(odd, VLLM, *cards, accelerators=8)
    assert "28 attention heads" in fitted(odd, VLLM, *cards, args="-tp 8").warnings[0]


def test_a_further_card_is_taken_only_for_an_ample_context() -> None:
    assert len(fitted(QWEN3_8B, VLLM, card(21), card(21)).choice.devices) == 1
    assert len(fitted(QWEN3_8B, VLLM, card(19), card(19)).choice.devices) == 2
    slices = card(19, id="MIG-a"), card(19, id="MIG-b")
    assert ids(fitted(QWEN3_8B, VLLM, *slices)) == "MIG-a"


def test_each_card_counts_by_itself() -> None:
    large, display, medium = card(24, id="L"), card(4, id="D"), card(12, id="M")
    assert ids(fitted(QWEN3_8B, VLLM, display, large)) == "L"
    assert ids(fitted(MIXTURE_GGUF, LLAMACPP, display, large)) == "L"
    assert ids(fitted(EMBEDDER_GGUF, LLAMACPP, large, medium, display)) == "M"
    assert "24.0 GiB" in refused(replace(QWEN3_8B, weights=26 * GIB), VLLM, large, medium), "equal parts"
    split = fitted(replace(DENSE_GGUF, weights=26 * GIB), LLAMACPP, large, medium).estimate
    assert (split.spilled, split.devices[0].total <= 24 * GIB, split.devices[1].total <= 12 * GIB) == (
        0,
        True,
        True,
    )
    old = card(32, id="O", capability=(7, 0))
    assert ids(fitted(QWEN3_8B, VLLM, old, large)) == "L"
    assert "capability 7.0" in refused(QWEN3_8B, VLLM, old)
    assert "capability 7.0" in fitted(QWEN3_8B, VLLM, old, is_installed=True).warnings[0]


def test_memory_that_other_programs_use_is_not_counted_on() -> None:
    busy = card(24, free=20, id="B")
    assert ids(fitted(QWEN3_8B, VLLM, busy, card(24, free=24, id="F"))) == "F"
    beside = fitted(QWEN3_8B, VLLM, busy)
    assert (beside.context, beside.warnings) == (15_360, ("other programs use 4.0 GiB of the device",))
    assert fitted(QWEN3_8B, VLLM, busy, version=(0, 20)).choice.memory_fraction == 0.81
    assert fitted(QWEN3_8B, VLLM, card(24, free=2)).is_tight, "they may have ended by the first request"


@pytest.mark.parametrize("family", [VLLM, Family.SGLANG])
@pytest.mark.parametrize(
    ("device", "host", "most"), [(119, 119, 0.35), (0, 119, 0.35), (0, 0, 0.8), (24, 24, 0.8)]
)
def test_memory_shared_with_the_host_always_gets_a_cap(
    family: Family, device: int, host: int, most: float
) -> None:
    capped = fitted(QWEN3_8B, family, card(device, shares_host_memory=True), host=host)
    assert 0 < capped.choice.memory_fraction <= most
    assert not host or capped.estimate.main.total <= capped.choice.memory_fraction * host * GIB


def test_shared_memory_is_not_counted_twice() -> None:
    assert "48.0 GiB together" in refused(MIXTURE_GGUF, LLAMACPP, card(48, shares_host_memory=True), host=48)


@pytest.mark.parametrize("family", Family)
def test_unknown_memory_is_no_refusal(family: Family) -> None:
    trusted = fitted(LLAMA_70B, family, card(0), card(0), host=0)
    assert (len(trusted.choice.devices), trusted.warnings) == (1, ())


def test_llamacpp_keeps_the_context_and_moves_experts_to_the_host() -> None:
    spilling = fitted(MIXTURE_GGUF, LLAMACPP, card(24))
    assert (spilling.choice.context, spilling.is_tight) == (32_768, False)
    assert spilling.estimate.host.weights + spilling.estimate.main.weights == 59 * GIB
    assert "stay in host memory" in spilling.warnings[0]
    assert "and the host have 56.0 GiB together" in refused(MIXTURE_GGUF, LLAMACPP, card(24), host=32)
    assert "24.0 GiB for it" in refused(MIXTURE_GGUF, LLAMACPP, card(24), args="-ngl 99")


@pytest.mark.parametrize(
    ("args", "on_host"),
    [("--cpu-moe", 56), ("-ngl 99 -ot exps=CPU", 56), ("-ngl 99 --n-cpu-moe 27", 42), ("-ngl 9", 44.25)],
)
def test_offloading_counts_on_both_sides(args: str, on_host: float) -> None:
    estimate = fitted(MIXTURE_GGUF, LLAMACPP, card(24), host=128, args=args).estimate
    assert (estimate.host.weights / GIB, estimate.main.weights / GIB) == (on_host, 59 - on_host)
    assert "does not fit" in refused(MIXTURE_GGUF, LLAMACPP, card(24), host=32, args=args)


def test_vllms_offloading_and_quantisation_count() -> None:
    assert fitted(QWEN3_8B, VLLM, card(12), args="--cpu-offload-gb 8").estimate.host.weights == 8 * GIB
    assert not fitted(QWEN3_8B, VLLM, card(12), args="--quantization fp8").is_tight


def test_recurrent_states_limit_the_sequences() -> None:
    tight, ample = (fitted(HYBRID, VLLM, card(gib)) for gib in (60, 80))
    assert 0 < tight.choice.max_sequences < ample.choice.max_sequences
    assert ample.choice.max_sequences * ample.layout.sequence_state + HYBRID.weights < 80 * GIB
    assert fitted(HYBRID, VLLM, card(0)).choice.max_sequences == 32
    assert fitted(HYBRID, VLLM, card(80), args="--max-num-seqs 500").choice.max_sequences == 0
    assert fitted(QWEN3_8B, VLLM, card(80)).choice.max_sequences == 0


def test_an_embedders_batch_is_as_long_as_its_context() -> None:
    whole = fitted(EMBEDDER_GGUF, LLAMACPP)
    assert (whole.choice.context, whole.estimate.host.cache) == (8192, 0)
    assert whole.estimate.host.buffers > 16 * whole.layout.buffers(512)


def test_vllm_on_cpus_gets_a_cache_for_its_context() -> None:
    assert fitted(QWEN3_8B, VLLM).choice.cache == 5 * GIB
    own = fitted(QWEN3_8B, VLLM, env={"VLLM_CPU_KVCACHE_SPACE": "1"}).choice
    assert (own.cache, own.context) == (0, 7168)


@pytest.mark.parametrize(("host", "gibibytes"), [(30, 5), (64, 8), (512, 18)])
def test_vllm_on_a_roomy_machine_has_a_cache_for_several_requests(host: int, gibibytes: int) -> None:
    assert fitted(QWEN3_8B, VLLM, host=host, is_installed=True).choice.cache == gibibytes * GIB


@pytest.mark.parametrize(
    ("family", "args"),
    [
        (LLAMACPP, "-ngl 99 --rpc other:50052"),
        (Family.TGI, "--quantize bitsandbytes-nf4"),
        (VLLM, "--offload-group-size 8"),
        (Family.SGLANG, "--kt-weight-path /experts"),
    ],
)
def test_flags_that_the_estimate_cannot_follow_turn_a_refusal_into_a_warning(
    family: Family, args: str
) -> None:
    model = MIXTURE_GGUF if family is LLAMACPP else QWEN3_8B
    assert "does not fit" in refused(model, family, card(12), host=16)
    assert fitted(model, family, card(12), host=16, args=args).is_tight


SIZES = st.sampled_from([0, 1, 7, 4096, GIB, 24 * GIB, 1 << 50])
COUNTS = st.sampled_from([0, 1, 7, 4096, 1 << 31])
LAYERS = st.builds(
    Layers,
    kind=st.sampled_from(CacheKind),
    count=COUNTS,
    token_values=COUNTS,
    kv_heads=COUNTS,
    window=COUNTS,
    state=SIZES,
)
MODELS = st.builds(
    Model,
    format=st.sampled_from(Format),
    weights=SIZES,
    expert_weights=SIZES,
    input_weights=SIZES,
    max_context=COUNTS,
    layer_count=COUNTS,
    heads=COUNTS,
    layers=st.lists(LAYERS, max_size=2).map(tuple),
)
DEVICES = st.builds(
    Device, vendor=st.sampled_from(Vendor), memory=SIZES, free_memory=SIZES, shares_host_memory=st.booleans()
)
ARGS = st.sampled_from(
    ["", "-tp 3", "-tp 99999999999", "-ngl 0", "--cpu-moe", "-c 1", "--gpu-memory-utilization .000001"]
)


@settings(deadline=None)
@given(MODELS, st.sampled_from(Family), st.lists(DEVICES, max_size=3), SIZES, ARGS)
def test_any_figures_give_a_choice_or_a_refusal(
    model: Model, family: Family, cards: list[Device], host: int, args: str
) -> None:
    found = result(model, family, *cards, host=host / GIB, args=args)
    if isinstance(found, Fit):
        assert all(fit_rows(found).values())
        assert 0 <= found.choice.memory_fraction <= 1
        assert all(min(vars(need).values()) >= 0 for need in (*found.estimate.devices, found.estimate.host))
    else:
        assert refusal_text("model", found)
