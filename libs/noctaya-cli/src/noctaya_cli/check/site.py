"""What a check can see of the hardware: `Machine` implements it for a run, and `Nodes` for a cluster."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, Protocol

from noctaya_api.messages.model_description import ModelDescription
from noctaya_core.engine.settings import CommandLine

from noctaya_cli.check.report import Verdict
from noctaya_cli.models.engines import keeps_weights_in_ram

INTERVAL: Final = 0.25


@dataclass(frozen=True, kw_only=True)
class RunningEngine:
    """A running engine."""

    command: Sequence[str] = ()
    variables: Mapping[str, str] = field(default_factory=dict, repr=False)
    pod: str = ""
    """Empty on one machine."""
    has_accelerator: bool = False
    """Whether it was given one."""
    concurrency: int = 0
    """Requests that it gets at once; 0 if that is left to the engine."""
    device_bytes: int = 0
    """What the vendor's tool lists for its processes; 0 if that is unknown."""
    planned_bytes: int = 0
    """What the plan gives it on its accelerators; 0 if that is unknown."""
    shares_host_memory: bool = False
    description: ModelDescription = field(default_factory=ModelDescription)

    @property
    def line(self) -> CommandLine:
        """Its arguments and variables."""
        return CommandLine(self.command, self.variables)

    @property
    def should_use_accelerator(self) -> bool:
        """Whether any weights were planned for an accelerator."""
        return self.has_accelerator and not keeps_weights_in_ram(self.line)


class Site(Protocol):
    """The hardware of one model. Methods raise ClusterError for what they may not read."""

    def rent_warning(self) -> str:
        """Say what a start may rent; empty if nothing."""

    def before_start(self) -> None:
        """Note how things are while the model sleeps."""

    def describe(self) -> None:
        """Add the planned engine and its flags to the report, which needs them most if no start works."""

    def engine(self) -> RunningEngine:
        """Look at the running engine, and add its versions and cards to the report."""

    def memory(self) -> Verdict:
        """Compare the engine's memory with the plan."""

    def freed(self) -> Verdict:
        """Judge whether the stopped engine's memory is free."""

    def node(self) -> Verdict | None:
        """Wait for the stopped engine's node to go; None where there are no nodes."""


def wait_until(is_done: Callable[[], object], seconds: float, *, interval: float = INTERVAL) -> bool:
    """Look at least once, and return whether the condition came true in time."""
    deadline = time.monotonic() + seconds
    while not is_done():
        if (left := deadline - time.monotonic()) <= 0:
            return False
        time.sleep(min(interval, left))
    return True
