"""The values of the charts, and the fields of the custom resources with their types and choices."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

import yaml

CHARTS: Final = Path(__file__).parents[4] / "charts"


def chart_values() -> Iterator[str]:
    for file in CHARTS.glob("*/values.yaml"):
        yield from _keys(f"{file.parent.name} ", yaml.safe_load(file.read_text()))


def _keys(path: str, values: Mapping[str, Any]) -> Iterator[str]:
    for name, value in values.items():
        yield f"{path}{name}"
        if isinstance(value, Mapping):
            yield from _keys(f"{path}{name}.", value)


def crd_fields() -> Iterator[str]:
    for file in CHARTS.glob("operator/files/crds/*.yaml"):
        spec = yaml.load(file.read_text(), yaml.CSafeLoader)["spec"]
        names = spec["names"]
        for version in spec["versions"]:
            yield from _fields(f"{names['kind']} {version['name']} ", version["schema"]["openAPIV3Schema"])
        yield from (f"{names['kind']} as {name}" for name in (names["plural"], *names.get("shortNames", ())))


def _fields(path: str, schema: Mapping[str, Any]) -> Iterator[str]:
    for name, field in schema.get("properties", {}).items():
        here = f"{path}{name}"
        yield f"{here}: {field.get('type', 'any')}"
        if name not in schema.get("required", ()):  # requiring it later would break stored objects
            yield f"{here}: optional"
        yield from (f"{here}: {word!r}" for word in field.get("enum", ()))
        yield from _fields(f"{here}.", field)
        yield from _fields(f"{here}[].", field.get("items", {}))
        below = field.get("additionalProperties")
        if isinstance(below, Mapping):
            yield from _fields(f"{here}{{}}.", below)
