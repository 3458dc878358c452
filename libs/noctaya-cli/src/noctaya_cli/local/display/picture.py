"""One service as the live view draws it, at any width. Pure."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from rich.console import Console, ConsoleOptions, Group, RenderableType, RenderResult
from rich.text import Text

from noctaya_cli.local.display.sentences import progress_parts
from noctaya_cli.local.weights import DownloadProgress
from noctaya_cli.text.terminal import plain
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
