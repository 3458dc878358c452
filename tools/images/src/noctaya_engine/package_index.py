"""Passes this machine's package index settings to a build without leaving them in the image.

pip's settings, the CA bundle and `.netrc` become build secrets. Proxies become the build arguments that
Docker keeps out of an image's history.
"""

import configparser
import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import NamedTemporaryFile

INDEX_SETTINGS = ("index-url", "extra-index-url", "find-links", "no-index")
NETWORK_SETTINGS = ("trusted-host", "proxy", "timeout", "retries")
UV_VARIABLES = {
    "index-url": ("UV_DEFAULT_INDEX", "UV_INDEX_URL"),
    "extra-index-url": ("UV_INDEX", "UV_EXTRA_INDEX_URL"),
}
PROXIES = ("HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "ALL_PROXY")
CA_IN_BUILD = "/run/secrets/ca"
PIP_VARIABLE = "NOCTAYA_BUILD_PIP_CONF"


@dataclass(frozen=True)
class PackageIndex:
    pip: str  # the text of pip.conf
    files: Mapping[str, Path]  # by the id of the secret
    proxies: Mapping[str, str]

    @contextmanager
    def options(self, *, pip_in_file: bool) -> Iterator[list[str]]:
        """Yield a build's options. pip's settings are in a file during the block, or else in `env`."""
        others = [
            *(f"--secret=id={name},src={file}" for name, file in self.files.items()),
            *(f"--build-arg={name}={value}" for name, value in self.proxies.items()),
        ]
        if not pip_in_file:
            yield [f"--secret=id=pip,type=env,src={PIP_VARIABLE}", *others]
            return
        with NamedTemporaryFile(prefix="noctaya-pip-", dir=_runtime_folder(), buffering=0) as file:
            file.write(self.pip.encode())
            yield [f"--secret=id=pip,src={file.name}", *others]

    @property
    def env(self) -> dict[str, str]:
        return {PIP_VARIABLE: self.pip}


def _runtime_folder() -> str | None:
    """The user's folder in memory, if there is one. What a killed build leaves there goes at logout."""
    folder = os.environ.get("XDG_RUNTIME_DIR", "")
    return folder if os.access(folder, os.W_OK) else None


def machine_settings(
    *, env: Mapping[str, str] = os.environ, files: tuple[Path, ...] | None = None, home: Path | None = None
) -> PackageIndex:
    """pip's variables win over its configuration `files`, and those over uv's variables."""

    def variable(*names: str) -> str:
        return next((env[name] for name in names if env.get(name)), "")

    home = home or Path.home()
    parser = configparser.RawConfigParser()
    parser.read(_pip_files(env, home) if files is None else files)
    sections = [parser[name] for name in ("global", "install") if name in parser]
    configured = {name.replace("_", "-"): value for section in sections for name, value in section.items()}
    bundle = variable("PIP_CERT", "REQUESTS_CA_BUNDLE", "SSL_CERT_FILE") or configured.get("cert", "")
    candidates = {"ca": Path(bundle), "netrc": Path(variable("NETRC") or home / ".netrc")}
    secrets = {name: file for name, file in candidates.items() if file.is_file()}
    lines = ["[global]", *([f"cert = {CA_IN_BUILD}"] if "ca" in secrets else [])]
    for name in (*INDEX_SETTINGS, *NETWORK_SETTINGS):
        of_pip = variable(f"PIP_{name.upper().replace('-', '_')}") or configured.get(name)
        values = (of_pip or variable(*UV_VARIABLES.get(name, ()))).split()
        if name == "find-links":  # a build can't see this machine's folders
            values = [value for value in values if "://" in value and not value.startswith("file:")]
        if values:
            lines.append(f"{name} = {' '.join(values)}")
    proxies = {name: value for name in PROXIES if (value := variable(name, name.lower()))}
    return PackageIndex("\n".join([*lines, ""]), secrets, proxies)


def _pip_files(env: Mapping[str, str], home: Path) -> list[str]:
    explicit = env.get("PIP_CONFIG_FILE", "")
    if explicit == os.devnull:
        return []
    system = [f"{folder}/pip/pip.conf" for folder in (env.get("XDG_CONFIG_DIRS") or "/etc/xdg").split(":")]
    user = env.get("XDG_CONFIG_HOME") or home / ".config"
    return [*system, "/etc/pip.conf", f"{home}/.pip/pip.conf", f"{user}/pip/pip.conf", explicit]
