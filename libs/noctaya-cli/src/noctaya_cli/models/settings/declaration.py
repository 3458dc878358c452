"""What the declaration of a setting consists of."""

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Generic, Literal, NamedTuple, TypeVar

T_co = TypeVar("T_co", covariant=True)
Command = Literal["run", "add", "deploy"]


class Kind(NamedTuple, Generic[T_co]):
    """A kind of value, such as a size. It is read in the same way from the file and from a flag."""

    parse: Callable[[Any], T_co | None]
    """Returns None for a word such as `auto`, which leaves the choice open. Raises ValueError."""
    metavar: str
    """Its name in a command's help; empty for a switch."""
    schema: Mapping[str, object] = {"type": "string"}
    choices: Callable[[], Sequence[str]] | None = None
    """The words that editors offer, in place of `schema`."""
    limits: tuple[int, int] | None = None
    may_repeat: bool = False


class Flag(NamedTuple):
    """A setting as an option of one command."""

    help: str
    metavar: str = ""
    """In place of its kind's."""
    shows_limits: bool = True
    parse: Callable[[str], object] | None = None
    """In place of its kind's, where a release took further values from this flag."""


class InFile(NamedTuple):
    """A setting as a field of the models file."""

    name: str
    help: str
    """For editors."""
    manual: str = ""
    """For the reference's table, in place of `help`."""
    default: str = ""
    """For the reference's table."""
    other_names: tuple[str, ...] = ()
    is_cluster_only: bool = False
    """Whether `run` ignores it. The flag of `deploy` then holds for the models that lack the field."""
    is_of_fallback: bool = False
    """Whether it needs `fallback`, and so can't stand under `defaults`."""


class Setting(NamedTuple):
    """One declaration; `declared.setting` explains its parts."""

    name: str
    default: object
    kind: Kind[object]
    restarts: bool
    file: InFile | None
    flags: Mapping[Command, Flag]
    dropped: str
    in_manifest: str

    def flag(self, command: Command) -> str:
        """Spell its option. `add` writes the models file, and so uses the field's name."""
        name = self.file.name if command == "add" and self.file else self.name
        return "--" + re.sub("_|(?=[A-Z])", "-", name).lower()
