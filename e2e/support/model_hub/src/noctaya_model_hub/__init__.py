"""A test server for model downloads, with injectable faults."""

from .content import Content, Pattern, sha256
from .faults import Effect, Match, too_many
from .repository import Hub
from .serving import Served, running_hub

__all__ = ["Content", "Effect", "Hub", "Match", "Pattern", "Served", "running_hub", "sha256", "too_many"]
