"""A machine with chosen programs."""

from ..given.conftest import host

__all__ = ["host"]
