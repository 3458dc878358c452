"""Which gateway serves a service: its own, an LLMGateway, or both during a move. See `intent.move`."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

from noctaya_api import names
from noctaya_api.v1alpha1 import LLMGateway, LLMService
from noctaya_core.gateway_overrides import overridden_settings

from noctaya_operator.kube.objects import Object


class Way(Enum):
    """Where the public Service of a service leads."""

    NOWHERE = "nowhere"
    """There is none yet. A step with this way leaves the Service as it is."""
    OWN = "own"
    SHARED = "shared"


@dataclass(frozen=True, kw_only=True)
class Step:
    """The gateways and scalers that a service has after this pass."""

    document: bool = False
    """Whether the LLMGateway has a document of the service."""
    leaving: bool = False
    """Whether that document says that the clients have left."""
    own_gateway: bool = True
    own_scaler: bool = True
    """Whether KEDA asks the service's own scaler."""
    shared_scaler: bool = False
    """Whether KEDA asks the shared one."""
    way: Way = Way.OWN


ALONE = Step()
"""A service with a gateway of its own, and nothing else."""


def shared_target(public_service: Object | None) -> str:
    """The LLMGateway whose Pods a public Service selects; empty for none."""
    selector = ((public_service or {}).get("spec") or {}).get("selector") or {}
    return str(selector.get(names.LABEL_LLMGATEWAY, ""))


@dataclass(frozen=True, kw_only=True)
class Placement:
    """A service's step into an LLMGateway or out of it."""

    step: Step = ALONE
    gateway: LLMGateway | None = None
    """The LLMGateway that the step is about; None without one."""
    selected: bool = False
    """Whether that LLMGateway is to serve the service."""
    keys_pending: bool = False
    """Whether one of its Pods may still serve the service with its former keys, or none."""

    @property
    def name(self) -> str | None:
        """The LLMGateway that clients are led to, or will be once it knows the service."""
        return self.gateway.name if self.gateway is not None and self.step.way is not Way.OWN else None

    def notes(self, service: LLMService) -> tuple[str, ...]:
        """Notes on the service's settings that the LLMGateway overrides."""
        if self.gateway is None or not self.selected:
            return ()
        return tuple(overridden_settings(service, self.gateway))


UNPLACED = Placement()
"""The placement of a service without an LLMGateway."""
