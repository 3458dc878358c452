"""The library `noctaya_api`: public functions, classes, methods and constants, with their arguments.

An entry of something that can be called ends with its parameters as a call sees them:
`noctaya_api.duration:parse_duration(text)`. `still_takes` says whether today's code takes the calls that the
entry stands for.
"""

from __future__ import annotations

import ast
import importlib
import inspect
import pkgutil
from collections.abc import Iterator
from types import ModuleType
from typing import Any, Final

import noctaya_api

SKIPPED: Final = ("_pb2", "_pb2_grpc")
"""Generated from the .proto files, which KEDA owns."""


def offered() -> Iterator[str]:
    yield from _entries(noctaya_api)
    for info in pkgutil.walk_packages(noctaya_api.__path__, "noctaya_api."):
        if not info.name.endswith(SKIPPED) and "._" not in info.name:
            yield from _entries(importlib.import_module(info.name))


def still_takes(entry: str) -> str:
    """Blank when what an entry names is there and takes the same calls, else what is wrong."""
    path, _, parameters = entry.partition("(")
    module, _, name = path.partition(":")
    try:
        found: Any = importlib.import_module(module)
        for part in name.split("."):
            found = _attribute(found, part)
    except (ImportError, AttributeError) as error:
        return str(error)
    if not parameters:
        return ""
    if not callable(found):
        return f"{name} can't be called"
    signature = inspect.signature(found)
    for positional, named in _calls(parameters.removesuffix(")")):
        try:
            signature.bind(*positional, **named)
        except TypeError as error:
            return f"{name}{signature}: {error}"
    return ""


def _entries(module: ModuleType) -> Iterator[str]:
    exported = getattr(module, "__all__", ())
    for name, value in vars(module).items():
        if name.startswith("_") or inspect.ismodule(value):
            continue
        home = getattr(value, "__module__", None)
        if isinstance(value, type) or inspect.isroutine(value):
            if home == module.__name__ or name in exported:
                yield from _of_callable(module.__name__, name, value)
        elif name.isupper():
            yield f"{module.__name__}:{name}"


def _of_callable(module: str, name: str, value: Any) -> Iterator[str]:
    yield f"{module}:{name}{_parameters(value)}"
    if not isinstance(value, type):
        return
    for member, found in vars(value).items():
        if member.startswith("_") or member == "model_config":
            continue
        if inspect.isroutine(found) or isinstance(found, classmethod | staticmethod):
            yield f"{module}:{name}.{member}{_parameters(getattr(value, member))}"
        else:
            yield f"{module}:{name}.{member}"
    yield from (f"{module}:{name}.{field}" for field in getattr(value, "model_fields", ()))


def _parameters(value: Any) -> str:
    """Without types and with None for every default; blank where Python can't tell."""
    try:
        parameters = inspect.signature(value).parameters.values()
    except (TypeError, ValueError):
        return ""
    bare = [
        inspect.Parameter(old.name, old.kind, default=old.empty if old.default is old.empty else None)
        for old in parameters
    ]
    return str(inspect.Signature(bare)).replace(", /", "")


def _calls(parameters: str) -> Iterator[tuple[list[None], dict[str, None]]]:
    """Calls that an entry promises: with all arguments, by place; with the required ones, by name."""
    arguments = ast.parse(f"def f({parameters}): pass").body[0].args  # type: ignore[attr-defined]
    places = [each.arg for each in arguments.args]
    named = [each.arg for each in arguments.kwonlyargs]
    yield [None] * len(places), dict.fromkeys(named)
    needed = places[: len(places) - len(arguments.defaults)]
    needed += [name for name, default in zip(named, arguments.kw_defaults, strict=True) if default is None]
    yield [], dict.fromkeys(needed)


def _attribute(owner: Any, name: str) -> Any:
    """An attribute, a field of a model, or one that instances get."""
    try:
        return getattr(owner, name)
    except AttributeError:
        fields = {*getattr(owner, "model_fields", ()), *getattr(owner, "__annotations__", ())}
        if name in fields:
            return None
        raise
