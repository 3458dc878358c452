"""A real container registry as a process, with its files in a folder."""

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from noctaya_kit import Child, until

from .catalogue import ensure

USER: Final = "puller"
PASSWORD: Final = "pull-Pa:ssword"
_BCRYPT: Final = "$2b$04$x3dU1Wjz5L.XUBd/JEYineoSyBlXKOV6TfdfWXzpw8wv87VJEJI2m"
_LISTENING: Final = re.compile(r"listening on (\d+\.\d+\.\d+\.\d+:\d+)")


@contextmanager
def running_registry(
    folder: Path, *, private: bool = False, address: str = "127.0.0.1", certificate: Path | None = None
) -> Iterator[str]:
    """Yields its host and port. A `private` registry asks for `USER` and `PASSWORD`.

    With `certificate`, a PEM file that also has the key, it speaks TLS.
    """
    tls = {"tls": {"certificate": str(certificate), "key": str(certificate)}} if certificate else {}
    settings: dict[str, object] = {
        "version": 0.1,
        "log": {"level": "info"},
        "storage": {"filesystem": {"rootdirectory": str(folder / "data")}},
        "http": {"addr": f"{address}:0", "secret": "of a trial", **tls},
    }
    if private:
        (folder / "htpasswd").write_text(f"{USER}:{_BCRYPT}\n")
        settings["auth"] = {"htpasswd": {"realm": "tests", "path": str(folder / "htpasswd")}}
    config = folder / "config.yml"
    config.write_text(json.dumps(settings))
    command: list[str | Path] = [ensure("registry")["registry"], "serve", config]
    registry = Child("registry", command, log=folder / "log", env={"OTEL_TRACES_EXPORTER": "none"})
    try:
        listening = until(lambda: _LISTENING.findall(registry.output()), seen=registry.output)
        yield listening[0]
    finally:
        registry.kill()
