"""The values of a models file as they were typed, also where YAML has cut them at a comma."""

import re
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Any, Final

import yaml
from noctaya_core.manifests.files import UNDECODABLE
from noctaya_service.text.yaml_documents import Document, YamlError
from noctaya_service.text.yaml_scalars import plain_value

from noctaya_cli.models.settings.arguments import (
    SPLIT_FLAGS,
    TEXT_FLAGS,
    has_comment,
    is_instruction,
    takes_many_values,
)
from noctaya_cli.models.settings.selector import LABEL_WORD

MAX_EXPANDED: Final = 2 << 20
"""Characters of all values, with each YAML alias and each model's share of the defaults written out."""
TOO_LARGE: Final = (
    f"the settings come to more than {MAX_EXPANDED >> 20} MiB once defaults and anchors are written out for "
    "each model; move long texts into files of their own"
)
_SEPARATE_VALUES: Final = (
    "gets its values as separate words; put one value with commas in quotes, or a space after each comma"
)
_WORDS: Final = ("args", "command")
_AS_LIST: Final = "To allow either value, write {key}: [{value}, {bare}]"
_FOR_BARE_KEYS: Final = {
    "nodeSelector": _AS_LIST,
    "labels": "A label takes only one value",
    "env": 'For one value, write {key}: "{value},{bare}"',
}
"""The fields whose keys are the user's own, each with what to write instead of `{key: value, bare}`."""
_WORD: Final = re.compile(LABEL_WORD, re.ASCII)
_FREE_TEXT: Final = "args[text]"
"""The field of a list's item that follows a flag which takes any text."""
_TEXT_TAG: Final = "tag:yaml.org,2002:str"
_TYPOGRAPHIC_QUOTES: Final = "\u201c\u201e\u2018"


class ValueReader:
    """Counts what it reads, since YAML aliases repeat a long text at no cost."""

    def __init__(self) -> None:
        self._left = MAX_EXPANDED
        self._place: list[str] = []
        self.doubts: list[tuple[int, str]] = []
        """The line and the warning for each value that may be meant otherwise than it is read."""

    def read(self, document: Document) -> Any:
        """Return the document's value. Raises YamlError."""
        return self._value(document.node, document.value, field="")

    def _value(self, node: yaml.Node, value: Any, *, field: str) -> Any:
        if isinstance(node, yaml.MappingNode):
            return self._mapping(node, value, field=field)
        if isinstance(node, yaml.SequenceNode):
            items: list[Any] = []
            for each in zip(node.value, value, strict=True):
                is_text = field in _WORDS and any(str(flag) in TEXT_FLAGS for flag in items[-1:])
                items.append(self._value(*each, field=_FREE_TEXT if is_text else f"{field}[]"))
            return self._rejoined(node, items) if field in {*_WORDS, "env"} and node.flow_style else items
        text = self._text(node, may_be_quote=field == _FREE_TEXT)
        if is_in_parameters(self._place):
            return self._parameter(node)
        if field in _WORDS and node.style == ">" and has_comment(text):  # type: ignore[attr-defined]
            raise _at(node, f"{field}: > joins the lines, so a comment would hide the rest; write {field}: |")
        is_engines = field in {"args[]", "command[]", "env[]", _FREE_TEXT} and text
        return None if value is None and not is_engines else text

    def _mapping(self, node: yaml.MappingNode, value: Any, *, field: str) -> dict[str, Any]:
        fields: dict[str, Any] = {}
        name, before = "", None
        for key, item in node.value:
            is_rest = value[key.value] is None and key.value[:1].isdigit()
            if before and is_rest and _touch(before, key):  # as in {CUDA_VISIBLE_DEVICES: 0,1}
                fields[name], before = f"{fields[name]},{self._text(key)}", key
            else:
                name, before = self._text(key), item
                self._place.append(name)
                fields[name] = self._value(item, value[name], field="env[]" if field == "env" else name)
                self._place.pop()
        if node.flow_style and (remedy := _FOR_BARE_KEYS.get(field.removesuffix("[]"))):
            self.doubts += [(node.start_mark.line + 1, doubt) for doubt in _bare_keys(fields, remedy)]
        return fields

    def _parameter(self, node: yaml.Node) -> Any:
        """Give a parameter the type that it would have in a manifest."""
        text = node.value
        if not _is_plain(node) or node.tag == _TEXT_TAG:
            return text
        try:
            value = plain_value(text)
        except ValueError as error:
            raise _at(node, str(error)) from None
        meaning = str(value).lower()
        if isinstance(value, bool) and text.lower() != meaning:
            doubt = f'{text} is read as {meaning}; write "{text}" if you mean the word, or else {meaning}'
            self.doubts.append((node.start_mark.line + 1, doubt))
        return value

    def _text(self, node: yaml.Node, *, may_be_quote: bool = False) -> str:
        text: str = node.value
        self._left -= len(text)
        if self._left < 0:
            raise _at(node, TOO_LARGE)
        if UNDECODABLE in text or "\0" in text:
            raise _at(node, "is not UTF-8 text; save the file as UTF-8")
        if text and text[0] in _TYPOGRAPHIC_QUOTES and _is_plain(node) and not may_be_quote:
            raise _at(node, f'the value begins with the typographic quote {text[0]}; type " in its place')
        return text

    def _rejoined(self, node: yaml.SequenceNode, items: list[Any]) -> list[Any]:
        """Join the parts of a value such as `CUDA0,CUDA1`, if a space follows the list's other commas."""
        if not all(isinstance(each, str) for each in items):
            return items
        touching = [False, *(_touch(*pair) for pair in pairwise(node.value))]
        is_spaced, groups, flag = not all(touching[1:]), list[list[str]](), ""
        for item, touches in zip(items, touching, strict=False):
            first = groups[-1][0] if touches else "-"
            has_value = bool(re.search("[= ]", first))
            is_next = item.startswith("-") or (not first.startswith("-") and has_value and "=" in item)
            is_first_value = first.startswith("-") and not has_value
            if is_next or is_first_value or is_instruction(item) or takes_many_values(flag, first):
                groups.append([item])
                flag = item.split(maxsplit=1)[0] if item.startswith("-") else flag
            elif is_spaced or has_value or flag in SPLIT_FLAGS:
                groups[-1].append(item)
            else:
                self.doubts.append((node.start_mark.line + 1, f"{flag[:40]} {_SEPARATE_VALUES}"))
                groups.append([item])
        return [",".join(group) for group in groups]


def is_in_parameters(place: Sequence[str | int]) -> bool:
    """Tell whether a place is among a variant's parameters, where 0.7 is a number and "0.7" is text."""
    match place:
        case ["models", _, "variants", _, "defaults" | "overrides", _, *_]:
            return True
    return False


def _bare_keys(fields: dict[str, Any], remedy: str) -> Iterator[str]:
    """YAML reads the `b` of `{pool: a, b}` as a further key, which has no value."""
    for (key, value), (bare, its_value) in pairwise(fields.items()):
        if its_value is None and isinstance(value, str) and _WORD.fullmatch(bare):
            instead = remedy.format(key=key[:80], value=value[:80], bare=bare)
            yield f'{bare} is read as a key without a value. {instead}; for such a key, write {bare}: ""'


def _touch(left: yaml.Node, right: yaml.Node) -> bool:
    """Tell whether only a comma stands between two unquoted values."""
    return _is_plain(left) and _is_plain(right) and left.end_mark.index + 1 == right.start_mark.index


def _is_plain(node: yaml.Node) -> bool:
    return isinstance(node, yaml.ScalarNode) and not node.style


def _at(node: yaml.Node, message: str) -> YamlError:
    return YamlError(message, line=node.start_mark.line + 1)
