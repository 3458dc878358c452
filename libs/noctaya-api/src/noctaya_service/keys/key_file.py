"""The format of a file of client keys (rule G10, decision 0021).

One key a line, followed by optional attributes and a comment:

    sk-6f1c...  name=batch rpm=60 tpm=20000 concurrent=4  # nightly jobs

`name` is what logs and metrics call the key; without it, it is `key-N` (see `KeyNumbers`). `rpm`
and `concurrent` limit the requests a minute and at a time; 0 is no limit, and what is not given is the
service's default. `tpm` limits the tokens a minute and has no default. Keys of one name are one client's and
share the strictest of their limits. `admin=true` opens the engine's administrative routes.

A key that is limited to some models has a line that begins with its name, which releases before 0.11 refuse:

    name=app key=sk-6f1c... models=sql,qwen-fast rpm=60

Each line is judged alone and without the service's defaults, so a mistake affects one key, and no later
change of a service can make a file invalid.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from enum import IntEnum, auto
from operator import itemgetter
from typing import Final

from noctaya_service.keys.model_lists import MODEL, TypedModels, typed_models
from noctaya_service.process.secret_file import numbered_lines, why_empty

REMEMBERED: Final = 1000
"""Names that are remembered beside those in use."""

_NUMBERED: Final = re.compile(r"key-[1-9][0-9]*")
NAME = re.compile(r"[A-Za-z0-9]([-._A-Za-z0-9]{0,61}[A-Za-z0-9])?")
"""What a name may look like: a label value of Kubernetes."""
NAME_RULE: Final = (
    "a name is 1 to 63 letters, digits, dashes, dots and underscores, and begins and ends with a "
    "letter or digit"
)
LARGEST = 1_000_000
"""Largest limit of requests."""
LARGEST_TPM: Final = 1_000_000_000
SHORT: Final = 16
"""Keys with fewer characters get a warning."""

_ATTRIBUTES: Final = ("name", "rpm", "tpm", "concurrent", "admin")
_ATTRIBUTE: Final = re.compile(b"(%b)=" % "|".join(_ATTRIBUTES).encode(), re.IGNORECASE)
_HEADING: Final = re.compile(rb"[-=*_~+.]+|\[.*\]|.*:|(//|;).{0,13}")
"""Rules, section names, labels, and short comments of other languages."""
_NOT_ONE_KEY: Final = {
    re.compile(rb"(?i)(?=\w*(key|token|secret))\w+=[^=].*"): "NAME= before it; write the key alone",
    re.compile(rb"[\w-]+([,;][\w-]*)+"): "commas or semicolons; write one key on each line",
    re.compile(rb"\[?(\"|'|\xe2\x80\x9c).+(\"|'|\xe2\x80\x9d)[],]?"): "quotes; write the key alone",
}
"""Pastes from an environment file or a list. Such a word stays one key, since a client may be sending it."""
_CONTROL: Final = re.compile(rb"[\x00-\x1f\x7f]")
_KEY: Final = b"key="
_MODELS: Final = b"models="
_KEY_LIKE: Final = re.compile(r"(?<![-\w/])sk-.{13}|(?=[A-Za-z]{0,11}[0-9])[A-Za-z0-9]{12}")
_KEY_LABEL: Final = re.compile(r"(key|token|secret|password|bearer)=", re.IGNORECASE)
_PREFIXED_KEY: Final = re.compile(rb"(?<![-\w/])sk-\w[-\w]*")
_NAMES: Final = re.compile(r"(name|models)=[^=]*", re.IGNORECASE)


class _Gravity(IntEnum):
    """What comes of a line with a mistake, the gravest first."""

    OPENS_ALL = auto()
    PASTED = auto()
    OPENS_NOTHING = auto()
    WORKS = auto()


class KeyNumbers:
    """The names `key-N` of one file's keys without `name=`, which stay with their keys while it changes.

    A new key gets its position as its number, or else the next unused one. A name that is derived from the
    key would be the same at every gateway, but would let any reader of the metrics test guesses of the key.
    """

    def __init__(self) -> None:
        self._owners: dict[str, bytes] = {}
        """The digest of the last key with each name `key-N`, least recently used first."""
        self._highest = 0

    def assign(self, keys: Sequence[tuple[bytes, str]]) -> list[str]:
        """The names in a new version of the file, from each line's digest and its `name=` or empty text."""
        given = {name for _, name in keys}
        known = {digest: name for name, digest in self._owners.items() if name not in given}
        names = []
        for position, (digest, name) in enumerate(keys, 1):
            if not name and digest not in known:
                self._highest = max(self._highest + 1, position)
                while (number := f"key-{self._highest}") in given or number in self._owners:
                    self._highest += 1
                known[digest] = number
            names.append(name or known[digest])
            if _NUMBERED.fullmatch(names[-1]):
                self._owners.pop(names[-1], None)
                self._owners[names[-1]] = digest
        self._owners = dict(list(self._owners.items())[-len(keys) - REMEMBERED :])
        return names

    def owner(self, name: str) -> bytes:
        """The digest of the last key that was called `key-N`; empty for any other name."""
        return self._owners.get(name, b"")

    def renamed(self, names: Mapping[bytes, str]) -> dict[str, str]:
        """Each `key-N` whose key has another name in `names`, with that name; empty text if it is gone."""
        return {old: new for old, digest in self._owners.items() if (new := names.get(digest, "")) != old}


@dataclass(frozen=True)
class KeyLimits:
    """Requests a minute and at a time, and tokens a minute; 0 is no limit."""

    requests_per_minute: int = 0
    concurrent: int = 0
    tokens_per_minute: int = 0


UNLIMITED = KeyLimits()


@dataclass(frozen=True)
class ClientKey:
    """A key that was accepted: its name, its limits at the service, and whether it may administer."""

    name: str
    limits: KeyLimits
    admin: bool = False
    models: tuple[str, ...] | None = None
    """The only names of models and variants that it may use; None for all."""


@dataclass(frozen=True, slots=True)
class KeyLine:
    """The attributes on one line; a limit of None stands for the service's default."""

    name: str
    rpm: int | None
    concurrent: int | None
    admin: bool
    tpm: int | None = None
    numbered: bool = False
    """Whether the name was assigned, for lack of `name=`."""
    models: tuple[str, ...] | None = None


_IGNORED: Final = KeyLine("(ignored)", None, None, admin=False)
"""A line without a usable key, which still has a position."""


@dataclass(eq=False)
class KeySet:
    """One version of a key file. It holds digests instead of keys, so a lookup's time reveals no key."""

    lines: dict[bytes, KeyLine] = field(default_factory=dict)
    """By the digest of the key."""
    by_name: dict[str, list[KeyLine]] = field(default_factory=dict)
    errors: list[str] = field(default_factory=list)
    """Mistakes, each with its line number and without a key. The gravest come first."""
    weak: list[int] = field(default_factory=list)
    """Numbers of the lines whose key is short or not ASCII: often a heading or a paste that went wrong."""
    renamed: dict[str, str] = field(default_factory=dict)
    """Each `key-N` that a gateway which starts now would not give to the same key: that key's name there, or
    empty text if the key was removed."""

    def find(self, digest: bytes, default: KeyLimits = UNLIMITED) -> ClientKey | None:
        """The key with this digest at a service with these default limits."""
        line = self.lines.get(digest)
        if line is None:
            return None
        same = self.by_name[line.name]
        limits = KeyLimits(
            _strictest((other.rpm for other in same), default.requests_per_minute),
            _strictest((other.concurrent for other in same), default.concurrent),
            _strictest((other.tpm for other in same), 0),
        )
        return ClientKey(line.name, limits, line.admin, line.models)


def digest_of(secret: bytes) -> bytes:
    """What a key is stored and looked up by."""
    return hashlib.sha256(secret).digest()


def key_on(text: bytes) -> bytes:
    """Return the key on one of the `numbered_lines`, whether or not that line is valid."""
    words = text.split()
    labelled = _values(_KEY, words) if _is_limited(words) else []
    return labelled[0] if labelled else words[0]


def line_text(key: bytes, line: KeyLine) -> bytes:
    """Write the line of a key."""
    attributes = {"rpm": line.rpm, "tpm": line.tpm, "concurrent": line.concurrent}
    text = "".join(f" {name}={value}" for name, value in attributes.items() if value is not None)
    name = f"name={line.name}".encode()
    if line.models is not None:
        is_paste = _is_paste(key)  # which `key=` would refuse
        start = b"%b %b" % (key, name) if is_paste else b"%b key=%b" % (name, key)
        return b"%b models=%b%b" % (start, ",".join(line.models).encode(), text.encode())
    return b"%b %b%b" % (key, name, text.encode()) + (b" admin=true" if line.admin else b"")


def parse_models(names: Sequence[str]) -> tuple[str, ...]:
    """Return the names to which a key is limited, each once. Raises ValueError, which quotes none."""
    if not all(map(MODEL.fullmatch, names)):
        raise ValueError("models are whole names with commas between them, without quotes or patterns")
    return tuple(dict.fromkeys(names))


def parse_keys(
    content: bytes, previous: Mapping[bytes, KeyLine] | None = None, numbers: KeyNumbers | None = None
) -> KeySet:
    """The keys of a file; `numbers` has named those of its earlier versions.

    Whether the key on an invalid line works depends on that line alone, so a restart brings no outage. If
    it works, it has the name and limits of its `previous` line, or else the line's valid ones. It never has
    `admin`, which the edit may have been meant to take away. A key with `models=` opens only the names
    that each of its lines allows.

    Raises:
        ValueError: no key is usable. The message holds no key.
    """
    keys = KeySet()
    found: list[tuple[int, bytes, KeyLine]] = []
    judged = []
    allowed: dict[bytes, tuple[str, ...]] = {}
    for number, text in numbered_lines(content):
        secret = key_on(text)
        words = text.split()
        former = (previous or {}).get(digest_of(secret))
        if _is_limited(words):
            line, mistake = _judge_limited(secret, words, former)
            models = line.models or ()
            so_far = set(allowed.get(secret, models))
            allowed[secret] = tuple(name for name in models if name in so_far)
        else:
            line, mistake = _judge_plain(secret, words[1:], former)
        judged.append((number, secret, line, mistake))
    mistakes: list[tuple[_Gravity, str]] = []
    for number, secret, own_line, own_mistake in judged:
        digest = digest_of(secret)
        line, conflict = _within(own_line, allowed.get(secret))
        mistake = conflict or own_mistake
        if mistake:
            gravity = _gravity(secret, line, is_limited=secret in allowed)
            mistakes.append((gravity, f"line {number}: {mistake}"))
        if line is _IGNORED:
            found.append((number, b"", _IGNORED))
            continue
        if len(secret) < SHORT or not secret.isascii():
            keys.weak.append(number)
        found.append((number, digest, line))
    keys.errors = [text for _, text in sorted(mistakes, key=itemgetter(0))]
    if all(line is _IGNORED for _, _, line in found):
        raise ValueError(keys.errors[0] if keys.errors else why_empty(content, "key"))
    _add_named(keys, found, numbers or KeyNumbers())
    return keys


def _gravity(secret: bytes, line: KeyLine, *, is_limited: bool) -> _Gravity:
    if line is _IGNORED:
        return _Gravity.OPENS_NOTHING
    if is_limited:
        return _Gravity.WORKS
    return _Gravity.PASTED if _is_paste(secret) else _Gravity.OPENS_ALL


def _is_paste(secret: bytes) -> bool:
    return any(form.fullmatch(secret) for form in _NOT_ONE_KEY)


def _judge_plain(secret: bytes, words: list[bytes], previous: KeyLine | None) -> tuple[KeyLine, str]:
    """Return what counts of the line of a key for all models, and its mistake or empty text."""
    try:
        line = _parse_line(secret, words)
    except ValueError as error:
        if not _begins_with_key(secret, words):
            return _IGNORED, f"{error}; the line is ignored"
        line = replace(previous or _valid_part(secret, words), admin=False)
        when = "" if line.models is None else " after a restart"
        return line, f"{error}; its key opens ALL models{when}, and may have other limits"
    for form, extra in _NOT_ONE_KEY.items():
        if form.fullmatch(secret):
            return line, f"the whole word counts as one key, with the {extra}"
    return line, ""


def _is_limited(words: list[bytes]) -> bool:
    """Tell whether a line is meant to limit its key to some models."""
    if any(word.lower().startswith(_MODELS) for word in words):
        return True
    return bool(_ATTRIBUTE.match(words[0]) and _values(_KEY, words))


def _judge_limited(secret: bytes, words: list[bytes], previous: KeyLine | None) -> tuple[KeyLine, str]:
    """Return what counts of the line of a limited key, and its mistake or empty text."""
    if words[0].startswith(b"name="):
        try:
            return _parse_limited(words), ""
        except ValueError as error:
            advice = _advice(typed_models(words), _values(_KEY, words))
            return _IGNORED, f"{error}; {advice}; the key is disabled"

    # A line that begins with its key has always worked, so a mistake must not lock its client out.
    typed = typed_models(words)
    if not _has_key_first(words, typed):
        advice = _advice(typed, _values(_KEY, words))
        return _IGNORED, f"it is not clear which word is the key; {advice}; the key is disabled"
    meant = _meant(typed)
    advice = _advice(typed, [secret])
    if not typed.names:
        return _IGNORED, f"models= takes whole names, and no patterns; {advice}; the key is disabled"
    try:
        _parse_line(secret, typed.other_words[1:])
    except ValueError as error:
        line = replace(previous or meant, admin=False, models=typed.names)
        return line, f"{error}; its key works for its models, but maybe with other limits; {advice}"
    return meant, f"releases before 0.11 let this key use all models; {advice}"


def _has_key_first(words: list[bytes], typed: TypedModels) -> bool:
    """Tell whether the first word of a line with `models=` is its key, and no label of a later word."""
    first, *rest = words
    if first.lower().startswith((_KEY, _MODELS)) or _values(_KEY, rest) or _has_labelled_key(words):
        return False
    if _is_only_candidate(first, rest, typed):
        return True
    unlisted = set(typed.other_words)

    def holds_only_names(word: bytes) -> bool:
        return not (word in unlisted or b"=" in word or _KEY_LIKE.search(word.decode("utf-8", "replace")))

    return _begins_with_key(first, [word for word in rest if not holds_only_names(word)])


def _is_only_candidate(first: bytes, rest: list[bytes], typed: TypedModels) -> bool:
    """Tell whether a line begins with a long `sk-…`, and holds nothing else that could be a key."""
    if len(first) < SHORT or not _PREFIXED_KEY.fullmatch(first) or any(map(_PREFIXED_KEY.search, rest)):
        return False
    unnamed = (word.decode("utf-8", "replace") for word in rest if not word.startswith(b"name="))
    if any(_KEY_LABEL.search(word) or ("=" not in word and _KEY_LIKE.search(word)) for word in unnamed):
        return False
    return all(b"=" in word for word in typed.other_words[1:])


def _has_labelled_key(words: list[bytes]) -> bool:
    """Tell whether a later `x=VALUE` may hold the key. Its label counts only if no word looks like a key."""
    first, *rest = (word.decode("utf-8", "replace") for word in words)
    labelled = " ".join(word for word in rest if "=" in word and not _NAMES.fullmatch(word))
    if _KEY_LIKE.search(labelled):
        return True
    return bool(_KEY_LABEL.search(labelled)) and not _KEY_LIKE.search(first)


def _meant(typed: TypedModels) -> KeyLine:
    return replace(_valid_part(b"KEY", typed.other_words), admin=False, models=typed.names)


def _advice(typed: TypedModels, secrets: list[bytes]) -> str:
    """Give a line's valid form, with placeholders for what may be a key: any name, without `secrets`."""

    def shown(name: str, placeholder: str) -> str:
        may_be_key = not any(secrets) or name.encode() in secrets or _KEY_LIKE.search(name)
        return placeholder if may_be_key or not name else name

    line = _meant(typed)
    wants_all = "*" in typed.items
    models = None if wants_all else tuple(shown(name, "MODEL") for name in typed.names or [""])
    text = line_text(b"KEY", replace(line, name=shown(line.name, "NAME"), models=models)).decode()
    return f"for all models, write it as `{text}`" if wants_all else f"write it as `{text}`"


def _within(line: KeyLine, allowed: tuple[str, ...] | None) -> tuple[KeyLine, str]:
    """Limit a line to the models that all lines of its key allow. Returns a mistake if that changes it."""
    if line is _IGNORED or allowed in (None, line.models):
        return line, ""
    mistake = "a key with models= must be on one line only"
    if not allowed:
        return _IGNORED, f"{mistake}; the key is disabled"
    return replace(line, admin=False, models=allowed), f"{mistake}; it opens what all its lines allow"


def _parse_limited(words: list[bytes]) -> KeyLine:
    secrets, lists = _values(_KEY, words), _values(_MODELS, words)
    others = [word for word in words if not word.startswith((_KEY, _MODELS))]
    if (len(secrets), len(lists)) != (1, 1) or not all(map(_ATTRIBUTE.match, others)):
        raise ValueError("a limited key has name=, key= and models=, and then only rpm=, tpm= or concurrent=")
    if not secrets[0] or _is_paste(secrets[0]):
        raise ValueError("key= is one key, without quotes or commas")
    line = _parse_line(secrets[0], others)
    if line.admin:
        raise ValueError("a key with models= can't have admin=true")
    return replace(line, models=parse_models(lists[0].decode("utf-8", "replace").split(",")))


def _values(label: bytes, words: list[bytes]) -> list[bytes]:
    return [word.removeprefix(label) for word in words if word.startswith(label)]


def _add_named(keys: KeySet, found: list[tuple[int, bytes, KeyLine]], numbers: KeyNumbers) -> None:
    """Add the lines, each given with its number and its key's digest, under their final names."""
    given = [(digest, "" if line.numbered else line.name) for _, digest, line in found]
    first_of_name: dict[str, tuple[int, KeyLine]] = {}
    after_restart: dict[bytes, str] = {}
    for (number, digest, parsed), name, fresh_name in zip(
        found, numbers.assign(given), KeyNumbers().assign(given), strict=True
    ):
        if parsed is _IGNORED:
            continue
        line = replace(parsed, name=name) if parsed.numbered else parsed
        first_number, first = first_of_name.setdefault(name, (number, line))
        if any(map(_differ, (first.rpm, first.tpm, first.concurrent), (line.rpm, line.tpm, line.concurrent))):
            keys.errors.append(
                f"line {number}: line {first_number} has the same name and other limits; the stricter apply"
            )
        keys.lines.setdefault(digest, line)
        keys.by_name.setdefault(name, []).append(line)
        after_restart.setdefault(digest, fresh_name)
    keys.renamed = numbers.renamed(after_restart)


def _begins_with_key(first: bytes, words: list[bytes]) -> bool:
    """Whether the first word of an invalid line is clearly a key, and no heading or label of another word."""
    if _ATTRIBUTE.match(first) or _CONTROL.search(first) or _HEADING.fullmatch(first):
        return False
    if any(len(word) >= SHORT and b"=" not in word for word in words):
        return False
    random = len(first) >= SHORT and re.search(rb"[0-9]", first) is not None
    return random or words[0].decode("utf-8", "replace").lower().startswith(_ATTRIBUTES)


def _valid_part(secret: bytes, words: list[bytes]) -> KeyLine:
    """The line without the words that make it invalid."""
    valid: list[bytes] = []
    for word in words:
        with suppress(ValueError):
            _parse_line(secret, [*valid, word])
            valid.append(word)
    return _parse_line(secret, valid)


def _parse_line(secret: bytes, words: list[bytes]) -> KeyLine:
    if _ATTRIBUTE.match(secret):
        raise ValueError("the key must come first, with its attributes on the same line")
    if _CONTROL.search(secret):
        raise ValueError("the key holds control characters; save the whole file as UTF-8")
    if _HEADING.fullmatch(secret):
        raise ValueError("this looks like a heading and not like a key; begin a comment with #")
    found: dict[str, str] = {}
    for word in words:
        name, separator, value = word.decode("utf-8", "replace").partition("=")
        if not separator or name not in _ATTRIBUTES or "=" in value:
            raise ValueError(
                "what follows the key must be name=, rpm=, tpm=, concurrent=, admin=, models= "
                "or a # comment, separated by blanks"
            )
        if name in found:
            raise ValueError(f"{name}= is there twice")
        found[name] = value
    name, numbered = found.get("name", ""), "name" not in found
    if not (numbered or NAME.fullmatch(name)):
        raise ValueError(NAME_RULE)
    admin = found.get("admin", "false").lower()
    if admin not in ("true", "false"):
        raise ValueError("admin= is true or false")
    tpm = _limit("tpm", found, LARGEST_TPM)
    return KeyLine(name, _limit("rpm", found), _limit("concurrent", found), admin == "true", tpm, numbered)


def _limit(name: str, found: dict[str, str], largest: int = LARGEST) -> int | None:
    value = found.get(name)
    if value is None:
        return None
    if not (value.isascii() and value.isdigit() and len(value) <= 10 and int(value) <= largest):
        raise ValueError(f"{name}= is a whole number from 0 (no limit) to {largest}")
    return int(value)


def _differ(one: int | None, other: int | None) -> bool:
    return one is not None and other is not None and one != other


def _strictest(limits: Iterable[int | None], default: int) -> int:
    return min(filter(None, (default if limit is None else limit for limit in limits)), default=0)
