"""The gateway of one service, on this machine or through a cluster's API server."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Final, Protocol

import httpx
from noctaya_api import names
from noctaya_api._shared.gateway.operations_port import operations_port
from noctaya_api.gateway_activations import ListedActivation, NotAnActivationList, parse_activation_list
from noctaya_api.gateway_services import ListedService, NotAServiceList, parse_service_list

from noctaya_cli.cluster.access import TIMEOUT, Cluster, ClusterError, NotAllowed
from noctaya_cli.cluster.demand import gateway_pods, pod_path, serves
from noctaya_cli.cluster.pod_metrics import is_ready
from noctaya_cli.control.cluster import ClusterControl
from noctaya_cli.control.interface import Control
from noctaya_cli.control.local import LocalControl
from noctaya_cli.views.service_view import ServiceView

COMPLETIONS: Final = "/v1/completions"


class Gateway(Protocol):
    """One gateway process, for one of its services. Methods raise ClusterError."""

    def complete(
        self, body: Mapping[str, Any], headers: Mapping[str, str], timeout: float, *, path: str = COMPLETIONS
    ) -> Iterator[str]:
        """The lines of the answer to a request to `path`, as they arrive, whatever its status."""

    def page(self, path: str) -> bytes:
        """One of the pages below `/noctaya`, for this service alone."""


def gateway_of(control: Control, service: ServiceView) -> Gateway:
    """A ready gateway of the service. Raises ClusterError."""
    if isinstance(control, LocalControl):
        return _LocalGateway(control.run.state.operations, service)
    assert isinstance(control, ClusterControl)
    return _PodGateway(control.cluster, service)


def read_service(gateway: Gateway, name: str) -> ListedService:
    """What a gateway says of its service now. Raises ClusterError."""
    try:
        services = parse_service_list(gateway.page(names.PATH_SERVICES)).services
    except NotAServiceList as error:
        raise ClusterError(f"the gateway of {name} gave no list of services: {error}") from error
    if not services:
        raise ClusterError(f"the gateway no longer serves {name}")
    return services[0]


def read_activations(gateway: Gateway, name: str) -> list[ListedActivation]:
    """The service's last activations, the newest first. Raises ClusterError."""
    try:
        return parse_activation_list(gateway.page(names.PATH_ACTIVATIONS)).activations
    except NotAnActivationList as error:
        raise ClusterError(f"the gateway of {name} gave no list of activations: {error}") from error


class _LocalGateway:
    def __init__(self, operations: str, service: ServiceView) -> None:
        self._operations = operations
        self._service = service

    def complete(
        self, body: Mapping[str, Any], headers: Mapping[str, str], timeout: float, *, path: str = COMPLETIONS
    ) -> Iterator[str]:
        url = self._service.url.removesuffix("/v1") + path
        with (
            self._client(timeout) as client,
            client.stream("POST", url, json=body, headers=headers) as answer,
        ):
            yield from answer.iter_lines()

    def page(self, path: str) -> bytes:
        query = {"service": f"{self._service.namespace}/{self._service.name}"}
        with self._client(TIMEOUT) as client:
            return client.get(self._operations + path, params=query).raise_for_status().content

    @contextmanager
    def _client(self, timeout: float) -> Iterator[httpx.Client]:
        try:
            # Plain HTTP: loading the trusted certificates would count as the model's time.
            with httpx.Client(timeout=timeout, trust_env=False, verify=False) as client:  # noqa: S501
                yield client
        except httpx.HTTPError as error:
            cause = str(error).partition("\n")[0] or type(error).__name__
            raise ClusterError(f"the gateway of {self._service.name} gave no answer: {cause}") from error


class _PodGateway:
    def __init__(self, cluster: Cluster, service: ServiceView) -> None:
        pods = (
            pod
            for pod in gateway_pods(cluster, service.namespace)
            if serves(pod, service.name, service.gateway)
        )
        pod = next(filter(is_ready, pods), None)
        if pod is None:
            raise ClusterError(f"no gateway of {service.name} is ready; run `noctaya doctor`")
        self._cluster = cluster
        self._service = service
        self._pod = pod

    def complete(
        self, body: Mapping[str, Any], headers: Mapping[str, str], timeout: float, *, path: str = COMPLETIONS
    ) -> Iterator[str]:
        proxied = pod_path(self._pod, names.GATEWAY_PORT, path)
        try:
            yield from self._cluster.post_lines(proxied, body, headers=headers, timeout=timeout)
        except NotAllowed as error:
            needed = f"get and create pods/proxy in namespace {self._service.namespace}"
            raise NotAllowed(f"{error}; you need permission to {needed}") from error

    def page(self, path: str) -> bytes:
        query = (
            {"service": f"{self._service.namespace}/{self._service.name}"} if self._service.gateway else {}
        )
        return self._cluster.text(pod_path(self._pod, operations_port(self._pod), path), query=query).encode()
