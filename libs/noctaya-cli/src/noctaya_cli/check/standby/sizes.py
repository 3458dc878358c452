"""A model's estimated memory beside what its run has measured. Pure."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final

from noctaya_cli.local.directory.runs import RunState
from noctaya_cli.local.memory.experience import MARGIN
from noctaya_cli.text.sizes import MIB, size_text
from noctaya_cli.text.table import draw_table

LARGE_SHARE: Final = 0.2
LARGE_BYTES: Final = 256 * MIB
"""A difference is large when it is beyond both this and that share of the estimate."""
HEADER: Final = ("MODEL", "MEMORY", "ESTIMATED", "MEASURED", "DIFFERENCE")


class Part(StrEnum):
    """Where and when a model takes memory."""

    AWAKE = "device, awake"
    STANDBY = "device, on standby"
    HOST = "host"


@dataclass(frozen=True, kw_only=True)
class Comparison:
    """One part of one model's memory, in bytes."""

    model: str
    part: Part
    estimated: int
    measured: int | None
    is_read: bool
    """Whether the run has measured the model at all, if not this part."""

    @property
    def differs_much(self) -> bool:
        """Whether the estimate would mislead a plan."""
        limit = max(LARGE_BYTES, LARGE_SHARE * self.estimated)
        return self.measured is not None and abs(self.measured - self.estimated) > limit


def comparisons(state: RunState, model: str) -> Iterator[Comparison]:
    """The parts of a model that have an estimate; none in a run with whole devices."""
    service = next((each for each in state.services if each.name == model), None)
    if service is None or (planned := service.planned_size) is None or not state.memory:
        return
    measured = service.measured_size
    for part, name in ((Part.AWAKE, "device"), (Part.STANDBY, "remains"), (Part.HOST, "host")):
        if estimated := getattr(planned, name):
            yield Comparison(
                model=model,
                part=part,
                estimated=estimated,
                measured=getattr(measured, name, 0) or None,
                is_read=measured is not None,
            )


def has_measurement(found: Sequence[Comparison]) -> bool:
    """Whether the run has read the memory of any of these."""
    return any(each.is_read for each in found)


def has_remains(found: Sequence[Comparison]) -> bool:
    """Whether each model that was measured awake was also measured on standby."""
    awake = {each.model for each in found if each.part is Part.AWAKE and each.measured}
    return all(each.measured for each in found if each.part is Part.STANDBY and each.model in awake)


def draw_comparisons(found: Sequence[Comparison]) -> Iterator[str]:
    """A table with a row for each."""
    rows = [
        (each.model, each.part, size_text(each.estimated), "not measured", "-")
        if each.measured is None
        else (
            each.model,
            each.part,
            size_text(each.estimated),
            size_text(each.measured),
            f"{round(100 * each.measured / each.estimated) - 100:+d} %",
        )
        for each in found
    ]
    return draw_table(HEADER, rows, width=None, right=HEADER[2:])


def comparison_json(each: Comparison) -> dict[str, Any]:
    """The same for programs."""
    return {
        "model": each.model,
        "part": each.part.name.lower(),
        "estimatedBytes": each.estimated,
        "measuredBytes": each.measured,
        "differsMuch": each.differs_much,
    }


def advice(found: Sequence[Comparison]) -> Iterator[str]:
    """What to do about each large difference."""
    on_devices = {each.model for each in found if each.part is Part.AWAKE}
    for each in found:
        if each.measured is None or not each.differs_much:
            continue
        is_more = each.measured > each.estimated
        where = {Part.AWAKE: "on the device", Part.STANDBY: "on standby", Part.HOST: "of the host's memory"}
        difference = f"{size_text(abs(each.measured - each.estimated))} {'more' if is_more else 'less'}"
        said = f"{each.model} takes {difference} {where[each.part]} than estimated."
        field = "memory" if each.part is Part.HOST and each.model in on_devices else "fraction.memory"
        setting = (
            f"in a manifest, set resources.{field} to {math.ceil(each.measured * (1 + MARGIN) / MIB)}Mi."
        )
        if each.part is Part.STANDBY:
            yield f"{said} Runs on this machine count the measured size from now on."
        elif is_more:
            yield f"{said} Runs on this machine count the larger size from now on; {setting}"
        elif each.part is Part.HOST:
            yield f"{said} Keep the estimate unless that holds under load."
        else:
            yield f"{said} To let more fit beside it {setting}"
