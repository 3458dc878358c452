"""Arguments and options that several commands share."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from enum import StrEnum
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer
from noctaya_service.text.labels import MAX_NAME_LENGTH

from noctaya_cli.commands.completion import service_names
from noctaya_cli.text.naming import NotAName, namespace_name, service_name

if TYPE_CHECKING:
    from noctaya_cli.control.choice import Place

LONGEST = 10 * 365 * 86400.0
"""Seconds; what is longer is meant to be for ever."""


class Format(StrEnum):
    """How a command answers."""

    TEXT = "text"
    JSON = "json"


def named(check: Callable[[str], str | None]) -> Callable[[typer.Context, str | None], str | None]:
    """A check of a name as typer calls it: what is no name is wrong usage."""

    def checked(context: typer.Context, text: str | None) -> str | None:
        try:
            return text if text is None or context.resilient_parsing else check(text)
        except NotAName as error:
            raise typer.BadParameter(str(error)) from error

    return checked


def service_or_model(text: str) -> str:
    """The service that a name means, also one like `Llama3.2:3b` in a models file. Raises NotAName."""
    with suppress(NotAName):
        if "." not in (name := service_name(text)) and len(name) <= MAX_NAME_LENGTH:
            return name
    from noctaya_cli.control.file.following import known_service  # noqa: PLC0415

    if (known := known_service(text)) is None and not text.isascii():
        raise NotAName(f"there is no model {text[:60]!r}; `noctaya list` shows the models")
    return known or service_name(text)


Kubeconfig = Annotated[
    Path | None,
    typer.Option(
        "--kubeconfig",
        metavar="FILE",
        help="Path of the kubeconfig; defaults to KUBECONFIG or ~/.kube/config.",
    ),
]
Context = Annotated[str | None, typer.Option("--context", help="Kubeconfig context to use.")]
Namespace = Annotated[
    str | None,
    typer.Option(
        "--namespace", "-n", help="Namespace; defaults to the context's.", callback=named(namespace_name)
    ),
]
Service = Annotated[
    str,
    typer.Argument(
        metavar="SERVICE",
        help="Name of an LLMService, or of a model as `noctaya list` shows it.",
        callback=named(service_or_model),
        autocompletion=service_names,
    ),
]
Local = Annotated[bool, typer.Option("--local", help="Only what `noctaya run` runs on this machine.")]
RunId = Annotated[
    int | None,
    typer.Option("--run", metavar="PID", min=1, help="Which `noctaya run`, if several have this service."),
]
Output = Annotated[Format, typer.Option("--output", "-o", help="Output format.")]


def parse_seconds(text: str, option: str) -> float:
    """A duration of the command line in seconds; anything else is wrong usage."""
    from noctaya_api.duration import parse_duration  # noqa: PLC0415

    try:
        seconds = parse_duration(text)
    except ValueError as error:
        raise typer.BadParameter(f"{option}: {error}") from error
    if not 0 < seconds <= LONGEST:
        raise typer.BadParameter(f"{option}: {text} is not a time above 0s and at most ten years")
    return seconds


def place_of(
    namespace: str | None, kubeconfig: Path | None, context: str | None, local: bool, run: int | None
) -> Place:
    """The target of a command for one service. Naming both this machine and a cluster is wrong usage."""
    from noctaya_cli.control.choice import Place  # noqa: PLC0415 - `--help` does without pydantic

    place = Place(namespace=namespace, kubeconfig=kubeconfig, context=context, local=local, run=run)
    if place.only_local and (namespace or kubeconfig or context):
        raise typer.BadParameter("--local and --run mean this machine; -n, --context, --kubeconfig a cluster")
    return place


Everywhere = Annotated[bool, typer.Option("--all-namespaces", "-A", help="List services in all namespaces.")]
ModelsPath = Annotated[
    Path | None,
    typer.Option(
        "--file", "-f", metavar="FILE", help="The models file; defaults to ~/.config/noctaya/models.yaml."
    ),
]


def file_place(
    file: Path | None, namespace: str | None, kubeconfig: Path | None, context: str | None
) -> Place:
    """The target of a command for a models file. Naming both a file and a cluster is wrong usage."""
    place = place_of(namespace, kubeconfig, context, local=False, run=None)
    if file and place.only_cluster:
        raise typer.BadParameter("--file means this machine; -n, --context, --kubeconfig a cluster")
    return place
