"""How much a service has to watch."""

from enum import Enum, auto


class Use(Enum):
    """Whether a service may rest."""

    IN_USE = auto()
    """It has or wants a replica, or has an override to follow."""
    UNSETTLED = auto()
    """It is not in use, but the gateway still counts requests, or a file still waits for the disk."""
    UNUSED = auto()
