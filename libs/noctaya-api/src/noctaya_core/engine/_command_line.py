"""The programs that a container starts, with their arguments as the kubelet and the shell pass them."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

from noctaya_core.engine._adapter_flags import ADAPTER_VARIABLES
from noctaya_core.engine._served_names import VARIABLES, engine_commands
from noctaya_core.engine._shell import UNKNOWN, Command, Script, ShellSyntaxError
from noctaya_core.engine.expansion import substitute
from noctaya_core.engine.settings import CommandLine

MAX_EXPANDED: Final = 1 << 20
"""Characters that all references together may expand to. Nested references grow exponentially."""
MAX_SCRIPT_LENGTH: Final = 128 * 1024
"""Linux starts no process with a longer argument."""
_WATCHED: Final = VARIABLES | ADAPTER_VARIABLES
_SHELL: Final = re.compile(r"(.*/)?(ba|da|a|z|k)?sh")
_SCRIPT_OPTION: Final = re.compile(r"-[a-bd-z]*c[a-z]*")


def container_commands(
    command: Sequence[str],
    args: Sequence[str],
    env: Iterable[Mapping[str, Any]],
    *,
    env_from: bool,
) -> list[Command]:
    """The container's command, or the commands of its shell script, with the variables of interest.

    `env_from` says that the container gets further variables from a ConfigMap or a Secret.
    """
    variables: dict[str, str] = {}
    remaining = MAX_EXPANDED

    def limit(text: str) -> str:
        nonlocal remaining
        remaining -= len(text)
        return text if remaining >= 0 else UNKNOWN

    def lookup(name: str) -> str | None:
        if name in variables:
            return limit(variables[name])
        return UNKNOWN if env_from and name.isidentifier() else None

    for entry in env:
        known = not entry.get("valueFrom")
        variables[entry["name"]] = substitute(str(entry.get("value") or ""), lookup) if known else UNKNOWN
    words = tuple(substitute(word, lookup) for word in (*command, *args))
    script = _script(words, has_command=bool(command))
    if not script:
        return [Command(words, {name: variables[name] for name in _WATCHED if name in variables})]
    if len(script[0]) > MAX_SCRIPT_LENGTH:
        return []
    try:
        return list(
            Script(script[0], env=variables, arguments=script[1:], watched=_WATCHED, limit=limit).commands()
        )
    except ShellSyntaxError:
        return []


def runs_script(command: Sequence[str], args: Sequence[str]) -> bool:
    """Whether the container runs `sh -c`, so that further arguments don't reach the engine."""
    return bool(_script((*command, *args), has_command=bool(command)))


def engine_line(commands: Sequence[Command]) -> CommandLine:
    """Return the arguments and variables that reach the engine among a container's commands."""
    engines = engine_commands(commands)
    return CommandLine(engines[-1].words, engines[-1].env) if engines else CommandLine()


def with_arguments(
    command: Sequence[str], args: Sequence[str], added: Sequence[str]
) -> tuple[list[str], list[str]]:
    """Return a container's command and arguments, with more arguments at the end of the engine's own."""
    added = [word.replace("$", "$$") for word in added]
    words = [*command, *args]
    script = _script(words, has_command=bool(command))
    if not script:
        return list(command), [*args, *added]
    text = script[0]
    # Kubernetes turns `$$` into `$`. The filler keeps each character in its place.
    parsed = Script(text.replace("$$", "_$"), env={}, arguments=script[1:], watched=(), limit=str)
    with suppress(ShellSyntaxError):  # the shell reports it
        for engine in reversed(engine_commands(list(parsed.commands()))):
            text = f"{text[: engine.end]} {shlex.join(added)}{text[engine.end :]}"
    words[-len(script)] = text
    return words[: len(command)], words[len(command) :]


def _script(words: Sequence[str], *, has_command: bool) -> Sequence[str]:
    """The script of `sh -c` and its arguments; empty for another command."""
    # Without a command, `-ec SCRIPT` goes to a shell that is the image's entrypoint. `-c 4096` is no script.
    if not has_command and len(words) > 1 and _SCRIPT_OPTION.fullmatch(words[0]) and " " in words[1]:
        words = ("sh", *words)
    shell = next((index for index, word in enumerate(words) if _SHELL.fullmatch(word)), len(words))
    reads_script = False
    for index in range(shell + 1, len(words)):
        if words[index].startswith(("-", "+")):
            reads_script = reads_script or bool(_SCRIPT_OPTION.fullmatch(words[index]))
        elif not re.fullmatch(r"[-+][a-z]*[oO]", words[index - 1]):  # else an option, such as pipefail
            return words[index:] if reads_script else ()
    return ()
