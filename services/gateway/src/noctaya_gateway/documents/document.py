"""One service as a document describes it, and what can be wrong with such a document."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime

from noctaya_api.messages.variants import VariantTable

from noctaya_gateway.services.settings import ServiceSettings


@dataclass(frozen=True, kw_only=True, slots=True)
class ServiceDocument:
    """One service as its document describes it. Equal documents say the same, wherever they stand."""

    name: str
    namespace: str = "default"
    created: datetime | None = None
    """Decides who has a name that several services claim; None: since this process knows it."""
    models: tuple[str, ...] = ()
    """Names that the engine serves, its main one first; empty if they are unknown."""
    aliases: tuple[str, ...] = ()
    """Further names that clients may use, and patterns with `*`."""
    alias_ranks: tuple[tuple[str, int], ...] = ()
    """Aliases and patterns that have a list of targets, each with this service's position in it."""
    listed_as: tuple[str, ...] = ()
    """The only names of the main model in the lists of models; empty for all. The others still answer."""
    hosts: tuple[str, ...] = ()
    """Hosts that lead here, in the form in which `hosts` compares them."""
    listen_addr: str = ""
    """An address on which everything goes to this service; empty: none."""
    leaving: bool = False
    """It moves to another gateway: served until its document goes, but no longer listed."""
    catch_all: bool = False
    """While it is the only service that is not leaving, it gets every request, whatever that names."""
    variants: VariantTable | None = field(default=None, hash=False)
    settings: ServiceSettings
    place: str = field(default="", compare=False)
    """`file:line` of the document."""

    @property
    def key(self) -> str:
        """`namespace/name`, which identifies the service."""
        return f"{self.namespace}/{self.name}"

    @property
    def variant_names(self) -> tuple[str, ...]:
        """The names of its variants."""
        return () if self.variants is None else tuple(variant.name for variant in self.variants.variants)

    @property
    def public_models(self) -> tuple[str, ...]:
        """Those of `models` that clients may use. A local model often has the name that a remote model has at
        its provider, and its prompts must not go there."""
        return () if self.settings.remote_url else self.models


@dataclass(frozen=True, kw_only=True)
class Problem:
    """Why a document, or the rest of a file, can't be used."""

    place: str
    """`file:line`, or the file when it is meant as a whole."""
    message: str
    key: str = ""
    """The service that it is about, empty when that is not known."""
    passing: bool = False
    """True when it may pass without a change of the file, which can't be read."""

    def __str__(self) -> str:
        return printable(f"{self.place}: {self.message}")


def printable(text: str) -> str:
    """`text` on one line of a log, with control characters written out."""
    return "".join(letter if letter.isprintable() else ascii(letter)[1:-1] for letter in text)
