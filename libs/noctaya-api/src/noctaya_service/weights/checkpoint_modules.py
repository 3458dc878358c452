"""The matrices of a checkpoint as a trainer sees them, however they are named and packed on disk. Pure."""

import re
from collections import Counter, defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from noctaya_service.weights.safetensors_header import Tensor

_TEXT_MODEL: Final = re.compile(r"^(?:model\.language_model|language_model\.model)\.")
"""Transformers has renamed the language model within multimodal models, and engines take each name."""
_OUTER_MODULES: Final = ("model", "transformer", "bert", "roberta")
_STACKED: Final = re.compile(r"(.*\.experts\.(?:gate_up|down)_proj)(?:_blocks)?")
_EXPERT: Final = re.compile(r"(.*\.experts)\.\d+\.down_proj")
_STACKED_BY_VLLM: Final = (
    "gemma4",
    "gpt_oss",
    "interns1_pro",
    "qwen3_5_moe",
    "qwen3_omni_moe",
    "qwen3_vl_moe",
)
"""Their adapters have stacked experts, even where a quantised checkpoint stores each expert apart."""
_LIKE_LLAMA: Final = ("llama", "mistral", "qwen2", "qwen3", "gemma", "gemma2")


@dataclass(frozen=True, kw_only=True, slots=True)
class Matrix:
    """The size of one module."""

    outputs: int | None
    """None if it is stored as one long row."""
    numbers: tuple[int, ...]
    """Outputs times inputs; several values if the checkpoint mixes bit widths."""
    experts: int = 1

    def fits(self, outputs: int, inputs: int) -> bool:
        """Whether an adapter of this shape is made for it."""
        return self.outputs in {None, outputs} and outputs * inputs in self.numbers

    def __str__(self) -> str:
        if not self.outputs:
            return f"{self.numbers[0]:,} numbers"
        return f"{self.outputs} x {self.numbers[0] // self.outputs}"


class Checkpoint:
    """The modules of a model. Without `tensors`, as for pickled weights, they follow from `config`."""

    def __init__(
        self, config: Mapping[str, Any], tensors: Mapping[str, Tensor], *, has_pooling: bool = False
    ) -> None:
        architectures = str(config.get("architectures"))
        self.model_type = str(config.get("model_type"))
        self.classifies = "Classification" in architectures
        self.generates = not has_pooling and bool(re.search("CausalLM|Generation|LMHead", architectures))
        """Whether vLLM serves it for generation unless flags say otherwise."""
        self.wraps_text_model = "ConditionalGeneration" in architectures
        vocabulary = (config.get("text_config") or {}).get("vocab_size") or config.get("vocab_size")
        self.vocabulary = vocabulary if isinstance(vocabulary, int) else 0
        self._is_multimodal = "vision_config" in config or any(map(_TEXT_MODEL.match, tensors))
        found = _stored(config, tensors) if tensors else _configured(config)
        self._outer = {name.partition(".")[0] for name in found}
        self.matrices = {self._usual_name(name): matrix for name, matrix in found.items()}
        if self.model_type in _STACKED_BY_VLLM:
            self.matrices |= _stacks_of(self.matrices)
        if embeddings := self.matrices.get("model.embed_tokens"):
            self.matrices.setdefault("lm_head", embeddings)  # tied weights are stored once
            self.vocabulary = self.vocabulary or embeddings.outputs or 0

    def name_of(self, module: str) -> str:
        """The key in `matrices` for an adapter's module. Engines skip other spellings in silence."""
        return self.missing_prefix(module) + self._usual_name(module)

    def missing_prefix(self, module: str) -> str:
        """What a module's name lacks because the trainer loaded the model without a head, as an embedder."""
        if self._is_multimodal or module in self.matrices:
            return ""
        prefixes = ("model.",) if self.classifies else ("model.", "bert.", "roberta.")
        return next((prefix for prefix in prefixes if prefix + module in self.matrices), "")

    def _usual_name(self, module: str) -> str:
        if self.model_type == "nemotron_h":  # Transformers and the engines rename it while they load
            return re.sub(r"^backbone\.", "model.", module)
        if self._is_multimodal:
            return _TEXT_MODEL.sub("model.", module).replace("language_model.lm_head", "lm_head")
        outer, _, rest = module.partition(".")
        if outer in _OUTER_MODULES and self._outer.isdisjoint(_OUTER_MODULES):
            return rest  # the checkpoint was saved without its head
        return module


def _plain(outputs: int, inputs: int, *, experts: int = 1) -> Matrix:
    return Matrix(outputs=outputs, numbers=(outputs * inputs,), experts=experts)


def _stored(config: Mapping[str, Any], tensors: Mapping[str, Tensor]) -> dict[str, Matrix]:
    text = config.get("text_config") or config
    bits = sorted(_bit_widths(config.get("quantization_config") or text.get("quantization_config"))) or [4, 8]
    modules: dict[str, dict[str, Tensor]] = defaultdict(dict)
    found: dict[str, Matrix | None] = {}
    for name, tensor in tensors.items():
        if stacked := _STACKED.fullmatch(name):
            found[stacked[1]] = _stack(stacked[1], tensor, text.get("hidden_size"))
        else:
            module, _, part = name.replace(".weight.absmax", ".absmax").rpartition(".")
            modules[module][part] = tensor
    for module, parts in modules.items():
        is_transposed = config.get("model_type") == "gpt2" and ".c_" in module
        found[module] = _unpacked(parts, bits, is_transposed=is_transposed)
    return {module: matrix for module, matrix in found.items() if matrix}


def _unpacked(parts: Mapping[str, Tensor], bits: list[int], *, is_transposed: bool) -> Matrix | None:
    def packed(tensor: Tensor, outputs: int | None, widths: list[int]) -> Matrix:
        return Matrix(outputs=outputs, numbers=tuple(8 * tensor.size // width for width in widths))

    match parts:
        case {"weight": weight, "absmax": _}:  # bitsandbytes
            return packed(weight, None, [4])
        case {"qweight": weight, "scales": Tensor(shape=(_, outputs))}:  # GPTQ and AWQ
            return packed(weight, outputs, bits)
        case {"weight_packed": Tensor(shape=(outputs, _)) as weight}:  # compressed-tensors
            return packed(weight, outputs, bits)
        case {"weight": Tensor(dtype="U8", shape=(outputs, _)) as weight}:  # NVFP4 and MXFP4
            return packed(weight, outputs, [4])
        case {"weight": Tensor(shape=(rows, columns))}:
            return _plain(columns, rows) if is_transposed else _plain(rows, columns)
    return None


def _stack(name: str, tensor: Tensor, hidden_size: object) -> Matrix | None:
    """All experts of a layer in one tensor. Models differ in which side comes first."""
    match tensor.shape:
        case (experts, outputs, blocks, block_bytes):  # MXFP4
            return _plain(outputs, 2 * blocks * block_bytes, experts=experts)
        case (experts, rows, columns):
            hidden, inner = (rows, columns) if rows == hidden_size else (columns, rows)
            outputs, inputs = (hidden, inner) if name.endswith("down_proj") else (inner, hidden)
            return _plain(outputs, inputs, experts=experts)
    return None


def _stacks_of(matrices: Mapping[str, Matrix]) -> dict[str, Matrix]:
    """Join the experts of each layer as Transformers does while it loads them."""
    counts = Counter(found[1] for found in map(_EXPERT.fullmatch, matrices) if found)
    stacks = {}
    for layer, count in counts.items():
        down = matrices.get(f"{layer}.0.down_proj")
        up = matrices.get(f"{layer}.0.up_proj")
        if down and up:
            stacks[f"{layer}.down_proj"] = replace(down, experts=count)
            stacks[f"{layer}.gate_up_proj"] = Matrix(
                outputs=up.outputs and 2 * up.outputs,
                numbers=tuple(2 * each for each in up.numbers),
                experts=count,
            )
    return stacks


def _bit_widths(settings: object) -> set[int]:
    """The widths of weights that a quantisation's settings name, at any depth."""
    if not isinstance(settings, dict):
        return set()
    own = {int(settings[key]) for key in ("bits", "num_bits") if settings.get(key) in range(1, 9)}
    return own.union(*(_bit_widths(value) for key, value in settings.items() if "activations" not in key))


def _configured(config: Mapping[str, Any]) -> dict[str, Matrix]:
    keys = ("hidden_size", "intermediate_size", "num_attention_heads", "num_hidden_layers", "vocab_size")
    if config.get("model_type") not in _LIKE_LLAMA or not all(map(config.get, keys)):
        return {}
    hidden, inner, heads, layers, vocabulary = (config[key] for key in keys)
    head = config.get("head_dim") or hidden // heads
    shared = head * (config.get("num_key_value_heads") or heads)
    layer = {
        "self_attn.q_proj": _plain(heads * head, hidden),
        "self_attn.k_proj": _plain(shared, hidden),
        "self_attn.v_proj": _plain(shared, hidden),
        "self_attn.o_proj": _plain(hidden, heads * head),
        "mlp.gate_proj": _plain(inner, hidden),
        "mlp.up_proj": _plain(inner, hidden),
        "mlp.down_proj": _plain(hidden, inner),
    }
    matrices = {f"model.layers.{index}.{name}": layer[name] for index in range(layers) for name in layer}
    return matrices | {"model.embed_tokens": _plain(vocabulary, hidden)}
