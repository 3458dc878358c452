"""YAML as kubectl reads it: several documents a file, JSON values only, no duplicate keys, and a line for
every field.

PyYAML is an extra of this package (`noctaya-api[yaml]`); of the services only the gateway needs it.
"""

from __future__ import annotations

import contextlib
import json
import re
import unicodedata
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Final

try:
    import yaml
except ImportError as error:
    raise ImportError("reading YAML needs PyYAML: install pyyaml") from error

from noctaya_api.structural import Path

from noctaya_service.text.yaml_scalars import plain_value

MOST_VALUES: Final = 300_000
"""Values of a text, with aliases counted as often as they are used: far more than a manifest has, few enough
to be built in a second. A long text may have one for every `_CHARACTERS_PER_VALUE`."""
_CHARACTERS_PER_VALUE: Final = 8
_JSON_START: Final = re.compile(r'\s*\{\s*"')
_BLANKS: Final = re.compile(r"\s*")
_ESCAPED_PAIR: Final = re.compile(r"\\\\|\\u[dD][89abAB]\w\w\\u[dD][c-fC-F]\w\w")
_QUOTED: Final = 60
_SPECIAL_SPACE: Final = re.compile(r"[ -]*+(?:[\w./][\w./-]*:)?([^\S\x00-\x7f])")
"""A space outside ASCII in the indentation or after a key."""
_MERGE: Final = "tag:yaml.org,2002:merge"
_NULLS: Final = frozenset(("", "~", "null", "Null", "NULL"))
_PLAIN: Final = "unquoted"
"""Tag of a scalar that has neither quotes nor a tag of its own."""


class YamlError(ValueError):
    """The text is not usable YAML. `line` counts from 1."""

    def __init__(self, message: str, *, line: int) -> None:
        super().__init__(f"line {line}: {message}")
        self.message = message
        self.line = line


@dataclass(frozen=True, kw_only=True)
class Document:
    """One document of a file."""

    number: int
    """Position in the file, from 1; empty documents count."""
    value: Any
    """JSON value of the document."""
    node: yaml.Node

    def line_of(self, path: Path) -> int:
        """Line, from 1, of the field at a path, or of the closest object around it."""
        node, line = self.node, self.node.start_mark.line
        for step in path:
            found = _child(node, step)
            if found is None:
                break
            line, node = found
        return line + 1


class _JsonValues:
    """What both loaders share."""

    as_text = False

    def flatten_mapping(self, node: yaml.MappingNode) -> None:
        """Resolve merge keys. A key is kept once, or merges of merges would grow without bound."""
        if not self.as_text:
            self._refuse_late_merge(node)
        super().flatten_mapping(node)  # type: ignore[misc]
        node.value = list({key.value: (key, item) for key, item in node.value}.values())

    def _refuse_late_merge(self, node: yaml.MappingNode) -> None:
        """Kubernetes lets `<<` overwrite the fields before it; other readers of YAML keep them."""
        for index, (key, item) in enumerate(node.value):
            if index and key.tag == _MERGE:
                merged = yaml.MappingNode(node.tag, [(key, item)], node.start_mark, node.end_mark)
                self.flatten_mapping(merged)
                earlier = {_key(name) for name, _ in node.value[:index]}
                if lost := earlier.intersection(_key(name) for name, _ in merged.value):
                    message = f"Kubernetes lets this << overwrite the field {min(lost)!r}; put << first"
                    raise YamlError(message, line=key.start_mark.line + 1)


class _Loader(_JsonValues, yaml.SafeLoader):
    """Names what is wrong in words that help."""

    def scan_to_next_token(self) -> None:
        """Skip tabs too where they do not indent, as the standard has it and kubectl does."""
        super().scan_to_next_token()
        while self.peek() == "\t" and (self.flow_level or not self.allow_simple_key):
            self.forward()
            super().scan_to_next_token()

    def scan_flow_scalar(self, style: str) -> yaml.ScalarToken:
        """Join the two escapes with which text that was pasted from JSON writes an emoji."""
        token: yaml.ScalarToken = super().scan_flow_scalar(style)
        token.value = token.value.encode("utf-16", "surrogatepass").decode("utf-16", "surrogatepass")
        return token


_LOADERS: Final[list[type[Any]]] = [_Loader]
"""The last one is for what the others don't read."""
if yaml.__with_libyaml__:

    class _FastLoader(_JsonValues, yaml.CSafeLoader):
        """Nine times as fast; a thousand documents are read in 0.3 s."""

    _LOADERS.insert(0, _FastLoader)

_RESOLVERS: Final = {"<": [(_MERGE, re.compile("<<$"))], None: [(_PLAIN, re.compile(""))]}
for _loader in _LOADERS:
    _loader.yaml_implicit_resolvers = _RESOLVERS
_SCALARS: Final = tuple(f"tag:yaml.org,2002:{name}" for name in ("null", "bool", "int", "float", "str"))


def read_documents(text: str, *, as_text: bool = False) -> Iterator[Document]:
    """The documents of a text that are not empty. Raises YamlError at the first one that can't be read.

    `as_text` is for files that Kubernetes never reads: keys, and values other than null, stay as written.
    """
    limit = max(MOST_VALUES, len(text) // _CHARACTERS_PER_VALUE)
    if text.count(",") + text.count("\n") > 4 * MOST_VALUES + limit:  # the parser would build them all first
        raise YamlError(f"holds more than {limit} values", line=1)
    if _JSON_START.match(text):
        text = _json_as_yaml(text)
    read = 0
    for fast in _LOADERS[:-1]:
        with contextlib.suppress(yaml.YAMLError, ValueError, RecursionError):
            for document in _documents(fast(text), limit, as_text=as_text):
                yield document
                read = document.number
            return
    try:
        loader = _Loader(text)
        documents = _documents(loader, limit, as_text=as_text)
        yield from (document for document in documents if document.number > read)
    except yaml.YAMLError as error:
        raise _problem(error, text) from None
    except RecursionError:
        raise YamlError("is nested too deeply", line=loader.line + 1) from None


def _json_as_yaml(text: str) -> str:
    """JSON objects, one after the other as `jq` prints them, as YAML documents on the same lines where
    possible. Any other text is returned as it is."""
    decoder, parts, start = json.JSONDecoder(), [], 0
    while (begin := _BLANKS.match(text, start).end()) < len(text):  # type: ignore[union-attr]
        try:
            end = decoder.raw_decode(text, begin)[1]
        except (ValueError, RecursionError):
            return text
        blanks = text[start:begin].rpartition("\n")
        parts += [blanks[0], "\n--- " if start else blanks[1], text[begin:end]]
        start = end
    # YAML has no surrogate pairs.
    return _ESCAPED_PAIR.sub(
        lambda found: found[0] if found[0] == "\\\\" else json.loads(f'"{found[0]}"'), "".join(parts)
    )


def _documents(loader: Any, limit: int, *, as_text: bool) -> Iterator[Document]:
    loader.as_text = as_text
    try:
        number, builder = 0, _Builder(loader, limit)
        while loader.check_node():
            number += 1
            node = loader.get_node()
            if node is None:
                break
            value = builder.build(node, ())
            if value is not None:
                yield Document(number=number, value=value, node=node)
    finally:
        loader.dispose()


class _Builder:
    """Turns the nodes of a text's documents into JSON values, `limit` at most."""

    def __init__(self, loader: _Loader, limit: int) -> None:
        self._loader = loader
        self._limit = self._left = limit

    def build(self, node: yaml.Node, ancestors: tuple[int, ...]) -> Any:
        line = node.start_mark.line + 1
        self._left -= 1
        if self._left < 0:
            raise YamlError(f"holds more than {self._limit} values, aliases counted in full", line=line)
        if id(node) in ancestors:
            raise YamlError("an alias refers to the object that contains it", line=line)
        if isinstance(node, yaml.ScalarNode):
            return _scalar(self._loader, node)
        inner = (*ancestors, id(node))
        if isinstance(node, yaml.SequenceNode) and node.tag == "tag:yaml.org,2002:seq":
            return [self.build(item, inner) for item in node.value]
        if not isinstance(node, yaml.MappingNode) or node.tag != "tag:yaml.org,2002:map":
            raise YamlError(f"the tag {node.tag} has no place in a manifest", line=line)
        _refuse_duplicates(node)
        self._loader.flatten_mapping(node)
        return {self._name(key): self.build(item, inner) for key, item in node.value}

    def _name(self, key: yaml.ScalarNode) -> str:
        """A key as it is written. One that Kubernetes would rename, such as `on`, is refused."""
        name, value = _key(key), _scalar(self._loader, key)
        is_renamed = not isinstance(value, str) and (value is None or json.dumps(value) != name)
        if is_renamed and not self._loader.as_text:
            message = f"Kubernetes reads the key {name[:_QUOTED]} as {json.dumps(value)}; put it in quotes"
            raise YamlError(message, line=key.start_mark.line + 1)
        return name


def _scalar(loader: _Loader, node: yaml.ScalarNode) -> Any:
    line = node.start_mark.line + 1
    if node.tag != _PLAIN and node.tag not in _SCALARS:
        raise YamlError(f"the tag {node.tag} has no place in a manifest", line=line)
    if loader.as_text:
        is_null = node.tag == _SCALARS[0] or (node.tag == _PLAIN and node.value in _NULLS)
        return None if is_null else node.value
    try:
        return plain_value(node.value) if node.tag == _PLAIN else loader.construct_object(node)
    except (ValueError, LookupError) as error:
        quoted = node.value if len(node.value) <= _QUOTED else f"{node.value[:_QUOTED]}…"
        raise YamlError(f"{quoted!r} is not a value of its type: {error}", line=line) from None


def _key(node: yaml.Node) -> str:
    if not isinstance(node, yaml.ScalarNode):
        raise YamlError("the key of a field must be text", line=node.start_mark.line + 1)
    return str(node.value)


def _refuse_duplicates(node: yaml.MappingNode) -> None:
    seen: set[str] = set()
    for key, _ in node.value:
        name = _key(key)
        if name in seen and key.tag != _MERGE:
            raise YamlError(f"the field {name!r} is given twice", line=key.start_mark.line + 1)
        seen.add(name)


def _child(node: yaml.Node, step: str | int) -> tuple[int, yaml.Node] | None:
    if isinstance(node, yaml.MappingNode):
        for key, item in node.value:
            if key.value == step:
                return key.start_mark.line, item
    elif isinstance(node, yaml.SequenceNode) and isinstance(step, int) and step < len(node.value):
        item = node.value[step]
        return item.start_mark.line, item
    return None


def _problem(error: yaml.YAMLError, text: str) -> YamlError:
    if isinstance(error, yaml.MarkedYAMLError) and error.problem_mark is not None:
        what = " ".join(part for part in (error.context, error.problem) if part)
        if (pasted := _pasting_problem(text, error.problem_mark.line + 1)) is not None:
            return pasted
        if repr("\t") in what:
            what += ": YAML is indented with blanks, not with tabs"
        if "undefined alias" in what or "scanning an alias" in what:
            what += "; put text that begins with * in quotes"
        return YamlError(what, line=error.problem_mark.line + 1)
    position = getattr(error, "position", 0)
    line = text.count("\n", 0, position) + 1
    return YamlError(f"the character at offset {position} is not allowed", line=line)


def _pasting_problem(text: str, line: int) -> YamlError | None:
    """What copying from a web page left at or just above the line at which the parser stopped."""
    first = max(1, line - 1)
    for number, content in enumerate(text.splitlines()[first - 1 : line], first):
        if content.startswith("```"):
            return YamlError("``` is a Markdown code fence; remove these lines", line=number)
        if space := _SPECIAL_SPACE.match(content):
            name = unicodedata.name(space[1], "special space").lower()
            return YamlError(
                f"replace the {name} in column {space.end()} with an ordinary space", line=number
            )
    return None
