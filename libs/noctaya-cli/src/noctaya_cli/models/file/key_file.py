"""Edits of a file of API keys, which keep its other lines, its line ends and its encoding.

No message holds a key.
"""

import re
import secrets
from collections.abc import Iterable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from noctaya_service.keys.key_file import KeyLine, KeySet, digest_of, key_on, line_text, parse_keys
from noctaya_service.process.secret_file import encoding_of, numbered_lines

from noctaya_cli.errors import OptionError
from noctaya_cli.models.settings.kinds import suggestion

MAX_BYTES: Final = 1 << 20
"""The size limit of a Secret."""
PLACEHOLDER: Final = "noctaya-locked"
"""The name of a key that is given to nobody and replaces the last revoked one. With it, gateways of every
release start and answer 401; they treat a file without keys as broken."""


@dataclass(frozen=True, slots=True)
class Merge:
    """A cluster's keys after those of a file were deployed."""

    content: bytes
    known: frozenset[bytes]
    """Digests of the keys that came from the file or were revoked on the cluster."""
    changes: list[str]


def new_key() -> str:
    """A key of 192 random bits."""
    return f"sk-{secrets.token_hex(24)}"


def content_of(path: Path) -> bytes:
    """The bytes of a key file. Raises OptionError."""
    try:
        if path.stat().st_size > MAX_BYTES or not path.is_file():
            raise OptionError(f"{path}: a key file is a regular file of at most {MAX_BYTES >> 20} MiB")
        return path.read_bytes()
    except OSError as error:
        raise OptionError(f"{path}: can't be read: {error.strerror or error}") from error


def read_key_file(path: Path) -> bytes:
    """The bytes of a key file. Raises OptionError unless a gateway could use it."""
    try:
        parse_keys(content := content_of(path))
    except ValueError as error:
        raise OptionError(f"{path}: {error}; `noctaya keys add NAME` makes one") from error
    return content


def keys_in(content: bytes) -> KeySet:
    """The keys that clients may have, without the placeholder, and the file's mistakes."""
    keys = _parsed(content)
    keys.lines = {digest: line for digest, line in keys.lines.items() if line.name != PLACEHOLDER}
    keys.by_name.pop(PLACEHOLDER, None)
    return keys


def unknown_models(lines: Iterable[KeyLine], names: list[str]) -> Iterator[str]:
    """Warn of each model of a limited key that is none of `names`; those are empty if they are unknown."""
    known = {name.removesuffix(":latest") for name in names}
    for line in lines if known else ():
        for model in line.models or ():
            if model.removesuffix(":latest") not in known:
                yield f"the key {line.name} names {model}, which may not exist; {suggestion(model, names)}"


def with_key(content: bytes, key: str, line: KeyLine) -> bytes:
    """The file with one more key. Raises OptionError if its name is taken."""
    keys = keys_in(content)
    if line.name in keys.by_name:
        raise OptionError(f"there is already a key named {line.name}; revoke it, or choose another name")
    if len(keys.errors) > len(keys.lines):
        raise OptionError(f"this doesn't look like a key file: {keys.errors[0]}")
    edited = _edited(content, {}, [line_text(key.encode(), line)])
    if len(edited) > MAX_BYTES:
        raise OptionError(f"a key file may have at most {MAX_BYTES >> 20} MiB")
    return edited


def without_key(content: bytes, name: str) -> bytes:
    """The file without the keys of this name, on whichever lines they are. Raises OptionError."""
    keys = keys_in(content).lines
    if not (revoked := [digest for digest, line in keys.items() if line.name == name]):
        names = list(dict.fromkeys(line.name for line in keys.values()))
        # The name is not repeated: the user may have given the key itself.
        raise OptionError(f"no key has this name; {suggestion(name, names) if names else 'there are none'}")
    edited = _edited(content, dict.fromkeys(revoked, b""))
    # Unnamed keys are numbered by position, so the same command would next revoke somebody else's.
    moved = {digest for digest, line in keys_in(edited).lines.items() if line.name != keys[digest].name}
    numbered = {
        digest: text.replace(key, b"%b name=%b" % (key, keys[digest].name.encode()), 1)
        for text in reversed(_decoded(edited)[1].splitlines())
        if (digest := digest_of(key := _key_on(text))) in moved
    }
    return _edited(edited, numbered)


def merged(stored: bytes, known: AbstractSet[bytes], file: bytes) -> Merge:
    """Three-way merge of a key file into a cluster's `stored` keys; `known` is that of the last Merge."""
    live, wanted = keys_in(stored).lines, keys_in(file).lines
    # Comments stay behind, since they may hold keys that were commented out.
    keys = {digest_of(key): key for key in (key_on(text) for _, text in numbered_lines(file))}
    texts = {digest: line_text(keys[digest], line) for digest, line in wanted.items()}
    added = [each for each in wanted if each not in live and each not in known]
    withheld = [each for each in wanted if each not in live and each in known]
    changed = [each for each in wanted if each in live and line_text(keys[each], live[each]) != texts[each]]
    revoked = [each for each in live if each in known and each not in wanted]
    replaced = dict.fromkeys(revoked, b"") | {each: texts[each] for each in changed}
    changes = [
        *(f"key {wanted[each].name} added" for each in added),
        *(f"key {wanted[each].name} changed" for each in changed),
        *(f"key {live[each].name} revoked" for each in revoked),
        *(f"key {wanted[each].name} stays revoked on the cluster" for each in withheld),
    ]
    content = _edited(stored, replaced, [texts[each] for each in added])
    return Merge(content, frozenset(known).difference(revoked).union(wanted), changes)


def _parsed(content: bytes) -> KeySet:
    try:
        return parse_keys(content)
    except ValueError as error:
        return KeySet(errors=[str(error)] if numbered_lines(content) else [])


def _key_on(text: bytes) -> bytes:
    """The key on a line; empty for a comment."""
    return next((key_on(words) for _, words in numbered_lines(b"  " + text)), b"")


def _decoded(content: bytes) -> tuple[bytes, bytes]:
    """The byte-order mark and the rest. UTF-16 becomes UTF-8, and other bytes stay as they are."""
    if (encoding := encoding_of(content)) != "utf-8":
        try:
            content = content.decode(encoding).encode()
        except UnicodeError:
            raise OptionError("the key file is damaged UTF-16; save it as UTF-8") from None
    rest = content.removeprefix("\N{BYTE ORDER MARK}".encode())
    return content[: len(content) - len(rest)], rest


def _edited(content: bytes, replaced: Mapping[bytes, bytes], added: Sequence[bytes] = ()) -> bytes:
    """Replace the lines of the keys with these digests, or delete them for an empty text, and add lines."""
    remaining = {
        digest: line for digest, line in _parsed(content).lines.items() if replaced.get(digest) != b""
    }
    if added:
        replaced = {**replaced, **{each: b"" for each, line in remaining.items() if line.name == PLACEHOLDER}}
    elif not remaining:
        added = [f"{new_key()} name={PLACEHOLDER}  # given to nobody: all keys are revoked".encode()]
    mark, text = _decoded(content)
    newline = found[0] if (found := re.search(rb"\r\n?|\n", text)) else b"\n"
    ended = {digest: new and new + newline for digest, new in replaced.items()}
    lines = [
        new for old in text.splitlines(keepends=True) if (new := ended.get(digest_of(_key_on(old)), old))
    ]
    if added and lines and not lines[-1].endswith((b"\n", b"\r")):
        lines.append(newline)
    edited = b"".join([mark, *lines, *(line + newline for line in added)])
    return edited if (encoding := encoding_of(content)) == "utf-8" else edited.decode().encode(encoding)
