"""What vLLM would leave out of an adapter, by its version and flags. Mostly it would still answer."""

from typing import Final

from noctaya_api.messages.adapters import Need
from noctaya_api.v1alpha1.inference_runtime import Family

from noctaya_core.engine._shell import UNKNOWN
from noctaya_core.engine.settings import CommandLine, Option

_TARGETS: Final = Option("--lora-target-modules")
_EMBEDDINGS: Final = Option("--enable-lora-embedding-modules")
_LABELS: Final = Option("--max-lora-cls-labels")
_OVERRIDES: Final = Option("--hf-overrides", "--hf-overrides.architectures")
_TASK: Final = Option("--runner", "--convert", "--task")
_POOLING_TASKS: Final = frozenset(("pooling", "embed", "embedding", "classify", "score", "reward"))


def unmet_needs(family: Family, line: CommandLine, version: tuple[int, ...]) -> dict[str, str]:
    """Return the refusal for each need that an engine doesn't meet. An unknown version counts as new."""
    if family is not Family.VLLM:
        return {}
    unmet = _skipped_modules(line, version)
    overrides = line.value(_OVERRIDES)
    if _POOLING_TASKS.isdisjoint(line.values(_TASK)) and "Classification" not in overrides:
        unmet[Need.POOLING] = (
            "it was trained for embeddings or classification, but this model generates text; "
            "serve its base for that task"
        )
    if not line.has(_LABELS):
        unmet[Need.MORE_LABELS] = "it has more labels than the model; give the engine --max-lora-cls-labels"
    if () < version < (0, 32):
        unmet[Need.SEVERAL_SCALES] = "its rank_pattern or alpha_pattern needs vLLM 0.32 or newer"
    if () < version < (0, 33) and "ForCausalLM" not in overrides:
        unmet[Need.TEXT_NAMES] = "it was trained on the model's text part, which needs vLLM 0.33 or newer"
    if () < version < (0, 36):  # 0.33 skips it, and later versions name the cause only in their log
        unmet[Need.POOLER] = "it changes pooler.dense, which vLLM can't apply; train it without that module"
    return unmet


def _skipped_modules(line: CommandLine, version: tuple[int, ...]) -> dict[str, str]:
    targets = line.values(_TARGETS)
    if targets and not any(UNKNOWN in target for target in targets):
        skipped = set(map(Need.of_module, Need)) - set(map(Need.of_module, targets))
        remedy = "add that to the engine's --lora-target-modules"
    elif line.is_on(_EMBEDDINGS) or () < version < (0, 35):
        return {}
    else:
        skipped = {Need.EMBEDDINGS, Need.LM_HEAD}
        remedy = "give the engine --enable-lora-embedding-modules"
    return {need: f"it changes {need}; {remedy}" for need in Need if need in skipped}
