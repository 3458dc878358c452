"""`values.schema.json` of a chart, from its values: every value described, every other key refused.

Helm merges a parent chart's `global` into every subchart, so it may hold what we don't know.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

import yaml

from noctaya_charts.values import ChartFault, Value

Schema = dict[str, Any]

DEFINITIONS: Final[dict[str, Schema]] = yaml.safe_load(
    Path(__file__).with_name("definitions.yaml").read_text(encoding="utf-8")
)
"""What `@schema` may name."""
DRAFT: Final = "http://json-schema.org/draft-07/schema#"
TYPES: Final = {bool: "boolean", int: "integer", float: "number", str: "string", list: "array"}


def render_schema(chart: str, values: Sequence[Value]) -> str:
    root = {"$schema": DRAFT, "title": f"Values of the chart {chart}", **_group(values)}
    return json.dumps(root, indent=2, ensure_ascii=False) + "\n"


def _group(values: Sequence[Value], *, other_keys: bool = False) -> Schema:
    properties = {value.path[-1]: _schema(value) for value in values}
    return {"type": "object", "properties": properties, "additionalProperties": other_keys}


def _schema(value: Value) -> Schema:
    described: Schema = {"description": value.description} if value.description else {}
    if value.children:
        return described | _group(value.children, other_keys=value.name == "global")
    return described | _type(value) | {"default": value.default}


def _type(value: Value) -> Schema:
    if isinstance(value.schema, str):
        if value.schema not in DEFINITIONS:
            raise ChartFault(f"{value.name}: there is no definition {value.schema!r}")
        return DEFINITIONS[value.schema]
    given = dict(value.schema or {})
    if "type" in given or "anyOf" in given:
        return given
    kind = TYPES.get(type(value.default))
    if kind is None or (kind == "array" and not given):
        raise ChartFault(f"{value.name}: its default {value.default!r} says no type; add `@schema`")
    return {"type": kind} | given
