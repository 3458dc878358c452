"""A chart's values with what their comments say.

The comment block directly above a key describes it; a last line `# @schema ...` says what its default can't:
the name of a definition (`@schema env`), or fields of JSON schema in YAML's flow style
(`@schema {minimum: 1}`). A mapping whose keys have comments is a group; any other mapping is one value.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from itertools import takewhile
from typing import Any, Final

import yaml

_SCHEMA: Final = "@schema "


class ChartFault(Exception):
    """A chart is not written as the generator expects."""


@dataclass
class Value:
    path: tuple[str, ...]
    description: str
    default: Any
    line: int
    schema: str | Mapping[str, Any] | None
    """Name of a definition, fields of JSON schema, or None: the default says it."""
    children: list[Value] = field(default_factory=list)
    """Described keys below it; with any of them it is a group."""

    @property
    def name(self) -> str:
        return ".".join(self.path)

    def leaves(self) -> Iterator[Value]:
        """Itself, or everything below it that is a value of its own."""
        if not self.children:
            yield self
        for child in self.children:
            yield from child.leaves()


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
