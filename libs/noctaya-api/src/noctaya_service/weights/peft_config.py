"""An adapter_config.json: which of its features an engine applies, and the form that it gets. Pure."""

import json
import math
import re
from collections.abc import Collection, Iterator, Mapping
from typing import Annotated, Any, Final

from noctaya_api.messages.adapters import Cause
from pydantic import BaseModel, ConfigDict, Field, ValidationError

from noctaya_service.weights.adapter_check import AdapterFault, unsupported
from noctaya_service.weights.adapter_files import CONFIG

SGLANG: Final = "sglang"
HEADS: Final = ("classifier", "score")
"""The only whole modules that vLLM takes from an adapter."""
_FEATURES: Final = {
    "use_dora": "DoRA",
    "lora_bias": "biases",
    "trainable_token_indices": "trained tokens",
    "alora_invocation_tokens": "activation by tokens",
    "layer_replication": "repeated layers",
    "use_bdlora": "block-diagonal matrices",
    "use_qalora": "QA-LoRA",
    "arrow_config": "routing among adapters",
}
_IGNORED_BY_SGLANG: Final = {
    "rank_pattern": "several ranks",
    "alpha_pattern": "several scales",
    "modules_to_save": "whole modules",
}
_PLAIN_STARTS: Final = ("true", "false", "none", "gaussian", "eva", "orthogonal", "mica")
"""Other ways to begin a training, such as PiSSA and LoRA-GA, also change the base."""
_MAX_REPETITIONS: Final = 3

_Rank = Annotated[int, Field(gt=0, le=2**16)]
_Pattern = Annotated[str, Field(max_length=256)]


class PeftConfig(BaseModel):
    """The settings that engines compute with."""

    model_config = ConfigDict(strict=True, frozen=True, allow_inf_nan=False)

    r: _Rank
    lora_alpha: float = Field(gt=0)
    use_rslora: bool | None = None
    rank_pattern: dict[_Pattern, _Rank] | None = None
    alpha_pattern: dict[_Pattern, float] | None = None
    modules_to_save: list[str] | None = None

    @property
    def ranks(self) -> set[int]:
        """Those that a module may have."""
        return {self.r, *(self.rank_pattern or {}).values()}

    def has_several_scales(self, modules: Collection[str]) -> bool:
        """Whether the patterns give one of these modules another scale than `r` and `lora_alpha` do."""
        power = 0.5 if self.use_rslora else 1
        ranks = _values_for(modules, self.rank_pattern or {}, self.r)
        alphas = _values_for(modules, self.alpha_pattern or {}, self.lora_alpha)
        scales = (alpha / rank**power for alpha, rank in zip(alphas, ranks, strict=True))
        return not all(math.isclose(scale, self.lora_alpha / self.r**power) for scale in scales)


def _values_for(modules: Collection[str], patterns: Mapping[str, float], usual: float) -> Iterator[float]:
    """For each module, the value of the first pattern that matches the end of its name."""
    endings = {_ending(pattern): value for pattern, value in patterns.items()}
    for module in modules:
        yield next((value for ending, value in endings.items() if ending.search(module)), usual)


def _ending(pattern: str) -> re.Pattern[str]:
    return re.compile(rf"(?:^|\.)(?:{pattern})$")


def check_config(document: Mapping[str, Any], engine: str) -> PeftConfig:
    """Read the settings of an adapter that the engine applies as it was trained. Raises AdapterFault."""
    if (kind := document.get("peft_type", "LORA")) != "LORA":
        if not isinstance(kind, str) or kind.strip().upper() in {"", "LORA"}:
            message = f'its {CONFIG} has the peft_type {json.dumps(kind)}; write "LORA"'
            raise AdapterFault(Cause.DAMAGED, message)
        raise unsupported(f"it has the type {kind} (peft_type)")
    try:
        config = PeftConfig.model_validate(document)
    except ValidationError as error:
        first = error.errors()[0]
        raise AdapterFault(
            Cause.DAMAGED, f"its {CONFIG} has no valid {first['loc'][0]}: {first['msg']}"
        ) from None
    features = _FEATURES | _IGNORED_BY_SGLANG if engine == SGLANG else _FEATURES
    for key, feature in features.items():
        if document.get(key):
            raise unsupported(f"it uses {feature} ({key})")
    if document.get("bias", "none") != "none":
        raise unsupported("it has trained biases (bias)")
    if (start := str(document.get("init_lora_weights")).lower()) not in _PLAIN_STARTS:
        raise AdapterFault(
            Cause.UNSUPPORTED,
            f"it needs the base as {start} changed it (init_lora_weights); "
            "save it with PEFT's path_initial_model_for_weight_conversion, or merge it into that base",
        )
    for pattern in (*(config.rank_pattern or ()), *(config.alpha_pattern or ())):
        _check_pattern(pattern)
    return config


def served_config(
    document: Mapping[str, Any], *, engine: str, base_name: str, targets: Collection[str]
) -> dict[str, Any]:
    """The settings of a checked adapter as the engine must find them."""
    # PEFT writes the targets in a random order, and Unsloth as a regular expression, which SGLang refuses.
    served = {**document, "peft_type": "LORA", "target_modules": sorted(targets)}
    served["base_model_name_or_path"] = base_name
    if whole := served.get("modules_to_save"):
        # PEFT also lists modules that the model lacks, such as pre_classifier, and vLLM refuses their names.
        served["modules_to_save"] = [module for module in whole if module in HEADS] or None
    if engine == SGLANG and served.get("use_rslora"):
        # SGLang always divides by the rank, where rsLoRA divides by its root.
        served |= {"use_rslora": False, "lora_alpha": served["lora_alpha"] * math.sqrt(served["r"])}
    return served


def _check_pattern(pattern: str) -> None:
    """The engine matches it between two steps of all requests, so it must be quick."""
    try:
        re.compile(pattern)
        _ending(pattern)
    except (re.error, OverflowError) as error:
        raise AdapterFault(
            Cause.DAMAGED, f"its pattern {pattern} is no regular expression: {error}"
        ) from None
    repeats_group = re.search(r"\)[*+{]", pattern)
    if repeats_group or len(re.findall(r"[*+{(?]", pattern)) > _MAX_REPETITIONS:
        raise AdapterFault(
            Cause.UNSUPPORTED, f"its pattern {pattern} could stall the engine; name the modules"
        )
