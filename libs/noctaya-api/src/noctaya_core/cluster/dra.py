"""The devices of dynamic resource allocation (resource.k8s.io/v1), from ResourceSlices and DeviceClasses."""

from __future__ import annotations

import ast
import math
import operator
import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal
from functools import cached_property, lru_cache
from typing import Any, Final

from noctaya_api.quantity import parse_quantity

# The part of CEL that device selectors commonly use. Anything else is an error, never a guess.
#
# That part has Python's grammar but for three operators, so Python's parser reads it. Nothing is executed.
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
__all__ = [
    "MEMORY",
    "Device",
    "SelectorError",
    "amounts",
    "devices_of",
    "of_class",
    "selectors_of",
    "whole_request",
]

MEMORY: Final = "memory"
_Object = Mapping[str, Any]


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


@dataclass(frozen=True, kw_only=True)
class Device:
    """One device. Names of capacities and attributes have no domain if it is the driver's."""

    driver: str
    pool: str
    node: str
    """Empty if it does not belong to one node."""
    entry: _Object
    """As its ResourceSlice lists it."""
    counter_sets: Mapping[str, _Object]
    """The counters that the partitions in its pool draw from, by the name of their set."""

    @property
    def id(self) -> str:
        """DRIVER/POOL/NAME, which is unique in a cluster."""
        return f"{self.driver}/{self.pool}/{self.entry['name']}"

    @cached_property
    def capacity(self) -> dict[str, int]:
        """The size of each capacity."""
        return amounts(self.unqualified(self.entry.get("capacity")))

    @property
    def memory(self) -> int | None:
        """Its memory in bytes, if the driver tells."""
        return self.capacity.get(MEMORY)

    @property
    def product(self) -> str:
        """The name of its model; empty if the driver does not tell."""
        attributes = self._variable["attributes"][self.driver]
        name = str(attributes.get("productName") or attributes.get("model") or "")
        return "" if name == "Unknown" else name  # Intel's word for a model that it has no name for

    @property
    def pci_id(self) -> str:
        """Its PCI device ID, such as 0x1586; empty if the driver does not tell."""
        attributes = self._variable["attributes"][self.driver]
        return str(attributes.get("deviceID") or attributes.get("pciId") or "")

    @property
    def consumable(self) -> bool:
        """Whether several claims can have it, each with a part of its capacities."""
        return bool(self.entry.get("allowMultipleAllocations"))

    @property
    def shareable(self) -> bool:
        """Whether claims can share it by memory."""
        return self.consumable and bool(self.memory)

    @property
    def taints(self) -> list[_Object]:
        """The taints that keep claims off it."""
        taints = self.entry.get("taints") or ()
        return [taint for taint in taints if taint.get("effect") in {"NoSchedule", "NoExecute"}]

    def unqualified(self, named: _Object | None) -> dict[str, Any]:
        """A mapping without the driver's domain in its keys."""
        return {name.removeprefix(f"{self.driver}/"): value for name, value in (named or {}).items()}

    def consumption(self, requests: Mapping[str, int]) -> dict[str, int] | None:
        """What a request takes of each capacity, after defaults and rounding; None if it can't be met."""
        asked = self.unqualified(requests)
        if any(amount > self.capacity.get(name, -1) for name, amount in asked.items()):
            return None
        taken = dict(self.capacity)
        for name, stated in self.unqualified(self.entry.get("capacity")).items() if self.consumable else ():
            policy, whole = stated.get("requestPolicy") or {}, self.capacity[name]
            amount = _rounded(asked[name], policy) if name in asked else _amount(policy.get("default", whole))
            if amount is None or amount > whole:
                return None
            taken[name] = amount
        return taken

    def passes(self, selectors: Iterable[str]) -> bool:
        """Whether all of these CEL expressions select it. Raises SelectorError."""
        return all(selects(expression, self._variable) for expression in selectors)

    @cached_property
    def _variable(self) -> _Object:
        attributes = {
            # Other types, such as versions, equal nothing and have no methods here.
            name: next((typed[kind] for kind in ("string", "int", "bool") if kind in typed), object())
            for name, typed in (self.entry.get("attributes") or {}).items()
        }
        return {
            "driver": self.driver,
            "allowMultipleAllocations": self.consumable,
            "attributes": self._by_domain(attributes),
            "capacity": self._by_domain({name: Decimal(size) for name, size in self.capacity.items()}),
        }

    def _by_domain(self, values: _Object) -> _Object:
        domains = _Domains()
        for qualified, value in values.items():
            domain, _, name = qualified.rpartition("/")
            domains.setdefault(domain or self.driver, {})[name] = value
        return domains


class _Domains(dict[str, dict[str, Any]]):
    """Values by domain. To a selector an unknown domain is empty."""

    def __missing__(self, domain: str) -> dict[str, Any]:
        return {}


def devices_of(slices: Iterable[_Object]) -> list[Device]:
    """The devices in the newest generation of each pool, if all of its slices are there."""
    pools: defaultdict[tuple[str, str], list[_Object]] = defaultdict(list)
    for spec in (each["spec"] for each in slices):
        pools[spec["driver"], spec["pool"]["name"]].append(spec)
    found = []
    for (driver, pool), specs in sorted(pools.items()):
        newest = max(spec["pool"].get("generation", 0) for spec in specs)
        current = [spec for spec in specs if spec["pool"].get("generation", 0) == newest]
        if len(current) < current[0]["pool"].get("resourceSliceCount", 1):
            continue
        sets = {each["name"]: each["counters"] for spec in current for each in spec.get("sharedCounters", ())}
        for spec in current:
            for entry in spec.get("devices") or ():
                node = spec.get("nodeName") or entry.get("nodeName") or ""
                found.append(Device(driver=driver, pool=pool, node=node, entry=entry, counter_sets=sets))
    return found


def selectors_of(spec: _Object) -> tuple[str, ...]:
    """The CEL expressions of a request, or of a DeviceClass's spec."""
    return tuple((each.get("cel") or {}).get("expression", "") for each in spec.get("selectors") or ())


def of_class(device_class: _Object, devices: Sequence[Device]) -> list[Device]:
    """The devices that a DeviceClass selects. Raises SelectorError."""
    selectors = selectors_of(device_class.get("spec") or {})
    return [device for device in devices if device.passes(selectors)]


def whole_request(devices: Sequence[Device]) -> dict[str, int]:
    """Find the capacities that a claim must ask for to have one of these devices to itself; mostly none.

    A claim without a request consumes a device's defaults, and a driver may set those to a part or to zero.
    The amounts are those of the smallest device, since a request also rules out every device with less.
    """
    partial = {
        name
        for device in devices
        for name, taken in (device.consumption({}) or {}).items()
        if taken < device.capacity[name]
    }
    least = {name: min(device.capacity.get(name, 0) for device in devices) for name in sorted(partial)}
    return {
        name: amount
        for name, amount in least.items()
        if amount and all(device.consumption({name: amount}) is not None for device in devices)
    }


def amounts(quantities: _Object | None) -> dict[str, int]:
    """Quantities, bare or in a field `value`, rounded up to whole numbers."""
    return {
        name: _amount(each["value"] if isinstance(each, Mapping) else each)
        for name, each in (quantities or {}).items()
    }


def _amount(quantity: str | int) -> int:
    return math.ceil(parse_quantity(quantity))


def _rounded(amount: int, policy: _Object) -> int | None:
    """The least amount from `amount` on that a request policy allows."""
    if values := policy.get("validValues"):
        return min((value for value in map(_amount, values) if value >= amount), default=None)
    limits = amounts(policy.get("validRange"))
    least, step = limits.get("min", 0), limits.get("step") or 1
    rounded = max(amount, least)
    rounded += (least - rounded) % step
    return rounded if rounded <= limits.get("max", rounded) else None
