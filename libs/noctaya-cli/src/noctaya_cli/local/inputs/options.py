"""Options of `noctaya run`, parsed."""

from __future__ import annotations

import os
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from difflib import get_close_matches
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from noctaya_api import names
from noctaya_api.aliases import Targets
from noctaya_api.aliases import parse_aliases as usable_aliases
from noctaya_service.text.printable import printable

from noctaya_cli.errors import OptionError

if TYPE_CHECKING:
    from noctaya_api.v1alpha1.vendor import Vendor

    from noctaya_cli.fit.size import Capacity
    from noctaya_cli.local.inputs.snapshot import Snapshot
    from noctaya_cli.machine.binding import CardFinder
    from noctaya_cli.models.file.reading import ModelsFile
    from noctaya_cli.models.file.remote import RemoteEntry
    from noctaya_cli.planner.commands import CommandModel
    from noctaya_cli.planner.planning import PlannedModel

SETTING_PREFIX = "NOCTAYA_"


class Editable(Protocol):
    """The state from which given models follow the models file; `Lineup` is one."""

    @property
    def asked(self) -> RunOptions:
        """The options without the file's models and aliases."""

    @property
    def pending(self) -> tuple[str, ...]:
        """The file's models whose sources have not answered yet."""

    @property
    def entries(self) -> Mapping[str, str]:
        """The service of the file's entry behind each model. The models of a folder share an entry."""

    @property
    def unstated_aliases(self) -> set[str]:
        """The aliases that the file does not state, such as the names of a folder's models."""

    @property
    def variant_names(self) -> Collection[str]:
        """The file's variants, also those of the models that are left out."""

    def after_edit(self, options: RunOptions) -> RunOptions:
        """The options with the file as it is now. Raises OptionError or ManifestError."""

    def with_new_files(self, options: RunOptions, models: Collection[str]) -> RunOptions:
        """The options with these models planned for what their paths hold now."""

    def has_news(self) -> bool:
        """Whether a source has answered since the last `after_edit`."""

    def expects_news(self) -> bool:
        """Whether a source has answered since then, or is still being asked."""

    def retry(self) -> None:
        """Have the next `after_edit` ask the sources that failed again."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RunOptions:
    """What was asked for on the command line."""

    files: list[Path]
    """Manifests, and directories of them."""
    models: tuple[PlannedModel, ...] = ()
    """Models that were given by URI or path, or in the models file."""
    commands: tuple[CommandModel, ...] = ()
    """The models file's models with a `command`, except those that are left out."""
    remotes: tuple[RemoteEntry, ...] = ()
    """The remote models of the models file, except those that are left out."""
    models_file: Path | None = None
    file_snapshot: Snapshot | None = None
    """Of the models file before it was first read, so that an edit during the start is noticed."""
    lineup: Editable | None = field(default=None, repr=False, compare=False)
    """What `models` were made from."""
    left_out: Mapping[str, str] = field(default_factory=dict)
    """Why each given model can't be had, by its name. One that is in `models` is as before its edit."""
    api_key_file: Path | None = None
    file_keys: Path | None = None
    """The key file that the models file names, or named last."""
    keeps_file_keys: bool = False
    """Whether the models file has lost its `keys` during the run."""
    file_is_open: bool = False
    """Whether the models file says `keys: none`."""
    file_warnings: tuple[str, ...] = ()
    volumes: Mapping[str, Path] = field(default_factory=dict)
    secrets: Mapping[str, Path] = field(default_factory=dict)
    host: str = "127.0.0.1"
    port: int = 0
    logs: bool = False
    events: Path | None = None
    gateway_settings: Mapping[str, str] = field(default_factory=dict)
    aliases: Targets = field(default_factory=dict)
    """Further model names and patterns, each with the names of its services."""
    written_names: Mapping[str, str] = field(default_factory=dict)
    """The name that the page shows for each service, if the models file lists only written names."""
    listed_as: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The names that clients' lists show, for each service that does not list all of its names."""
    shell: frozenset[str] = frozenset()
    """The names of the variables that the engines of given models would inherit."""
    accelerators: int | None = None
    """How many this machine has, on which services take turns; None: they are not counted."""
    asked_accelerators: int | None = None
    """The value of `--accelerators`, which may be more."""
    card_finder: CardFinder | None = field(default=None, repr=False, compare=False)
    """None if accelerators are not counted."""
    devices: Mapping[Vendor, tuple[str, ...]] = field(default_factory=dict)
    """The visible accelerators of each vendor whose tool found any."""
    hardware_notes: tuple[str, ...] = ()
    """Sentences on the vendors' tools that failed."""
    counted: Vendor | None = None
    """Whose accelerators were found, if the user did not give their number."""
    accelerator_memory: int = 0
    """Bytes of the smallest one that was found; 0 if unknown."""
    capacity: Capacity | None = None
    """The memory that models share by their sizes; None if they take whole accelerators."""
    preload: bool = False
    """Whether the models start when the run begins, as far as they fit."""
    standby: float | None = None
    """Seconds of standby for each model that can have it, and has none in its manifest."""
    residents: int | None = None
    """How many models with standby an accelerator may have; None for as many as fit."""
    operations_port: int | None = None
    """Loopback port for `/metrics` and `/noctaya/*`, 0 for a free one; None leaves them on `port`."""
    expose_engines: bool = False
    """Whether engines listen where their manifests say, instead of on loopback."""
    engine_key: str = field(default="", repr=False)
    """What the llama-servers of given models ask of the gateway; empty for no key."""

    @property
    def given(self) -> tuple[PlannedModel | CommandModel, ...]:
        """The models whose objects the run has written itself."""
        return (*self.models, *self.commands)

    @property
    def key_file(self) -> Path | None:
        """The keys of all models that have none of their own."""
        setting = self.gateway_settings.get(names.ENV_CLIENT_API_KEY_FILE, "").strip()
        return Path(setting).absolute() if setting else self.api_key_file or self.file_keys

    @property
    def watched(self) -> list[Path]:
        """The paths whose edits the run follows."""
        return [*self.files, *([self.models_file] if self.models_file else [])]


def parse_mapping(values: list[str], *, option: str) -> dict[str, Path]:
    """`NAME=DIR` options.

    Raises OptionError for another form, a repeated name or a directory that isn't there.
    """
    found: dict[str, Path] = {}
    for value in values:
        name, separator, directory = value.partition("=")
        if not (name and separator and directory):
            raise OptionError(f"{option} {value}: expected NAME=DIR")
        if name in found:
            raise OptionError(f"{option} {name} is given twice")
        path = Path(os.path.expanduser(directory)).absolute()  # noqa: PTH111 - never raises
        if not path.is_dir():
            raise OptionError(f"{option} {value}: {path} is not a directory")
        found[name] = path
    return found


def parse_aliases(values: list[str]) -> Targets:
    """`NAME=SERVICE[,SERVICE...]` options; raises OptionError for another form, or a repeated name."""
    found: dict[str, list[str]] = {}
    for value in values:
        name, separator, services = value.rpartition("=")
        if not (name and separator and services):
            raise OptionError(f"--alias {value}: expected NAME=SERVICE, such as gpt-4o=qwen or fast=qwen,phi")
        if "=" in name and "," in name:
            raise OptionError(f"--alias {value}: give each alias an --alias of its own")
        if name in found:
            raise OptionError(f"--alias {name} is given twice; for a list, write {name}=FIRST,SECOND")
        found[name] = [service.strip() for service in services.split(",")]
    aliases = usable_aliases(found)
    if aliases.problems:
        lines = (f"--alias {printable(name)}: {problem}" for name, problem in aliases.problems.items())
        raise OptionError("\n".join(lines))
    return aliases.targets


def parse_settings(values: list[str]) -> dict[str, str]:
    """`NOCTAYA_X=value` options; raises OptionError for another form, and for what no gateway knows."""
    known = {value for name, value in vars(names).items() if name.startswith("ENV_")}
    found: dict[str, str] = {}
    for value in values:
        name, separator, setting = value.partition("=")
        if not (name.startswith(SETTING_PREFIX) and separator):
            raise OptionError(f"--gateway-env {value}: expected {SETTING_PREFIX}NAME=VALUE")
        if name not in known:
            close = get_close_matches(name, sorted(known), n=1)
            meant = f"; did you mean {close[0]}?" if close else "; `noctaya-gateway --help` lists them"
            raise OptionError(f"--gateway-env {name}: there is no such setting{meant}")
        found[name] = setting
    return found


def check_key_file(options: RunOptions, file: ModelsFile | None) -> None:
    """Raise OptionError if the key file for all models is missing."""
    if options.api_key_file is not None:
        if not os.path.isfile(options.api_key_file):  # noqa: PTH113 - never raises
            raise OptionError(f"--api-key-file {options.api_key_file}: there is no such file")
    elif file and file.keys and not os.path.isfile(file.keys):  # noqa: PTH113
        raise OptionError(
            f"{file.path}: keys: there is no file {file.keys}; `noctaya keys add NAME` makes it, "
            "and `keys: none` asks for no key"
        )


def with_edited_keys(options: RunOptions, file: ModelsFile) -> RunOptions:
    """Return the options with the keys of an edited models file. Only `keys: none` takes the keys away.

    A first key file is taken even if it is missing: all requests are refused until it is there.
    Raises OptionError if a later key file is missing.
    """
    from noctaya_cli.models.file.reading import NO_KEYS  # noqa: PLC0415 - `--help` does without pydantic

    former = options.file_keys
    # A key file that is called `none` is missing for a moment while an editor saves it.
    is_open = file.is_open and not (former and former.name.lower() == NO_KEYS)
    if former is not None and file.keys is None and not is_open:
        return replace(options, keeps_file_keys=True)
    if former not in {None, file.keys}:
        check_key_file(options, file)
    return replace(options, file_keys=file.keys, keeps_file_keys=False, file_is_open=is_open)
