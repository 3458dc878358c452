"""What the views say of `status.cache`. Pure, and lenient with a status of another version."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from noctaya_api import names
from noctaya_api.v1alpha1.llmservice_copies import CopyState

from noctaya_cli.views.objects import Object, field, key_of

_STATES: Final[Mapping[str, str]] = {
    CopyState.FILLING: "is being filled",
    CopyState.INCOMPLETE: "is incomplete",
    CopyState.FAILED: "could not be filled",
}


@dataclass(frozen=True, kw_only=True)
class CopyView:
    """One claim with a model's weights."""

    claim: str
    state: str
    is_mounted: bool
    node: str
    zone: str
    message: str

    @property
    def text(self) -> str:
        """Where it is, and why it is not complete."""
        words = [self.claim]
        if self.zone:
            words.append(f"in zone {self.zone}")
        elif self.node:
            words.append(f"on node {self.node}")
        if self.state in _STATES:
            words.append(_STATES[self.state])
        return " ".join(words) + (f": {self.message}" if self.message else "")


def copies_of(service: Mapping[str, Any]) -> list[CopyView]:
    """Read the claims in a service's status. An older operator reports none."""
    stored = field(service, "status", "cache").get("copies")
    entries = map(field, stored if isinstance(stored, list) else ())
    return [_copy(each) for each in entries if each.get("claim")]


def _copy(stored: Object) -> CopyView:
    return CopyView(
        claim=str(stored["claim"]),
        state=str(stored.get("state")),
        is_mounted=stored.get("mounted") is True,
        node=str(stored.get("node") or ""),
        zone=str(stored.get("zone") or ""),
        message=str(stored.get("message") or ""),
    )


def mounted_claim(service: Mapping[str, Any]) -> str:
    """Name the claim that a service's replicas and updates use."""
    first = names.cache_claim_name(key_of(service)[1])
    return next((each.claim for each in copies_of(service) if each.is_mounted), first)


def claims_of(service: Mapping[str, Any]) -> list[str]:
    """Name the claims of a service whose cache Noctaya has made."""
    return [each.claim for each in copies_of(service)] or [mounted_claim(service)]


def places_of(service: Mapping[str, Any]) -> list[str]:
    """Name the nodes or zones in which a service can start without a download."""
    complete = (each for each in copies_of(service) if each.state == CopyState.COMPLETE)
    return sorted({each.zone or each.node for each in complete} - {""})


def copies_line(service: Mapping[str, Any]) -> str:
    """Describe each claim, and say which of several is in use."""
    copies = copies_of(service)
    mark = " (in use)" if len(copies) > 1 else ""
    return "; ".join(each.text + (mark if each.is_mounted else "") for each in copies)


def unfinished_copies(service: Mapping[str, Any]) -> list[str]:
    """Tell of each copy that is being made or has failed. The service's state covers the mounted claim."""
    return [
        f"the copy {each.text}"
        for each in copies_of(service)
        if each.state in {CopyState.FILLING, CopyState.FAILED} and not each.is_mounted
    ]
