"""Judges whether as much of a model is on its accelerators as was planned. Pure."""

from typing import Final

from noctaya_core.engine.cpu_only import accelerator_line, offloaded_layers
from noctaya_core.engine.families import FAMILIES

from noctaya_cli.check.report import Verdict, failed, not_checked, passed
from noctaya_cli.check.site import RunningEngine
from noctaya_cli.check.standby.sizes import LARGE_SHARE
from noctaya_cli.text.sizes import size_text

_LEAST_OF_WEIGHTS: Final = 0.5
_LEAST_OF_SIZE: Final = 0.05
"""A size may be generous, and that of a small model is mostly reserve."""
_REMEDY: Final = (
    "End other programs on the card, or shorten the context. "
    "If a part should run on the CPU, say so in the engine's arguments, as with `--n-gpu-layers`."
)


def judge_placement(engine: RunningEngine, log: str) -> Verdict:
    """Judge an engine whose log doesn't say that it has fallen back to the CPU altogether."""
    layers, total = offloaded_layers(log)
    if engine.should_use_accelerator and layers < (least := _least_layers(engine, total)):
        text = f"only {layers} of {total} layers are on the accelerator, and at least {least} were planned"
        return failed(text, _REMEDY)
    if not engine.shares_host_memory and (short := judge_shortfall(engine)):
        return short
    if line := accelerator_line(log):
        share = f"{layers} of {total} layers" if total else "the model"
        return passed(f"the engine said: {line}").published(f"the log shows {share} on the accelerator")
    if not engine.should_use_accelerator:
        return not_checked("the model was planned for the CPU")
    # A process that has only opened the card is listed too.
    expected = _weights_on_device(engine) or engine.planned_bytes
    if expected and engine.device_bytes >= (1 - LARGE_SHARE) * expected:
        return passed(f"the vendor's tool lists {size_text(engine.device_bytes)} of the engine on the card")
    return not_checked(
        "neither a vendor's tool nor the engine's log says where the weights are; "
        "llama-server logs that with `--verbosity 4`, at which old builds also log prompts"
    )


def judge_shortfall(engine: RunningEngine) -> Verdict | None:
    """Judge an engine that has too little of its cards' memory to hold the weights; None for any other."""
    least = max(_LEAST_OF_WEIGHTS * _weights_on_device(engine), _LEAST_OF_SIZE * engine.planned_bytes)
    if not (engine.should_use_accelerator and 0 < engine.device_bytes < least):
        return None
    text = f"only {size_text(engine.device_bytes)} of the planned {size_text(engine.planned_bytes)}"
    if engine.shares_host_memory:
        return not_checked(f"{text} are listed, but a tool may miss what an integrated GPU takes")
    if any(family.settings(engine.line).has_unknown_room for family in FAMILIES.values()):
        return not_checked(f"{text} are on the card, but the engine's settings shrink or move the weights")
    return failed(f"{text} are on the card", _REMEDY)


def _weights_on_device(engine: RunningEngine) -> int:
    """Return the least bytes of weights that the plan puts on the accelerators; 0 without a plan."""
    plan = engine.description
    in_ram = (1 + LARGE_SHARE) * (plan.memory - plan.device_memory)
    return max(0, int(plan.size - in_ram)) if plan.device_memory else 0


def _least_layers(engine: RunningEngine, total: int) -> int:
    for family in FAMILIES.values():
        if stated := family.settings(engine.line).gpu_layers:
            return min(stated, total)
    plan = engine.description
    return total * _weights_on_device(engine) // plan.size if plan.size and plan.device_memory else total
