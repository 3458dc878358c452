"""`Control` of the services of a cluster."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import UTC, datetime

from noctaya_api import names
from noctaya_api.gateway_services import ListedService
from noctaya_api.keep import Keep
from noctaya_api.v1alpha1.llmservice_status import StopState
from noctaya_core.scaling.stop import VALID_FOR, StopRequest, parse_stop

from noctaya_cli.cluster.absent import find_remote, read_gateways, read_model, read_service
from noctaya_cli.cluster.access import Cluster, service_path
from noctaya_cli.cluster.explain import explain
from noctaya_cli.cluster.logs import read_logs
from noctaya_cli.cluster.pod_port import PodGateway
from noctaya_cli.cluster.pods import (
    gateway_of,
    gateway_pods,
    gateway_pods_of,
    is_draining,
    is_ready,
    takes_requests,
)
from noctaya_cli.cluster.status import read_fleet, read_services
from noctaya_cli.cluster.usage import read_usage
from noctaya_cli.errors import ClusterError, NotAllowed, NotThere
from noctaya_cli.gateway_client import SERVICES, GatewayClient
from noctaya_cli.views.explain import Explanation
from noctaya_cli.views.objects import Object
from noctaya_cli.views.remote import remotes_of
from noctaya_cli.views.service_view import ServiceView
from noctaya_cli.views.status import Fleet
from noctaya_cli.views.usage.report import UsageReport


class ClusterControl:
    """One namespace, by default the context's. With `everywhere`, `fleet` and `usage` list all namespaces."""

    def __init__(self, cluster: Cluster, namespace: str | None, *, everywhere: bool = False) -> None:
        self.cluster = cluster
        self.namespace = namespace or cluster.namespace
        self.target = cluster.target
        self._everywhere = everywhere

    def has(self, name: str) -> bool:
        """Whether there is such a service or remote model."""
        try:
            self.cluster.get(service_path(self.namespace, name))
        except NotThere:
            return find_remote(self.cluster, self.namespace, name) is not None
        return True

    def now(self) -> datetime:
        """The time by the API server's clock."""
        return self.cluster.now()

    def fleet(self) -> Fleet:
        """All services and the gateways that they share."""
        fleet = read_fleet(self.cluster, None if self._everywhere else self.namespace)
        return replace(fleet, target=self.target)

    def explain(self, name: str) -> Explanation:
        """The service, its gateways' numbers and its Events."""
        return replace(explain(self.cluster, self.model(name), now=datetime.now(UTC)), target=self.target)

    def usage(self, name: str | None = None) -> UsageReport:
        """From the services' status and the gateways' Pods."""
        if name is not None:
            return read_usage(self.cluster, self.namespace, [self.model(name)])
        namespace = None if self._everywhere else self.namespace
        services = read_services(self.cluster, namespace)
        remotes = remotes_of(read_gateways(self.cluster, namespace), services)
        return read_usage(self.cluster, namespace, [*services, *remotes])

    def model(self, name: str) -> Object:
        """Read the stored object, or the entry of an LLMGateway."""
        return read_model(self.cluster, self.namespace, name)

    def service(self, name: str) -> Object:
        """The stored object."""
        return read_service(self.cluster, self.namespace, name)

    def write_keep(self, service: Object, keep: Keep | None) -> None:
        """Patch the annotation, and nothing else."""
        metadata = service.get("metadata") or {}
        change = {
            "resourceVersion": metadata.get("resourceVersion"),
            "annotations": {names.ANNOTATION_KEEP: None if keep is None else keep.text},
        }
        self._patch_metadata(str(metadata.get("name")), change)

    def logs(
        self, name: str, *, follow: bool, tail: int | None, failed: bool, remark: Callable[[str], None]
    ) -> Iterator[tuple[str, str]]:
        """The logs of its Pods, or what the status keeps of one that is gone."""
        return read_logs(
            self.cluster, self.namespace, name, follow=follow, tail=tail, failed=failed, remark=remark
        )

    def request_stop(self, name: str, *, drain: bool) -> str:
        """Write the annotation `stop`. The operator does the rest, even if the command is killed."""
        self.service(name)  # also sets the cluster's clock
        token = StopRequest(self.now(), drain=drain).text
        self._patch_metadata(name, {"annotations": {names.ANNOTATION_STOP: token}})
        return token

    def stop_progress(self, name: str, token: str) -> tuple[str, bool]:
        """Read what the operator says of the request. Raises ClusterError if the stop has failed."""
        service = self.service(name)
        stop = (service.get("status") or {}).get("lastStop") or {}
        annotation = ((service.get("metadata") or {}).get("annotations") or {}).get(names.ANNOTATION_STOP)
        # A later stop request replaces this one, and stops the same replicas.
        if stop and stop.get("request") in {token, annotation}:
            if stop.get("state") == StopState.FAILED:
                raise ClusterError(f"{self.namespace}/{name} was not stopped: {stop.get('message')}")
            return str(stop.get("message")), stop.get("state") == StopState.STOPPED
        if annotation is None:
            raise ClusterError(f"{self.namespace}/{name} was not stopped: the request was withdrawn")
        if (request := parse_stop(token)) is None or self.now() - request.time > VALID_FOR:
            raise ClusterError(f"no operator has taken up the request to stop {name}; run `noctaya doctor`")
        return "waiting for the operator", False

    def crowding(self, name: str) -> str:
        """Give no warning, since only the scheduler knows a cluster's room."""
        return ""

    def listing(self) -> list[ListedService]:
        """Ask one ready Pod of each LLMGateway."""
        serving = filter(takes_requests, gateway_pods(self.cluster, self.namespace))
        pods = {gateway_of(pod): pod for pod in serving}
        shared = (PodGateway(self.cluster, pod) for gateway, pod in pods.items() if gateway.shared)
        return [service for gateway in shared for service in gateway.read(SERVICES).services]

    def gateway(self, service: ServiceView) -> GatewayClient:
        """Find a ready Pod among the service's gateways, if possible one that is not being deleted."""
        pod = max(filter(is_ready, gateway_pods_of(self.cluster, service)), key=takes_requests, default=None)
        if pod is None:
            raise ClusterError(f"no gateway of {service.name} is ready; run `noctaya doctor`")
        return PodGateway(self.cluster, pod, service="/".join(service.key) if gateway_of(pod).shared else "")

    def why_uncounted(self, service: ServiceView) -> str:
        """Look for a gateway Pod that drains, or that is ready and is missing from the service's numbers."""
        pods, numbers = gateway_pods_of(self.cluster, service), service.numbers
        if any(is_draining(pod, self.now()) for pod in pods):
            return f"a gateway of {service.name} is shutting down, and may still be answering"
        if numbers and numbers.gateways + numbers.unaware < sum(map(takes_requests, pods)):
            return f"a gateway of {service.name} doesn't say whether it has requests"
        return ""

    def _patch_metadata(self, name: str, change: Object) -> None:
        try:
            self.cluster.merge(service_path(self.namespace, name), {"metadata": change})
        except NotAllowed as error:
            needed = f"get and patch llmservices.{names.GROUP} in namespace {self.namespace}"
            raise NotAllowed(f"{error}; you need permission to {needed}") from error
