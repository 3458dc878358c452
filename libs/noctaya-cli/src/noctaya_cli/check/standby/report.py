"""What a check has measured, what of it is a failure, and how both are shown. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import StrEnum
from statistics import median
from typing import Any, Final

from noctaya_api.gateway_activations import ListedSwap

from noctaya_cli.check.standby.sizes import Comparison, advice, comparison_json, draw_comparisons
from noctaya_cli.text.sizes import MIB, size_text
from noctaya_cli.text.table import draw_table
from noctaya_cli.text.terminal import folded

CPU: Final = "cpu"
"""The device of an engine without an accelerator."""
LEAST_FREED: Final = 128 * MIB
"""A smaller difference in used memory is noise, not a model's weights and KV cache."""
HEADER: Final = ("STEP", "MODEL", "WAIT", "OTHER SLEEP", "WAKE OR START", "FIRST TOKEN", "MEMORY", "ANSWER")


class Kind(StrEnum):
    """How a model came to answer."""

    FULL_START = "full start"
    WAKE = "wake"
    AWAKE = "already awake"


@dataclass(frozen=True, kw_only=True)
class Step:
    """One request to the model that was not asked last."""

    model: str
    swap: int
    """The number of the swap; 0 for a model's first request."""
    kind: Kind
    phases: ListedSwap | None
    first_token: float
    answer: str
    agrees: bool | None
    """With the model's first answers; None for those, and if they differ from each other."""
    memory: int | None
    """Bytes used on the device afterwards."""


@dataclass(kw_only=True)
class Report:
    """Filled while the check goes on, so that one that ends early still shows what it saw."""

    models: tuple[str, str]
    device: str = ""
    steps: list[Step] = field(default_factory=list)
    standby_memory: int | None = None
    """Bytes used on the device with both models on standby."""
    sizes: list[Comparison] = field(default_factory=list)
    """Empty unless the models are of a run that shares devices by size."""
    errors: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    def awake_memory(self, model: str) -> int | None:
        """Bytes used on the device when this model was last awake, and the other on standby."""
        readings = [each.memory for each in self.steps if each.model == model and each.memory is not None]
        return readings[-1] if readings else None

    @property
    def has_memory(self) -> bool:
        """Whether the device's memory can be read."""
        return any(step.memory is not None for step in self.steps)


def problems(report: Report) -> Iterator[str]:
    """Everything that has failed."""
    for step in report.steps:
        if step.swap and step.kind is Kind.FULL_START:
            reason = (step.phases.reason if step.phases else "") or "it was no longer resident"
            yield f"swap {step.swap}: the wake of {step.model} became a full start: {reason}"
        if step.swap and step.kind is Kind.AWAKE:
            yield f"swap {step.swap}: {step.model} was already awake; do other clients use it?"
        if step.agrees is False:
            first = next(each.answer for each in report.steps if each.model == step.model)
            yield f"swap {step.swap}: {step.model} answered {step.answer!r}, but at first {first!r}"
    for model in report.models:
        awake, standby = report.awake_memory(model), report.standby_memory
        if awake is not None and standby is not None and awake - standby < LEAST_FREED:
            used = f"{size_text(awake)} with {model} awake, then {size_text(standby)}"
            yield f"standby freed no device memory: {used}"
    yield from report.errors


def draw_report(report: Report, *, width: int | None) -> Iterator[str]:
    """The table of steps, the summary and the verdict."""
    if report.steps:
        spare = ("MEMORY",) if not report.has_memory else ()
        rows = [_row(step) for step in report.steps]
        kept = [at for at, title in enumerate(HEADER) if title not in spare]
        yield from draw_table(
            [HEADER[at] for at in kept], [[row[at] for at in kept] for row in rows], width=None
        )
        yield ""
        yield from folded(_times_text(report), width=width, first="Times   ", rest=" " * 8)
        yield from folded(_memory_text(report), width=width, first="Memory  ", rest=" " * 8)
    if report.sizes:
        yield from ("", *draw_comparisons(report.sizes), "")
    for note in (*report.notes, *advice(report.sizes)):
        yield from folded(note, width=width, first="Note    ", rest=" " * 8)
    found = list(problems(report))
    for problem in found:
        yield from folded(f"✖ {problem}", width=width, first="", rest="  ")
    if not found:
        swaps = [step for step in report.steps if step.swap]
        agreed = sum(step.agrees is True for step in swaps)
        yield f"✔ swaps without a full start: {len(swaps)}; answers that agree with the first ones: {agreed}"


def json_of(report: Report) -> dict[str, Any]:
    """The same for programs: seconds and bytes."""
    found = list(problems(report))
    return {
        "passed": not found,
        "device": report.device or None,
        "steps": [
            {
                "model": step.model,
                "swap": step.swap or None,
                "kind": str(step.kind),
                "phases": step.phases and step.phases.model_dump(by_alias=True),
                "firstTokenSeconds": round(step.first_token, 3),
                "answer": step.answer,
                "agrees": step.agrees,
                "memoryBytes": step.memory,
            }
            for step in report.steps
        ],
        "memoryBytes": {
            "awake": {model: report.awake_memory(model) for model in report.models},
            "standby": report.standby_memory,
        },
        "sizes": [comparison_json(each) for each in report.sizes],
        "problems": found,
        "notes": [
            *report.notes,
            *advice(report.sizes),
            *([] if report.has_memory or not report.steps else [_memory_text(report)]),
        ],
    }


def _row(step: Step) -> tuple[str, ...]:
    swap = step.phases
    phases = (swap.device_wait_seconds, swap.other_sleep_seconds, swap.wake_seconds) if swap else (None,) * 3
    remark = "" if step.kind is Kind.WAKE else f" ({step.kind})"
    verdict = {True: "agrees", False: "DIFFERS", None: "unclear" if step.swap else "reference"}[step.agrees]
    return (
        f"swap {step.swap}{remark}" if step.swap else str(step.kind),
        step.model,
        *("-" if seconds is None else f"{seconds:.2f} s" for seconds in (*phases, step.first_token)),
        "-" if step.memory is None else size_text(step.memory),
        verdict,
    )


def _times_text(report: Report) -> str:
    """The medians until the first token."""
    groups = {
        "a swap": [each.first_token for each in report.steps if each.swap and each.kind is Kind.WAKE],
        "a full start": [each.first_token for each in report.steps if each.kind is Kind.FULL_START],
    }
    parts = [f"{median(times):.2f} s after {what}" for what, times in groups.items() if times]
    return f"median to the first token: {', '.join(parts)}" if parts else "no swap or start was timed"


def _memory_text(report: Report) -> str:
    if report.device == CPU:
        return (
            "not read: the engines run on CPUs, where standby frees no memory. "
            "This check says nothing about accelerators."
        )
    if not report.has_memory:
        return (
            f"not read: the supervisor can't read the memory of the device {report.device or '(unknown)'}. "
            "Watch it with the vendor's own tool."
        )
    readings = [(f"with {model} awake", report.awake_memory(model)) for model in report.models]
    readings.append(("with both on standby", report.standby_memory))
    parts = (f"{'not read' if used is None else size_text(used)} {when}" for when, used in readings)
    return f"used on {report.device}: {', '.join(parts)}"
