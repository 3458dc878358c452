"""The settings of an engine that grant or guard access, which a rollback must not undo."""

import json
import re
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

_GRANTING: Final = re.compile(
    r"(^|_)(KEY|TOKEN|SECRET|PASSWORD)$|TRUST_REMOTE_CODE|(^|_)ALLOW_|MEDIA_PATH|DEV_MODE"
)
_GUARDING: Final = re.compile(r"API_KEY|NO_TRUST_REMOTE_CODE|ALLOWED_(MEDIA_DOMAINS|ORIGINS)|^SSL_")
"""Both patterns match the names of variables, and flags that are spelled like variables."""
_ONLY_TUNING: Final = re.compile(
    r"ALLOW_(LONG_MAX_MODEL_LEN|OVERWRITE_LONGER_CONTEXT_LEN|AUTO_TRUNCATE)$"
    r"|ALLOW_TF32"
    r"|(^|_)(BOS|EOS|PAD|UNK|STOP)_TOKEN$"
)
"""These are about the context length, arithmetic or the vocabulary, and grant no access."""
_FLAG: Final = re.compile(r"--([\w-]+)((?:[=\s]+(?!--|-[a-z]{1,4}\b)\S+)*)")
"""A flag and its values, up to the next long or short flag. A key may begin with a dash."""


class NoWayBack(Exception):
    """The last good revision may not run again. The message says why."""


class Access(NamedTuple):
    """One such setting."""

    name: str
    """For the status, which must not show the value."""
    value: str
    guards: bool
    """Whether adding the setting can take access away too."""


def check_access(old: Iterator[Access], new: Iterator[Access]) -> None:
    """Raise NoWayBack if the `new` settings take access away."""
    if setting := narrowed_access(old, new):
        raise NoWayBack(f"the edit changed {setting}, and a rollback must not restore access")


def narrowed_access(old: Iterable[Access], new: Iterable[Access]) -> str:
    """Name a setting by which the `new` ones take access away; empty if they take none."""
    before = set(old)
    after = set(new)
    narrowed = (before - after) | {each for each in after - before if each.guards}
    return min(narrowed).name if narrowed else ""


def access_of_flags(line: str) -> Iterator[Access]:
    """Yield the flags of a command line that grant or guard access."""
    for flag, values in _FLAG.findall(line):
        name = flag.replace("-", "_")
        # The word after a switch belongs to something else.
        is_switch = name.endswith("remote_code") and not values.startswith("=")
        yield from access_of_setting(f"--{flag}", name, "" if is_switch else values.lstrip("= "))


def access_of_setting(title: str, name: str, value: object) -> Iterator[Access]:
    """Yield a variable or flag if its name says that it grants or guards access."""
    if _ONLY_TUNING.search(name.upper()):
        return
    guards = _GUARDING.search(name.upper()) is not None
    if guards or _GRANTING.search(name.upper()):
        yield access_by(title, value, guards=guards)


def access_by(name: str, value: object, *, guards: bool = False) -> Access:
    """Describe a setting with any JSON value."""
    return Access(name, json.dumps(value, sort_keys=True), guards)
