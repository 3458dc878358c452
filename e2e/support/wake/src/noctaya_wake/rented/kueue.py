"""Kueue as a process, with its webhooks on loopback."""

import base64
import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import httpx
import trustme
from noctaya_apiserver.control_plane import ControlPlane
from noctaya_kit import ApiClient, Child, free_ports, load_objects, path_of
from noctaya_parts import ensure, go_source
from noctaya_parts.versions import KUEUE

from .karpenter import FILES

QUEUE_LABEL: Final = {"kueue.x-k8s.io/queue-name": "gpus"}
WORKLOADS: Final = "/apis/kueue.x-k8s.io/v1beta2/workloads"


@contextmanager
def running_kueue(plane: ControlPlane, folder: Path) -> Iterator[None]:
    """Run Kueue for the length of a block."""
    api, components = plane.client(), go_source("sigs.k8s.io/kueue", KUEUE) / "config/components"
    crds = load_objects(*components.glob("crd/bases/*.yaml"))
    for crd in crds:  # the older versions would need a conversion webhook
        crd["spec"]["versions"] = [each for each in crd["spec"]["versions"] if each["storage"]]
    api.install(crds)
    authority = trustme.CA()
    leaf = authority.issue_cert("127.0.0.1")
    leaf.cert_chain_pems[0].write_to_path(folder / "tls.crt")
    leaf.private_key_pem.write_to_path(folder / "tls.key")
    health, port = free_ports(2)
    (config,) = load_objects(FILES / "kueue.yaml", health_port=health, webhook_port=port, folder=folder)
    (file := folder / "kueue.json").write_text(json.dumps(config))
    argv = [str(ensure("kueue")["kueue"]), f"--config={file}"]
    child = Child("kueue", argv, log=folder / "kueue.log", env={"KUBECONFIG": str(plane.kubeconfig())})
    configurations = load_objects(components / "webhook/manifests.yaml")
    try:
        child.await_ready(lambda: httpx.get(f"http://127.0.0.1:{health}/readyz", trust_env=False))
        bundle = base64.b64encode(authority.cert_pem.bytes()).decode()
        for configuration in configurations:
            for webhook in configuration["webhooks"]:
                url = f"https://127.0.0.1:{port}{webhook['clientConfig']['service']['path']}"
                webhook["clientConfig"] = {"url": url, "caBundle": bundle}
            api.apply(configuration)
        yield
    finally:
        child.kill()
        for configuration in configurations:
            api.delete(path_of(configuration))


def set_quota(api: ApiClient, *, gpus: int) -> None:
    """Apply the queue that QUEUE_LABEL names."""
    api.apply_all(load_objects(FILES / "queue.yaml", gpus=gpus))
