"""Services, their endpoints and names, and connections that stay in memory."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from itertools import count
from typing import Any

from noctaya_kit.simulation.connections import connect
from noctaya_operator.kube.objects import Object, owner_reference
from noctaya_operator.kube.resources import ENDPOINT_SLICES, SERVICES

from world.kubernetes.state import Pod, State

API_SERVER = "kubernetes.default.svc"


class Network:
    def __init__(self, state: State) -> None:
        self._state = state
        self.dns_error = 0
        """If set, each look-up fails with this code."""
        self._turns = count()
        self._published: dict[str, object] = {}

    def sync(self) -> None:
        """Write the EndpointSlices."""
        for service in self._state.store.all(SERVICES):
            metadata = service["metadata"]
            pods = [(pod.ip, pod.is_ready, pod.is_leaving) for pod in self._selected(service)]
            if self._published.get(metadata["uid"]) == (metadata["resourceVersion"], pods):
                continue
            self._published[metadata["uid"]] = metadata["resourceVersion"], pods
            own = {
                "name": f"{metadata['name']}-abc",
                "namespace": metadata["namespace"],
                "labels": metadata.get("labels", {}) | {"kubernetes.io/service-name": metadata["name"]},
                "ownerReferences": [owner_reference(service)],
            }
            endpoints = [
                {"addresses": [ip], "conditions": {"ready": is_ready, "terminating": is_leaving}}
                for ip, is_ready, is_leaving in pods
            ]
            ports = [{"name": port["name"], "port": port["port"]} for port in service["spec"]["ports"]]
            self._state.put(ENDPOINT_SLICES, own, addressType="IPv4", ports=ports, endpoints=endpoints)

    def server_at(self, host: str, port: int) -> Any:
        """Find what listens at a Pod's address or behind a Service's name. Raises ConnectionRefusedError."""
        if service := self._service(host):
            pods = self.pods_behind(host)
            port = {each["port"]: each["targetPort"] for each in service["spec"]["ports"]}.get(port, 0)
        else:
            pods = [pod for pod in self._state.pods.values() if pod.ip == host]
        containers = [each for pod in pods for each in pod.containers.values()]
        servers = [each.servers[each.port(port)] for each in containers if each.port(port) in each.servers]
        if not servers:
            raise ConnectionRefusedError(f"nothing listens at {host}:{port}")
        return servers[next(self._turns) % len(servers)]

    def pods_behind(self, host: str) -> list[Pod]:
        """List the Pods that get a Service's connections: a terminating one only while there is no other."""
        service = self._service(host)
        selected = self._selected(service) if service else []
        return [pod for pod in selected if pod.is_ready] or [pod for pod in selected if pod.is_leaving]

    async def getaddrinfo(self, host: str, port: int, **_: object) -> list[tuple[Any, ...]]:
        service = self._service(host)
        addresses = [pod.ip for pod in self._selected(service) if pod.is_ready] if service else []
        if host.startswith(API_SERVER) or (service and service["spec"].get("clusterIP") != "None"):
            addresses = [host]  # stands for its cluster IP, which it has without any Pod too
        if self.dns_error or not addresses:
            raise socket.gaierror(self.dns_error or socket.EAI_NONAME, "Name or service not known")
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (address, port)) for address in addresses]

    async def create_connection(
        self, factory: Callable[[], asyncio.Protocol], host: str, port: int, **_: object
    ) -> tuple[asyncio.Transport, asyncio.Protocol]:
        server = self.server_at(host, port)
        return connect(factory(), server.accept())

    def _service(self, host: str) -> Object | None:
        name, namespace, *_ = (*host.split("."), "")
        return self._state.get(SERVICES, namespace, name)

    def _selected(self, service: Object) -> list[Pod]:
        selector = service["spec"].get("selector", {"": ""}).items()
        pods = [pod for pod in self._state.pods.values() if selector <= pod.labels.items()]
        running = [pod for pod in pods if pod.phase == "Running"]
        return [pod for pod in running if pod.key.namespace == service["metadata"]["namespace"]]
