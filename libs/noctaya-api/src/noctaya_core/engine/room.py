"""The requests at once that an engine's command line states, for engines that a gateway can't ask."""

from typing import Final

from noctaya_api import names
from noctaya_api.v1alpha1.inference_runtime import Family

from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.settings import CommandLine

_LARGEST_ROOM: Final = 100_000
"""A gateway refuses a larger number."""


def stated_room(family: Family, line: CommandLine) -> int:
    """Return the room of one replica; 0 if the command line states none that a gateway takes."""
    room = FAMILIES[family].stated_room(line)
    return room if 0 < room <= _LARGEST_ROOM else 0


def room_environment(family: Family, line: CommandLine) -> dict[str, str]:
    """Return the gateway's variable with the room of one replica; empty if the command line states none."""
    room = stated_room(family, line)
    return {names.ENV_ENGINE_ROOM: str(room)} if room else {}
