"""Where images go: a registry with a path, as people write it and as the charts take it."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final

from noctaya_engine.catalogue import IMAGES, REGISTRY, VERSION
from noctaya_parts.commands import ToolError

OURS: Final = ("operator", "gateway", "aggregate-scaler", "prewarm-agent")
"""The images that an installation runs."""
EXAMPLE: Final = "registry.example.com/team"
_HOST: Final = re.compile(r"([A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?|\[[0-9a-fA-F:]+\])(:\d{1,5})?")
_PATH: Final = re.compile(r"[a-z0-9]+(?:(?:\.|_|__|-+)[a-z0-9]+)*")


@dataclass(frozen=True)
class Destination:
    host: str
    path: str = ""

    @classmethod
    def parse(cls, text: str) -> Destination:
        """Read `registry.example.com:5000/team`. Raises ToolError with what is wrong."""
        if "://" in text:
            raise ToolError(f"{text!r}: leave out {text.partition('://')[0]}://, as in {EXAMPLE}")
        host, _, path = text.rstrip("/").partition("/")
        if not _HOST.fullmatch(host) or not (set(".:[") & set(host) or host == "localhost"):
            raise ToolError(f"{text!r} does not begin with a registry's host, as {EXAMPLE} does")
        if path and not all(_PATH.fullmatch(part) for part in path.split("/")):
            raise ToolError(
                f"{text!r}: {path!r} is no path of a registry: small letters, digits, '-', '_' and '.'"
            )
        return cls(host, path)

    def __str__(self) -> str:
        """As `image.registry` of the charts takes it."""
        return f"{self.host}/{self.path}" if self.path else self.host

    def image(self, name: str, tag: str = VERSION) -> str:
        """Full name of an image, by its name in the catalogue."""
        return f"{self}/{short_name(name)}:{tag}"

    @property
    def charts(self) -> str:
        """Where the charts are, as `helm install` takes it before their names."""
        return f"oci://{self}/charts"


def short_name(name: str) -> str:
    """What an image is called below its registry, `noctaya-gateway`, by its name in the catalogue."""
    return IMAGES[name].reference.removeprefix(f"{REGISTRY}/").partition(":")[0]
