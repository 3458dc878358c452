"""Checks the tensors of a PEFT adapter against its engine and its base. Pure.

An engine's own check is not enough. vLLM skips modules whose names it doesn't find, so that the base answers,
and it applies an adapter that was made for a narrower model.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from noctaya_api.messages.adapters import Cause, Need

from noctaya_service.weights.adapter_check import AdapterFault, unsupported, wrong_base
from noctaya_service.weights.checkpoint_modules import Checkpoint
from noctaya_service.weights.peft_config import HEADS, SGLANG, PeftConfig
from noctaya_service.weights.safetensors_header import FLOAT_BYTES, Tensor

_PREFIX: Final = "base_model.model."
_HALF: Final = re.compile(r"(.+)\.lora_(?:([AB])\.weight|embedding_([AB]))")
_INPUT_EMBEDDINGS: Final = ("embed_tokens", "word_embeddings", "tok_embeddings", "embeddings", "wte")
_EMBEDDINGS: Final = (*_INPUT_EMBEDDINGS, "lm_head")
_BASE_COPIES: Final = ("embed_tokens.base_layer.weight", "lm_head.base_layer.weight")
"""PEFT saves these unchanged beside their LoRA matrices."""
_ENCODER: Final = re.compile(r"vision|visual|audio|projector|connector|resampler|^(?:vpm|mlp1)\.")
_STACKS: Final = {".experts.base_layer": ".experts.gate_up_proj", ".experts": ".experts.down_proj"}
"""PEFT's names for the two tensors that hold all experts of a layer, and the checkpoint's."""
_SGLANG_TARGETS: Final = re.compile(
    r"(?:[qkvo]|qkv|out|gate|up|gate_up|down|q_[ab]|kv_b|fc[12]_latent)_proj"
    r"|in_proj(?:_[qkvz]+)?|kv_a_proj_with_mqa|w[123]|embed_tokens|lm_head"
)
_SGLANG_PARTNERS: Final = {"q_proj": "v_proj", "k_proj": "q_proj", "v_proj": "q_proj", "up_proj": "gate_proj"}
"""SGLang joins these into one matrix, and fills in only a missing k_proj or up_proj."""
_ONLY_FULL_NAMES: Final = ("gemma3", "qwen3_5", "qwen3_5_moe", "qwen3_vl", "qwen3_vl_moe")
"""Multimodal models whose own code in vLLM doesn't translate the names of their text part."""


@dataclass(frozen=True, kw_only=True)
class Findings:
    """What the tensors of a sound adapter show."""

    targets: set[str]
    needs: set[Need]


@dataclass(frozen=True, kw_only=True)
class _Pair:
    """The two matrices of one module."""

    first: Tensor
    second: Tensor


def check_tensors(
    tensors: Mapping[str, Tensor],
    config: PeftConfig,
    base: Checkpoint | None,
    *,
    engine: str,
    is_zero: Callable[[Tensor], bool],
) -> Findings:
    """Refuse what this engine never applies. `is_zero` looks at a tensor's bytes. Raises AdapterFault."""
    pairs, heads = _divide(tensors)
    if engine == SGLANG:
        _check_for_sglang([*pairs, *heads])
        applied = pairs
    else:
        applied = _applied_by_vllm(pairs, is_zero)
    if not applied:
        raise AdapterFault(Cause.DAMAGED, "it has no LoRA matrices for the language model")
    needs = set(filter(None, map(Need.of_module, applied)))
    if config.has_several_scales(applied):
        needs.add(Need.SEVERAL_SCALES)
    if base is not None:
        for module, pair in applied.items():
            _check_pair(module, pair, config, base)
            needs.update(_needs_of_module(module, base))
        for module, head in heads.items():
            needs.update(_needs_of_head(module, head, base))
        _check_groups({base.name_of(module) for module in applied}, base, engine)
    return Findings(targets=set(map(_target, pairs)), needs=needs)


def _needs_of_module(module: str, base: Checkpoint) -> Iterator[Need]:
    if base.generates and base.missing_prefix(module):
        yield Need.POOLING
    if base.classifies and module.endswith("pooler.dense"):
        yield Need.POOLER
    if base.wraps_text_model and base.model_type in _ONLY_FULL_NAMES and module.startswith("model.layers."):
        yield Need.TEXT_NAMES


def _needs_of_head(module: str, head: Tensor, base: Checkpoint) -> Iterator[Need]:
    """A classifier's head may have its own number of labels. Raises AdapterFault."""
    matrix = base.matrices.get(module)
    if matrix is None and "lm_head" in base.matrices:  # vLLM can give a language model such a head
        if base.generates:
            yield Need.POOLING
        return
    labels = (matrix and matrix.outputs) or 0
    _check_shape(module, (labels, *head.shape[1:]) if labels else head.shape, base)
    if 0 < labels < head.shape[0]:
        yield Need.MORE_LABELS


def _divide(tensors: Mapping[str, Tensor]) -> tuple[dict[str, _Pair], dict[str, Tensor]]:
    """The pairs of LoRA matrices, and the heads of a classifier, each by its module."""
    halves: dict[str, dict[str, Tensor]] = defaultdict(dict)
    heads = {}
    for full_name, tensor in tensors.items():
        name = full_name.removeprefix(_PREFIX)
        module, _, part = name.rpartition(".")
        if tensor.dtype not in FLOAT_BYTES:
            raise unsupported(f"its {name} has the type {tensor.dtype}")
        if half := _HALF.fullmatch(name):
            halves[_stored_name(half[1])][half[2] or half[3]] = tensor
        elif module in HEADS:
            if part == "weight":
                heads[module] = tensor
        elif _leaf(module) in _EMBEDDINGS:
            raise unsupported(f"it has its own {_leaf(module)}, as after adding tokens")
        elif not name.endswith(_BASE_COPIES):
            raise unsupported(f"it has the whole tensor {name}, as from modules_to_save")
    return {module: _pair(module, found) for module, found in halves.items()}, heads


def _pair(module: str, halves: Mapping[str, Tensor]) -> _Pair:
    if len(halves) != 2:
        raise AdapterFault(Cause.DAMAGED, f"it has only one of the two matrices for {module}")
    first, second = halves["A"], halves["B"]
    if not first.size:
        raise AdapterFault(Cause.DAMAGED, f"its {module} is empty; gather a sharded model before saving it")
    if (len(first.shape), len(second.shape)) != (2, 2):
        raise unsupported(f"it changes {module} with more than a matrix")
    if first.shape[0] != second.shape[1]:
        raise AdapterFault(Cause.DAMAGED, f"the two matrices for {module} don't agree on a rank")
    return _Pair(first=first, second=second)


def _applied_by_vllm(pairs: Mapping[str, _Pair], is_zero: Callable[[Tensor], bool]) -> dict[str, _Pair]:
    applied = {}
    for module, pair in pairs.items():
        if _leaf(module) in _EMBEDDINGS and not Need.of_module(module):
            raise unsupported(f"it changes {_leaf(module)}")
        if not _ENCODER.search(module):
            applied[module] = pair
        elif not is_zero(pair.second):  # training on text leaves it at zero, and then skipping it is right
            raise unsupported(f"it changes the image or audio encoder ({module})")
    return applied


def _check_for_sglang(modules: Collection[str]) -> None:
    for module in modules:
        is_known = _SGLANG_TARGETS.fullmatch(_leaf(module))
        if not is_known or _ENCODER.search(module) or _is_stack(module):
            raise unsupported(f"it changes {module}")


def _check_pair(module: str, pair: _Pair, config: PeftConfig, base: Checkpoint) -> None:
    (rank, inputs), (outputs, _) = pair.first.shape, pair.second.shape
    _check_shape(module, (inputs, outputs) if _leaf(module) in _INPUT_EMBEDDINGS else (outputs, inputs), base)
    rank_of_one = rank / base.matrices[base.name_of(module)].experts
    if rank_of_one not in config.ranks:
        raise AdapterFault(
            Cause.DAMAGED, f"its {module} has rank {rank_of_one:g}, but its settings say {config.r}"
        )


def _check_shape(module: str, shape: tuple[int, ...], base: Checkpoint) -> None:
    matrix = base.matrices.get(base.name_of(module))
    if matrix is None:
        if _is_stack(module):
            raise unsupported("it stacks a layer's experts in one tensor, unlike this model")
        raise wrong_base(f"the model has no module {module}")
    if len(shape) != 2 or not matrix.fits(*shape):
        raise wrong_base(f"its {module} has {' x '.join(map(str, shape))}, and the model's has {matrix}")


def _check_groups(modules: set[str], base: Checkpoint, engine: str) -> None:
    """Refuse a part of what the engine can apply only together."""
    if engine == SGLANG:
        for module in sorted(modules):
            parent, _, leaf = module.rpartition(".")
            partner = f"{parent}.{_SGLANG_PARTNERS.get(leaf, leaf)}"
            if partner in base.matrices and partner not in modules:
                raise unsupported(f"it changes {leaf} without {_leaf(partner)}")
    elif groups := {_group(module) for module in modules if ".experts." in module}:
        for module in base.matrices:
            if module not in modules and _group(module) in groups:
                raise unsupported(f"it changes some of a layer's experts without {module}")


def _group(module: str) -> tuple[str, bool]:
    """The layer of an expert's module, and its layout."""
    return module.partition(".experts.")[0], _is_stack(module)


def _stored_name(module: str) -> str:
    for ending, stored in _STACKS.items():
        if module.endswith(ending):
            return module.removesuffix(ending) + stored
    return module


def _is_stack(module: str) -> bool:
    return module.endswith(tuple(_STACKS.values()))


def _target(module: str) -> str:
    # By its last part alone, SGLang would take the attention's gate for that of the feed-forward layer.
    return "self_attn.gate_proj" if module.endswith("self_attn.gate_proj") else _leaf(module)


def _leaf(module: str) -> str:
    return module.rpartition(".")[2]
