"""The one interface to services: `LocalControl` is a `noctaya run`, `ClusterControl` a namespace.

Methods return data and print nothing. They raise `ClusterError`, with a message for people.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from datetime import datetime
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from noctaya_api.gateway_services import ListedService
    from noctaya_api.keep import Keep

    from noctaya_cli.gateway_client import GatewayClient
    from noctaya_cli.views.explain import Explanation
    from noctaya_cli.views.hint import Target
    from noctaya_cli.views.objects import Object
    from noctaya_cli.views.service_view import ServiceView
    from noctaya_cli.views.status import Fleet
    from noctaya_cli.views.usage.report import UsageReport


class Control(Protocol):
    """The services of one place."""

    @property
    def target(self) -> Target:
        """How commands name this place."""

    def now(self) -> datetime:
        """The time by this place's clock."""

    def fleet(self) -> Fleet:
        """All services, problems first."""

    def explain(self, name: str) -> Explanation:
        """Everything that is known of one service."""

    def usage(self, name: str | None = None) -> UsageReport:
        """Hours, starts, waits and tokens of all services, or of one."""

    def model(self, name: str) -> Object:
        """Return the LLMService, or a remote model in that form."""

    def service(self, name: str) -> Object:
        """The LLMService with its status, as the API server has it. A remote model is refused."""

    def write_keep(self, service: Object, keep: Keep | None) -> None:
        """Set the annotation `keep`. Raises `Outdated` if `service` has changed since it was read."""

    def logs(
        self, name: str, *, follow: bool, tail: int | None, failed: bool, remark: Callable[[str], None]
    ) -> Iterator[tuple[str, str]]:
        """The engines' output as replica and line, not escaped.

        Args:
            name: of the service.
            follow: whether to go on with new lines and new replicas.
            tail: the number of earlier lines of each replica; None for all.
            failed: only the last start that failed.
            remark: called with a sentence about what the lines are.
        """

    def request_stop(self, name: str, *, drain: bool) -> str:
        """Ask for the end of all replicas, after their answers if `drain`. Returns a token of the request."""

    def stop_progress(self, name: str, token: str) -> tuple[str, bool]:
        """A line about a stop, and whether it is done."""

    def crowding(self, name: str) -> str:
        """Warn if keeping `name` awake lacks room, or leaves none for another service; else empty."""

    def why_uncounted(self, service: ServiceView) -> str:
        """Say why the service may have more requests than its gateways report; else empty."""

    def listing(self) -> list[ListedService]:
        """List the services that are routed by name, with the names that clients may use."""

    def gateway(self, service: ServiceView) -> GatewayClient:
        """Return the client of one gateway process, whose pages list only this service."""
