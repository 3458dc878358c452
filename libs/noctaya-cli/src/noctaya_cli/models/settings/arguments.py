"""The `args` and `env` of a model, from what people write or paste to what the engine gets."""

import os
import re
import shlex
from collections.abc import Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any, Final

from noctaya_cli.state import home_directory

SPLIT_FLAGS: Final = frozenset({"--tensor-split", "-ts"})
"""llama-server's flags whose one value is a list of numbers."""
_MANY_VALUED_FLAGS: Final = frozenset(
    {
        *("--allowed-media-domains", "--api-key", "--served-model-name", "--ignore-patterns"),
        *("--cuda-graph-bs", "--cuda-graph-sizes", "--cudagraph-capture-sizes"),
        *("--lora-modules", "--lora-paths", "--lora-target-modules"),
        *("--numa-node", "--numa-bind-nodes", "--offload-params", "--cpu-offload-params"),
        *("--kv-cache-dtype-skip-layers", "--logits-processors", "--masked-token-ids"),
        *("--sleep-preserve-parameter-names", "--control-vector-layer-range", "--spec-replace"),
    }
)
"""The engines' flags that take each of several values as a word of its own."""
_SCALED_FLAGS: Final = frozenset({"--lora-scaled", "--control-vector-scaled"})
"""Older builds of llama-server take FILE and SCALE as two words, and newer ones FILE:SCALE,... as one."""
TEXT_FLAGS: Final = frozenset(
    {
        *("--alias", "-a", "--served-model-name", "--tags", "--api-key", "--admin-api-key"),
        *("--reverse-prompt", "-r", "--dry-sequence-breaker", "--reasoning-budget-message"),
        *("--spec-replace", "--response-role", "--cls-separator", "--embd-separator"),
    }
)
"""The engines' flags whose value is any text, even one that looks like a comment or a path."""
_FLAG_AND_VALUE: Final = re.compile(r"--?[A-Za-z][\w.-]*\s")
_NUMBERS: Final = re.compile(r"[0-9.,]+")
_LEADING_COMMENTS: Final = re.compile(r"(?:\s|#[^\n]*+)*+")
_INSTRUCTION: Final = re.compile(r"(?i)(adapter|from|license|message|parameter|system|template)\s")
_SHELL_PART: Final = re.compile(
    rf"""
    '[^']*+' | "(?:\\.|[^"\\])*+"
    # What follows a text flag is its value, unless the next line begins with the value.
    | (?<!\S) (?:{"|".join(sorted(TEXT_FLAGS))}) (?:\s|\\\n)++
      (?! (?:\#[^\n]{{0,500}}+ | [\^`][ \t]*+) \n \s*+ [^-\#] ) (?: [\#^`\u201c\u201e\u2018] | keys: )
    | (?P<comment> (?<!\S) \# [^\n]*+ (?=\n) )
    | (?P<continuation> \\ [ \t]*+ (?:\n|\Z) | (?<!\S) [\\^`] (?=\s) )
    | (?P<backslash> \\ (?=[^\W_]) )
    | (?P<json> \{{ (?=\s*+") )
    | (?P<keys> (?<!\S) keys: (?!\S) | ^ [ \t]*+ keys: )
    | \\.
    """,
    re.VERBOSE | re.DOTALL | re.MULTILINE,
)
_MODELFILE_PART: Final = re.compile(r'""".*?"""|"[^"]*+"|(?P<keys>^[ \t]*+keys:)', re.DOTALL | re.MULTILINE)
_TYPOGRAPHY: Final = re.compile(
    "-?[\N{EN DASH}\N{EM DASH}\N{MINUS SIGN}]+[A-Za-z][\\w-]*(?:=|$)|[\u201c\u201e\u2018]", re.ASCII
)
_PATH: Final = re.compile(r"(?P<before>[\w-]+=|(?i:adapter) +)?(?P<path>[^\n]*)")
_HOME: Final = re.compile(r"(?:~|\$HOME|\$\{HOME\})(?=/)")
_PATH_FLAG: Final = re.compile(r"-.*(path|dir|file|lora|model|config|template)$")


def words_of(value: Any) -> list[str]:
    """Split a command line as a shell would. Lines of a Modelfile stay whole. Raises ValueError."""
    if isinstance(value, str):
        return _with_joined_splits(_of_text(value))
    if not isinstance(value, list) or not all(isinstance(each, str) for each in value):
        raise ValueError("expected words without colons, such as [--threads, 4]; put JSON in quotes")
    words: list[str] = []
    for each in value:
        _refuse_typography(each.split(maxsplit=1)[:1], only_dashes=True)
        words += split_words(each) if _FLAG_AND_VALUE.match(each) else [each]
    return _with_joined_splits(words)


def takes_many_values(flag: str, first: str) -> bool:
    """Tell whether a flag's values, which begin with `first`, are separate words that no comma may join."""
    return flag.replace("_", "-") in _MANY_VALUED_FLAGS or (flag in _SCALED_FLAGS and ":" not in first)


def is_instruction(text: str) -> bool:
    """Tell whether a text begins like a line of a Modelfile."""
    return _INSTRUCTION.match(text) is not None


def has_comment(text: str) -> bool:
    """Tell whether a command line has a # that begins a word outside quotes."""
    parts = _SHELL_PART.finditer(f"{text}\n")
    return not is_instruction(text) and any(part.lastgroup == "comment" for part in parts)


def has_keys_line(text: str) -> bool:
    """Tell whether the file's `keys:` has slipped into a command line or a Modelfile, outside its texts."""
    is_flags = _LEADING_COMMENTS.sub("", text, count=1).startswith("-")
    parts = (_SHELL_PART if is_flags else _MODELFILE_PART).finditer(f"{text}\n")
    return any(part.lastgroup == "keys" for part in parts)


def variables_of(value: Any) -> dict[str, str]:
    """Read variables from a mapping, from a list of NAME=VALUE, or from such a line. Raises ValueError."""
    items = split_words(value) if isinstance(value, str) else value if isinstance(value, list) else [value]
    variables: dict[str, Any] = {}
    for each in items:
        if isinstance(each, str) and "=" in each:
            name, _, text = each.partition("=")
            variables[name] = text
        elif isinstance(each, dict) and all(isinstance(inner, str | None) for inner in each.values()):
            variables |= {each["name"]: each["value"]} if each.keys() == {"name", "value"} else each
        else:
            raise ValueError("expected variables with their values, such as {OMP_NUM_THREADS: 4}")
    for name in variables:
        if not re.fullmatch(r"[A-Za-z_]\w*", str(name), re.ASCII) or name is None:
            raise ValueError(f"{name!r} is not a variable's name; write NAME: value")
    return {name: each or "" for name, each in variables.items()}


def arguments_in(folder: Path, words: Sequence[str]) -> tuple[str, ...]:
    """Make the paths among an engine's arguments absolute. A relative path begins at `folder`."""
    return tuple(_absolute(folder, word, flag=before) for before, word in pairwise(("", *words)))


def variables_in(folder: Path, variables: Mapping[str, str]) -> dict[str, str]:
    """Make the paths among an engine's variables absolute. A relative path begins at `folder`."""
    return {name: _absolute(folder, value, flag="") for name, value in variables.items()}


def with_home(path: str) -> str:
    """Write out the home folder in a path that begins with ~ or $HOME."""
    return os.path.expanduser(f"~{path[home.end() :]}" if (home := _HOME.match(path)) else path)  # noqa: PTH111


def _absolute(folder: Path, word: str, *, flag: str) -> str:
    """Only an engine knows which values are paths, so a word must say so with ./ or ~/, or name a file."""
    if (found := _PATH.fullmatch(word)) is None:
        return word
    before, path = found["before"] or "", found["path"]
    flag = before.removesuffix("=") if before.startswith("-") else flag
    if flag in TEXT_FLAGS or path.startswith(("/", "-")):
        return word
    if home := _HOME.match(path):
        return f"{before}{home_directory()}{path[home.end() :]}"
    may_be_path = _PATH_FLAG.match(flag) or (re.search("[./]", path) and re.search("[A-Za-z]", path))
    if path and may_be_path and os.path.lexists(folder / path):
        return f"{before}{folder / path}"
    # A file that is only in the working directory is found there, as the engine would find it.
    is_new = path.startswith(("./", "../")) and not os.path.lexists(path)
    return f"{before}{folder / path}" if is_new else word


def _of_text(text: str) -> list[str]:
    content = _LEADING_COMMENTS.sub("", text, count=1)
    if not content or is_instruction(content):
        return content.strip().splitlines()
    _refuse_typography(content.split(maxsplit=1)[:1])
    if not content.startswith("-"):
        if re.search(r"\s--?[A-Za-z]", content):
            word, equals, _ = content.split()[0].partition("=")  # a variable's value may be a key
            advice = "variables go in env" if equals else "Noctaya adds the program's name itself"
            raise ValueError(f"begin with a flag, not with {word[:40]}; {advice}")
        return content.strip().splitlines()
    words = split_words(text)
    if flag := next((each for each in words if re.fullmatch(r"--?[A-Za-z][\w-]*,", each)), None):
        raise ValueError(f"{flag} ends with a comma; leave the commas out, or put the list in brackets")
    return words


def split_words(text: str) -> list[str]:
    """Split at blanks. Unlike a shell, keep a backslash before a letter, as in a pattern such as \\d+."""

    def cleaned(part: re.Match[str]) -> str:
        if part.lastgroup in {None, "keys"}:
            return part[0].replace("\\\n", "")
        if part.lastgroup == "json":
            raise ValueError("JSON would lose its double quotes; put single quotes around it")
        return "\\\\" if part.lastgroup == "backslash" else ""

    # On a single line, YAML has taken the comment away, so a # that is left is part of a value.
    command = _SHELL_PART.sub(cleaned, f"{text}\n" if "\n" in text else text)
    _refuse_typography(_SHELL_PART.sub("_", command).split())
    try:
        return shlex.split(command)
    except ValueError:
        raise ValueError("a quote is not closed; close it, or write the words as a list") from None


def _refuse_typography(words: Sequence[str], *, only_dashes: bool = False) -> None:
    for word in words:
        if (found := _TYPOGRAPHY.match(word)) and not (only_dashes and len(found[0]) == 1):
            raise ValueError(f'{word[:40]} has a typographic dash or quote; type -- and " in their place')


def _with_joined_splits(words: Sequence[str]) -> list[str]:
    """Join the numbers of `[--tensor-split, 3, 1]`, which YAML has taken apart."""
    groups: list[list[str]] = []
    flag = ""
    for word in words:
        if flag in SPLIT_FLAGS and _NUMBERS.fullmatch(word):
            if groups[-1] == [flag]:
                groups.append([])
            groups[-1].append(word.rstrip(","))
        else:
            groups.append([flag := word])
    return [",".join(group) for group in groups]
