"""Numbers of a running gateway, from its list of services."""

import time
from collections.abc import Mapping
from dataclasses import dataclass, field

import httpx
from noctaya_api import names
from noctaya_api._shared.turns.gateways import Activity, ActivityReport
from noctaya_api.gateway_activations import ListedActivation, NotAnActivationList, parse_activation_list
from noctaya_api.gateway_services import (
    FailingReplica,
    ListedStandby,
    NotAServiceList,
    ServiceList,
    UnresponsiveReplica,
    parse_service_list,
)
from pydantic import ValidationError

TIMEOUT = 2.0


@dataclass(frozen=True, slots=True)
class GatewayStats:
    """`demand`: what KEDA is told. `pending`: requests admitted now, waiting or in flight; `held`: waiting.
    `moments`: Unix times of the gateway's moments of the last activation (requested, ready, first_byte).
    `unreachable`: model names that lead to another service, each with the reason. `problem`: why all its
    requests are refused, empty when they are not. `standby`: what its supervisor said last.
    """

    demand: int
    pending: int
    held: int
    moments: Mapping[str, float]
    unreachable: Mapping[str, str] = field(default_factory=dict)
    problem: str = ""
    standby: ListedStandby | None = None
    malformed_keys: bool = False
    """Whether a line of its key file is invalid."""
    busy_seconds: float = 0.0
    """The gateway's counter of replica-seconds with a request running."""
    unresponsive: tuple[UnresponsiveReplica, ...] = ()
    failing: tuple[FailingReplica, ...] = ()
    silent_seconds: int = 0
    """The longest time that a running stream has waited for output."""
    unanswered_seconds: int = 0
    """The longest time that a running request has waited for its answer to begin."""
    progress_seconds: int | None = None
    """Since the last byte for any running request; None if there was none."""
    asked_at: float = field(default=0.0, compare=False)
    """When the gateway was asked for these numbers, in seconds of time.monotonic()."""


class GatewayProbe:
    """Reads the numbers of every service of the gateway at `base_url`."""

    def __init__(self, base_url: str) -> None:
        self._client = httpx.AsyncClient(base_url=base_url, timeout=TIMEOUT, trust_env=False, verify=False)  # noqa: S501
        self.timed_out = False
        """Whether the last call of `services` got no answer in time."""

    async def services(self, only: str = "") -> ServiceList | None:
        """List all services, or `only` that of `NAMESPACE/NAME`; None when the gateway doesn't answer."""
        try:
            response = await self._client.get(names.PATH_SERVICES, params={"service": only} if only else None)
            self.timed_out = False
            return parse_service_list(response.raise_for_status().content)
        except (httpx.HTTPError, NotAServiceList) as error:
            self.timed_out = isinstance(error, httpx.TimeoutException)
            return None

    async def stats(self, only: str = "") -> dict[str, GatewayStats] | None:
        """The numbers of this moment by the service's name; None when the gateway doesn't answer."""
        asked_at = time.monotonic()
        listed = await self.services(only)
        return None if listed is None else stats_of(listed, asked_at=asked_at)

    async def activity(self) -> dict[str, Activity] | None:
        """The requests of this moment by the service's name; None when the gateway doesn't answer."""
        try:
            response = await self._client.get(names.PATH_ACTIVITY)
            report = ActivityReport.model_validate_json(response.raise_for_status().content)
        except (httpx.HTTPError, ValidationError):
            return None
        return {key.rpartition("/")[2]: each for key, each in report.services.items()}

    async def activations(self, service: str) -> list[ListedActivation] | None:
        """The last ones of the service `NAMESPACE/NAME`; None when the gateway doesn't answer."""
        try:
            response = await self._client.get(names.PATH_ACTIVATIONS, params={"service": service})
            return parse_activation_list(response.raise_for_status().content).activations
        except (httpx.HTTPError, NotAnActivationList):
            return None

    async def close(self) -> None:
        """Release the client."""
        await self._client.aclose()


def stats_of(listed: ServiceList, *, asked_at: float = 0.0) -> dict[str, GatewayStats]:
    """The numbers of each service by its name."""
    return {
        service.name: GatewayStats(
            demand=service.demand,
            pending=service.pending,
            held=service.held,
            moments=service.moments,
            unreachable=service.unreachable_names,
            problem=service.problem,
            standby=service.standby,
            malformed_keys=service.key_file_malformed,
            busy_seconds=service.busy_seconds,
            unresponsive=service.unresponsive,
            failing=service.failing,
            silent_seconds=service.silent_seconds,
            unanswered_seconds=service.unanswered_seconds,
            progress_seconds=service.progress_seconds,
            asked_at=asked_at,
        )
        for service in listed.services
    }
