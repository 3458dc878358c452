"""`noctaya check`.

Exit codes: 0 no step failed, 1 a step failed or the check could not begin, 2 wrong usage.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from enum import StrEnum
from typing import TYPE_CHECKING, Annotated

import typer

from noctaya_cli.commands import options
from noctaya_cli.commands.check_standby import FILE_SUFFIXES, standby_options
from noctaya_cli.commands.completion import service_names
from noctaya_cli.commands.output import (
    can_ask,
    complain,
    confirm,
    exit_on_error,
    fail,
    note,
    show,
    show_json,
    terminal_width,
)
from noctaya_cli.commands.run import ENGINE_ARGUMENTS
from noctaya_cli.errors import ClusterError, NoCluster
from noctaya_cli.text.naming import NotAName

if TYPE_CHECKING:
    from noctaya_cli.control.choice import Place
    from noctaya_cli.control.interface import Control


class Format(StrEnum):
    """The forms of a report."""

    TEXT = "text"
    JSON = "json"
    MARKDOWN = "markdown"


def check(  # noqa: PLR0917 - typer turns parameters into options
    typed: typer.Context,
    files: Annotated[
        list[str],
        typer.Argument(
            metavar="MODEL",
            help="A model's name, or a source as for `noctaya run`; two of them with --standby.",
            autocompletion=service_names,
        ),
    ],
    standby: Annotated[bool, typer.Option("--standby", help="Also swap MODEL with a second model.")] = False,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Don't ask before stopping or renting.")] = False,
    api_key: Annotated[
        str, typer.Option("--api-key", metavar="KEY", envvar="NOCTAYA_API_KEY", help="A key for the model.")
    ] = "",
    timeout: Annotated[
        str, typer.Option("--timeout", metavar="DURATION", help="Time limit for one start or stop.")
    ] = "1h",
    node_wait: Annotated[
        str, typer.Option("--node-wait", metavar="DURATION", help="How long a rented node may take to go.")
    ] = "25m",
    engine: Annotated[str | None, typer.Option(metavar="NAME", help="The engine for a source.")] = None,
    output: Annotated[
        Format, typer.Option("--output", "-o", help="Output format; markdown is safe to publish.")
    ] = Format.TEXT,
    namespace: options.Namespace = None,
    kubeconfig: options.Kubeconfig = None,
    context: options.Context = None,
    local: options.Local = False,
    run: options.RunId = None,
) -> None:
    """Take a model from sleep to an answer, to sleep and back, and judge each step on your hardware.

    \b
    noctaya check chat
    noctaya check ./my-model.gguf -o markdown -- --ctx-size 32768
    noctaya check chat coder --standby -n models
    """
    from noctaya_cli.check import report as reports  # noqa: PLC0415 - pydantic models
    from noctaya_cli.check.standby.swaps import Options  # noqa: PLC0415
    from noctaya_cli.check.steps import Check  # noqa: PLC0415

    expected = 2 if standby else 1
    if len(files) != expected or len(set(files)) < len(files):
        raise typer.BadParameter("give one model, or two different models and --standby")
    if not re.fullmatch(r"[!-~]*", api_key):
        raise typer.BadParameter("--api-key must be printable ASCII without spaces")
    settings = Options(swaps=4, timeout=options.parse_seconds(timeout, "--timeout"), api_key=api_key)
    seconds = options.parse_seconds(node_wait, "--node-wait")
    place = options.place_of(namespace, kubeconfig, context, local, run)
    engine_arguments = typed.meta.get(ENGINE_ARGUMENTS, ())
    for_run = [
        *([f"--engine={engine}"] if engine else []),
        *(["--", *engine_arguments] if engine_arguments else []),
    ]
    with exit_on_error(), _served(files, place, for_run) as (control, names):
        checking = Check(control, names, settings, node_wait=seconds, progress=_progress)
        _announce(names[0], checking.consequences(), yes=yes)
        report = checking.report
        try:
            checking.run()
        except BaseException:
            if lost := report.verdicts.get(reports.Step.RESTORE):
                complain(f"{lost.text}\n{lost.remedy}")
            raise
    if output is Format.JSON:
        show_json(reports.json_of(report))
    elif output is Format.MARKDOWN:
        show(reports.draw_markdown(report))
    else:
        show(reports.draw_text(report, width=terminal_width()))
    if report.count(reports.Result.FAILED):
        raise typer.Exit(1)


def _announce(name: str, consequences: Sequence[str], *, yes: bool) -> None:
    plan = f"The check starts {name} twice with a few small requests, and then leaves it as it is now."
    show([plan, *consequences], err=True)
    if yes:
        return
    if consequences and not can_ask():
        fail("nothing was changed; add --yes to agree")
    confirm("Go on?")


@contextmanager
def _served(
    subjects: Sequence[str], place: Place, for_run: Sequence[str]
) -> Iterator[tuple[Control, list[str]]]:
    """Find the models and their names. Where nothing serves them, start a run for as long as the check."""
    from noctaya_cli.check.standby.own_run import own_run  # noqa: PLC0415
    from noctaya_cli.control.choice import Purpose, choose, local_controls  # noqa: PLC0415
    from noctaya_cli.control.file.following import known_service  # noqa: PLC0415

    names: list[str] = []
    with suppress(NotAName):
        names = [options.service_or_model(each) for each in subjects]
    is_served = bool(names) and any(each.run.service(names[0]) for each in local_controls(place))
    may_run = not (is_served or place.only_cluster or place.run)
    is_added = may_run and bool(names) and all(map(known_service, subjects))
    if may_run and not is_added and (not names or all(map(_is_file, subjects))):
        extra = standby_options(subjects) if subjects[1:] else []
        with own_run([*extra, *subjects, *for_run], _progress) as control:
            found = [each.name for each in control.run.state.services]
            if len(found) != len(subjects):
                raise ClusterError(
                    f"that makes {len(found)} models; start `noctaya run`, and name one of them"
                )
            yield control, found
        return
    if not names:
        raise typer.BadParameter("-n, --context, --kubeconfig and --run go with a model's name, not a source")
    if for_run:
        raise typer.BadParameter("--engine and arguments after -- go with a source, not a model's name")
    if is_added and not any(each.run.state.models_file for each in local_controls(place)):
        with own_run([], _progress, awaited=names) as control:
            yield control, names
        return
    try:
        chosen = choose(place, names[0], Purpose.STOP, remark=note)
    except NoCluster as error:
        if place.only_cluster:
            raise
        raise NoCluster(f"{subjects[0]} is neither a file nor a model that was added: {error}") from error
    yield chosen, names


def _is_file(text: str) -> bool:
    return os.path.exists(text) or text.endswith(FILE_SUFFIXES)  # noqa: PTH110 - never raises


def _progress(line: str) -> None:
    show([line], err=True)


COMMANDS: dict[Callable[..., None], str] = {check: "Try a model on your hardware, and report each step."}
