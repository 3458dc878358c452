"""A stand-in for the places models come from, with faults as data: in a test's event loop or as a process."""

from noctaya_model_hub.content import Content, Pattern, sha256
from noctaya_model_hub.faults import Effect, Faults, Match, too_many
from noctaya_model_hub.repository import Hub, S3Habits
from noctaya_model_hub.serving import Served, running_hub

__all__ = [
    "Content",
    "Effect",
    "Faults",
    "Hub",
    "Match",
    "Pattern",
    "S3Habits",
    "Served",
    "running_hub",
    "sha256",
    "too_many",
]
