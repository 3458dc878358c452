"""Reads values.yaml with its comments, and makes the JSON schema. The README describes the comments."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from itertools import takewhile
from pathlib import Path
from typing import Any, Final

import yaml

_SCHEMA: Final = "@schema "
DEFINITIONS: Final[dict[str, Any]] = yaml.safe_load(Path(__file__).with_name("definitions.yaml").read_bytes())
DRAFT: Final = "http://json-schema.org/draft-07/schema#"
TYPES: Final = {bool: "boolean", int: "integer", float: "number", str: "string", list: "array"}


class ChartFault(Exception):
    """A chart is not written as the generator expects."""


@dataclass
class Value:
    path: tuple[str, ...]
    description: str
    default: Any
    line: int
    schema: str | Mapping[str, Any] | None  # a definition's name, or fields of JSON schema
    children: list[Value] = field(default_factory=list)  # only if its keys have comments

    @property
    def name(self) -> str:
        return ".".join(self.path)

    def leaves(self) -> Iterator[Value]:
        if not self.children:
            yield self
        for child in self.children:
            yield from child.leaves()

    def json_schema(self) -> dict[str, Any]:
        described = {"description": self.description} if self.description else {}
        if self.children:  # Helm merges a parent chart's `global` into ours, with keys that we don't know
            return described | _object_schema(self.children, other_keys=self.name == "global")
        fields = DEFINITIONS.get(self.schema) if isinstance(self.schema, str) else self.schema or {}
        if fields is None:
            raise ChartFault(f"{self.name}: there is no definition {self.schema!r}")
        if not isinstance(self.schema, str) and not fields.keys() & {"type", "anyOf"}:
            kind = TYPES.get(type(self.default))
            if kind is None or (kind == "array" and not fields):
                raise ChartFault(f"{self.name}: its default {self.default!r} says no type; add `@schema`")
            described["type"] = kind
        return {**described, **fields, "default": self.default}


def render_schema(chart: str, values: list[Value]) -> str:
    root = {"$schema": DRAFT, "title": f"Values of the chart {chart}", **_object_schema(values)}
    return json.dumps(root, indent=2, ensure_ascii=False) + "\n"


def _object_schema(values: list[Value], *, other_keys: bool = False) -> dict[str, Any]:
    properties = {value.path[-1]: value.json_schema() for value in values}
    return {"type": "object", "properties": properties, "additionalProperties": other_keys}


def parse_values(text: str) -> list[Value]:
    root = yaml.compose(text)
    values = list(_values(root, yaml.safe_load(text), (), text.splitlines())) if root else []
    for leaf in (leaf for value in values for leaf in value.leaves()):
        if not leaf.description:
            raise ChartFault(f"line {leaf.line}: {leaf.name} has no comment")
    return values


def _values(node: yaml.Node, defaults: Any, parent: tuple[str, ...], lines: list[str]) -> Iterator[Value]:
    if not isinstance(node, yaml.CollectionNode) or node.flow_style:
        return
    if isinstance(node, yaml.SequenceNode):
        for item in node.value:
            if _comment(item, lines):
                raise ChartFault(f"line {item.start_mark.line + 1}: a comment above something that is no key")
        return
    for key, content in node.value:
        comment, line = _comment(key, lines), key.start_mark.line + 1
        schema = _annotation(comment.pop(), line) if comment and comment[-1].startswith(_SCHEMA) else None
        value = Value((*parent, key.value), " ".join(comment).strip(), defaults[key.value], line, schema)
        children = list(_values(content, value.default, value.path, lines))
        if any(child.description or child.children for child in children):
            value.children = children
        yield value


def _comment(node: yaml.Node, lines: list[str]) -> list[str]:
    above = takewhile(lambda line: line.lstrip().startswith("#"), reversed(lines[: node.start_mark.line]))
    return [line.strip().removeprefix("#").strip() for line in above][::-1]


def _annotation(comment: str, line: int) -> str | Mapping[str, Any]:
    try:
        schema = yaml.safe_load(comment.removeprefix(_SCHEMA))
    except yaml.YAMLError as error:
        raise ChartFault(f"line {line}: {comment!r} is no YAML: {error}") from error
    if not isinstance(schema, str | dict):
        raise ChartFault(f"line {line}: {comment!r} is neither a name nor a mapping")
    return schema
