"""The memory for the adapters of variants."""

import pytest
from noctaya_cli.fit.adapters import adapter_size, with_variant_adapters
from noctaya_cli.text.sizes import GIB
from noctaya_core.engine.description import Choice
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.settings import CommandLine

from ..deploy import samples
from .models import LLAMACPP, VLLM, card, checkpoint, fitted

DENSE = checkpoint(samples.QWEN3_8B | {"intermediate_size": 12288}, 15.26)
MIXTURE = checkpoint(samples.config(48, 32, 4, 2048, 40960, num_experts=128, moe_intermediate_size=768), 57)


def test_the_estimate_is_a_little_above_the_matrices_of_qwen3_8b() -> None:
    shapes = [(4096, 4096)] * 2 + [(4096, 1024)] * 2 + [(4096, 12288)] * 3
    assert 1 <= adapter_size(DENSE, 16) / (2 * 16 * 36 * sum(map(sum, shapes))) < 1.1


def test_vllms_slots_shorten_the_context_once() -> None:
    none, one, many = (with_variant_adapters(DENSE, VLLM, CommandLine(), [GIB] * n) for n in (0, 1, 200))
    assert none == DENSE
    assert one == many
    assert fitted(one, VLLM, card(24)).choice.context < fitted(none, VLLM, card(24)).choice.context


@pytest.mark.parametrize(
    ("args", "ranks"), [("--max-lora-rank 128", 256), ("--max-lora-rank 8 --max-loras 2", 16)]
)
def test_the_owners_rank_and_slots_count(args: str, ranks: int) -> None:
    assert with_variant_adapters(DENSE, VLLM, CommandLine(args.split()), [0]).adapters == adapter_size(
        DENSE, ranks
    )


def test_a_mixture_gets_one_slot_with_room_for_every_expert() -> None:
    model = with_variant_adapters(MIXTURE, VLLM, CommandLine(), [0])
    assert 3 * GIB < model.adapters < 3.5 * GIB
    assert "--max-loras 1" in " ".join(FAMILIES[VLLM].launch(model, Choice(), CommandLine(), str).args)


def test_llamacpp_holds_every_file_that_can_be_an_adapter() -> None:
    model = with_variant_adapters(DENSE, LLAMACPP, CommandLine(), [100, 0, 50 * GIB])
    assert model.adapters == 100 + 2 * adapter_size(DENSE, 16)
