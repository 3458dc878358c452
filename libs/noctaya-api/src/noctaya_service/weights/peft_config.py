"""An adapter_config.json: which of its features an engine applies, and the form that it gets. Pure."""

import math
import re
from collections.abc import Collection, Mapping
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
_PLAIN_STARTS: Final = ("true", "false", "none", "gaussian", "eva", "orthogonal", "mica", "lora_ga")
"""Other ways to begin a training, such as PiSSA, also change the base."""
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


def check_config(document: Mapping[str, Any], engine: str) -> PeftConfig:
    """Read the settings of an adapter that the engine applies as it was trained. Raises AdapterFault."""
    if (kind := document.get("peft_type", "LORA")) != "LORA":
        raise unsupported(f"it has the type {kind}")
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
    if whole := sorted(set(config.modules_to_save or ()).difference(HEADS)):
        raise unsupported(f"it replaces {', '.join(whole[:3])} (modules_to_save)")
    if (start := str(document.get("init_lora_weights")).lower()) not in _PLAIN_STARTS:
        raise unsupported(f"it needs the base as {start} changed it (init_lora_weights)")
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
    if engine == SGLANG and served.get("use_rslora"):
        # SGLang always divides by the rank, where rsLoRA divides by its root.
        served |= {"use_rslora": False, "lora_alpha": served["lora_alpha"] * math.sqrt(served["r"])}
    return served


def _check_pattern(pattern: str) -> None:
    """The engine matches it between two steps of all requests, so it must be quick."""
    try:
        re.compile(pattern)
    except (re.error, OverflowError) as error:
        raise AdapterFault(
            Cause.DAMAGED, f"its pattern {pattern} is no regular expression: {error}"
        ) from None
    repeats_group = re.search(r"\)[*+{]", pattern)
    if repeats_group or len(re.findall(r"[*+{(?]", pattern)) > _MAX_REPETITIONS:
        raise AdapterFault(
            Cause.UNSUPPORTED, f"its pattern {pattern} could stall the engine; name the modules"
        )
