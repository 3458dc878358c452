"""How this machine reaches Services and Pods: by their addresses if those are routed, or by NodePorts."""

import socket
from functools import cached_property
from typing import Final

import pytest
from noctaya_api import names
from noctaya_cluster import Cluster, ClusterError
from noctaya_kit import ApiClient, Object, Unavailable, until

KUBELET_PORT: Final = 10250
SERVICE_NAME: Final = "kubernetes.io/service-name"


class Reach:
    def __init__(self, cluster: Cluster, api: ApiClient) -> None:
        self._cluster = cluster
        self._api = api
        spec = api.get("/api/v1/namespaces/default/services/kubernetes")["spec"]
        # kind routes no cluster IP, so whatever answers at that address is somebody else.
        self.direct = cluster.name != "kind" and _accepts(spec["clusterIP"], spec["ports"][0]["port"])

    def endpoint(self, namespace: str, service: str, *, port: int = names.SERVICE_PORT) -> tuple[str, int]:
        spec = self._api.get(f"/api/v1/namespaces/{namespace}/services/{service}")["spec"]
        if self.direct:
            return spec["clusterIP"], port
        ports = [entry for entry in spec["ports"] if entry["port"] == port]
        kept = {key: spec[key] for key in ("selector", "publishNotReadyAddresses") if key in spec}
        metadata = {"name": f"{service}-{port}-test", "namespace": namespace}
        address = self._node_port(metadata, {"ports": ports, **kept})
        until(
            lambda: not _refuses(*address) or not self._has_ready_pods(namespace, service),
            what=f"kube-proxy opens a port for {service}",
        )
        return address

    def pod(self, pod: Object, port: int) -> tuple[str, int]:
        """Return an address that leads to this Pod alone, whether it counts as ready or not."""
        if self.direct:
            return pod["status"]["podIP"], port
        name = f"pod-{pod['metadata']['uid']}-{port}"
        metadata = {"name": name, "namespace": pod["metadata"]["namespace"]}
        address = self._node_port(metadata, {"ports": [{"port": port}]})
        self._api.apply(
            {
                "apiVersion": "discovery.k8s.io/v1",
                "kind": "EndpointSlice",
                "metadata": {**metadata, "labels": {SERVICE_NAME: name}},
                "addressType": "IPv4",
                "endpoints": [{"addresses": [pod["status"]["podIP"]]}],
                "ports": [{"name": "", "port": port}],
            }
        )
        until(lambda: _accepts(*address), what=f"kube-proxy opens a port for {pod['metadata']['name']}")
        return address

    def on_node_of(self, pod: str) -> list[str]:
        """Return the prefix for commands on a Pod's node. Skips the scenario if the provider has none."""
        (found,) = self._api.items("/api/v1/pods", fieldSelector=f"metadata.name={pod}")
        try:
            return self._cluster.on_node(found["spec"]["nodeName"])
        except ClusterError as error:
            pytest.skip(str(error))

    def _node_port(self, metadata: Object, spec: Object) -> tuple[str, int]:
        service = {"apiVersion": "v1", "kind": "Service", "metadata": metadata}
        applied = self._api.apply({**service, "spec": {"type": "NodePort", **spec}})
        return self._node, applied["spec"]["ports"][0]["nodePort"]

    def _has_ready_pods(self, namespace: str, service: str) -> bool:
        path = f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"
        slices = self._api.items(path, labelSelector=f"{SERVICE_NAME}={service}")
        return any(pod["conditions"].get("ready") for each in slices for pod in each.get("endpoints") or ())

    @cached_property
    def _node(self) -> str:
        for node in self._api.items("/api/v1/nodes"):
            for address in node["status"]["addresses"]:
                if address["type"] == "InternalIP" and _accepts(address["address"], KUBELET_PORT):
                    return str(address["address"])
        raise Unavailable("this machine has no route to the cluster's nodes, as with Docker in a VM")


def _accepts(host: str, port: int) -> bool:
    return _failure(host, port) is None


def _refuses(host: str, port: int) -> bool:
    return isinstance(_failure(host, port), ConnectionRefusedError)


def _failure(host: str, port: int) -> OSError | None:
    try:
        socket.create_connection((host, port), timeout=2).close()
    except OSError as error:
        return error
    return None
