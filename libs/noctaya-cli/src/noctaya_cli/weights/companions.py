"""The files that an engine's arguments name: draft models, adapters, projectors and the `--config` file."""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from noctaya_core.engine.description import Model
from noctaya_core.engine.options import listed
from noctaya_core.engine.settings import CommandLine, Option
from noctaya_service.text.yaml_documents import YamlError, read_documents

from noctaya_cli.errors import ModelUnavailable
from noctaya_cli.models.describe import describe
from noctaya_cli.models.on_disk.local_listing import list_path

_DRAFTS: Final = (
    Option("--model-draft", "-md", "--spec-draft-model", variable="LLAMA_ARG_SPEC_DRAFT_MODEL"),
    Option(variable="LLAMA_ARG_MODEL_DRAFT"),
    Option("--hf-repo-draft", "-hfd", "-hfrd", "--spec-draft-hf"),
    Option("--speculative-draft-model-path", "--speculative-draft-model", "--speculative-config.model"),
)
_DRAFT_SETTINGS: Final = Option("--speculative-config", "-sc")
_PROJECTOR: Final = Option("--mmproj", "-mm", variable="LLAMA_ARG_MMPROJ")
_NO_PROJECTOR: Final = Option("--no-mmproj", "--no-mmproj-auto")
_ADAPTERS: Final = Option("--lora", "--lora-scaled")
_NAMED_ADAPTERS: Final = Option("--lora-modules", "--lora-paths")
"""Requests choose among these, and the engine swaps them in and out of the accelerator."""
_WEIGHT_SUFFIXES: Final = frozenset({".safetensors", ".bin", ".gguf"})
_FLAG: Final = "--config"
_MAX_SIZE: Final = 1 << 20


@dataclass(frozen=True, kw_only=True)
class Companions:
    """What a command line adds to a model. Sizes are bytes."""

    projector: int | None = None
    """None if the command line leaves the model's own."""
    adapters: int = 0
    variant_files: Mapping[str, int] = field(default_factory=dict, compare=False, repr=False)
    """The sizes of the variants' adapters, by path. A change of these alone is no reason for a new plan."""
    draft: Model | None = None
    notes: tuple[str, ...] = ()

    def added_to(self, model: Model) -> Model:
        """Return the model with these. Pure."""
        return replace(
            model,
            projector=model.projector if self.projector is None else self.projector,
            adapters=model.adapters + self.adapters,
            draft=self.draft,
            notes=(*model.notes, *self.notes),
        )


def read_companions(line: CommandLine, variant_paths: Iterable[Path] = ()) -> Companions:
    """Measure the files on this machine that a command line names. The engine reports a bad path."""
    projector = _size(line.value(_PROJECTOR)) if line.has(_PROJECTOR) or line.has(_NO_PROJECTOR) else None
    swapped = (_json_field(each, "path") or each.rpartition("=")[2] for each in line.values(_NAMED_ADAPTERS))
    adapters = sum(map(_size, _adapter_paths(line))) + max(map(_size, swapped), default=0)
    variant_files = {path: _size(path) for path in map(str, variant_paths)}
    found = Companions(projector=projector, adapters=adapters, variant_files=variant_files)
    names = (*map(line.value, _DRAFTS), _json_field(line.value(_DRAFT_SETTINGS), "model"))
    if not (name := next(filter(None, names), "")):
        return found
    try:
        return replace(found, draft=describe(list_path(Path(name))))
    except (OSError, ValueError, ModelUnavailable):
        note = f"its size leaves out the draft model {name}, which can't be read on this machine"
        return replace(found, notes=(note,))


def _adapter_paths(line: CommandLine) -> Iterator[str]:
    for value in listed(line.values(_ADAPTERS)):
        yield value if _size(value) else value.rpartition(":")[0]  # a scale may follow the path
    for verb, _, path in (word.partition(" ") for word in line.words):
        if verb.upper() == "ADAPTER":  # a line of Ollama's Modelfile
            yield path.strip(' "')


def _size(name: str) -> int:
    """Measure a file, or the weights in a folder; 0 if there is neither."""
    with suppress(OSError, ValueError):
        if name and (path := Path(name)).is_dir():
            return sum(file.stat().st_size for file in path.iterdir() if file.suffix in _WEIGHT_SUFFIXES)
        if name:
            return path.stat().st_size
    return 0


def _json_field(text: str, name: str) -> str:
    with suppress(ValueError, RecursionError, AttributeError):
        return str(json.loads(text).get(name) or "")
    return ""


def config_arguments(arguments: Sequence[str]) -> tuple[str, ...] | None:
    """Read the options of the `--config` file as arguments.

    Returns None if there is none, or if it can't be read, which the engine then reports.
    """
    if _FLAG not in arguments[:-1] or (options := _read(Path(arguments[arguments.index(_FLAG) + 1]))) is None:
        return None
    return tuple(word for name, value in options.items() for word in _words(name, value))


def without_config(arguments: Sequence[str]) -> tuple[str, ...]:
    """Take the `--config` file out of arguments that have one."""
    at = arguments.index(_FLAG)
    return (*arguments[:at], *arguments[at + 2 :])


def _read(file: Path) -> dict[str, Any] | None:
    try:
        if not file.is_file() or file.stat().st_size > _MAX_SIZE:
            return None
        options: object = next((each.value for each in read_documents(file.read_text())), {})
    except (OSError, UnicodeError, YamlError):
        return None
    return options if isinstance(options, dict) else None


def _words(name: str, value: object) -> Iterator[str]:
    yield f"--no-{name}" if value is False else f"--{name}"
    if not isinstance(value, bool):
        for each in value if isinstance(value, list) else [value]:
            yield each if isinstance(each, str) else json.dumps(each)
