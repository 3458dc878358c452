"""Makes options of the declared settings for `run`, `add` and `deploy`, and reads their values."""

from collections.abc import Callable, Mapping
from inspect import Parameter, Signature, signature
from typing import Annotated, Any

import typer

from noctaya_cli.commands.options import named
from noctaya_cli.commands.output import fail
from noctaya_cli.models.settings import kinds
from noctaya_cli.models.settings.declaration import Command, Setting
from noctaya_cli.models.settings.declared import SETTINGS, GivenSettings
from noctaya_cli.text.naming import namespace_name

Typed = Mapping[str, str | list[str]]
"""The text of each setting's option that was given."""
_Function = Callable[..., None]


def with_settings(command: Command, *, before: Mapping[str, str]) -> Callable[[_Function], _Function]:
    """Give a command its settings as options. Their values arrive in its first parameter, as `Typed`.

    The help lists them last, except those that `before` puts above one of the other options.
    """
    options = {name: _parameter(each, command) for name, each in SETTINGS.items() if command in each.flags}

    def decorate(function: _Function) -> _Function:
        def call(**arguments: Any) -> None:
            values = {name: arguments.pop(name) for name in options}
            typed = {name: _text(value) for name, value in values.items() if value not in (None, [])}
            function(typed, **arguments)

        _, *own = signature(function).parameters.values()
        parameters = {each.name: each for each in own} | options
        order = list(parameters)
        for anchor, names in before.items():
            for name in names.split():
                order.remove(name)
                order.insert(order.index(anchor), name)
        call.__name__, call.__doc__ = function.__name__, function.__doc__
        call.__signature__ = Signature([parameters[name] for name in order])  # type: ignore[attr-defined]
        return call

    return decorate


def read_settings(typed: Typed, command: Command) -> GivenSettings:
    """Parse the options as the models file's values are parsed. A bad value ends the command."""
    parsed = {}
    for name, text in typed.items():
        setting = SETTINGS[name]
        parse: Callable[[Any], object] = setting.flags[command].parse or setting.kind.parse
        try:
            parsed[name] = parse(text)
        except ValueError as error:
            message = f"{setting.flag(command)}: {error}"
            if command == "deploy" or setting.kind.limits:  # scripts know these by their exit code 2
                raise typer.BadParameter(message) from error
            fail(message)
    return GivenSettings.of(parsed)


def _text(value: bool | str | list[str]) -> str | list[str]:
    return str(value).lower() if isinstance(value, bool) else value


def _parameter(setting: Setting, command: Command) -> Parameter:
    flag, kind, spelling = setting.flags[command], setting.kind, setting.flag(command)
    value: Any = list[str] if kind.may_repeat else str
    if kind is kinds.SWITCH:
        value = bool
        if command == "add":  # an entry may have to contradict the file's defaults
            spelling += f"/--no-{spelling.removeprefix('--')}"
    limits = f"  [{kind.limits[0]}<=x<={kind.limits[1]}]" if kind.limits and flag.shows_limits else ""
    option = typer.Option(
        spelling,
        metavar=flag.metavar or kind.metavar or None,
        help=flag.help + limits,
        callback=named(namespace_name) if kind is kinds.OBJECT_NAME else None,
    )
    annotation = Annotated[value | None, option]
    return Parameter(setting.name, Parameter.POSITIONAL_OR_KEYWORD, default=None, annotation=annotation)
