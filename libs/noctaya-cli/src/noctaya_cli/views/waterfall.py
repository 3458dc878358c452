"""Cold starts and wakes as pictures: a bar for each phase on one axis of time, as text or SVG. Pure."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from noctaya_api.v1alpha1.llmservice_status import ActivationOutcome, ActivationRecord
from noctaya_core.activation_timeline import PHASES, spans

from noctaya_cli.text.terminal import xml_text

MEANING: Final = {
    "demand": "the gateway told KEDA",
    "autoscaling": "any download had its node and ended, and KEDA wrote a replica",
    "scheduling": "a node was found, or an autoscaler began to add one",
    "node": "the new node took the Pod",
    "weights": "the weights were there",
    "image_pull": "the images were on the node",
    "start": "the engine's process started",
    "device_wait": "the device was free, or its model began to sleep",
    "other_sleep": "the other model had left the device",
    "load": "the engine loaded the model and passed its probe",
    "wake": "the engine was awake again, and had passed its check",
    "first_byte": "the first answer began",
}
"""What had happened at the end of each phase."""
LOCAL_MEANING: Final = {
    **MEANING,
    "demand": "the run saw the request",
    "scheduling": "there was room for it",
    "load": "the engine loaded the model",
}

LABELS: Final = {
    "image_pull": "image pull",
    "device_wait": "device wait",
    "other_sleep": "other sleep",
    "first_byte": "first byte",
}
"""The names of phases for people, where they differ."""
SWAP: Final = "swap"
"""Stands for the phases of a wake that has not ended; they are known only afterwards."""
LEFT, RIGHT, ROW, TOP = 110, 620, 26, 54
"""Of an SVG: where bars begin and end, the height of a row, the first one."""
COARSE: Final = "  the Pod's times are whole seconds: start, load and first byte may be off by one"
_NEXT: Final = {
    "": "demand",
    "demand": "autoscaling",
    "autoscaling": "scheduling",
    "scheduling": "on the node",
    "node": "on the node",
    "weights": "image pull",
    "image_pull": "start",
    "start": "load",
    "device_wait": "load",
    "other_sleep": "load",
    "load": "load",
}
"""What is going on after each phase; a node has weights to wait for, images to pull, containers to start."""
_LOCAL_NEXT: Final = {**_NEXT, "demand": "scheduling", "scheduling": "start"}
LETTERS: Final = {
    "demand": "d",
    "autoscaling": "a",
    "scheduling": "s",
    "node": "n",
    "weights": "w",
    "image_pull": "i",
    "start": "e",
    "device_wait": "q",
    "other_sleep": "z",
    "load": "l",
    "wake": "k",
    "first_byte": "b",
}
"""A former start is a line of these. A phase that is too short for a letter is drawn over by the next one."""
_WORDS: Final = {**LABELS, "start": "engine start"}
_ROOM: Final = 34
_NAMES: Final = 12
_EIGHTHS: Final = " ▏▎▍▌▋▊▉█"


@dataclass(frozen=True, kw_only=True)
class Bar:
    """One phase, in seconds since the request."""

    phase: str
    begin: float
    end: float
    going_on: bool = False
    """Whether it has not come to its end."""

    @property
    def seconds(self) -> float:
        """Its length."""
        return self.end - self.begin

    @property
    def label(self) -> str:
        """Its name for people."""
        return LABELS.get(self.phase, self.phase)


@dataclass(frozen=True, kw_only=True)
class Waterfall:
    """A cold start ready to be drawn."""

    headline: str
    """Such as `cold start of 2.50 s`."""
    age: str
    """The time since its request, such as `5m`."""
    service: str
    bars: tuple[Bar, ...]
    total: float
    """Seconds until the first byte, until ready, or until the last thing known."""
    ready: float | None
    """Seconds until ready; None when it never was."""
    activation_id: str = ""
    note: str = ""
    failed: bool = False
    called_off: bool = False
    coarse: bool = False
    """Whether some of its times are whole seconds."""
    remarks: tuple[str, ...] = ()
    """With standby: which model had the device, and why a wake became a full start."""

    @property
    def title(self) -> str:
        """Whose start it is, how long it took, and when."""
        return f"{self.service}: {self.summary}"

    @property
    def summary(self) -> str:
        """How long it took, and when. While it goes on, its length says when it began."""
        return self.headline if self.going_on else f"{self.headline}, {self.age} ago"

    @property
    def going_on(self) -> bool:
        """Whether it has neither succeeded nor failed yet."""
        return not self.finished and not self.failed and any(bar.going_on for bar in self.bars)

    @property
    def finished(self) -> bool:
        """Whether the replica was ready."""
        return self.ready is not None

    @property
    def answered(self) -> bool:
        """Whether the first byte is known."""
        return any(bar.phase == "first_byte" for bar in self.bars)

    @property
    def end(self) -> str:
        """What its total is the time until."""
        if self.answered:
            return "answered"
        return "ready" if self.finished else "given up" if self.failed else "so far"

    @property
    def longest(self) -> Bar | None:
        """The phase most of the time went into."""
        return max(self.bars, key=lambda bar: bar.seconds, default=None)


def waterfall_of(record: ActivationRecord, *, service: str, now: datetime, local: bool = False) -> Waterfall:
    """The picture of a record as it stands at `now`, on this machine if `local`."""
    begun = datetime.fromisoformat(record.requested)
    bars = tuple(
        Bar(phase=name, begin=_since(begun, start), end=_since(begun, end))
        for name, start, end in spans(record)
    )
    going_on = record.outcome is ActivationOutcome.IN_PROGRESS and record.ready is None
    ready = _since(begun, datetime.fromisoformat(record.ready)) if record.ready is not None else None
    if ready is not None:
        total = max(ready, max((bar.end for bar in bars), default=0.0))
    elif going_on or record.ended is not None:
        total = _since(begun, now if record.ended is None else datetime.fromisoformat(record.ended))
        known = max((bar.end for bar in bars), default=0.0)
        after = _next_phase(record, bars[-1].phase if bars else "", _LOCAL_NEXT if local else _NEXT)
        bars = (*bars, Bar(phase=after, begin=known, end=max(known, total), going_on=True))
    else:
        total = max((bar.end for bar in bars), default=0.0)
    return Waterfall(
        headline=_headline(record, total=total if ready is None else ready),
        age=age((now - begun).total_seconds()),
        service=service,
        bars=bars,
        total=total,
        ready=ready,
        activation_id=record.id or "",
        note=record.message or "",
        failed=record.outcome is ActivationOutcome.FAILED,
        called_off=bool(record.called_off),
        coarse=any(time is not None and "." not in time for time in (record.started, record.ready)),
        remarks=tuple(_standby_remarks(record)),
    )


def _next_phase(record: ActivationRecord, last: str, following: Mapping[str, str]) -> str:
    """What goes on after the phase `last`."""
    if record.scheduled is None and record.node_requested is not None:
        return "node"
    if record.device_requested is not None and record.started is None:
        return SWAP if record.resident else "device_wait"
    return SWAP if record.resident and not last else following.get(last, "load")


def _standby_remarks(record: ActivationRecord) -> Iterator[str]:
    if record.other_model:
        yield f"it took over the device from {record.other_model}"
    if record.start_reason:
        yield f"it had to start anew: {record.start_reason}"


def summary_parts(picture: Waterfall) -> list[str]:
    """Say in a few words how long a start took, and then each of its phases."""
    phases = [
        f"{bar.label} {bar.seconds:.2f}{' …' if bar.going_on and picture.going_on else ''}"
        for bar in picture.bars
    ]
    return [picture.headline + (":" if phases else ""), *phases[:1], *(f"→ {phase}" for phase in phases[1:])]


def draw_text(picture: Waterfall, *, width: int = 80, meanings: Mapping[str, str] = MEANING) -> Iterator[str]:
    """Lines of at most `width` columns (at least 36); only the activation's id is never cut."""
    room = max(10, width - _NAMES - 14)
    yield from _folded(picture.title, width=width)
    longest = picture.longest
    for bar in picture.bars:
        drawn = _bar(bar, total=picture.total, room=room)
        if bar.going_on:
            drawn = re.sub(r"\S", "░", drawn)
        share = f"{bar.seconds:8.2f} s"
        mark = " ←" if bar is longest and len(picture.bars) > 1 else ""
        yield f"  {bar.label:<{_NAMES}}{drawn:<{room}}{share}{mark}"
    if not picture.bars:
        yield "  nothing has happened"
    if picture.ready is not None:
        yield f"  {'ready':<{_NAMES}}{'':<{room}}{picture.ready:8.2f} s"
    if picture.ready is None or picture.answered:
        yield f"  {picture.end:<{_NAMES}}{'':<{room}}{picture.total:8.2f} s"
    if longest is not None and picture.finished and picture.total > 0:
        share = f"{round(100 * longest.seconds / picture.total)} % of {picture.total:.2f} s"
        meaning = meanings.get(longest.phase, longest.phase)
        yield from _folded(f"  most of it: {longest.label}, {share} ({meaning})", width=width)
    for remark in picture.remarks:
        yield from _folded(f"  {' '.join(remark.split())}", width=width)
    if picture.coarse:
        yield from _folded(COARSE, width=width)
    if picture.note and not picture.called_off:
        note = " ".join(picture.note.split())
        yield from _folded(f"  cause: {note}", width=width)
    if picture.activation_id:
        yield f"  activation: {picture.activation_id}"


def draw_svg(picture: Waterfall, formers: Sequence[Waterfall] = ()) -> str:
    """Draw a start, and the starts before it, as a stand-alone SVG file for light and dark pages."""
    rows = len(formers)
    row, left, right, top = ROW, LEFT, RIGHT, TOP
    height = top + row * (len(picture.bars) + rows) + 34 + (20 if rows else 0)
    scale = (right - left) / picture.total if picture.total > 0 else 0.0
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 720 {height}" role="img" '
        'font-family="system-ui, sans-serif" font-size="13">',
        "<style>text{fill:#24292f}.bar{fill:#0969da}.long{fill:#bc4c00}.axis{stroke:#8c959f}"
        "@media(prefers-color-scheme:dark){text{fill:#e6edf3}.bar{fill:#58a6ff}.long{fill:#f0883e}}</style>",
        f"<title>{xml_text(picture.title)}</title>",
        f'<text x="16" y="28" font-size="15" font-weight="600">{xml_text(picture.title)}</text>',
    ]
    for index, bar in enumerate(picture.bars):
        y = top + row * index
        kind = "long" if bar is picture.longest and len(picture.bars) > 1 else "bar"
        faint = ' opacity="0.5"' if bar.going_on else ""
        parts += [
            f'<text x="{left - 10}" y="{y + 13}" text-anchor="end">{xml_text(bar.label)}</text>',
            f'<rect class="{kind}" x="{left + bar.begin * scale:.1f}" y="{y}" rx="3" height="17"{faint} '
            f'width="{max(2.0, bar.seconds * scale):.1f}">'
            f"<title>{xml_text(MEANING.get(bar.phase, ''))}</title></rect>",
            f'<text x="{right + 90}" y="{y + 13}" text-anchor="end">{bar.seconds:.2f} s</text>',
        ]
    base = top + row * len(picture.bars)
    parts += [
        f'<line class="axis" x1="{left}" x2="{right}" y1="{base}" y2="{base}"/>',
        f'<text x="{left}" y="{base + 18}">0</text>',
        f'<text x="{right}" y="{base + 18}" text-anchor="end">{picture.total:.2f} s {picture.end}</text>',
        *_former_svg(formers, top=base + 44),
        "</svg>",
    ]
    return "\n".join(parts) + "\n"


def draw_former_text(formers: Sequence[Waterfall], *, width: int = 80) -> Iterator[str]:
    """Lines of at most `width` columns (at least 36)."""
    drawn = {bar.phase for picture in formers for bar in picture.bars}
    legend = ", ".join(f"{LETTERS[phase]} {_WORDS.get(phase, phase)}" for phase in PHASES if phase in drawn)
    head = f"Before that{f' ({legend})' if legend else ''}:"
    yield from textwrap.wrap(head, width=max(36, width), subsequent_indent="  ")
    longest = max(picture.total for picture in formers)
    room = max(10, width - _ROOM)
    for picture in formers:
        spent = _spent(picture)
        yield f"  {picture.age:>5} ago {spent:>11}  {_letters(picture, longest=longest, room=room)}".rstrip()


def _former_svg(formers: Sequence[Waterfall], *, top: int) -> Iterator[str]:
    """Rows of a picture that begin at `top`, each a bar of segments on a scale of their own."""
    longest = max((picture.total for picture in formers), default=0.0)
    scale = (RIGHT - LEFT) / longest if longest > 0 else 0.0
    for number, picture in enumerate(formers):
        y = top + ROW * number
        yield f'<text x="{LEFT - 10}" y="{y + 13}" text-anchor="end">{xml_text(picture.age)} ago</text>'
        for bar in picture.bars:
            kind = "long" if bar is picture.longest else "bar"
            yield (
                f'<rect class="{kind}" x="{LEFT + bar.begin * scale:.1f}" y="{y}" height="17" '
                f'width="{max(1.0, bar.seconds * scale - 1):.1f}">'
                f"<title>{xml_text(bar.label)} {bar.seconds:.2f} s</title></rect>"
            )
        spent = _spent(picture)
        yield f'<text x="{RIGHT + 90}" y="{y + 13}" text-anchor="end">{spent}</text>'


def _spent(picture: Waterfall) -> str:
    if picture.finished:
        return f"{picture.total:.2f} s"
    return "called off" if picture.called_off else "failed"


def _letters(picture: Waterfall, *, longest: float, room: int) -> str:
    if longest <= 0:
        return ""
    cells = [" "] * room
    for bar in picture.bars:
        begin = min(room - 1, int(bar.begin / longest * room))
        end = max(begin + 1, min(room, round(bar.end / longest * room)))
        cells[begin:end] = LETTERS.get(bar.phase, "?") * (end - begin)
    return "".join(cells)


def _folded(text: str, *, width: int) -> list[str]:
    return textwrap.wrap(
        text, width=max(36, width), subsequent_indent="    ", break_long_words=False, break_on_hyphens=False
    )


def _bar(bar: Bar, *, total: float, room: int) -> str:
    if total <= 0:
        return ""
    begin = min(room - 1, int(bar.begin / total * room))
    eighths = max(1, round(bar.seconds / total * room * 8))
    full, rest = divmod(eighths, 8)
    drawn = "█" * full + (_EIGHTHS[rest] if rest else "")
    return " " * begin + drawn[: room - begin]


def _headline(record: ActivationRecord, *, total: float) -> str:
    kind = ("full start from standby" if record.started else "wake") if record.resident else "cold start"
    match record.outcome:
        case ActivationOutcome.SUCCEEDED:
            return f"{kind} of {total:.2f} s"
        case ActivationOutcome.FAILED:
            return f"{kind} that {'was called off' if record.called_off else 'failed'}"
    return f"{kind} going on for {total:.2f} s"


def _since(begun: datetime, moment: datetime) -> float:
    return max(0.0, (moment - begun).total_seconds())


def age(seconds: float) -> str:
    """A length of time as kubectl writes ages: `42s`, `5m`, `3h`, `2d`."""
    whole = max(0, int(seconds))
    for limit, unit, size in ((120, "s", 1), (7200, "m", 60), (172800, "h", 3600)):
        if whole < limit:
            return f"{whole // size}{unit}"
    return f"{whole // 86400}d"
