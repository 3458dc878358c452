"""The images of this repository as files: `images.ensure("gateway")["gateway"].tar`."""

from . import images
from .engine import Engine
from .images import Built

__all__ = ["Built", "Engine", "images"]
