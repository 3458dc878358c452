"""`noctaya stop`."""

from __future__ import annotations

import time
from typing import Annotated

import typer

from noctaya_cli.commands.complaint import complain
from noctaya_cli.commands.options import (
    Context,
    Format,
    Kubeconfig,
    Local,
    Namespace,
    Output,
    RunId,
    Service,
    place_of,
)
from noctaya_cli.commands.output import exit_on_error, note, show
from noctaya_cli.commands.override import Timeout, conclude, seconds_of


def stop(  # noqa: PLR0917
    service: Service,
    now: Annotated[bool, typer.Option("--now", help="End running answers too.")] = False,
    wait: Annotated[bool, typer.Option("--wait/--no-wait", help="Wait until the replicas are gone.")] = True,
    timeout: Timeout = "15m",
    namespace: Namespace = None,
    output: Output = Format.TEXT,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    local: Local = False,
    run: RunId = None,
) -> None:
    """Free a service's accelerators once its running answers have finished. The next request wakes it."""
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


COMMANDS = {stop: "Free a service's accelerators until the next request."}
