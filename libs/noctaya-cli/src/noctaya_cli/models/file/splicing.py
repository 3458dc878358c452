"""Sets and deletes one value in YAML text, and keeps all other characters. Pure.

Round-trip libraries normalize indentation and line ends, so the text is cut at the parser's positions.
Each result is parsed again and compared with the intended value.
"""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import reduce
from operator import getitem
from typing import Any, Final

import yaml
from noctaya_api.structural import Path
from noctaya_core.manifests.files import UNDECODABLE
from noctaya_service.text.yaml_documents import YamlError
from noctaya_service.text.yaml_scalars import plain_value

from noctaya_cli.errors import OptionError
from noctaya_cli.models.file.reading import read_parts, typed_value
from noctaya_cli.models.file.values import is_in_parameters
from noctaya_cli.text.yaml_text import stays_text

_PLAIN: Final = re.compile(r"-{0,2}[\w/~.](?:[\w/~.@=+*:-]*[\w/*])?")
_BREAK: Final = re.compile(r"\r\n|\r|\n")
_COMMA: Final = re.compile(r"(?:\s|#[^\r\n]*+)*+(,[ \t]*)")
_COMMENT_LINE: Final = re.compile(r"(?:\r\n|\r|\n)[ \t]*#[^\r\n]*")


class NotEditable(OptionError):
    """The change would alter other values too."""


class _Unquoted(str):
    """A scalar that quotes would turn into text, such as `null` or the merge key `<<`."""

    __slots__ = ()


class _Quoted(str):
    """A text that needs its quotes among a variant's parameters, such as "no" or "1"."""

    __slots__ = ()


@dataclass(slots=True)
class _Span:
    """A node's place in the text. A mapping's `parts` are its keys and values in turn."""

    event: Any
    start: int
    end: int
    parts: list["_Span"] = field(default_factory=list)

    @property
    def is_mapping(self) -> bool:
        return isinstance(self.event, yaml.MappingStartEvent)

    @property
    def is_block(self) -> bool:
        return bool(self.parts) and not self.event.flow_style

    def child(self, step: str | int) -> tuple["_Span", "_Span"] | None:
        """A field's key and value, or a list's item twice."""
        if isinstance(step, int):
            return (self.parts[step],) * 2 if self.parts else None
        pairs = zip(self.parts[::2], self.parts[1::2], strict=True)
        return next((pair for pair in pairs if getattr(pair[0].event, "value", None) == step), None)

    def walk(self) -> Iterator["_Span"]:
        yield self
        for part in self.parts:
            yield from part.walk()


def readable(text: str, *, mark: str = "") -> str:
    """The text as it is read from a file: `mark` for inner byte-order marks, and no undecodable bytes."""
    return re.sub("[\ud800-\udfff]", UNDECODABLE, text).replace("\n\ufeff", f"\n{mark}")


def value_of(text: str) -> Any:
    """The document with its scalars as text; an empty mapping if there is none."""
    documents = read_parts(readable(text))
    return typed_value(documents[0]) if documents else {}


def with_value(text: str, path: Path, value: Any) -> str:
    """The text with a field set, or a field or item deleted for None. Raises NotEditable."""
    wanted = value_of(text)
    parent = _mapping_at(wanted, path[:-1])
    if value is None:
        del parent[path[-1]]
    elif parent.get(path[-1]) == value:
        return text
    else:
        parent[path[-1]] = value
    return _changed(text, path, wanted, delete=value is None)


def with_new_fields(text: str, path: Path, fields: Mapping[str, Any]) -> str:
    """Add fields that the mapping at `path` lacks, all in one pass over the text. Raises NotEditable."""
    if not fields:
        return text
    wanted, (first, *further) = value_of(text), fields
    _mapping_at(wanted, path).update(fields)
    return _changed(text, (*path, first), wanted, further=further)


def _mapping_at(document: Any, path: Path) -> Any:
    """Find the value at `path`, and create the mappings that are missing."""
    for step in path:
        document[step] = document.get(step) or {}
        document = document[step]
    return document


def _changed(text: str, path: Path, wanted: Any, *, delete: bool = False, further: Sequence[str] = ()) -> str:
    with suppress(yaml.YAMLError, YamlError):
        result = _Editor(_Editor(text).unshared(path)).changed(path, wanted, delete=delete, further=further)
        if _sections(value_of(result)) == _sections(wanted):
            return result
    raise NotEditable(
        f"{'.'.join(map(str, path))} can't be changed without changing other values; edit the file by hand"
    )


def _sections(document: dict[str, Any]) -> dict[str, Any]:
    return {name: each or None for name, each in document.items()}


class _Editor:
    """A text with the places of its nodes. Methods return a changed text."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._newline = found[0] if (found := _BREAK.search(text)) else "\n"
        self._is_json = bool(re.match(r'\s*\{\s*"', text))
        # PyYAML refuses tabs that the standard allows. No replacement here moves a position.
        events = yaml.parse(readable(text, mark="\n").replace("\t", " "), yaml.BaseLoader)
        roots = [self._span(each, events) for each in events if isinstance(each, yaml.NodeEvent)]
        self._root = next((each for each in roots if each.is_mapping), _Span(None, 0, len(text)))
        inner = (each.parts[0] for each in self._root.parts if each.is_block)
        self._indent = next((self._column(each) - self._column(self._root.parts[0]) for each in inner), 2)

    def unshared(self, path: Path) -> str:
        """With a copy in place of each YAML alias that a change at `path` would alter or break."""
        trail = [value for _, value in self._trail(path)]
        touched = {id(each) for each in (*trail, *(trail[-1].walk() if len(trail) > len(path) else ()))}
        anchors, copies = dict[str, _Span](), []
        for span in self._root.walk():
            if isinstance(span.event, yaml.AliasEvent):
                if id(original := anchors[str(span.event.anchor)]) in touched:
                    copies.append((span.start, span.end, self._flow(_written(original, anchors))))
            elif span.event and span.event.anchor:
                anchors[span.event.anchor] = span
        return self._splice(*copies)

    def changed(self, path: Path, wanted: Any, *, delete: bool, further: Sequence[str]) -> str:
        """With the innermost node on `path` changed to what it is in the document `wanted`.

        `further` are new fields that follow the new field at `path`.
        """
        trail = self._trail(path)
        (key, span), depth = trail[-1], len(trail) - 1
        if delete and depth == len(path):
            return self._delete(trail[-2][1], key, span)
        value = _with_quotes(reduce(getitem, path[:depth], wanted), path[:depth])
        if not self._root.is_mapping:
            end = len(self._text.removesuffix(self._newline))
            lines = self._block(value, 0)
            return self._splice((end, end, lines)) if self._text else lines.lstrip() + self._newline
        if span.is_mapping and depth < len(path) and not delete:
            new = (path[depth], *(further if depth == len(path) - 1 else ()))
            return self._append(span, {name: value[name] for name in new})
        return self._replace(key, span, value, in_block=depth > 0 and trail[-2][1].is_block)

    def _append(self, mapping: _Span, fields: dict[Any, Any]) -> str:
        if mapping.is_block:
            end, column = self._line_end(mapping.end), self._column(mapping.parts[0])
            # A comment that is indented further belongs to the last field.
            while (line := _COMMENT_LINE.match(self._text, end)) and " " * (column + 1) + "#" in line[0]:
                end = line.end()
            return self._splice((end, end, self._block(fields, column)))
        pairs = [self._flow({name: each})[1:-1] for name, each in fields.items()]
        if not mapping.parts:
            return self._splice((mapping.end - 1, mapping.end - 1, ", ".join(pairs)))
        key, last = mapping.parts[-2:]
        before = self._text[self._line_start(key.start) : key.start]
        gap = " " if before.strip() else self._newline + before
        return self._splice((last.end, last.end, "".join(f",{gap}{pair}" for pair in pairs)))

    def _replace(self, key: _Span, old: _Span, value: Any, *, in_block: bool) -> str:
        colon, end = self._text.find(":", key.end) + 1, self._line_end(old.end)
        if not old.is_block and not (in_block and isinstance(value, dict)):
            space = " " if old.start == old.end else ""
            return self._splice((old.start, old.end, space + self._flow(value)))
        column = self._column(key) + self._indent
        if (first_end := self._line_end(colon)) == end:
            return self._splice((colon, old.end, ""), (end, end, self._block(value, column)))
        return self._splice((first_end, end, self._comments(first_end, end) + self._block(value, column)))

    def _delete(self, parent: _Span, first: _Span, last: _Span) -> str:
        line = self._line_start(first.start)
        above = line - (2 if self._text.endswith("\r\n", 0, line) else 1)
        end = self._line_end(last.end)
        if parent.is_block:
            return self._splice((above, end, self._comments(line, end)))
        is_alone = not (self._text[line : first.start] + self._text[last.end : end]).strip(" \t,")
        start = above if is_alone else first.start
        earlier = [each.end for each in parent.parts if each.end <= first.start][-1:]
        for position in (last.end, *earlier):
            if comma := _COMMA.match(self._text, position):
                return self._splice((start, last.end, ""), (*comma.span(1), ""))
        return self._splice((start, last.end, ""))

    def _block(self, value: Any, column: int) -> str:
        """Lines for a value, each after a line break."""
        start = self._newline + " " * column
        if not isinstance(value, dict):
            return start + self._flow(value)
        return "".join(
            f"{start}{self._flow(name, is_key=True)}:"
            + (self._block(each, column + self._indent) if isinstance(each, dict) else f" {self._flow(each)}")
            for name, each in value.items()
        )

    def _flow(self, value: Any, *, is_key: bool = False) -> str:
        if isinstance(value, dict):
            pairs = (f"{self._flow(name, is_key=True)}: {self._flow(each)}" for name, each in value.items())
            return f"{{{', '.join(pairs)}}}"
        if isinstance(value, list):
            return f"[{', '.join(map(self._flow, value))}]"
        if not isinstance(value, str):
            return json.dumps(value)
        if isinstance(value, _Unquoted):
            return str(value)
        with suppress(ValueError):
            if _PLAIN.fullmatch(value) and not self._is_json and not isinstance(value, _Quoted):
                read = plain_value(value)
                if isinstance(read, str) or (read is not None and not is_key):
                    return str(value)
        # YAML has no surrogate pairs, so only the basic plane is escaped.
        quoted = json.dumps(value, ensure_ascii=False)
        return "".join(c if c.isprintable() or c > "\uffff" else f"\\u{ord(c):04x}" for c in quoted)

    def _span(self, event: Any, events: Iterator[Any]) -> _Span:
        span = _Span(event, event.start_mark.index, event.end_mark.index)
        if isinstance(event, yaml.CollectionStartEvent):
            inner: Any
            while not isinstance(inner := next(events), yaml.CollectionEndEvent):
                span.parts.append(self._span(inner, events))
            span.end = span.parts[-1].end if span.is_block else inner.end_mark.index  # type: ignore[union-attr]
        else:  # a block scalar includes the line breaks after it
            span.end = span.start + len(self._text[span.start : span.end].rstrip("\r\n "))
        return span

    def _trail(self, path: Path) -> list[tuple[_Span, _Span]]:
        """Key and value of the root, and of each step of `path` that is written out."""
        trail = [(self._root, self._root)]
        for step in path:
            if (found := trail[-1][1].child(step)) is None:
                break
            trail.append(found)
        return trail

    def _splice(self, *cuts: tuple[int, int, str]) -> str:
        pieces, position = [], 0
        for start, end, new in sorted(cuts):
            pieces += [self._text[position:start], new]
            position = end
        return "".join(pieces) + self._text[position:]

    def _comments(self, start: int, end: int) -> str:
        return "".join(_COMMENT_LINE.findall(self._text, start, end))

    def _column(self, span: _Span) -> int:
        return int(span.event.start_mark.column)

    def _line_start(self, position: int) -> int:
        return max(self._text.rfind(each, 0, position) for each in "\r\n") + 1

    def _line_end(self, position: int) -> int:
        return found.start() if (found := _BREAK.search(self._text, position)) else len(self._text)


def _with_quotes(value: Any, path: Path) -> Any:
    """Mark the texts among a variant's parameters that would be read as another type."""
    if isinstance(value, dict):
        return {name: _with_quotes(each, (*path, name)) for name, each in value.items()}
    if isinstance(value, list):
        return [_with_quotes(each, (*path, index)) for index, each in enumerate(value)]
    needs_quotes = isinstance(value, str) and is_in_parameters(path) and not stays_text(value)
    return _Quoted(value) if needs_quotes else value


def _written(span: _Span, anchors: dict[str, _Span]) -> Any:
    """A node's value, with merge keys and the quotes that matter left as they are."""
    if isinstance(span.event, yaml.AliasEvent):
        return _written(anchors[str(span.event.anchor)], anchors)
    if isinstance(span.event, yaml.ScalarEvent):
        text = span.event.value
        if not text or (stays_text(text) and text != "<<"):
            return text
        return _Quoted(text) if span.event.style else _Unquoted(text)
    parts = [_written(each, anchors) for each in span.parts]
    return dict(zip(parts[::2], parts[1::2], strict=True)) if span.is_mapping else parts
