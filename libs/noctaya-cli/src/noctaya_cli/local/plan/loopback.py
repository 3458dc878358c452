"""Makes a local engine listen on loopback, so that nobody on the network can go around the gateway. Pure.

Manifests are written for Pods, where an engine must listen on all interfaces. A command line can hide its
address in ways that this module does not see; `listeners` checks the running engine.
"""

import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import PurePath
from typing import Final

from noctaya_api.v1alpha1 import InferenceRuntime
from noctaya_core.engine.families import FAMILIES, EngineTraits
from noctaya_core.engine.plan import EnginePlan, EnvEntry

from noctaya_cli.local.plan.ports import LOOPBACK
from noctaya_cli.local.plan.service_plan import PORT_VARIABLE

_SHELLS: Final = frozenset({"sh", "bash", "dash", "ash", "ksh", "zsh"})
_SCRIPT_FLAG: Final = re.compile(r"-[a-z]*c[a-z]*")
_SHELL_COMMAND: Final = re.compile(r"(?:\\\n|[^;&|\n])+")
_SHELL_WORD: Final = r"""(?:"[^"]*"|'[^']*'|\$\([^)]*\)|[^\s"');&|\\])+"""
ALL_INTERFACES: Final = re.compile(r"(?<![\w.:\]])(?:0\.0\.0\.0(?![\w.])|\[::\]|::(?![\w:]))")
_NAMES_LOOPBACK: Final = re.compile(r"127\.0\.0\.1|\blocalhost\b")
_PORT_FLAG: Final = re.compile(r"(?<=\s)--port\b")
_GLOBAL_OPTIONS: Final = r"(?:-\S+\s+(?:(?!-|compose\s)\S+\s+)?)*"
_CONTAINER_RUN: Final = re.compile(rf"\b(?:docker|podman|nerdctl)\s+{_GLOBAL_OPTIONS}(?:container\s+)?run\s")
_HOST_NETWORK: Final = re.compile(r"""--net(?:work)?[=\s]+["']?host\b""")
_PUBLISHED_PORT: Final = re.compile(
    r"""(^|-p|[\s="'])(?:0\.0\.0\.0:|127\.0\.0\.1:)?(\$[({]?PORT[)}]?:[\d$])"""
)
_OPEN_PORT: Final = re.compile(
    r"""\s(?:-P\s|--publish-all|(?:-p|--publish)[=\s"']*(?!127\.|\[::1\])[\d$[])"""
)
_WRAPPED: Final = "a frozen container would keep running; make docker or podman itself the command"
_EXPOSED: Final = (
    f"the container publishes a port beyond {LOOPBACK}, where it can be reached without an API key"
)
UNCONFINED: Final = (
    f"can't tell this engine to listen on {LOOPBACK}; on any other address it can be reached "
    "directly, without an API key"
)
CONTAINER_RISKS: Final = (_WRAPPED, _EXPOSED)


def on_loopback(engine: EnginePlan, runtime: InferenceRuntime, *, note: Callable[[str], None]) -> EnginePlan:
    """The engine with its family's flag and variable set to loopback, or a note if that is impossible."""
    traits, words = FAMILIES[runtime.spec.family], [*engine.command, *engine.args]
    line = " ".join(words)
    if container := _CONTAINER_RUN.search(line):
        if container.start() > len(words[0]):
            note(_WRAPPED)
        if not _HOST_NETWORK.search(line):
            return _publish_on_loopback(engine, note)
    script = _script_index(words)
    rewritten = _rewrite_words(words, traits)
    if script is not None:
        rewritten[script] = _rewrite_script(words[script], traits)
    env = _with_variable(engine.env, traits)
    declared = {entry.name for entry in runtime.spec.container.env}
    if rewritten != words or any(entry not in env and entry["name"] in declared for entry in engine.env):
        note(f"the engine listens on {LOOPBACK} here; --expose-engines keeps the manifest's address")

    if traits.host_flag and not traits.host_variable and not _has_flag(rewritten, traits.host_flag):
        # vLLM is the default family, so a runtime without one may run a program that lacks the flag.
        known = "family" in runtime.spec.model_fields_set or _names_engine(line, traits)
        if known and (script is None or _passes_arguments(words, script)):
            rewritten += [traits.host_flag, LOOPBACK]
        elif script is not None:
            rewritten[script] = _insert_flag(rewritten[script], traits)

    if not _is_confined(rewritten, env, traits):
        note(UNCONFINED)
    split = len(engine.command)
    return replace(engine, command=tuple(rewritten[:split]), args=tuple(rewritten[split:]), env=env)


def _publish_on_loopback(engine: EnginePlan, note: Callable[[str], None]) -> EnginePlan:
    """Confine a container's published port. The loopback within a container can't be reached from outside."""

    def confine(words: Sequence[str]) -> tuple[str, ...]:
        return tuple(_PUBLISHED_PORT.sub(rf"\g<1>{LOOPBACK}:\2", word) for word in words)

    if any(map(_PUBLISHED_PORT.search, (*engine.command, *engine.args))):
        note(f"the container's port is published on {LOOPBACK}; within it, the engine must listen on 0.0.0.0")
    else:
        note(
            "the gateway may not reach the container, since each start has another port; "
            "write -p $(PORT):8000 if its engine listens on 0.0.0.0:8000"
        )
    command, args = confine(engine.command), confine(engine.args)
    if _OPEN_PORT.search(" ".join((*command, *args))):
        note(_EXPOSED)
    return replace(engine, command=command, args=args)


def _script_index(words: Sequence[str]) -> int | None:
    """Position of the script in `sh -c SCRIPT`. The `-c` of other programs means something else."""
    shell = next((index for index, word in enumerate(words) if PurePath(word).name in _SHELLS), len(words))
    for index in range(shell + 1, len(words) - 1):
        if _SCRIPT_FLAG.fullmatch(words[index]):
            return index + 1
        if not words[index].startswith("-") and not words[index - 1].endswith("o"):
            break  # a script file; `-o` takes a value
    return None


def _passes_arguments(words: Sequence[str], script: int) -> bool:
    """Whether words at the end reach the script's command. The first one after the script is its `$0`."""
    return "$@" in words[script] and script + 1 < len(words)


def _rewrite_words(words: Sequence[str], traits: EngineTraits) -> list[str]:
    """Loopback as every value of the flag, and of the variable after `env`.

    `localhost` is replaced too: TGI and TEI take anything but an IP address to mean all interfaces.
    """
    flag, rewritten = traits.host_flag, list(words)
    for index, word in enumerate(words):
        if flag and index > 0 and words[index - 1] == flag:
            rewritten[index] = LOOPBACK
        elif " " in word:
            continue  # a whole command line
        elif flag and word.startswith(f"{flag}="):
            rewritten[index] = f"{flag}={LOOPBACK}"
        elif traits.host_variable and word.startswith(f"{traits.host_variable}="):
            rewritten[index] = f"{traits.host_variable}={_variable_value(traits)}"
    return rewritten


def _rewrite_script(script: str, traits: EngineTraits) -> str:
    """The same inside a script. Other programs there keep their `--host`, unless it means all interfaces."""

    def rewrite_command(match: re.Match[str]) -> str:
        is_engine = _names_engine(match[0], traits)
        return _flag_pattern(traits.host_flag).sub(
            lambda flag: flag[1] + LOOPBACK if is_engine or ALL_INTERFACES.search(flag[2]) else flag[0],
            match[0],
        )

    def rewrite_assignment(match: re.Match[str]) -> str:
        if not _has_port(traits):
            return match[1] + LOOPBACK
        # The port stays: a script may start a second server on another one. An empty host is every interface.
        return match[1] + re.sub(
            r"""^(["']?):""", rf"\g<1>{LOOPBACK}:", ALL_INTERFACES.sub(LOOPBACK, match[2])
        )

    if traits.host_flag:
        script = _SHELL_COMMAND.sub(rewrite_command, script)
    if traits.host_variable:
        assignment = re.compile(rf"(?<![\w${{])({traits.host_variable}=)({_SHELL_WORD})")
        script = assignment.sub(rewrite_assignment, script)
    return script


def _insert_flag(script: str, traits: EngineTraits) -> str:
    """Put the flag before the engine's `--port`, a place where any option may stand."""

    def insert(match: re.Match[str]) -> str:
        if not _names_engine(match[0], traits):
            return match[0]
        return _PORT_FLAG.sub(f"{traits.host_flag} {LOOPBACK} --port", match[0], count=1)

    return _SHELL_COMMAND.sub(insert, script)


def _with_variable(env: Sequence[EnvEntry], traits: EngineTraits) -> tuple[EnvEntry, ...]:
    """The variable is always set, because the user's shell may export it too."""
    if not traits.host_variable:
        return tuple(env)
    ours = {"name": traits.host_variable, "value": _variable_value(traits)}
    entries = [ours if entry["name"] == traits.host_variable else entry for entry in env]
    return tuple(entries if ours in entries else [*entries, ours])


def _is_confined(words: Sequence[str], env: Sequence[EnvEntry], traits: EngineTraits) -> bool:
    """Whether the command line and the environment say loopback, as far as they can be read."""
    line = " ".join(words)
    values = (
        [match[2] for match in _flag_pattern(traits.host_flag).finditer(line)] if traits.host_flag else []
    )
    if values:
        return LOOPBACK in values
    if traits.host_variable:
        return True
    text = " ".join((line, *(entry.get("value", "") for entry in env)))
    return _NAMES_LOOPBACK.search(text) is not None and ALL_INTERFACES.search(text) is None


def _has_flag(words: Sequence[str], flag: str) -> bool:
    """Whether the flag is there with loopback; another value belongs to another program of a script."""
    return any(match[2] == LOOPBACK for match in _flag_pattern(flag).finditer(" ".join(words)))


def _flag_pattern(flag: str) -> re.Pattern[str]:
    """Matches the flag with its separator, and its value."""
    return re.compile(rf"(?<![\w-])({flag}(?:=|(?:\s|\\\n)+))({_SHELL_WORD})")


def _names_engine(command: str, traits: EngineTraits) -> bool:
    return traits.program is not None and traits.program.search(command.replace("\\\n", " ")) is not None


def _has_port(traits: EngineTraits) -> bool:
    """Whether the variable holds host and port, as Ollama's does."""
    return "{address}" in traits.env.get(traits.host_variable, "")


def _variable_value(traits: EngineTraits) -> str:
    return f"{LOOPBACK}:$({PORT_VARIABLE})" if _has_port(traits) else LOOPBACK
