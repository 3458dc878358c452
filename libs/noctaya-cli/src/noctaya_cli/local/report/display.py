"""How a run is shown: a live picture on a terminal, plain lines with times everywhere else."""

import asyncio
import signal
import time
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import TextIO

from noctaya_api.v1alpha1.llmservice_status import ActivationRecord
from rich.console import Console, ConsoleOptions, Group, RenderableType, RenderResult
from rich.live import Live
from rich.text import Text

from noctaya_cli.local.journal.changes import Changes
from noctaya_cli.local.journal.events import RUN, Event, EventKind
from noctaya_cli.local.journal.timeline import Activation, TimelineRecorder
from noctaya_cli.local.report.sentences import describe_in_lines, progress_parts
from noctaya_cli.local.report.status import ServiceStatus, record_of
from noctaya_cli.local.weights.downloads import DownloadProgress
from noctaya_cli.text.terminal import plain
from noctaya_cli.views.memory import DeviceMemory, draw_memory
from noctaya_cli.views.service_view import ServiceView
from noctaya_cli.views.state import State
from noctaya_cli.views.waterfall import summary_parts, waterfall_of

BAR_WIDTH = 20
STYLE = {
    State.AWAKE: ("●", "bold green"),
    State.STARTING: ("◐", "bold yellow"),
    State.DOWNLOADING: ("↓", "bold blue"),
    State.ASLEEP: ("○", "cyan"),
    State.STANDBY: ("◒", "bold cyan"),
    State.FAILED: ("✖", "bold red"),
}
OTHER_STYLE = ("◌", "yellow")
REFRESH = 0.25
REFRESH_AT_REST = 60.0
"""Seconds until the picture is drawn again while nothing changes, for the ages in it."""
RECENT = 6
PRINTED = {
    EventKind.NOTE: "dim",
    EventKind.WARNING: "bold yellow",
    EventKind.ENGINE_REPLACED: "bold yellow",
    EventKind.RELOADED: "",
    EventKind.PRELOADED: "",
    EventKind.EDIT_REFUSED: "red",
    EventKind.DOWNLOAD_FAILED: "red",
    EventKind.ACTIVATION_DOOMED: "red",
}
"""The style of each event that is printed above the picture, where it stays."""
DRAWN = frozenset(
    {
        EventKind.ADDRESS,
        EventKind.OWN_ADDRESS,
        EventKind.SERVICE_STARTED,
        EventKind.PHASE,
        EventKind.DOWNLOAD_PROGRESS,
    }
)
"""Events whose news the picture shows by itself."""


@dataclass(frozen=True, slots=True)
class Flow:
    """Pieces of text on as few lines as they need. Only a piece wider than a line is broken.

    `first` and `rest` are the indentation of the first line and of the others.
    """

    pieces: Sequence[Text]
    gap: str = " "
    first: int = 2
    rest: int = 4

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        line, gap = Text(" " * self.first, overflow="fold"), ""
        for piece in self.pieces:
            if gap and line.cell_len + len(gap) + piece.cell_len > options.max_width:
                yield line
                line, gap = Text(" " * self.rest, overflow="fold"), ""
            line.append(gap).append(piece)
            gap = self.gap
        yield line


def prose(text: str, style: str, *, first: int = 2, rest: int = 4) -> Flow:
    """Untrusted text, wrapped between its words."""
    return Flow([Text(word, style) for word in plain(text).split()], first=first, rest=rest)


def render_service(
    service: ServiceView, *, now: datetime, is_open: bool = True, download: DownloadProgress | None = None
) -> RenderableType:
    """Draw its state, its address if that `is_open`, its download, what is wrong, and its last start."""
    body: list[RenderableType] = [render_state(service)]
    if is_open:
        body.append(Flow([Text(service.url, "underline")]))
    if download is not None:
        body.append(render_download(download))
    body += [prose(note, "yellow") for note in service.notes(now)]
    for problem in service.problems:
        body += [prose(line, "red") for line in problem.message.split("\n")]
        body += [prose(problem.remedy, "yellow")] if problem.remedy else []
    if service.activation is not None:
        picture = waterfall_of(service.activation, service=service.name, now=now, local=True)
        head, *phases = summary_parts(picture)
        body.append(Flow([Text(head, "bold"), *map(Text, phases)]))
    return Group(*body)


def render_state(service: ServiceView) -> Flow:
    """Draw its name, its state and its open requests."""
    sign, style = STYLE.get(service.state, OTHER_STYLE)
    pieces = [Text(f"{sign} {service.name}", style), Text(service.state, style)]
    if service.maximum > 1:
        pieces.append(Text(f"{service.ready} of at most {service.maximum} replicas ready"))
    if service.numbers is not None and service.numbers.pending:
        pieces.append(Text(service.numbers.text))
    return Flow(pieces, gap="  ", first=0)


def render_download(progress: DownloadProgress) -> Flow:
    """A bar, with the amounts, the rate and the time that is left."""
    filled = min(BAR_WIDTH, BAR_WIDTH * progress.done // progress.total) if progress.total else 0
    bar = Text.assemble(("█" * filled, "blue"), ("·" * (BAR_WIDTH - filled), "dim"))
    return Flow([bar, *map(Text, progress_parts(progress))], gap="  ")


class PlainLines:
    """Subscriber of the event log that writes one line per event, and one per cold start."""

    def __init__(self, out: TextIO, *, timelines: TimelineRecorder) -> None:
        self._out = out
        self._timelines = timelines
        self._shown: dict[str, Activation] = {}

    def __call__(self, event: Event) -> None:
        """Write one event, if it says something to people."""
        for sentence in describe_in_lines(event):
            self.line(event.service, sentence, wall=event.wall)
        activation = self._timelines.last(event.service)
        shown = self._shown.get(event.service)
        if event.kind is EventKind.FIRST_BYTE and activation is not None and activation is not shown:
            self._shown[event.service] = activation  # a gateway that is restarted has first bytes of its own
            record = ActivationRecord.model_validate(record_of(activation))
            picture = waterfall_of(record, service=event.service, now=datetime.now(UTC), local=True)
            self.line(event.service, " ".join(summary_parts(picture)))

    def show_ending(self, text: str) -> None:
        """Say that the run is stopping."""
        self.line(RUN, text)

    def line(self, source: str, text: str, *, wall: float | None = None) -> None:
        """Write a line of a service or of a process."""
        moment = time.time() if wall is None else wall
        clock = time.strftime("%H:%M:%S", time.localtime(moment))
        # A reader that is gone is no reason to end the services, and a full disk may have room again later.
        with suppress(OSError):
            self._out.write(f"{clock}.{int(moment * 1000) % 1000:03d} {source}: {plain(text)}\n")
            self._out.flush()


class LiveView:
    """Subscriber of the event log that keeps a picture of all services on the terminal.

    `downloads` returns those that go on, by the name of their service. An address is shown from the event on
    that says that it works.
    """

    def __init__(
        self,
        console: Console,
        *,
        statuses: Callable[[], list[ServiceStatus]],
        directory: Path,
        downloads: Callable[[], Mapping[str, DownloadProgress]] = dict,
        memory: Callable[[], tuple[DeviceMemory, ...]] = tuple,
    ) -> None:
        self._console = console
        self._statuses = statuses
        self._directory = directory
        self._downloads = downloads
        self._memory = memory
        self._address = ""
        self._open: set[str] = set()
        self._doomed: set[str] = set()
        self._edit_refused = False
        self._recent: deque[str] = deque(maxlen=RECENT)
        self.closing = ""

    def __call__(self, event: Event) -> None:
        """Print one event above the picture, or remember it for the list of recent ones."""
        kind = event.kind
        if kind is EventKind.ACTIVATION_DOOMED and event.service in self._doomed:
            return  # the picture follows the further attempts
        self._note(event)
        lines = describe_in_lines(event)
        if kind is EventKind.EXAMPLE:
            # The terminal wraps it, so that it is copied as one line.
            self._console.print(Text(f"Try:\n{plain(str(event.details['command']))}\n"), soft_wrap=True)
        elif kind in PRINTED:
            self._console.print(prose(f"{event.service}: {lines[0]}", PRINTED[kind], first=0))
            for line in lines[1:]:
                self._console.print(prose(line, PRINTED[kind]))
        elif lines and kind not in DRAWN:
            clock = time.strftime("%H:%M:%S", time.localtime(event.wall))
            self._recent.append(f"{clock} {event.service}: {lines[0]}")

    def _note(self, event: Event) -> None:
        match event.kind:
            case EventKind.ADDRESS:
                self._address = str(event.details["url"])
            case EventKind.SERVICE_STARTED:
                self._open.add(event.service)
            case EventKind.SERVICE_STOPPED:
                self._open.discard(event.service)
            case EventKind.ACTIVATION_DOOMED:
                self._doomed.add(event.service)
            case EventKind.ACTIVATED | EventKind.REPLICA_READY:
                self._doomed.discard(event.service)
            case EventKind.EDIT_REFUSED | EventKind.RELOADED:
                self._edit_refused = event.kind is EventKind.EDIT_REFUSED

    def show_ending(self, text: str) -> None:
        """Say that the run is stopping, in the picture's last line."""
        self.closing = text

    def line(self, source: str, text: str) -> None:
        """Print a line of a process above the picture."""
        self._console.print(Text(f"{source}: ", style="dim").append(plain(text)))

    async def run(self, changes: Changes) -> None:
        """Draw until cancelled; the last picture stays on the screen."""
        asyncio.get_running_loop().add_signal_handler(signal.SIGWINCH, changes.note)
        with Live(
            console=self._console, auto_refresh=False, redirect_stdout=False, redirect_stderr=False
        ) as live:
            try:
                while True:
                    live.update(self.picture(), refresh=True)
                    await changes.wait(at_least=REFRESH, at_most=REFRESH_AT_REST)
            finally:
                live.update(self.picture(), refresh=True)

    def picture(self) -> RenderableType:
        """The whole picture of this moment."""
        head: list[RenderableType] = []
        if self._address:
            head += [Text("all models at ").append(self._address, style="bold underline"), Text("")]
        foot = [prose(self.closing or f"Ctrl-C ends everything · logs in {self._directory}", "dim", first=0)]
        if self._edit_refused:
            foot.insert(0, prose("the last edit was refused; see above", "red", first=0))
        room = self._console.height - 1 - self._height(*head, *foot)
        services = self._services(brief=False)
        if self._height(*services) > room:
            services = self._services(brief=True)
        recent = [prose(line, "dim", first=0) for line in self._recent]
        room -= self._height(*services)
        memory = self._bars(room)
        room -= len(memory)
        while recent and self._height(*recent) > room:
            del recent[0]
        return Group(*head, *services, *memory, *recent, *foot)

    def _bars(self, room: int) -> list[Text]:
        """The devices' memory in at most `room` lines: with its holders, as bars alone, or not at all."""
        devices = self._memory()
        for brief in (False, True):
            lines = list(draw_memory(devices, width=self._console.width, brief=brief))
            if 0 < len(lines) < room:
                return [Text(plain(line), no_wrap=True) for line in (*lines, "")]
        return []

    def _services(self, *, brief: bool) -> list[RenderableType]:
        """With `brief`, only the state and the download of those that have nothing to report."""
        parts: list[RenderableType] = []
        downloads, now = self._downloads(), datetime.now(UTC)
        for status in self._statuses()[: self._console.height]:
            service, download = status.published.view, downloads.get(status.plan.name)
            if not brief or service.problems or service.notes(now):
                parts.append(
                    render_service(
                        service, now=now, is_open=status.plan.name in self._open, download=download
                    )
                )
            else:
                parts += [render_state(service), *([] if download is None else [render_download(download)])]
            if not brief:
                parts.append(Text(""))
        return parts

    def _height(self, *parts: RenderableType) -> int:
        return len(self._console.render_lines(Group(*parts), pad=False))
