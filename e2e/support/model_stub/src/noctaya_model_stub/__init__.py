"""A model server without a model. Tests control its timing and failures."""

from .device import Device
from .server import Stub
from .settings import Behaviour, Settings

__all__ = ["Behaviour", "Device", "Settings", "Stub"]
