"""Reads documents that describe services, one service each, from files of YAML or JSON.

The fields are those of `ServiceDocument` and the settings of one service, each named as its variable
(`maxQueue` for NOCTAYA_MAX_QUEUE) and with the values that the variable takes. What a document leaves out is
as the gateway's own environment has it. Every fault is named by file and line, and spoils its document only.
"""

from __future__ import annotations

import codecs
import contextlib
import difflib
import json
import re
from collections.abc import Callable, Collection, Iterator, Mapping
from datetime import datetime
from functools import partial
from typing import Annotated, Any, Final

from noctaya_api import names
from noctaya_api.messages.variants import VariantTable
from noctaya_service.process.secret_file import numbered_lines
from noctaya_service.process.settings import ListenAddress
from noctaya_service.text.yaml_documents import YamlError, read_documents
from pydantic import AfterValidator, BeforeValidator, Field, ValidationError
from pydantic.alias_generators import to_camel
from pydantic_core import from_json

from noctaya_gateway.backends.discovery import NO_ENDPOINTS
from noctaya_gateway.catalogue.model_names import table_in_force
from noctaya_gateway.catalogue.patterns import LONGEST_NAME
from noctaya_gateway.documents.document import Problem, ServiceDocument
from noctaya_gateway.documents.hosts import parse_host
from noctaya_gateway.services.settings import Listed, ServiceSettings

LARGEST_FILE: Final = 1 << 20
"""Bytes of one file: a thousand services with their settings, and as much as a ConfigMap holds."""
MOST_NAMES: Final = 1000
"""Names of one kind that a service may have: an engine with an adapter for each customer."""
_LABEL: Final = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")
_LONGEST_VALUE: Final = 80

Path = tuple[str | int, ...]
"""The way to a field: `("aliases", 2)`."""
LineOf = Callable[[Path], int]
"""The line, from 1, where a field stands."""

_KEYS: Final = re.compile(rb"(?<!engine)(?<!engine[-_])api[-_]?key|client\w{0,9}key|authentication")
"""The field `clientApiKeyFile` and its likely misspellings, in lower case."""
_NAME: Final = re.compile(rb"""\bname["']?\s*:\s*["']?([-\w]+)""")
_NEXT_DOCUMENT: Final = re.compile(rb"^---", re.MULTILINE)


def read_services(
    content: bytes, *, file: str, defaults: ServiceSettings
) -> Iterator[ServiceDocument | Problem]:
    """What a file says, in its order, one by one: a document may take a millisecond.

    Args:
        content: all of the file.
        file: its name, for messages.
        defaults: settings that documents leave out; with an empty `backend_url` each service has one of its
            own, `http://NAME`.
    """
    if len(content) > LARGEST_FILE:
        limit = f"{LARGEST_FILE >> 20} MiB"
        yield Problem(place=file, message=f"is larger than {limit}; spread the services over several files")
        return
    try:
        text = decode(content)
        if not text.strip():
            yield Problem(place=file, message="is empty; to take its services away delete the file")
            return
        for value, line_of in read_values(text):
            yield from _read_service(value, line_of, file, defaults)
    except YamlError as error:
        yield Problem(place=f"{file}:{error.line}", message=error.message)


def may_ask_for_keys(content: bytes) -> Callable[[str], bool]:
    """Judge by its text alone which services of an invalid file may have been given keys.

    The test is true for a service's name if its part of the file mentions keys, or if another part does and
    its own can't be found.
    """
    if len(content) > LARGEST_FILE:  # the rest was not read
        return lambda name: True
    with_keys: set[bytes] = set()
    without: set[bytes] = set()
    text = b"\n".join(line for _, line in numbered_lines(content)).lower()
    for part in _NEXT_DOCUMENT.split(text):
        (with_keys if _KEYS.search(part) else without).update(_NAME.findall(part))
    mentioned = _KEYS.search(text) is not None
    return lambda name: name.encode() in with_keys or (mentioned and name.encode() not in without)


def decode(content: bytes) -> str:
    """The text of a file as editors save it: UTF-8 or UTF-16, with or without a byte order mark. What was
    copied from a web page may have blanks that YAML takes for letters.

    Raises:
        YamlError: it is neither.
    """
    if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        encoding = "utf-16"
    elif b"\0" in content[:2]:  # the first character is ASCII in any file that could be read
        encoding = "utf-16-le" if content[1:2] == b"\0" else "utf-16-be"
    else:
        encoding = "utf-8-sig"
    try:
        return content.decode(encoding).replace("\N{NO-BREAK SPACE}", " ")
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        raise YamlError("is not text in UTF-8; save the file in that encoding", line=line) from None


def read_values(text: str) -> Iterator[tuple[Any, LineOf]]:
    """The documents of a file. JSON is twenty times faster to read than YAML, of which it is a part; where
    something stands in it is looked up only for an error message."""
    fault = None
    if text.lstrip()[:1] == "{":
        try:
            value = json.loads(text, object_pairs_hook=_unique, parse_constant=_refuse)
        except json.JSONDecodeError as error:
            fault = error if error.msg != "Extra data" else None  # that is another document
        except (ValueError, RecursionError):
            pass  # the reader of YAML names the line
        else:
            yield value, partial(_line_in_json, text)
            return
    try:
        for document in read_documents(text):
            yield document.value, document.line_of
    except YamlError:
        if fault is None:
            raise
        raise YamlError(f"is no JSON: {fault.msg}", line=fault.lineno) from None


def _line_in_json(text: str, path: Path) -> int:
    if path:
        with contextlib.suppress(YamlError, StopIteration):
            return next(read_documents(text)).line_of(path)
    return text.count("\n", 0, text.index("{")) + 1


def _unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    found = dict(pairs)
    if len(found) < len(pairs):
        raise ValueError("a field is given twice")
    return found


def _refuse(constant: str) -> None:
    raise ValueError(f"{constant} is no JSON")


def _label(value: str) -> str:
    value = value.strip()
    if not _LABEL.fullmatch(value):
        raise ValueError("must be 1 to 63 lower-case letters, digits and dashes, with no dash at its ends")
    return value


def _moment(value: object) -> datetime:
    try:
        found = datetime.fromisoformat(str(value).strip())
    except ValueError:
        found = None
    if found is None or found.tzinfo is None:
        raise ValueError("must be a time with its zone, such as 2026-12-24T13:00:00Z")
    return found


def _names(values: tuple[str, ...]) -> tuple[str, ...]:
    if len(values) > MOST_NAMES:
        raise ValueError(f"holds {len(values)} names; at most {MOST_NAMES} are allowed")
    for value in values:
        if not value.strip() or len(value) > LONGEST_NAME or not value.isprintable():
            raise ValueError(f"{_short(value)} is no name: it must be 1 to {LONGEST_NAME} visible characters")
    return tuple(dict.fromkeys(value.strip() for value in values))


def _hosts(values: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(parse_host(value) for value in _names(values)))


def _ranks(value: object) -> dict[str, int]:
    if not isinstance(value, dict):
        raise ValueError("must give a position for each alias, such as {fast: 0}")  # noqa: TRY004
    _names(tuple(map(str, value)))
    for alias, rank in value.items():
        if not re.fullmatch("[0-9]{1,9}", str(rank)):
            raise ValueError(
                f"the position of {_short(alias)} must be a whole number from 0, not {_short(rank)}"
            )
    return {str(alias).strip(): int(rank) for alias, rank in value.items()}


def _decoded(value: object) -> object:
    return from_json(value) if isinstance(value, str) else value


def _table(table: VariantTable) -> VariantTable:
    if len(_names(tuple(variant.name for variant in table.variants))) < len(table.variants):
        raise ValueError("two variants have the same name")
    return table


_Names = Annotated[Listed, AfterValidator(_names)]


class _Fields(ServiceSettings):
    """All fields of a document."""

    name: Annotated[str, AfterValidator(_label)]
    namespace: Annotated[str, AfterValidator(_label)] = "default"
    created: Annotated[datetime, BeforeValidator(_moment)] | None = None
    models: _Names = ()
    aliases: _Names = ()
    listed_as: _Names = ()
    alias_ranks: Annotated[dict[str, int], BeforeValidator(_ranks)] = Field(default_factory=dict)
    hosts: Annotated[Listed, AfterValidator(_hosts)] = ()
    listen_addr: ListenAddress = ""
    leaving: bool = False
    catch_all: bool = False
    variants: Annotated[VariantTable, BeforeValidator(_decoded), AfterValidator(_table)] | None = None


_SETTINGS: Final = (*ServiceSettings.model_fields, "listen_addr")
FIELDS: Final = {
    to_camel(name): name
    for name in (*(name for name in _Fields.model_fields if name not in _SETTINGS), *_SETTINGS)
}
"""Each field of a document, and its name here."""
_VARIABLES: Final = {
    value for name, value in vars(names).items() if name.startswith("ENV_") and isinstance(value, str)
} - {names.ENV_SERVICE_NAME, names.ENV_MODEL_IDS}
"""What can be set in an environment; no document has those of the whole process."""
_MANIFEST: Final = {"apiVersion", "kind"}


def _read_service(
    value: Any, line_of: LineOf, file: str, defaults: ServiceSettings
) -> Iterator[ServiceDocument | Problem]:
    """The service of one document, or everything that is wrong with it."""
    place = f"{file}:{line_of(())}"
    if not isinstance(value, dict):
        yield Problem(place=place, message=f"{_short(value)} is no service; that begins with `name: ...`")
        return
    key = _key(value)
    if value.keys() >= _MANIFEST:
        message = (
            f"a manifest of the kind {_short(value['kind'])} is for Kubernetes; a service here begins with "
            "`name: ...`"
        )
        yield Problem(place=place, message=message)
        return
    faults = [(line_of((name,)), _unknown(name)) for name in value if name not in FIELDS]
    written = {FIELDS[name]: item for name, item in value.items() if name in FIELDS and item is not None}
    chosen = {name: _text_of(name, item) if name in _SETTINGS else item for name, item in written.items()}
    try:
        fields = _Fields.model_validate({"backend_url": "http://unset", **chosen})
    except ValidationError as error:
        for item in error.errors(include_url=False):
            name, *rest = item["loc"]
            path = (to_camel(str(name)), *rest)
            faults.append((line_of(path), _complaint(path, item)))
    else:
        if not faults:
            yield _service(fields, chosen.keys(), defaults, place)
    for line, message in sorted(faults):
        yield Problem(place=f"{file}:{line}", message=message, key=key)


def _service(
    fields: _Fields, chosen: Collection[str], defaults: ServiceSettings, place: str
) -> ServiceDocument:
    own = {name: getattr(fields, name) for name in ServiceSettings.model_fields if name in chosen}
    if not own.get("backend_url") and not defaults.backend_url:
        own["backend_url"] = f"http://{fields.name}"
    if fields.remote_url:  # the default is the key of the owner's engines, which no provider may see
        own.setdefault("engine_api_key_file", None)
    settings = defaults.model_copy(update=own)
    return ServiceDocument(
        name=fields.name,
        namespace=fields.namespace,
        created=fields.created,
        models=fields.models,
        aliases=fields.aliases,
        alias_ranks=tuple(sorted(fields.alias_ranks.items())),
        listed_as=fields.listed_as,
        hosts=fields.hosts,
        listen_addr=fields.listen_addr,
        leaving=fields.leaving,
        catch_all=fields.catch_all,
        variants=fields.variants and table_in_force(fields.variants),
        settings=settings.as_remote() if fields.remote_url else settings,
        place=place,
    )


def _text_of(name: str, value: Any) -> Any:
    """A setting as its variable would have it, so that both take the same values."""
    if name == "backend_endpoints" and value in ("", []):
        return NO_ENDPOINTS
    if name == "backend_endpoints" and isinstance(value, list):
        return ",".join(map(str, value))
    if isinstance(value, bool):
        return str(value).lower()
    return str(value) if isinstance(value, int | float) else value


def _key(value: Mapping[str, Any]) -> str:
    """Return the key of the service that a faulty document seems to describe."""
    name, namespace = value.get("name"), value.get("namespace") or "default"
    return f"{namespace}/{name}" if isinstance(name, str) and isinstance(namespace, str) else ""


def _unknown(name: str) -> str:
    plain = {_plain(field): field for field in FIELDS}
    if _plain(name) in plain:
        return f"unknown field {_short(name)}; write {plain[_plain(name)]}"
    words = re.sub("([A-Z])", r"_\1", name)
    variable = f"NOCTAYA_{words.upper()}"
    if variable in _VARIABLES:
        return f"{_short(name)} is not a service's: set {variable} in the environment of the gateway"
    close = difflib.get_close_matches(_plain(name), plain, n=1)
    if close:
        return f"unknown field {_short(name)}; did you mean {plain[close[0]]}?"
    return f"unknown field {_short(name)}; there are {', '.join(FIELDS)}"


def _plain(name: str) -> str:
    return re.sub("[^a-z0-9]", "", name.lower()).removeprefix("noctaya")


def _complaint(path: Path, item: Mapping[str, Any]) -> str:
    where = "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in path)[1:]
    if item["type"] == "missing":
        return f"{where} is required"
    if item["type"] == "string_type":
        return f"{where} must be text; put quotes around {_short(item['input'])}"
    message = item["msg"].removeprefix("Value error, ").replace("Input should be", "must be")
    value = item["input"]
    may_hold_key = "@" in str(value) or where == "remoteUrl"
    plain = isinstance(value, str | int | float) and not may_hold_key and repr(value) not in message
    shown = f" (got {_short(value)})" if plain else ""
    return f"{where}: {message}{shown}"


def _short(value: Any) -> str:
    shown = repr(value)
    return shown if len(shown) <= _LONGEST_VALUE else f"{shown[:_LONGEST_VALUE]}…"
