"""The `command` of a model whose server its owner starts with a command line of their own."""

import os
import re
import shutil
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any, Final

from noctaya_cli.models.file.container import detaches
from noctaya_cli.models.settings.arguments import TEXT_FLAGS, split_words, words_of
from noctaya_cli.models.settings.declared import FALLBACK_SETTINGS, FILE_SETTINGS, GivenSettings

PORT: Final = "${PORT}"
HEALTH_PATH: Final = "/health"
COMMAND_SETTINGS: Final = frozenset(
    {
        *("task", "context_length", "concurrency", "env", "memory", "variants"),
        *("min_replicas", "max_replicas", "sleep_after", "preload", "priority", "update_policy"),
        *FALLBACK_SETTINGS,
    }
)
"""The settings that work without any knowledge of the engine."""
_SHELL_OPERATORS: Final = frozenset({"|", "||", "&", "&&", ";", "<", ">", ">>", "2>", "2>&1"})
_UNKNOWN_REFERENCE: Final = re.compile(r"\$\{(?!PORT\}|HOME\}/)[\w.-]{1,60}\}")
_MODULE: Final = re.compile(r"(?P<module>\w+(?:\.\w+)*)(?P<application>:[A-Za-z_].*)?")


def command_words(value: Any) -> tuple[str, ...]:
    """Split a command into its words. Raises ValueError, whose message repeats no argument."""
    words = split_words(value) if isinstance(value, str) else words_of(value or [])
    if not words or not words[0] or words[0].startswith("-"):
        raise ValueError(f"expected a program and its arguments, such as my-server --port {PORT}")
    if re.match(r"\w+=", words[0]):
        raise ValueError("begin with the program; variables go in env")
    for before, word in pairwise(("", *words)):
        if "\0" in word:
            raise ValueError("a command can't hold a null character")
        if before in TEXT_FLAGS or " " in word:  # free text, or the script of `sh -c`
            continue
        if word in _SHELL_OPERATORS:
            raise ValueError(f"no shell runs the command, so {word} has no effect; put it in a script")
        if found := _UNKNOWN_REFERENCE.search(word):
            raise ValueError(f"only {PORT} is filled in; write out the value of {found[0]}")
    return tuple(words)


def health_path_of(value: Any) -> str:
    """Check the path at which a server says that it is ready. Raises ValueError."""
    if value is None:
        return HEALTH_PATH
    if not isinstance(value, str) or not re.fullmatch(r"/[!-~]{0,200}", value):
        raise ValueError("expected a path that answers with 200 once the server is ready, such as /v1/models")
    return value


def unfit_fields(own: GivenSettings) -> Iterator[tuple[str, str]]:
    """Yield each field that a model with a command can't have, with the reason."""
    for name in filter(own.has, sorted(own.given - COMMAND_SETTINGS)):
        yield FILE_SETTINGS[name].name, "does not apply beside `command`, which is the whole command line"


def start_problem(words: Sequence[str], variables: Mapping[str, str], path: str) -> str:
    """Say why a run with this PATH can't start a command with these variables; empty if it can."""
    if not any(PORT in text for text in (*words, *variables.values())):
        return f"`command` needs {PORT}, as in --port {PORT}, since each start gets another port"
    if detaches(words):
        return "with -d, the command ends at once, which counts as a crash; remove -d or --detach"
    program = words[0]
    if shutil.which(program, path=variables.get("PATH", path)):
        return ""
    if "/" in program:
        return f"{program} does not exist or is not executable; correct `command`, or use chmod +x"
    return f"{program} is not on the PATH; install it, or write its whole path in `command`"


def module_variables(words: Sequence[str], folder: Path, variables: Mapping[str, str]) -> dict[str, str]:
    """Extend PYTHONPATH if a command names a module in `folder`, as in `-m server` or `server:app`."""
    if not any(os.path.isfile(folder / file) for file in _module_files(words)):  # noqa: PTH113 - never raises
        return {}
    paths = filter(None, (variables.get("PYTHONPATH"), str(folder)))
    return {"PYTHONPATH": os.pathsep.join(paths)}


def _module_files(words: Sequence[str]) -> Iterator[str]:
    for before, word in pairwise(words):
        if not (found := _MODULE.fullmatch(word)):
            continue
        if found["application"] or before in {"-m", "-um", "--app"}:
            path = found["module"].replace(".", "/")
            yield from (f"{path}.py", f"{path}/__main__.py", f"{path}/__init__.py")
