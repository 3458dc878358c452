"""`noctaya wake`, `pin`, `unpin`, `stop` and `sleep`, which override what demand would do.

Exit codes: 0 done, 1 refused or failed, 2 wrong usage, 3 not reached within `--timeout`.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Annotated

import typer

from noctaya_cli.commands.options import (
    Context,
    Format,
    Kubeconfig,
    Local,
    Namespace,
    Output,
    RunId,
    Service,
    parse_seconds,
    place_of,
)
from noctaya_cli.commands.output import complain, exit_on_error, note, show, show_json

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


def wake(  # noqa: PLR0917 - typer turns parameters into options
    service: Service,
    lasts: Lasts = None,
    wait: Wait = False,
    timeout: Timeout = "15m",
    namespace: Namespace = None,
    output: Output = Format.TEXT,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    local: Local = False,
    run: RunId = None,
) -> None:
    """Start a service and end any sleep. Without --for, it stays up as long as a request could keep it.

    With standby it waits until the model is awake, and other models' requests still get the device.
    """
    from noctaya_cli.control import keeping  # noqa: PLC0415

    with exit_on_error():
        decide = keeping.wake(seconds_of(lasts, "--for"))
        place = place_of(namespace, kubeconfig, context, local, run)
        carry_out(service, decide, wait=wait, timeout=timeout, place=place, output=output, wakes=True)


def pin(  # noqa: PLR0917
    service: Service,
    replicas: Annotated[int, typer.Option("--replicas", min=1, help="Minimum number of replicas.")] = 1,
    lasts: Lasts = None,
    wait: Wait = False,
    timeout: Timeout = "15m",
    namespace: Namespace = None,
    output: Output = Format.TEXT,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    local: Local = False,
    run: RunId = None,
) -> None:
    """Keep a service awake without requests, until `noctaya unpin` or until --for expires."""
    from noctaya_cli.control import keeping  # noqa: PLC0415

    with exit_on_error():
        decide = keeping.pin(replicas, seconds_of(lasts, "--for"))
        place = place_of(namespace, kubeconfig, context, local, run)
        carry_out(service, decide, wait=wait, timeout=timeout, place=place, output=output)


def unpin(  # noqa: PLR0917
    service: Service,
    namespace: Namespace = None,
    output: Output = Format.TEXT,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    local: Local = False,
    run: RunId = None,
) -> None:
    """Let a service wake and sleep by itself again, after `wake`, `pin` or `sleep`."""
    from noctaya_cli.control import keeping  # noqa: PLC0415

    with exit_on_error():
        place = place_of(namespace, kubeconfig, context, local, run)
        carry_out(service, keeping.unpin, wait=False, timeout="1s", place=place, output=output)


def stop(  # noqa: PLR0917
    service: Service,
    now: Annotated[bool, typer.Option("--now", help="End running answers too.")] = False,
    wait: Annotated[bool, typer.Option("--wait/--no-wait", help="Wait until its engines are gone.")] = True,
    timeout: Timeout = "15m",
    namespace: Namespace = None,
    output: Output = Format.TEXT,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    local: Local = False,
    run: RunId = None,
) -> None:
    """Free a service's memory once its running answers have finished. The next request wakes it."""
    from noctaya_cli.control.choice import Purpose, choose  # noqa: PLC0415
    from noctaya_cli.control.keeping import follow_stop, restart_cause  # noqa: PLC0415
    from noctaya_cli.views.service_view import view_of  # noqa: PLC0415

    with exit_on_error():
        seconds = seconds_of(timeout, "--timeout") or 0.0
        place = place_of(namespace, kubeconfig, context, local, run)
        control = choose(place, service, Purpose.STOP, remark=note)
        view = view_of(control.service(service))
        token, cause = control.request_stop(service, drain=not now), restart_cause(view)
        if output is Format.TEXT:
            wakes = "" if cause or view.asleep else "; the next request wakes it"
            if wakes and view.standby_period:
                wakes = "; it leaves host memory, and the next request gets a full start"
            show([f"Stopping {control.target.label(view.namespace, service)}{wakes}."])
        if cause:
            sleep = control.target.hint(f"`noctaya sleep {service} -n {view.namespace}`")
            complain(
                f"{service} starts again at once because of {cause}; {sleep} keeps it down", level="warning"
            )
        steps = follow_stop(control, service, token, timeout=seconds, clock=time.monotonic, pause=time.sleep)
        answer = {"namespace": view.namespace, "name": service, "restarts": bool(cause)}
        conclude(steps if wait else None, output, lambda reached: {**answer, "reached": reached})


def sleep(  # noqa: PLR0917
    service: Service,
    lasts: Lasts = None,
    wait: Wait = False,
    timeout: Timeout = "15m",
    namespace: Namespace = None,
    output: Output = Format.TEXT,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    local: Local = False,
    run: RunId = None,
) -> None:
    """Finish open requests, stop the service, and reject new requests until the service is woken."""
    from noctaya_cli.control import keeping  # noqa: PLC0415

    with exit_on_error():
        decide = keeping.sleep(seconds_of(lasts, "--for"))
        place = place_of(namespace, kubeconfig, context, local, run)
        carry_out(service, decide, wait=wait, timeout=timeout, place=place, output=output)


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

    if output is Format.TEXT:
        show([keeping.sentence(outcome, control.target)])
        if (problem := outcome.degraded) and outcome.keep and not outcome.keep.asleep:
            complain(f"{outcome.name} has failed and may not start: {problem.text}", level="warning")
    pinned = outcome.keep is not None and not (outcome.keep.asleep or outcome.keep.yielding)
    if pinned and (crowding := control.crowding(outcome.name)):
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


COMMANDS: dict[Callable[..., None], str] = {
    wake: "Start a service without a request.",
    pin: "Keep a service awake without requests.",
    unpin: "Let a service wake and sleep by itself again.",
    stop: "Free a service's memory until the next request.",
    sleep: "Stop a service; refuse requests until it is woken.",
}
