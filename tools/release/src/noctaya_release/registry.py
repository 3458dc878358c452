"""Pushes images and charts to a registry, with the login that docker, podman or helm has there."""

import json
import os
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

import noctaya_parts
from noctaya_engine.catalogue import VERSION
from noctaya_parts.commands import ToolError, run, tail

from noctaya_release.destination import Destination
from noctaya_release.layout import Layout

DOCKER_HUB: Final = ("docker.io", "https://index.docker.io/v1/")
"""Its host, and what `docker login` calls it."""


class Registry:
    def __init__(self, destination: Destination, *, plain_http: bool = False) -> None:
        self.destination, host = destination, destination.host
        # Like docker, expect no TLS from a registry on this machine.
        local = host.partition(":")[0] in {"localhost", "127.0.0.1"} or host.startswith("[::1]")
        self._options = ["plain-http"] if plain_http or local else []
        if login := next((file for file in login_files(os.environ) if has_login(file, host)), None):
            self._options.append(f"registry-config={login}")

    def push_image(self, layout: Layout, name: str, tag: str = VERSION) -> str:
        """Returns the image's full name."""
        reference, flags = self.destination.image(name, tag), [f"--to-{option}" for option in self._options]
        self._run("oras", "cp", "--no-tty", "--from-oci-layout", *flags, f"{layout.folder}:{name}", reference)
        return reference

    def push_chart(self, archive: Path) -> None:
        flags = [f"--{option}" for option in self._options]
        self._run("helm", "push", *flags, str(archive), self.destination.charts)

    def _run(self, program: str, *arguments: str) -> None:
        path = noctaya_parts.ensure(program)[program]
        try:
            run(path, *arguments, label=program)
        except ToolError as error:
            output = tail(str(error), 5)
            raise ToolError(f"{remedy(self.destination.host, output)}\n{output}") from error


def remedy(host: str, message: str) -> str:
    """What to do about a registry's refusal, from the client's error message."""
    text = message.lower()
    if "gave http response to https" in text:
        return f"{host} speaks HTTP without TLS: add --plain-http if that is meant"
    if re.search(r"\b40[13]\b|unauthorized|denied|credential|forbidden", text):
        return f"{host} refuses: `docker login {host}` (or podman) as somebody who may push there"
    if re.search("x509|certificate", text):
        return f"this machine does not trust the certificate of {host}"
    if re.search("no such host|refused|timeout|unreachable|no route", text):
        return f"{host} can't be reached"
    return f"{host} did not take it"


def login_files(env: Mapping[str, str]) -> Iterator[Path]:
    """Where logins are kept: by docker, by podman and buildah, by helm."""
    home = Path(env.get("HOME") or Path.home())
    if env.get("REGISTRY_AUTH_FILE"):
        yield Path(env["REGISTRY_AUTH_FILE"])
    yield Path(env.get("DOCKER_CONFIG") or home / ".docker") / "config.json"
    runtime = Path(env.get("XDG_RUNTIME_DIR") or f"/run/user/{os.getuid()}")
    yield runtime / "containers/auth.json"
    yield Path(f"/run/containers/{os.getuid()}/auth.json")
    yield home / ".config/containers/auth.json"
    yield Path(env.get("HELM_CONFIG_HOME") or home / ".config/helm") / "registry/config.json"


def has_login(file: Path, host: str) -> bool:
    """Whether a file of logins has one for a registry, or a helper that keeps them."""
    try:
        content = json.loads(file.read_text())
    except (OSError, ValueError):
        return False
    if not isinstance(content, dict):
        return False
    names = DOCKER_HUB if host in DOCKER_HUB else (host,)
    logins = {*(content.get("auths") or {}), *(content.get("credHelpers") or {})}
    return bool(logins & set(names)) or bool(content.get("credsStore"))
