"""The name that a request has chosen at a service with variants."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from noctaya_gateway.bodies.outer_members import read_object
from noctaya_gateway.variants.parameters import Members, Variant


@dataclass(slots=True)
class Choice:
    """A request that is written anew for each replica. Until then its body stays as the client sent it."""

    asked: str
    """The client's name for the model; empty if it names none."""
    path: bytes
    """The client's, as engines read it. The calls of a translation have others."""
    variant: Variant | None = None
    """As the table last had it; None for another name of a service with adapters."""
    boundary: bytes = b""
    """That of a form; empty for JSON."""
    parsed: tuple[bytes, Members] | None = None
    """The body with its members, which spares the first replica a second reading."""
    has_output: bool = False
    """Whether the request has ended with output of the model, and without an error."""
    refusal: str = ""
    """The words of an engine that could not load its adapter."""

    def members_of(self, parts: Sequence[bytes]) -> Members:
        """Return the members of a body, which the caller may edit. Raises BadRequest."""
        parsed, self.parsed = self.parsed, None
        if parsed is not None and parts[0] is parsed[0]:
            return parsed[1]
        return read_object(b"".join(parts))
