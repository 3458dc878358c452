"""Requests to a Pod's port: through the API server's proxy or, where that fails, through a port-forward.

The proxy comes first, since it reuses connections and needs the smaller right.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from functools import partial
from http.client import HTTPConnection
from typing import Any, Final, TypeVar
from urllib.parse import urlencode

from noctaya_api import names
from noctaya_api.operations_port import operations_port

from noctaya_cli.cluster.access import Cluster, Reader, core_path, read_whole
from noctaya_cli.cluster.route_memory import Route
from noctaya_cli.errors import ClusterError, NotAllowed, NotThere, Silent, Unreachable
from noctaya_cli.gateway_client import GatewayClient, Page
from noctaya_cli.responses import JSON, TIMEOUT, chunks_of
from noctaya_cli.views.objects import Object, field, key_of

T = TypeVar("T")

PROXY_TIMEOUT: Final = 2.0
"""Seconds for the proxy before a port-forward is tried, since a firewall drops connections silently."""


class PodPort:
    """One port of one Pod. Its methods raise `Unreachable` or `NotAllowed` if neither way leads there."""

    def __init__(self, cluster: Reader, namespace: str, pod: str, port: int) -> None:
        self._cluster = cluster
        self._routes = cluster.routes
        self._namespace = namespace
        self._port = port
        self._pod_path = f"{core_path('pods', namespace)}/{pod}"
        self._address = f"{self._pod_path}:{port}"

    def get(self, path: str, query: Mapping[str, str], *, largest: int) -> bytes:
        """Read a page."""

        def by_proxy(timeout: float) -> bytes:
            proxied = f"{self._address}/proxy{path}"
            text = self._cluster.text(proxied, query=query, largest=largest, timeout=timeout)
            return text.encode(errors="replace")

        def by_forward() -> bytes:
            with _as_unreachable(), self._forwarded(TIMEOUT) as connection:
                connection.request("GET", f"{path}?{urlencode(query)}".removesuffix("?"))
                with connection.getresponse() as answer:
                    content = read_whole(answer, largest, what=f"the answer to {path}")
                if answer.length:
                    raise ClusterError(f"the answer to {path} was cut off")
            if answer.status != 200:
                error_type = NotThere if answer.status == 404 else ClusterError
                raise error_type(f"{path} answered with status {answer.status}")
            return content

        return self._either(by_proxy, by_forward)

    def post(
        self, path: str, body: Mapping[str, Any], headers: Mapping[str, str], timeout: float
    ) -> Generator[bytes]:
        """Send a request once, and yield its answer as it arrives, whatever its status.

        The way is chosen first, because a request that has failed may have reached the Pod.
        """
        cluster = self._cluster
        assert isinstance(cluster, Cluster)
        with ExitStack() as stack:

            def open_forward() -> HTTPConnection:
                with _as_unreachable():
                    return stack.enter_context(self._forwarded(timeout))

            def probe(seconds: float) -> HTTPConnection | None:
                try:
                    cluster.text(f"{self._address}/proxy{names.PATH_HEALTHZ}", timeout=seconds)
                except Unreachable:
                    raise
                except ClusterError:
                    pass  # The Pod has answered, or the request will get the same refusal.
                return None

            if (connection := self._either(probe, open_forward)) is None:
                try:
                    proxied = f"{self._address}/proxy{path}"
                    yield from cluster.post_chunks(proxied, body, headers=headers, timeout=timeout)
                except NotAllowed as refusal:  # The API server has passed nothing on.
                    try:
                        connection = open_forward()
                    except Unreachable:
                        needed = f"get and create pods/proxy in namespace {self._namespace}"
                        raise NotAllowed(f"{refusal}; you need permission to {needed}") from refusal
                else:
                    return
            connection.request("POST", path, json.dumps(body), {"content-type": JSON, **headers})
            yield from chunks_of(connection.getresponse())

    def _either(self, by_proxy: Callable[[float], T], by_forward: Callable[[], T]) -> T:
        """Return the result of the first way that leads to the Pod."""
        proxy, forward = self._routes.proxy, self._routes.forward
        blocked: ClusterError | None = None
        if not forward.has_worked and not proxy.is_silent(self._address):
            try:
                with suppress(Silent):
                    return _noting_success(proxy, partial(by_proxy, PROXY_TIMEOUT))
            except (Unreachable, NotAllowed) as error:
                blocked = error
        try:
            return self._wait_for(forward, by_forward)
        except Unreachable as error:
            no_forward = error
        if blocked is None:  # The proxy has not been tried, or may only be slow.
            try:
                return self._wait_for(proxy, partial(by_proxy, TIMEOUT))
            except (Unreachable, NotAllowed) as error:
                blocked = error
        if isinstance(blocked, NotAllowed) and isinstance(no_forward.__cause__, NotAllowed):
            raise blocked
        raise Unreachable(self._explain(blocked, no_forward)) from blocked

    def _wait_for(self, route: Route, ask: Callable[[], T]) -> T:
        if route.is_silent(self._address):
            raise Silent(f"no answer within {TIMEOUT:g} s")
        try:
            return _noting_success(route, ask)
        except Silent:
            route.note_silence(self._address)
            raise

    def _forwarded(self, timeout: float) -> AbstractContextManager[HTTPConnection]:
        from noctaya_cli.cluster.port_forward import forwarded  # noqa: PLC0415 - most clusters never need it

        return forwarded(self._cluster, self._pod_path, self._port, timeout=timeout)

    def _explain(self, blocked: ClusterError, no_forward: Unreachable) -> str:
        cause = f"the API server can't reach port {self._port} of the Pod"
        if isinstance(blocked, NotAllowed):
            cause = str(blocked)
        if not isinstance(no_forward.__cause__, NotAllowed):
            return f"{cause}, and a port-forward failed: {no_forward}"
        return (
            f"{cause}; you need permission to get and create pods/portforward in namespace "
            f"{self._namespace}, or a rule in the NetworkPolicies and the nodes' firewall "
            "that admits the API server to that port"
        )


def _noting_success(route: Route, ask: Callable[[], T]) -> T:
    result = ask()
    route.has_worked = True
    return result


@contextmanager
def _as_unreachable() -> Iterator[None]:
    """Turn each failure of a port-forward into a reason to try the proxy."""
    try:
        yield
    except Unreachable:
        raise
    except ClusterError as error:
        raise Unreachable(str(error)) from error


class PodGateway(GatewayClient):
    """A Pod of a gateway or a scaler, through the API server's proxy or a port-forward."""

    def __init__(self, cluster: Reader, pod: Object, *, service: str = "") -> None:
        super().__init__(service)
        is_scaler = names.LABEL_SCALER in field(pod, "metadata", "labels")
        port = names.AGGREGATOR_PORT if is_scaler else operations_port(pod)
        self._operations = PodPort(cluster, *key_of(pod), port)
        self._clients = PodPort(cluster, *key_of(pod), names.GATEWAY_PORT)

    def post(
        self, path: str, body: Mapping[str, Any], headers: Mapping[str, str], timeout: float
    ) -> Generator[bytes]:
        """Ask the Pod's port for clients."""
        return self._clients.post(path, body, headers, timeout)

    def _get(self, page: Page[Any]) -> bytes:
        return self._operations.get(page.path, self._query, largest=page.largest)
