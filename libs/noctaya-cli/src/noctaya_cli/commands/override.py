"""Options and steps that `wake`, `pin`, `unpin`, `sleep` and `stop` share.

Exit codes: 0 done, 1 refused or failed, 2 wrong usage, 3 not reached within `--timeout`.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Annotated

import typer

from noctaya_cli.commands.complaint import complain
from noctaya_cli.commands.options import (
    Format,
    parse_seconds,
)
from noctaya_cli.commands.output import note, show, show_json

if TYPE_CHECKING:
    from noctaya_cli.control.choice import Place
    from noctaya_cli.control.interface import Control
    from noctaya_cli.control.keeping import Decide, Outcome

TIME_IS_UP = 3
"""Exit code when waiting took too long: what was asked for holds on all the same."""
PIN_MARGIN = 30.0
"""Seconds by which the pin of a `wake` outlasts its time limit, for a command that is killed."""

Lasts = Annotated[str | None, typer.Option("--for", metavar="DURATION", help="Duration, such as 45m or 8h.")]
Wait = Annotated[bool, typer.Option("--wait", help="Wait until the state is reached, and show progress.")]
Timeout = Annotated[str, typer.Option("--timeout", metavar="DURATION", help="Time limit for --wait.")]


def carry_out(
    service: str,
    decide: Decide,
    *,
    wait: bool,
    timeout: str,
    place: Place,
    output: Format,
    wakes: bool = False,
) -> None:
    """Write the override that `decide` gives, announce it, and wait for its effect if asked to."""
    from noctaya_cli.control import keeping  # noqa: PLC0415
    from noctaya_cli.control.choice import Purpose, choose  # noqa: PLC0415

    seconds = seconds_of(timeout, "--timeout") or 0.0
    control = choose(place, service, Purpose.KEEP, remark=note)
    outcome = keeping.change(control, service, decide, pin_for=seconds + PIN_MARGIN if wakes else 0)
    try:
        _announce(control, outcome, output)
        steps = None
        if wait or (wakes and outcome.standby):
            steps = keeping.follow(control, outcome, timeout=seconds, clock=time.monotonic, pause=time.sleep)
        conclude(steps, output, lambda reached: keeping.json_of(outcome, reached=reached))
    finally:
        keeping.release_pin(control, outcome)


def _announce(control: Control, outcome: Outcome, output: Format) -> None:
    """Say what holds from now on, and warn of what may keep it from working."""
    from noctaya_cli.control import keeping  # noqa: PLC0415
    from noctaya_cli.control.local import LocalControl  # noqa: PLC0415

    if output is Format.TEXT:
        show([keeping.sentence(outcome, control.target)])
        if (problem := outcome.degraded) and outcome.keep and not outcome.keep.asleep:
            complain(f"{outcome.name} has failed and may not start: {problem.text}", level="warning")
    pinned = outcome.keep is not None and not (outcome.keep.asleep or outcome.keep.yielding)
    if pinned and isinstance(control, LocalControl) and (crowding := control.crowding(outcome.name)):
        complain(crowding, level="warning")


def conclude(steps: Iterable[str] | None, output: Format, answer: Callable[[bool | None], object]) -> None:
    """Show the steps of a wait, if there is one. Programs get the `answer` to whether its end was reached."""
    from noctaya_cli.control.keeping import WaitTimeout  # noqa: PLC0415

    begun, late = time.monotonic(), ""
    try:
        for line in steps or ():
            if output is Format.TEXT:
                show([f"  {time.monotonic() - begun:5.1f} s  {line}"])
    except WaitTimeout as error:
        late = str(error)
    if output is Format.JSON:
        show_json(answer(None if steps is None else not late))
    if late:
        complain(late)
        raise typer.Exit(TIME_IS_UP)


def seconds_of(text: str | None, option: str) -> float | None:
    """A duration of the command line in seconds; None when none was given."""
    return None if text is None else parse_seconds(text, option)
