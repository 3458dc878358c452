"""The part of CEL that device selectors commonly use. Anything else is an error, never a guess.

That part has Python's grammar but for three operators, so Python's parser reads it. Nothing is executed.
"""

from __future__ import annotations

import ast
import operator
import re
from collections.abc import Callable, Mapping
from decimal import Decimal
from functools import lru_cache
from typing import Any, Final

from noctaya_api.quantity import parse_quantity

MAX_QUOTED: Final = 120
"""Characters of a selector that go into a message."""
_TOKEN: Final = re.compile(r"""'[^'\\]*'|"[^"\\]*"|//.*|&&|\|\||!=?|\s""")
_PYTHON: Final = {"&&": " and ", "||": " or ", "!": "~"}  # `not` would bind less tightly than `!`
_COMPARISONS: Final[Mapping[type, Callable[[Any, Any], bool]]] = {
    ast.Eq: operator.eq,
    ast.NotEq: operator.ne,
    ast.Lt: operator.lt,
    ast.LtE: operator.le,
    ast.Gt: operator.gt,
    ast.GtE: operator.ge,
    ast.In: lambda item, group: item in group,
}
_METHODS: Final[Mapping[str, Callable[..., Any]]] = {
    "contains": str.__contains__,
    "startsWith": str.startswith,
    "endsWith": str.endswith,
    "lowerAscii": str.lower,
    "upperAscii": str.upper,
    "compareTo": Decimal.compare,
    "isGreaterThan": Decimal.__gt__,
    "isLessThan": Decimal.__lt__,
}
_FAILURES: Final = (SyntaxError, ValueError, TypeError, LookupError)


class SelectorError(ValueError):
    """A selector is not understood, or fails for a device."""


def selects(expression: str, device: Mapping[str, Any]) -> bool:
    """The value of a selector, given that of its variable `device`. Raises SelectorError."""
    try:
        return _truth(_parsed(expression), device)
    except (*_FAILURES, RecursionError, MemoryError) as error:
        raise SelectorError(f"the selector {' '.join(expression.split())[:MAX_QUOTED]!r}") from error


@lru_cache(maxsize=256)
def _parsed(expression: str) -> ast.expr:
    def translated(token: re.Match[str]) -> str:
        return " " if token[0].isspace() or token[0].startswith("//") else _PYTHON.get(token[0], token[0])

    if "\\" in expression:
        raise ValueError("escapes differ between the languages")
    return ast.parse(_TOKEN.sub(translated, expression).strip(), mode="eval").body


def _truth(node: ast.expr, device: Mapping[str, Any]) -> bool:
    if not isinstance(value := _value(node, device), bool):
        raise TypeError("not a condition")
    return value


def _value(node: ast.expr, device: Mapping[str, Any]) -> Any:
    value: Any
    match node:
        case ast.Constant(constant):
            value = constant
        case ast.Name(name):
            value = {"device": device, "true": True, "false": False}[name]
        case ast.List(items):
            value = [_value(item, device) for item in items]
        case ast.Attribute(owner, name):
            value = _value(owner, device)[name]
        case ast.Subscript(owner, key):
            value = _value(owner, device)[_value(key, device)]
        case ast.UnaryOp(ast.Invert(), operand):
            value = not _truth(operand, device)
        case ast.BoolOp(kind, operands):
            value = _logical(operands, device, decisive=isinstance(kind, ast.Or))
        case ast.Compare(left, [comparison], [right]):
            value = _COMPARISONS[type(comparison)](_value(left, device), _value(right, device))
        case _:
            value = _called(node, device)
    return value


def _called(node: ast.expr, device: Mapping[str, Any]) -> Any:
    match node:
        case ast.Call(ast.Name("has"), [ast.Attribute(owner, name)]):
            return name in _value(owner, device)
        case ast.Call(ast.Name("quantity"), [ast.Constant(str(text))]):
            return parse_quantity(text)
        case ast.Call(ast.Attribute(owner, name), arguments):
            return _METHODS[name](*(_value(each, device) for each in (owner, *arguments)))
    raise ValueError("not understood")


def _logical(operands: list[ast.expr], device: Mapping[str, Any], *, decisive: bool) -> bool:
    """As in CEL, an operand that decides the result hides the errors of the others."""
    failure = None
    for operand in operands:
        try:
            if _truth(operand, device) is decisive:
                return decisive
        except _FAILURES as error:
            failure = error
    if failure is not None:
        raise failure
    return not decisive
