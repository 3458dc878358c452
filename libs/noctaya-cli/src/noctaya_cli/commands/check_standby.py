"""`noctaya check-standby`.

Exit codes: 0 everything passed, 1 something failed or the check could not begin, 2 wrong usage.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Annotated, Final

import typer

from noctaya_cli.commands.options import (
    Context,
    Format,
    Kubeconfig,
    Local,
    Namespace,
    Output,
    RunId,
    parse_seconds,
    place_of,
)
from noctaya_cli.commands.output import exit_on_error, note, show, show_json, terminal_width
from noctaya_cli.errors import ClusterError, NoCluster
from noctaya_cli.text.naming import NotAName, service_name

if TYPE_CHECKING:
    from noctaya_cli.check.standby.report import Report
    from noctaya_cli.check.standby.swaps import Options
    from noctaya_cli.control.choice import Place

_STANDBY: Final = "--standby=24h"
_SLEEP_AFTER: Final = "--sleep-after=15s"
"""For models without manifests, so that both are soon on standby after the swaps."""
_SUBJECT: Final = "A service with standby, or a model or manifest as for `noctaya run`."
FILE_SUFFIXES: Final = (".yaml", ".yml", ".json", ".gguf")


def check_standby(  # noqa: PLR0917 - typer turns parameters into options
    first: Annotated[str, typer.Argument(metavar="A", help=_SUBJECT)],
    second: Annotated[str, typer.Argument(metavar="B", help="Another one of the same kind.")],
    engine_args: Annotated[
        list[str] | None, typer.Argument(metavar="[-- ARGUMENT...]", help="Arguments for the models' engine.")
    ] = None,
    swaps: Annotated[int, typer.Option("--swaps", min=2, max=1000, metavar="N", help="How many.")] = 4,
    quick: Annotated[
        bool, typer.Option("--quick", help="Don't wait to read the memory with both models on standby.")
    ] = False,
    api_key: Annotated[
        str,
        typer.Option("--api-key", metavar="KEY", envvar="NOCTAYA_API_KEY", help="A key for both services."),
    ] = "",
    timeout: Annotated[
        str, typer.Option("--timeout", metavar="DURATION", help="Time limit for one answer, with its start.")
    ] = "30m",
    engine: Annotated[str | None, typer.Option(metavar="NAME", help="vllm or sglang, for models.")] = None,
    volume: Annotated[
        list[str] | None, typer.Option(metavar="CLAIM=DIR", help="As for `noctaya run`, for manifests.")
    ] = None,
    secret: Annotated[
        list[str] | None, typer.Option(metavar="NAME=DIR", help="As for `noctaya run`, for manifests.")
    ] = None,
    output: Output = Format.TEXT,
    namespace: Namespace = None,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    local: Local = False,
    run: RunId = None,
) -> None:
    """Swap two models on one device, and report times, device memory and whether their answers agree.

    \b
    noctaya check-standby hf://Qwen/Qwen3-0.6B hf://Qwen/Qwen3-1.7B
    noctaya check-standby chat coder -n models
    """
    from noctaya_cli.check.standby import report as reports  # noqa: PLC0415
    from noctaya_cli.check.standby.swaps import Options  # noqa: PLC0415
    from noctaya_cli.control.choice import local_controls  # noqa: PLC0415 - pydantic models

    if not re.fullmatch(r"[!-~]*", api_key):
        raise typer.BadParameter("--api-key must be printable ASCII without spaces")
    seconds = parse_seconds(timeout, "--timeout")
    options = Options(swaps=swaps, timeout=seconds, api_key=api_key, quick=quick)
    place = place_of(namespace, kubeconfig, context, local, run)
    run_options = [
        *([f"--engine={engine}"] if engine else []),
        *(f"--volume={each}" for each in volume or ()),
        *(f"--secret={each}" for each in secret or ()),
    ]
    # A run names its services after their folders, which may lie right here.
    served = any(each.run.service(first) and each.run.service(second) for each in local_controls(place))
    services = _services(first, second, only_names=served or place.only_local or place.only_cluster)
    if services and (run_options or engine_args):
        raise typer.BadParameter(
            "--engine, --volume, --secret and arguments after -- are for models and manifests, not services"
        )
    with exit_on_error():
        if services:
            report = _check_services(services, place, options)
        else:
            report = _check_in_own_run((first, second), run_options, engine_args or (), options)
    if output is Format.JSON:
        show_json(reports.json_of(report))
    else:
        show(reports.draw_report(report, width=terminal_width()))
    if any(reports.problems(report)):
        raise typer.Exit(1)


def _services(first: str, second: str, *, only_names: bool) -> tuple[str, str] | None:
    """The two names; None for models and manifests. An existing path is no name, unless `only_names`."""
    if first == second:
        raise typer.BadParameter("A and B must differ; to check with one model, copy its folder")

    def name(text: str) -> str | None:
        try:
            is_file = os.path.exists(text) or text.endswith(FILE_SUFFIXES)  # noqa: PTH110 - never raises
            return None if is_file and not only_names else service_name(text)
        except NotAName as error:
            if only_names:
                raise typer.BadParameter(
                    f"-n, --context, --local and --run are for services: {error}"
                ) from error
            return None

    one, other = name(first), name(second)
    if bool(one) != bool(other):
        raise typer.BadParameter(f"give two services, or two models or manifests; {one or other} is no file")
    return (one, other) if one and other else None


def _check_services(pair: tuple[str, str], place: Place, options: Options) -> Report:
    from noctaya_cli.check.standby.swaps import Check  # noqa: PLC0415
    from noctaya_cli.control.choice import Purpose, choose  # noqa: PLC0415

    try:
        # Both are looked for where the first one is.
        control = choose(place, pair[0], Purpose.KEEP, remark=note)
    except NoCluster as error:
        if place.only_local or place.only_cluster:
            raise
        raise NoCluster(f"{pair[0]} is neither a file or folder nor a service: {error}") from error
    return Check(control, pair, options, _progress).run()


def standby_options(subjects: Sequence[str]) -> list[str]:
    """List the options that give these models or manifests standby in a run."""
    from noctaya_cli.local.given.arguments import locate_arguments  # noqa: PLC0415

    _, models = locate_arguments(subjects)
    return [_STANDBY, _SLEEP_AFTER] if models else [_STANDBY]


def _check_in_own_run(
    subjects: Sequence[str], run_options: Sequence[str], engine_args: Sequence[str], options: Options
) -> Report:
    from noctaya_cli.check.standby.own_run import own_run  # noqa: PLC0415
    from noctaya_cli.check.standby.swaps import Check  # noqa: PLC0415

    arguments = [*run_options, *standby_options(subjects), *subjects]
    with own_run([*arguments, *(("--", *engine_args) if engine_args else ())], _progress) as control:
        found = [service.name for service in control.run.state.services]
        if len(found) != 2:
            raise ClusterError(
                f"the check needs two services, and these are {len(found)}: {', '.join(found)}; "
                "start `noctaya run` yourself and name two of them"
            )
        return Check(control, (found[0], found[1]), options, _progress).run()


def _progress(line: str) -> None:
    show([line], err=True)


COMMANDS: dict[Callable[..., None], str] = {
    check_standby: "Swap two models to check standby on your hardware."
}
"""Each with a line for the list of commands."""
