"""What a program sees of its container: arguments, variables, mounts and ports."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

from noctaya_operator.kube.objects import Object

from world.files import Disk, File
from world.kubernetes.state import Pod, State
from world.kubernetes.storage import Missing, data_of, field_of, projected


class Exit(Exception):
    """A program ends. `message` is its termination message, and `log` what it printed last."""

    def __init__(self, code: int, log: str = "", *, message: str = "", reason: str = "") -> None:
        self.code = code
        self.log = log
        self.message = message
        self.reason = reason or ("Error" if code else "Completed")


class Evicted(Exception):
    """A program has used up something of its node."""


class Container:
    """Raises Missing if a variable comes from something that is not there."""

    def __init__(self, state: State, pod: Pod, spec: Object) -> None:
        self.state = state
        self.pod = pod
        self.spec = spec
        self.env = _environment(state, pod, spec)
        words = [*spec.get("command", ()), *spec.get("args", ())]
        self.words = [
            re.sub(r"\$\((\w+)\)", lambda name: self.env.get(name[1], name[0]), word) for word in words
        ]
        self.servers: dict[int, Any] = {}
        """What listens, by port."""
        self.stopping = asyncio.Event()
        self.on_healthy: Callable[[Callable[[int, str], bool]], None] = lambda answers: None
        """The program calls it once it has started, with the ports and paths at which it answers probes."""

    def values(self, flag: str) -> list[str]:
        """List the words after each use of a flag."""
        found = []
        current = ""
        for word in self.words:
            value = word
            if word.startswith("-"):
                current, _, value = word.partition("=")
            if value and current == flag:
                found.append(value)
        return found

    def value(self, flag: str, default: str = "") -> str:
        return [default, *self.values(flag)][-1]

    def port(self, port: int | str) -> int:
        named = {each.get("name"): each["containerPort"] for each in self.spec.get("ports", ())}
        return port if isinstance(port, int) else named.get(port, 0)

    def locate(self, path: str, *, to_write: bool = False) -> tuple[Disk, str]:
        """Find the disk behind a path, and the path on it. Raises Exit for a write to a read-only mount."""
        for mount in sorted(self.spec.get("volumeMounts", ()), key=lambda each: -len(each["mountPath"])):
            if mount["name"] in self.pod.disks and f"{path}/".startswith(f"{mount['mountPath']}/"):
                if to_write and mount.get("readOnly"):
                    raise Exit(1, f"OSError: [Errno 30] Read-only file system: '{path}'")
                below = f"/{mount['subPath']}" if mount.get("subPath") else ""
                return self.pod.disks[mount["name"]], below + path.removeprefix(mount["mountPath"])
        return Disk(), path

    def files_at(self, path: str) -> list[File]:
        """List the file with this path, or the files below it."""
        disk, place = self.locate(path)
        return list(disk.below(place).values())

    def projections(self) -> dict[str, dict[str, str]]:
        """The files that come from the API server, by folder. A volume that lacks its object is left out."""
        volumes = {volume["name"]: volume for volume in self.pod.spec.get("volumes", ())}
        found = {}
        for mount in self.spec.get("volumeMounts", ()):
            with suppress(Missing):
                found[mount["mountPath"]] = projected(self.state, self.pod, volumes[mount["name"]])
        return found

    def knows(self, token: str) -> bool:
        """Tell whether a variable or a mounted Secret holds a token."""
        return token in str([self.env, self.projections()])


Program = Callable[[Container], Awaitable[None]]
"""Returns for exit code 0, or raises Exit."""


async def idle(container: Container) -> None:
    """A server that passes its probes and does nothing else."""
    container.on_healthy(lambda port, path: True)
    await container.stopping.wait()


def _environment(state: State, pod: Pod, spec: Object) -> dict[str, str]:
    env: dict[str, str] = {}
    for source in spec.get("envFrom", ()):
        for name in source.keys() & {"secretRef", "configMapRef"}:
            env |= data_of(state, pod, name.removesuffix("Ref"), source[name])
    for entry in spec.get("env", ()):
        origin = entry.get("valueFrom", {})
        if not origin:
            env[entry["name"]] = entry.get("value", "")
        if "fieldRef" in origin:
            env[entry["name"]] = field_of(pod, origin["fieldRef"]["fieldPath"])
        for name in origin.keys() & {"secretKeyRef", "configMapKeyRef"}:
            reference = origin[name]
            data = data_of(state, pod, name.removesuffix("KeyRef"), reference)
            if reference["key"] in data:
                env[entry["name"]] = data[reference["key"]]
            elif not reference.get("optional"):
                raise Missing(f"couldn't find key {reference['key']} in {reference['name']}")
    return env
