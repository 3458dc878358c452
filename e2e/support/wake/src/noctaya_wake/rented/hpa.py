"""Kubernetes's HorizontalPodAutoscaler and KEDA's metrics adapter, which together add further replicas."""

import ssl
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final

import httpx
import trustme
from noctaya_apiserver.control_plane import MANAGER, ControlPlane
from noctaya_kit import Child, free_ports, load_objects, path_of, until
from noctaya_kit.child import start_server
from noctaya_parts import ensure

from ..keda import Keda
from .karpenter import FILES

API_SERVICE: Final = "/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.external.metrics.k8s.io"


def aggregation_flags(folder: Path) -> list[str]:
    """Write the certificate with which the API server passes requests on, and return its flags for that."""
    authority, trusted, own = trustme.CA(), folder / "front-proxy-ca.crt", folder / "front-proxy.pem"
    folder.mkdir(parents=True, exist_ok=True)
    authority.cert_pem.write_to_path(trusted)
    authority.issue_cert("proxy", common_name="proxy").private_key_and_cert_chain_pem.write_to_path(own)
    return [
        f"--requestheader-client-ca-file={trusted}",
        "--requestheader-username-headers=X-Remote-User",
        "--requestheader-group-headers=X-Remote-Group",
        f"--proxy-client-cert-file={own}",
        f"--proxy-client-key-file={own}",
    ]


@contextmanager
def running_hpa(plane: ControlPlane, keda: Keda, folder: Path) -> Iterator[None]:
    """Run both for the length of a block. The API server needs `aggregation_flags`."""
    api, programs, kubeconfig = plane.client(), ensure("keda-adapter", MANAGER), plane.kubeconfig()
    source = keda.serve_metrics()
    trust = ssl.create_default_context(cafile=keda.folder / "ca.crt")
    port = 0

    def start_adapter() -> Child:
        nonlocal port
        port, prometheus_port = free_ports(2)
        flags = [
            *(f"--{use}-kubeconfig={kubeconfig}" for use in ("lister", "authentication", "authorization")),
            f"--metrics-service-address={source}",
            f"--cert-dir={keda.folder}",
            f"--tls-cert-file={keda.folder / 'tls.crt'}",
            f"--tls-private-key-file={keda.folder / 'tls.key'}",
            "--bind-address=127.0.0.1",
            f"--secure-port={port}",
            f"--port={prometheus_port}",
        ]
        env = {"KUBECONFIG": str(kubeconfig), "POD_NAMESPACE": "keda", "WATCH_NAMESPACE": ""}
        return Child("keda-adapter", [programs["keda-adapter"], *flags], log=folder / "adapter.log", env=env)

    def probe() -> httpx.Response:
        return httpx.get(f"https://localhost:{port}/readyz", verify=trust, trust_env=False)

    def is_available() -> bool:
        return any(each["status"] == "True" for each in api.get(API_SERVICE)["status"].get("conditions", ()))

    with ExitStack() as stack:
        stack.callback(start_server(start_adapter, probe).kill)
        for obj in load_objects(FILES / "metrics_api.yaml", port=port):
            api.apply(obj)
            stack.callback(api.delete, path_of(obj))
        until(is_available, what="KEDA's metrics in the API", every=1)
        flags = [f"--kubeconfig={kubeconfig}", "--leader-elect=false", "--secure-port=0"]
        argv = [str(programs[MANAGER]), *flags, "--controllers=horizontal-pod-autoscaler-controller"]
        stack.callback(Child("hpa", argv, log=folder / "hpa.log", env=plane.env).kill)
        yield
