"""KEDA from the manifests of its own module, changed as little as a cluster without a registry needs."""

import base64
import json
import os
from pathlib import Path
from typing import Final

import trustme
import yaml
from noctaya_kit import Object
from noctaya_parts import keda_source
from noctaya_parts.commands import run
from noctaya_parts.versions import KEDA

from ..health import KEDA_DEPLOYMENTS

IMAGES: Final = {
    "keda-operator": f"ghcr.io/kedacore/keda:{KEDA}",
    "keda-metrics-apiserver": f"ghcr.io/kedacore/keda-metrics-apiserver:{KEDA}",
    "keda-admission": f"ghcr.io/kedacore/keda-admission-webhooks:{KEDA}",
}
"""By the name of the Deployment in the manifests."""
SERVICES: Final = ("keda-operator", "keda-metrics-apiserver", "keda-admission-webhooks")


def render(kubectl: Path, folder: Path) -> Path:
    """Write KEDA's objects to a file, once per version: it takes seconds."""
    file = folder / f"keda-{KEDA}.json"
    if not file.exists():
        partial = file.with_suffix(f".{os.getpid()}")
        partial.write_text(objects(kubectl))
        partial.replace(file)
    return file


def objects(kubectl: Path) -> str:
    """Return KEDA's objects as JSON."""
    text = run(kubectl, "kustomize", keda_source() / "config" / "default")
    return json.dumps([_adapt(obj) for obj in yaml.safe_load_all(text) if obj])


def installation(rendered: str) -> list[Object]:
    """The objects to create, with the namespace and the CRDs first."""
    wanted = [_certificates(), *json.loads(rendered)]
    return sorted(wanted, key=lambda obj: obj["kind"] not in {"Namespace", "CustomResourceDefinition"})


def _adapt(obj: Object) -> Object:
    """Use the loaded images, and probe readiness at once instead of after 20 s."""
    if obj["kind"] == "Deployment":
        name, template = obj["metadata"]["name"], obj["spec"]["template"]
        # NetworkPolicies select on this label, which only KEDA's chart sets.
        template["metadata"]["labels"].setdefault("app.kubernetes.io/name", KEDA_DEPLOYMENTS[name])
        for container in template["spec"]["containers"]:
            container |= {"image": IMAGES[name], "imagePullPolicy": "IfNotPresent"}
            container["readinessProbe"] |= {"initialDelaySeconds": 0, "periodSeconds": 1}
            for probe in ("readinessProbe", "livenessProbe"):  # a busy machine stalls a Pod for seconds
                container[probe]["timeoutSeconds"] = 10
    return obj


def _certificates() -> Object:
    """Without this Secret, KEDA's operator creates it and restarts, and the other Pods wait for that.

    KEDA expects a CA named KEDA and a server certificate that it trusts. One certificate serves as both.
    """
    domains = ("", ".keda", ".keda.svc", ".keda.svc.cluster.local")
    names = [f"{service}{domain}" for service in SERVICES for domain in domains]
    certificate = trustme.CA().issue_cert("KEDA", *names, key_type=trustme.KeyType.RSA)
    public = base64.b64encode(certificate.cert_chain_pems[0].bytes()).decode()
    private = base64.b64encode(certificate.private_key_pem.bytes()).decode()
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "kedaorg-certs", "namespace": "keda"},
        "data": {"ca.crt": public, "ca.key": private, "tls.crt": public, "tls.key": private},
    }
