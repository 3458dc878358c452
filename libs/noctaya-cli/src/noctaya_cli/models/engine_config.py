"""The `--config` file of vLLM and SGLang, over which any flag would win."""

import json
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Final

from noctaya_api.yaml_documents import YamlError, read_documents

_FLAG: Final = "--config"
_MAX_SIZE: Final = 1 << 20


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
