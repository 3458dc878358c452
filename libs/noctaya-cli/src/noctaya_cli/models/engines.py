"""The engines' programs, and the names by which users choose one."""

import platform
from collections.abc import Sequence
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.engine.description import Device, Format
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.settings import CommandLine

PROGRAMS: Final = {family: traits.command[0] for family, traits in FAMILIES.items() if traits.command}
GGUF_FAMILIES: Final = tuple(family for family in PROGRAMS if Format.GGUF in FAMILIES[family].ranks)
ENGINE_NAMES: Final = {
    name: family
    for family, program in PROGRAMS.items()
    for name in (FAMILIES[family].title.lower(), family.value, program)
    if name
}


def install_command(family: Family, cards: Sequence[Device]) -> str:
    """Return the command of an engine's makers for this system, or the address of their instructions."""
    hints = FAMILIES[family].install_hints
    keys = (f"{platform.system()} {platform.machine()}", *(each.vendor for each in cards[:1]))
    return next((hints[key] for key in keys if key in hints), FAMILIES[family].install_hint)


def keeps_weights_in_ram(line: CommandLine) -> bool:
    """Tell whether an engine is asked to put no layer on an accelerator. A runtime need not name a family."""
    return any(traits.settings(line).gpu_layers == 0 for traits in FAMILIES.values())
