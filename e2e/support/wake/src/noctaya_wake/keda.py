"""KEDA's own operator as a process. It wakes a service and puts it to sleep without its metrics server."""

from pathlib import Path
from typing import Final

import trustme
from noctaya_kit import Child, free_ports
from noctaya_parts import ensure

from .service_proxy import Resolve, ServiceProxy

API_QPS: Final = 200
"""Requests a second that KEDA may make: ten times its default."""


class Keda:
    """Can be killed and started again. It finds scalers through `resolve`."""

    def __init__(self, kubeconfig: Path, folder: Path, resolve: Resolve) -> None:
        self._program = ensure("keda-operator")["keda-operator"]
        self._kubeconfig = kubeconfig
        self.folder = folder
        self.scalers_reachable = True
        self._metrics_port = 0
        self._proxy = ServiceProxy(lambda host, port: resolve(host, port) if self.scalers_reachable else None)
        self._child: Child | None = None
        authority = trustme.CA()
        leaf = authority.issue_cert("localhost")
        folder.mkdir(parents=True)
        authority.cert_pem.write_to_path(folder / "ca.crt")
        leaf.cert_chain_pems[0].write_to_path(folder / "tls.crt")
        leaf.private_key_pem.write_to_path(folder / "tls.key")

    def start(self) -> None:
        if self._child is None:
            self._proxy.__enter__()
        arguments = [
            f"--cert-dir={self.folder}",
            f"--ca-dir={self.folder}",
            f"--metrics-service-bind-address=127.0.0.1:{self._metrics_port}",
            "--health-probe-bind-address=127.0.0.1:0",
            "--enable-prometheus-metrics=false",
            f"--kube-api-qps={API_QPS}",
            "--kube-api-burst=400",
        ]
        env = {
            "KUBECONFIG": str(self._kubeconfig),
            "KEDA_CLUSTER_OBJECT_NAMESPACE": "keda",
            "POD_NAMESPACE": "keda",
            "WATCH_NAMESPACE": "",
            **dict.fromkeys(("HTTPS_PROXY", "https_proxy"), self._proxy.url),
            **dict.fromkeys(("NO_PROXY", "no_proxy"), ""),
        }
        self._child = Child("keda", [self._program, *arguments], log=self.folder / "keda.log", env=env)

    def serve_metrics(self) -> str:
        """Restart on a known port, and return the address for the metrics adapter."""
        self.kill()
        (self._metrics_port,) = free_ports(1)
        self.start()
        return f"localhost:{self._metrics_port}"

    def kill(self) -> None:
        assert self._child is not None, "KEDA was not started"
        self._child.kill()

    def close(self) -> None:
        if self._child is not None:
            self._child.kill()
            self._proxy.__exit__(None, None, None)
