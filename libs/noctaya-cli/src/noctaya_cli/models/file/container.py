"""The options of a `docker run` in a model's `command`, and those that work against a run."""

import re
from collections.abc import Iterable, Iterator, Sequence
from fnmatch import fnmatchcase
from itertools import dropwhile
from pathlib import PurePath
from typing import Final

CONTAINER_PROGRAMS: Final = frozenset({"docker", "podman", "nerdctl"})
_SWITCHES: Final = frozenset(
    {
        *("--detach", "--interactive", "--tty", "--rm", "--rmi", "--replace", "--init", "--quiet"),
        *("--privileged", "--publish-all", "--read-only", "--read-only-tmpfs", "--rootfs", "--sig-proxy"),
        *("--no-healthcheck", "--no-hosts", "--no-hostname", "--oom-kill-disable", "--use-api-socket"),
        *("--env-host", "--unsetenv-all", "--http-proxy", "--passwd"),
        *("--tls-verify", "--disable-content-trust", "--insecure-registry"),
    }
)
"""Each other option takes a value."""
_LONG_NAMES: Final = {
    "d": "--detach",
    "e": "--env",
    "i": "--interactive",
    "P": "--publish-all",
    "q": "--quiet",
    "t": "--tty",
}
_OUTER_VARIABLE: Final = re.compile(
    r"PATH|HOME|TMPDIR|(?:DOCKER|PODMAN|CONTAINER[DS]?|REGISTRY|XDG)_\w+|\w+_VISIBLE_DEVICES"
)
"""These have a use outside the container: for its program, or to name the model's GPUs."""


def detaches(words: Sequence[str]) -> bool:
    """Tell whether a command leaves its container in the background. A script may wait for it."""
    if PurePath(words[0]).name not in {*CONTAINER_PROGRAMS, "sudo", "env"}:
        return False
    return "--detach" in dict(_options(_run_arguments(words)))


def container_warnings(words: Sequence[str], variables: Iterable[str]) -> Iterator[str]:
    """Say what will go wrong with a command's container. `variables` are the names in the model's `env`."""
    if not (arguments := _run_arguments(words)):
        return
    options = list(_options(arguments))
    given = dict(options)
    if "--tty" in given:
        yield "a server gets no terminal, so the container may not start; remove -t or -it"
    if "--name" in given and given.keys().isdisjoint({"--rm", "--replace"}):
        yield "a stopped container keeps its --name, so the next wake fails; add --rm"
    if given.get("--restart", "no") != "no":
        yield "with --restart, the container may come back while the model sleeps; remove it"
    if "--env-host" in given:
        return
    passed = [value.partition("=")[0] for flag, value in options if flag == "--env"]
    inner = (name for name in variables if not _OUTER_VARIABLE.fullmatch(name))
    if lost := [name for name in inner if not any(fnmatchcase(name, each) for each in passed)]:
        flags = " ".join(f"-e {name}" for name in lost)
        yield f"`env` does not reach the container by itself; add {flags} after `run`"


def _run_arguments(words: Sequence[str]) -> Sequence[str]:
    """Return what follows `docker run`, also behind `sudo`; nothing for another command."""
    call = list(dropwhile(lambda word: PurePath(word).name not in CONTAINER_PROGRAMS, words))
    for index, word in enumerate(call):
        if word in {"compose", "exec"}:
            break
        if word == "run":
            return call[index + 1 :]
    return ()


def _options(arguments: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Yield the options before the image with their values, except for switches that are turned off."""
    words = iter(arguments)
    for word in words:
        if word == "--" or not word.startswith("-"):
            return
        for option in _spelled_out(word):
            flag, has_value, value = option.partition("=")
            if flag not in _SWITCHES:
                yield flag, value if has_value else next(words, "")
            elif value.lower() not in {"false", "f", "0"}:
                yield flag, value


def _spelled_out(word: str) -> Iterator[str]:
    """Take apart short options, such as `-dit` or `-eNAME`."""
    if word.startswith("--"):
        yield word
        return
    for end, letter in enumerate(word[1:], start=2):
        flag = _LONG_NAMES.get(letter, f"-{letter}")
        rest = word[end:]
        takes_rest = flag not in _SWITCHES or rest.startswith("=")
        if rest and takes_rest:
            yield f"{flag}={rest.removeprefix('=')}"
            return
        yield flag
