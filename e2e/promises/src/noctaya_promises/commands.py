"""The installed commands: subcommands, options, environment variables, and their choices."""

import argparse
import importlib
from collections.abc import Iterator
from contextlib import suppress
from enum import Enum
from typing import Any, Final, Literal, get_args, get_origin
from unittest.mock import patch

import typer
from noctaya_aggregate_scaler.settings import ScalerSettings
from noctaya_cli.main import app
from noctaya_gateway.settings import GatewaySettings
from noctaya_operator.settings import OperatorSettings
from noctaya_prewarm.process.settings import AgentSettings
from noctaya_service.process.settings import environment_name
from pydantic import AliasChoices
from pydantic_settings import BaseSettings

PROGRAMS: Final[dict[str, tuple[str, type[BaseSettings]]]] = {
    "noctaya-aggregate-scaler": ("noctaya_aggregate_scaler.app", ScalerSettings),
    "noctaya-gateway": ("noctaya_gateway.app", GatewaySettings),
    "noctaya-operator": ("noctaya_operator.app", OperatorSettings),
    "noctaya-prewarm": ("noctaya_prewarm.cli", AgentSettings),
}


def variables() -> Iterator[str]:
    for program, (_, model) in PROGRAMS.items():
        for name, field in model.model_fields.items():
            alias = field.validation_alias
            names = [environment_name(model, name)]
            if isinstance(alias, AliasChoices):
                names = [choice.upper() for choice in alias.choices if isinstance(choice, str)]
            for variable in names:
                yield f"{program} {variable}"
                yield from (f"{program} {variable}={word}" for word in words(field.annotation))


def words(annotation: Any) -> Iterator[str]:
    """The words that a value may be, if it is one of a few."""
    if get_origin(annotation) is Literal:
        yield from map(str, get_args(annotation))
    elif isinstance(annotation, type) and issubclass(annotation, Enum):
        yield from (str(member.value) for member in annotation)
    else:
        for part in get_args(annotation):
            yield from words(part)


def options() -> Iterator[str]:
    yield from _of_typer("noctaya", typer.main.get_command(app))
    for program, (module, _) in PROGRAMS.items():
        yield from options_of_main(program, module)


def options_of_main(program: str, module: str) -> Iterator[str]:
    """Stop the module's `main` when it is about to parse, and list what its parser takes."""
    main = importlib.import_module(module).main
    stop = patch.object(argparse.ArgumentParser, "parse_args", autospec=True, side_effect=SystemExit)
    with stop as parse_args, patch("signal.signal"), suppress(SystemExit):
        main()
    yield from _of_argparse(program, parse_args.call_args.args[0])


def _of_typer(path: str, command: Any) -> Iterator[str]:
    yield path
    for parameter in command.params:
        if parameter.param_type_name == "argument":
            yield f"{path} {parameter.name.upper()}"
        for option in (*parameter.opts, *parameter.secondary_opts):
            if option.startswith("-"):
                yield f"{path} {option}"
                yield from (f"{path} {option} {word}" for word in words(parameter.type_descriptor.annotation))
    for name, below in getattr(command, "commands", {}).items():
        yield from _of_typer(f"{path} {name}", below)


def _of_argparse(path: str, parser: argparse.ArgumentParser) -> Iterator[str]:
    yield path
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for name, below in action.choices.items():
                yield from _of_argparse(f"{path} {name}", below)
            continue
        if not action.option_strings:
            yield from (f"{path} {choice}" for choice in action.choices or ())
        for option in action.option_strings:
            yield f"{path} {option}"
            yield from (f"{path} {option} {choice}" for choice in action.choices or ())
