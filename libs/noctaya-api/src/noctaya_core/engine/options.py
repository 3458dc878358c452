"""The options on an engine's command line, also inside a shell script."""

import re
import shlex
from collections.abc import Collection, Iterator, Sequence
from typing import Final

_REPOSITORY: Final = re.compile(r"""(?:^|[="',])\w[\w.-]*/[\w.-]+(?:$|["',@:])""")
_SCRIPT_FLAG: Final = re.compile("-[elux]*c")


def options(words: Sequence[str], *, negative_numbers: bool = False) -> Iterator[tuple[str, str]]:
    """Each value with the flag before it, which is empty for the first words.

    With `negative_numbers`, a word such as -1 is a value.
    """
    flag = ""
    for word in split_scripts(words):
        name, separator, value = word.partition("=")
        if word.startswith("-") and not (negative_numbers and word[1:].isdigit()):
            flag = name.replace("_", "-")
            if separator:
                yield flag, value
        else:
            yield flag, word


def names_repository(words: Sequence[str], flags: Collection[str]) -> bool:
    """Whether one of `flags` has a value like `org/name`: alone, after `name=`, in a list or in JSON."""
    return any(
        flag.partition(".")[0] in flags and _REPOSITORY.search(value) for flag, value in options(words)
    )


def listed(values: Sequence[str]) -> Iterator[str]:
    """The entries of comma-separated lists."""
    return (name for value in values for entry in value.split(",") if (name := entry.strip()))


def split_scripts(words: Sequence[str]) -> Iterator[str]:
    """The words, with the script after `-c` split into its own."""
    for before, word in zip(("", *words), words, strict=False):
        if not (before.endswith("c") and _SCRIPT_FLAG.fullmatch(before)):
            yield word
            continue
        try:
            yield from shlex.split(word.replace("\\\n", ""))
        except ValueError:
            yield word
