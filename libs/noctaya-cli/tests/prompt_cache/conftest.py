"""A machine with chosen programs, and a hub."""

from ..given.conftest import host, hub

__all__ = ["host", "hub"]
