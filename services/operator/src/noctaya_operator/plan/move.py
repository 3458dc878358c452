"""How a service gets behind a shared gateway and out of it, without a request that fails. Pure.

In: the shared Pods learn of the service, KEDA asks both scalers, the public Service leads to the shared Pods,
the own gateway drains and goes, and at last KEDA asks the shared scaler only. Out is the same the other way
round. The step follows from what is there, so that another operator goes on where one has stopped.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import Enum

from noctaya_api.v1alpha1 import LLMGateway, LLMService
from noctaya_api.v1alpha1.llmservice_scaling import AccessLog


class Way(Enum):
    """Where the public Service of a service leads."""

    NOWHERE = "nowhere"
    """There is none yet. A step with this way leaves the Service as it is."""
    OWN = "own"
    SHARED = "shared"


@dataclass(frozen=True, kw_only=True)
class Facts:
    """What is there of a service and of the shared gateway that it is concerned with."""

    selected: bool
    """Whether that gateway is to serve it."""
    exists: bool = True
    """Whether that gateway is there, maybe about to be deleted."""
    way: Way
    own_made: bool
    """Whether its own gateway's Deployment is there."""
    own_ready: bool
    """Whether a Pod of its own gateway takes requests, and its scaler answers."""
    own_open: bool = False
    """Whether its own gateway has, or may start, a Pod that lacks the keys which the service asks for."""
    own_gone: bool
    """Whether no Pod of its own gateway is left, not even one that drains."""
    known: bool
    """Whether every Pod of the shared gateway that takes requests can serve it, and there is one."""
    asked: bool
    """Whether KEDA asks the shared scaler already."""
    drained: bool = False
    """Whether requests that the shared Pods still had after it left have had their time."""


@dataclass(frozen=True, kw_only=True)
class Step:
    """What is to be there next."""

    document: bool = False
    """Whether the shared gateway is told of the service."""
    leaving: bool = False
    """Whether it is told that clients are led elsewhere by now."""
    own_gateway: bool = True
    own_scaler: bool = True
    """Whether KEDA asks the service's own scaler."""
    shared_scaler: bool = False
    """Whether KEDA asks the shared one."""
    way: Way = Way.OWN


ALONE = Step()
"""A service with a gateway of its own, and nothing else."""


def next_step(facts: Facts) -> Step:
    """What follows from the facts. Clients are never led anew to a gateway that lacks the service's keys."""
    step = _step(facts)
    if facts.own_open and step.way is Way.OWN:
        return replace(step, way=facts.way if facts.exists or facts.way is Way.OWN else Way.NOWHERE)
    return step


def _step(facts: Facts) -> Step:
    if facts.selected:
        return _towards(facts)
    if not facts.exists or facts.way is Way.NOWHERE:
        return ALONE
    if facts.way is Way.OWN:
        return ALONE if facts.drained else Step(document=True, leaving=True, shared_scaler=facts.asked)
    way = Way.OWN if facts.own_ready else Way.SHARED
    return Step(document=True, shared_scaler=True, way=way)


def _towards(facts: Facts) -> Step:
    if facts.way is Way.SHARED:
        return Step(
            document=True,
            own_gateway=False,
            own_scaler=not facts.own_gone,
            shared_scaler=True,
            way=Way.SHARED,
        )
    if facts.way is Way.NOWHERE and not facts.own_made:
        return Step(
            document=True,
            own_gateway=False,
            own_scaler=False,
            shared_scaler=facts.known or facts.asked,
            way=Way.SHARED if facts.known else Way.NOWHERE,
        )
    # KEDA asks the shared scaler before any client is led there.
    way = Way.SHARED if facts.known and facts.asked else Way.OWN
    return Step(document=True, shared_scaler=facts.known or facts.asked, way=way)


@dataclass(frozen=True, kw_only=True)
class Placement:
    """The step of a service's way into an LLMGateway or out of it."""

    step: Step = ALONE
    gateway: LLMGateway | None = None
    """The LLMGateway that the step is about; None for a service that has nothing to do with one."""
    selected: bool = False
    """Whether that one is to serve the service."""
    keys_pending: bool = False
    """Whether a Pod of that one may still serve the service with its former keys, or none."""

    @property
    def name(self) -> str | None:
        """The LLMGateway that clients are led to, or will be once it knows the service."""
        return self.gateway.name if self.gateway is not None and self.step.way is not Way.OWN else None

    def notes(self, service: LLMService) -> tuple[str, ...]:
        """What of the service's own settings has no effect where it is."""
        if self.gateway is None or not self.selected:
            return ()
        endpoint, scaling, shared = service.spec.endpoint, service.spec.scaling, self.gateway.spec
        found = []
        without_effect = {
            "endpoint.resources": endpoint.resources is not None,
            "endpoint.accessLog": endpoint.access_log not in {AccessLog.COLD, shared.access_log},
            "scaling.externalScaler": scaling.external_scaler is not None,
        }
        if fields := [name for name, is_set in without_effect.items() if is_set]:
            found.append(
                f"LLMGateway {self.gateway.name} serves the clients, so its settings override "
                f"{' and '.join(fields)}"
            )
        if scaling.drain_timeout.nanoseconds > shared.drain_timeout.nanoseconds:
            found.append(
                f"requests have {shared.drain_timeout} to finish when a Pod of {self.gateway.name} "
                f"is replaced, and not scaling.drainTimeout ({scaling.drain_timeout}); set its drainTimeout"
            )
        return tuple(found)


UNPLACED = Placement()
"""Of a service that has nothing to do with any LLMGateway."""
