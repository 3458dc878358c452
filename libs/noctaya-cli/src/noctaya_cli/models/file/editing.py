"""Changes of a models file that keep its comments, layout and encoding."""

import codecs
import errno
import fcntl
import os
import stat
import tempfile
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from itertools import chain
from pathlib import Path
from typing import Any, Final

from noctaya_service.text.labels import distinct_label

from noctaya_cli.errors import OptionError
from noctaya_cli.models.file.fields import FALLBACK_FIELDS, SLEEP_AFTER_NAMES
from noctaya_cli.models.file.reading import ModelsFile, default_path, parse_models_file, read_file_text
from noctaya_cli.models.file.splicing import NotEditable, readable, value_of, with_value
from noctaya_cli.models.naming import services_meant
from noctaya_cli.state import how_to_move

_SCHEMA: Final = Path(__file__).absolute().with_name("models.schema.json")
_NEW_FILE: Final = (
    f"# yaml-language-server: $schema={_SCHEMA.as_uri()}\nlistNames: written\nlocalUpdatePolicy: Rollback\n"
)
_ENCODINGS: Final = {
    codecs.BOM_UTF8: ("utf-8", "surrogateescape"),
    codecs.BOM_UTF16_LE: ("utf-16-le", "surrogatepass"),
    codecs.BOM_UTF16_BE: ("utf-16-be", "surrogatepass"),
    b"": ("utf-8", "surrogateescape"),
}
LOCK_TIMEOUT: Final = 30.0
"""Seconds that an edit waits for others."""


def with_model(text: str, name: str, fields: Mapping[str, Any]) -> str:
    """The text with these fields of a model, whose other fields stay. All scalars are strings."""
    old = (value_of(text).get("models") or {}).get(name)
    if not isinstance(old, dict):
        new = {"source": old, **fields}
        return with_value(text, ("models", name), new if len(new) > 1 else new["source"])
    for field, value in fields.items():
        spellings = [each for each in SLEEP_AFTER_NAMES if field in SLEEP_AFTER_NAMES and each in old]
        text = with_value(text, ("models", name, *(spellings or [field])), value)
    return text


def without_model(text: str, name: str, services: Collection[str] = ()) -> str:
    """The text without a model, also as alias and fallback. `services` are its models, if it is a folder."""
    document = value_of(text)
    written = (document.get("aliases") or {}).items()
    aliases = {alias: value if isinstance(value, list) else [value] for alias, value in written}
    meant = services_meant(chain([name], *aliases.values()), document.get("models") or {})
    gone = {meant[name], *services}
    for alias, targets in aliases.items():
        places = [("aliases", alias, at) for at, each in enumerate(targets) if meant[each] in gone]
        for place in [("aliases", alias)] if len(places) == len(targets) else reversed(places):
            text = with_value(text, place, None)
    for other, fields in (document.get("models") or {}).items():
        fallback = fields.get("fallback") if isinstance(fields, dict) else None
        if fallback and distinct_label(fallback) == distinct_label(name):
            for field in filter(fields.__contains__, FALLBACK_FIELDS):
                text = with_value(text, ("models", other, field), None)
    is_there = name in (value_of(text).get("models") or {})
    return with_value(text, ("models", name), None) if is_there else text


def with_variant(text: str, model: str, name: str, adapter: str) -> str:
    """The text in which a model's variant has this adapter. The variant's parameters stay."""
    old = value_of(text)["models"][model]
    if not isinstance(old, dict):
        return with_model(text, model, {"variants": {name: {"adapter": adapter}}})
    place = ("models", model, "variants", name)
    is_short = isinstance((old.get("variants") or {}).get(name), str)
    return with_value(text, place if is_short else (*place, "adapter"), adapter)


def without_variant(text: str, model: str, name: str) -> str:
    """The text without one of a model's variants."""
    fields = (value_of(text).get("models") or {}).get(model)
    variants = fields.get("variants") if isinstance(fields, dict) else None
    if not variants or name not in variants:
        return text
    section = ("models", model, "variants")
    return with_value(text, (*section, name) if len(variants) > 1 else section, None)


def with_keys(text: str, key_file: str) -> str:
    """The text with `keys` set."""
    return with_value(text, ("keys",), key_file)


class Editor:
    """Changes one models file. It parses each text once, however often a change is tried."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._parsed: dict[str, ModelsFile] = {}

    def parse(self, text: str) -> ModelsFile:
        """Read the file as if it held this text. Raises OptionError."""
        if text not in self._parsed:
            self._parsed[text] = parse_models_file(readable(text), self._path)
        return self._parsed[text]

    def preview(self, change: Callable[[str], str]) -> ModelsFile:
        """Return what `save` would. Writes nothing; raises OptionError."""
        with _naming_errors(self._path):
            return self._edited(change)[0]

    def save(self, change: Callable[[str], str]) -> ModelsFile:
        """Apply `change` to the file's text, atomically and one process at a time. Creates a missing file.

        Raises OptionError, and changes nothing, if the file has a mistake before or after.
        """
        target = Path(os.path.realpath(self._path))
        with _naming_errors(self._path), locked(target.parent):
            file, content = self._edited(change)
            if content is not None:
                replace_file(target, content)
        return file

    def _edited(self, change: Callable[[str], str]) -> tuple[ModelsFile, bytes | None]:
        """Return the changed file and its bytes; None if they are the same."""
        path = self._path
        old = _NEW_FILE.encode()
        if exists := path.exists():
            if not path.is_file():
                raise OptionError(f"{path} is not a regular file; name one such as models.yaml")
            checked = read_file_text(path)  # refuses a file that is too large or no text
            old = path.read_bytes()
        mark = next(filter(old.startswith, _ENCODINGS))
        before = old.removeprefix(mark).decode(*_ENCODINGS[mark])
        if exists and before not in self._parsed:
            self._parsed[before] = parse_models_file(checked, path)
        text = change(before)
        file, new = self.parse(text), mark + text.encode(*_ENCODINGS[mark])
        if exists and new != old and not os.access(path, os.W_OK):  # a rename would ignore that
            raise PermissionError(errno.EACCES, "it is read-only")
        return file, None if exists and new == old else new


def edit_file(path: Path, change: Callable[[str], str]) -> ModelsFile:
    """Make one change to a models file, as `Editor.save` does."""
    return Editor(path).save(change)


@contextmanager
def _naming_errors(path: Path) -> Iterator[None]:
    try:
        yield
    except NotEditable as error:
        raise OptionError(f"{path}: {error}") from error
    except (OSError, UnicodeError) as error:
        raise not_changed(path, error) from error


def not_changed(path: Path, error: OSError | UnicodeError) -> OptionError:
    """Say why a file can't be written, and how to move the default folder if that is at fault."""
    message = f"{path}: can't be changed: {getattr(error, 'strerror', '') or error}"
    if path.parent == default_path().parent and not os.access(path.parent, os.W_OK):
        message += f"; {how_to_move('XDG_CONFIG_HOME')}"
    return OptionError(message)


@contextmanager
def locked(folder: Path) -> Iterator[None]:
    """The lock is on the folder, since the file is replaced, and a lock file would stay behind."""
    folder.mkdir(parents=True, exist_ok=True)
    descriptor, deadline = os.open(folder, os.O_RDONLY), time.monotonic() + LOCK_TIMEOUT
    try:
        while True:
            with suppress(BlockingIOError):
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            if time.monotonic() > deadline:
                raise TimeoutError("another command is still editing it")
            time.sleep(0.02)
        yield
    finally:
        os.close(descriptor)


def replace_file(target: Path, content: bytes, *, private: bool = False) -> None:
    """Write the file with its owner, and with its mode, or 0600 if it is `private`."""
    with tempfile.TemporaryDirectory(dir=target.parent, prefix=".noctaya-") as scratch:
        new = Path(scratch, "new")
        new.touch(0o600 if private else 0o666)
        with new.open("wb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
        with suppress(FileNotFoundError, PermissionError):  # only root may give a file away
            old = target.stat()
            new.chmod(0o600 if private else stat.S_IMODE(old.st_mode))
            os.chown(new, -1, old.st_gid)
            os.chown(new, old.st_uid, -1)
        new.replace(target)
