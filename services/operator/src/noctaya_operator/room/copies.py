"""What a waiting Pod would ask for if it mounted another copy of its service's cache. Pure."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, replace

from noctaya_operator.kube.objects import Object
from noctaya_operator.room.requests import Request


@dataclass(frozen=True, kw_only=True)
class Claims:
    """The claims of its cache that a service's first replica could mount."""

    mounted: str
    """The one in the waiting Pod."""
    others: tuple[str, ...] = ()
    """The other complete copies."""
    refused: frozenset[str] = frozenset()
    """Those with which the scheduler has lately found no node."""


@dataclass(frozen=True, kw_only=True)
class Alternatives:
    """The requests that a waiting Pod could make."""

    by_claim: Mapping[str, Request]
    """With each copy, the mounted one first."""
    anywhere: Request
    """If each node had a copy."""


def alternatives_of(request: Request, claims: Claims, volumes: Mapping[str, Object | None]) -> Alternatives:
    """Vary a Pod's request. `volumes` has each claim's PersistentVolume, or None if that is unknown."""
    spec, tied_to = json.loads(request.placement)
    if volumes[claims.mounted] in tied_to:
        tied_to.remove(volumes[claims.mounted])
    by_claim = {claims.mounted: request}
    for claim in claims.others:
        if volumes[claim] is None:
            continue
        by_claim[claim] = replace(
            request,
            placement=json.dumps([spec, [*tied_to, volumes[claim]]]),
            # Where a node's other Pods are unknown, only a try shows whether it has room.
            reported=request.reported and (claim in claims.refused or bool(request.unchecked)),
        )
    return Alternatives(by_claim=by_claim, anywhere=replace(request, placement=json.dumps([spec, tied_to])))
