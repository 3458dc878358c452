"""Stops a model once the model has no requests, and restores its former pin, sleep or state afterwards."""

from __future__ import annotations

import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from typing import Final

from noctaya_api.keep import Keep

from noctaya_cli.check.asking import ask
from noctaya_cli.check.report import Report, Step, failed
from noctaya_cli.check.site import wait_until
from noctaya_cli.check.standby.swaps import Options
from noctaya_cli.check.watchdog import watchdog
from noctaya_cli.control import keeping
from noctaya_cli.control.interface import Control
from noctaya_cli.errors import ClusterError
from noctaya_cli.views.service_view import ServiceView, view_of
from noctaya_cli.views.state import State

IDLE_TIMEOUT: Final = 60.0
"""Seconds that the check waits for the end of other clients' requests."""
LEAVING_TIMEOUT: Final = 10.0
"""Seconds in which the check's own requests leave the gateway."""
STOP_DELAY: Final = 2.0
"""Seconds in which the status shows a stop that was requested just before Ctrl-C."""
_UP: Final = frozenset({State.AWAKE, State.STANDBY, State.STARTING, State.WAITING})


class InUse(ClusterError):
    """A model may have requests of other clients."""


class RequestsUnknown(ClusterError):
    """The number of a model's requests can't be read."""


def is_up(view: ServiceView) -> bool:
    """Tell whether a model has an engine, or is getting one."""
    return view.state in _UP or (view.is_running and view.state is not State.STOPPING)


def await_idle(control: Control, name: str, seconds: float) -> None:
    """Wait until a model has no request, since even a draining stop ends a long answer.

    Raises InUse if requests remain, and RequestsUnknown if they can't all be counted.
    """
    _await_none(partial(_obstacle_to_stop, control, name), seconds)


def _obstacle_to_stop(control: Control, name: str) -> ClusterError | None:
    view = control.explain(name).service
    if view.numbers and view.numbers.pending:
        return InUse(f"other clients may be using {name}, and the check ends no answer of theirs")
    if view.numbers:
        with suppress(ClusterError):
            return RequestsUnknown(cause) if (cause := control.why_uncounted(view)) else None
    return RequestsUnknown(f"the check can't read whether {name} has requests, so it doesn't stop the model")


def await_gateways(control: Control, name: str, progress: Callable[[str], None]) -> None:
    """Wait until none of a model's gateways drains, since the model couldn't be stopped before then.

    Raises RequestsUnknown if one still drains.
    """
    view = view_of(control.service(name))

    def obstacle() -> ClusterError | None:
        with suppress(ClusterError):  # the first request reports Pods that can't be listed
            if cause := control.why_uncounted(view):
                return RequestsUnknown(f"nothing was changed: {cause}")
        return None

    if obstacle():
        progress(f"waiting for a gateway of {name} to shut down")
        _await_none(obstacle, IDLE_TIMEOUT)


def _await_none(find_obstacle: Callable[[], ClusterError | None], seconds: float) -> None:
    """Wait until no obstacle is found, and raise the last one if the time runs out."""
    deadline = time.monotonic() + seconds
    while obstacle := find_obstacle():
        if time.monotonic() >= deadline:
            raise obstacle
        time.sleep(0.5)


def stop(control: Control, name: str, *, timeout: float) -> None:
    """Stop a model once it is idle, and wait for its end. Raises ClusterError."""
    await_idle(control, name, IDLE_TIMEOUT)
    token = control.request_stop(name, drain=True)
    for _ in keeping.follow_stop(
        control, name, token, timeout=timeout, clock=time.monotonic, pause=time.sleep
    ):
        pass


@contextmanager
def put_back(
    control: Control, name: str, report: Report, options: Options, *, progress: Callable[[str], None]
) -> Iterator[None]:
    """Lift a pin or a sleep, and restore it and the model's state however the block ends."""
    view = view_of(control.service(name))
    if view.keep and view.ready > 1:  # without the pin, further replicas would stop under their answers
        await_idle(control, name, IDLE_TIMEOUT)
    was_up = is_up(view)
    lifted: Keep | None = None
    has_ended = False
    watching = ExitStack()

    def lift(found: keeping.Found) -> Keep | None:
        nonlocal lifted
        watching.close()  # the change is decided again after a conflict
        if lifted := found.keep:
            watching.enter_context(watchdog(control.target, view.namespace, name, lifted))
        return None

    def say(line: str) -> None:
        with suppress(OSError):  # the terminal may be gone
            progress(line)

    def note_loss(cause: str) -> None:
        state = f"kept {lifted.text}" if lifted else "awake" if was_up else "asleep"
        text = f"{name} was {state}, and was not put back: {cause}"
        if other := report.verdicts.get(Step.RESTORE):
            text = f"{other.text}; {text}"
        remedy = "Set the former state with `noctaya pin`, `sleep`, `wake` or `stop`."
        report.verdicts[Step.RESTORE] = failed(text, remedy).published("a model was not put back", remedy)

    try:
        if keeping.change(control, name, lift).changed:
            wait_until(lambda: not view_of(control.service(name)).keep, LEAVING_TIMEOUT)
        yield
        has_ended = True
    finally:
        try:
            try:
                if lifted and lifted.asleep:  # the sleep would end the answers of clients that came meanwhile
                    say(f"putting {name} back to sleep once it is idle; Ctrl-C does it now")
                    with suppress(ClusterError):
                        await_idle(control, name, IDLE_TIMEOUT)
            finally:
                with _signals_deferred(), watching:
                    delay = 0 if has_ended else STOP_DELAY
                    is_done = _restore(control, name, lifted, was_up=was_up, delay=delay, options=options)
            # After Ctrl-C the run or the operator finishes the stop alone.
            if has_ended and is_done and not wait_until(is_done, options.timeout):
                note_loss(f"it has not stopped within {options.timeout:g} s")
        except InUse:
            pass  # their requests would have woken it too
        except ClusterError as error:
            note_loss(str(error))


def _restore(
    control: Control,
    name: str,
    lifted: Keep | None,
    *,
    was_up: bool,
    delay: float,
    options: Options,
) -> Callable[[], bool] | None:
    """Request the former state. If that needs a stop, return a test for the stop's end."""

    def state() -> State:
        return view_of(control.service(name)).state

    if lifted and lifted.holds(control.now()):
        # What another command has set meanwhile stays.
        kept = keeping.change(control, name, lambda found: found.keep or lifted).keep
        return (lambda: state() is State.ASLEEP) if kept and kept.asleep else None
    view = view_of(control.service(name))
    if view.keep or keeping.restart_cause(view):
        return None
    if not was_up:
        try:
            await_idle(control, name, LEAVING_TIMEOUT)
        except RequestsUnknown:
            if is_up(view_of(control.service(name))):
                raise
            return None  # without a gateway, the model never woke
        token = control.request_stop(name, drain=True)
        return lambda: control.stop_progress(name, token)[1]
    if wait_until(lambda: state() not in {State.AWAKE, State.STANDBY}, delay):
        _wake(control, view, options)
    return None


def _wake(control: Control, view: ServiceView, options: Options) -> None:
    """Begin a start with a request, since `noctaya wake` would keep the model from yielding to others."""
    gateway = control.gateway(view)
    errors: list[ClusterError] = []

    def request() -> None:
        try:
            ask(gateway, view.name, view.task, options)
        except ClusterError as error:
            errors.append(error)

    def is_starting() -> bool:
        return view_of(control.service(view.name)).state is State.STARTING

    # A daemon, since a request through the API server can't be cancelled.
    thread = threading.Thread(target=request, daemon=True)
    thread.start()
    try:
        thread.join(STOP_DELAY)
        wait_until(lambda: not thread.is_alive() or is_starting(), LEAVING_TIMEOUT)
        if errors:
            raise errors[0]
    finally:
        gateway.cancel()  # the start goes on without its client


@contextmanager
def _signals_deferred() -> Iterator[None]:
    """Act on a signal only after the block, since Ctrl-C and a terminal's SIGHUP often come twice."""
    is_main = threading.current_thread() is threading.main_thread()
    numbers = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP) if is_main else ()
    received: list[int] = []
    handlers = {each: signal.signal(each, lambda number, _: received.append(number)) for each in numbers}
    try:
        yield
    finally:
        for each, handler in handlers.items():
            signal.signal(each, handler)
    for number in received:
        signal.raise_signal(number)
