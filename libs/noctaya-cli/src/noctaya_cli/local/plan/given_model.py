"""A model of the command line or the models file, as the planning takes it."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from noctaya_api.v1alpha1 import InferenceRuntime, LLMService


@dataclass(frozen=True, slots=True, kw_only=True)
class GivenModel:
    """A model without manifests, as objects for the ordinary planning."""

    label: str
    """Its URI or path."""
    service: LLMService
    runtime: InferenceRuntime
    volumes: Mapping[str, Path]
    aliases: tuple[str, ...]
    """Its names on its hub."""
    cards: frozenset[str]
    """The ids of the accelerators that suit it; empty for all."""
    summary: tuple[str, ...]
    """Notes on what was chosen for it, and warnings."""
    device_names: tuple[tuple[str, str], ...] = ()
    """Each accelerator's id with the engine's own name for it, where no vendor's variable reaches it."""
    revision: str = ""
    """The version of its weights at their source; empty for a path."""
    host_memory: int = 0
    """The estimated bytes that it takes of the host."""
    preload: bool = False
    has_own_key: bool = False
    """Whether the user gives its engine an API key."""
    inherited: frozenset[str] = frozenset()
    """The variables of the run's environment that would make its engine contradict the run."""
    no_standby: str = ""
    """Why standby does not apply to it."""
