"""What has to be there before any service can work: Kubernetes, the CRDs, KEDA, cluster DNS, storage."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from noctaya_api import names

from noctaya_cli.cluster.access import Reader, core_path
from noctaya_cli.cluster.metrics_server import MetricsServer, needing_metric, read_metrics_server
from noctaya_cli.cluster.objects import (
    condition,
    container,
    find_condition,
    find_keda,
    path_of,
    wanted_class,
)
from noctaya_cli.doctor.setup_steps import (
    DEFAULT_CLASS,
    KEDA,
    KEDA_WITHOUT_METRICS,
    distribution_of,
    make_default,
)
from noctaya_cli.errors import ClusterError, NotThere
from noctaya_cli.nodes.storage import provisioning_problem
from noctaya_cli.shipped import operator_install
from noctaya_cli.text.words import counted, listed
from noctaya_cli.views.finding import Finding, good, problem, warning
from noctaya_cli.views.objects import Object, field, key_of

OLDEST_KUBERNETES: Final = (1, 30)
"""As the charts' `kubeVersion` says."""
OLDEST_KEDA: Final = (2, 20)
CRDS: Final = ("llmservices", "inferenceruntimes", "llmgateways")
CRD_PATH: Final = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"


def check_kubernetes(cluster: Reader) -> Iterator[Finding]:
    """The version of the API server."""
    version = cluster.get("/version")
    text = str(version.get("gitVersion") or "")
    parts = re.match(r"v(\d+)\.(\d+)", text)
    if parts and (int(parts[1]), int(parts[2])) < OLDEST_KUBERNETES:
        yield problem(
            "kubernetes", f"the API server is {text}", remedy="Noctaya needs Kubernetes 1.30 or newer."
        )
    else:
        yield good("kubernetes", f"API server {text or 'of an unknown version'}")


def check_crds(cluster: Reader, *, lacks_operator: bool = False) -> Iterator[Finding]:
    """The custom resources, accepted and served. The finding on a missing operator has the command."""
    commands = () if lacks_operator else (operator_install(),)
    for plural in CRDS:
        name = f"{plural}.{names.GROUP}"
        try:
            found = cluster.get(f"{CRD_PATH}/{name}")
        except NotThere:
            remedy = "The operator's chart installs it."
            yield problem("crds", f"{name} is not installed", remedy=remedy, commands=commands)
            continue
        if condition(found, "Established") != "True":
            yield problem(
                "crds",
                f"{name} is not served",
                remedy=f"kubectl describe crd {name} says why it was not accepted.",
            )
            continue
        yield good("crds", f"{name} is served")


def check_keda(cluster: Reader, services: list[Object]) -> Iterator[Finding]:
    """KEDA's kind, its operator and its metrics API."""
    try:
        cluster.get(f"{CRD_PATH}/scaledobjects.keda.sh")
    except NotThere:
        yield _missing_keda(cluster)
        return
    operators = find_keda(cluster)
    if not operators:
        yield warning(
            "keda",
            "no Deployment of KEDA's operator was found",
            remedy="If KEDA runs under other labels this is fine; else install it again.",
        )
    for each in operators:
        (namespace, name), where = key_of(each), path_of(each)
        ready = field(each, "status").get("readyReplicas") or 0
        running = _keda_version(each)
        if running is not None and running < OLDEST_KEDA:
            yield problem(
                "keda",
                f"{where} is KEDA {_text(running)}, which is too old",
                remedy=f"Noctaya needs KEDA {_text(OLDEST_KEDA)} or newer.",
            )
        if ready:
            yield good("keda", f"{where}: {ready} ready, {_image(each)}")
        else:
            yield problem(
                "keda",
                f"{where} has no ready Pod, so nothing scales from zero",
                remedy=f"kubectl -n {namespace} describe deployment {name}; "
                "held requests wait until it is back.",
            )
    server = read_metrics_server(cluster)
    yield _metrics_finding(server, services)
    if server.other_adapter:
        yield from (_patching(each, server.other_adapter) for each in operators if _patches_api_service(each))


def _missing_keda(cluster: Reader) -> Finding:
    remedy = f"Install KEDA {_text(OLDEST_KEDA)} or newer; services recover within a minute."
    command = KEDA
    with suppress(ClusterError):  # the usual command is the best guess then
        if adapter := read_metrics_server(cluster).other_adapter:
            remedy += (
                f" {adapter} serves the external metrics API, so leave out KEDA's metrics server."
                " Models then wake and sleep, but don't scale by load."
            )
            command = f"{KEDA} {KEDA_WITHOUT_METRICS}"
    return problem("keda", "KEDA is not installed", remedy=remedy, commands=(command,))


def _metrics_finding(server: MetricsServer, services: list[Object]) -> Finding:
    if server.api_service is None or server.other_adapter:
        return _without_metrics(server, services)
    if condition(server.api_service, "Available") == "True":
        return good("keda", "KEDA serves the external metrics API")
    return problem(
        "keda",
        f"the external metrics API is not available: {_message(server.api_service, 'Available')}",
        remedy="Look at KEDA's metrics server; until it answers, no service scales by load.",
    )


def _without_metrics(server: MetricsServer, services: list[Object]) -> Finding:
    limited = [f"{view.namespace}/{view.name}" for view in needing_metric(services)]
    if not limited:
        return good("keda", f"{server.why_not_keda}; models wake and sleep, and none has to scale by load")
    remedy = "Set `spec.scaling.max` (`maxReplicas`) to 1, or to the same number as the minimum."
    if server.other_adapter:
        remedy += " A cluster has only one server of external metrics, so KEDA's can't run beside that one."
    else:
        remedy += " Or set `metricsServer.enabled=true` in KEDA's chart, and leave `apiServicePatching` on."
    return warning("keda", f"{server.why_not_keda}, so {listed(limited)} can't scale out", remedy=remedy)


def _patches_api_service(operator: Object) -> bool:
    """Tell whether KEDA writes its CA into the APIService. It does if it makes its own certificates."""
    args = container(operator).get("args") or ()
    makes_certificates = "--enable-cert-rotation" in args or "--enable-cert-rotation=true" in args
    return makes_certificates and "--enable-apiservice-patching=false" not in args


def _patching(operator: Object, adapter: str) -> Finding:
    return warning(
        "keda",
        f"{path_of(operator)} writes its certificate into the APIService of {adapter}, which can break it",
        remedy="Set `certificates.operator.apiServicePatching.enabled=false` in KEDA's chart. "
        "Then apply the adapter's APIService again.",
    )


def check_dns(cluster: Reader) -> Iterator[Finding]:
    """Endpoints behind the cluster's DNS Service."""
    services = cluster.items(core_path("services", "kube-system"), labels="k8s-app=kube-dns")
    if not services:
        yield warning(
            "dns",
            "no Service labelled k8s-app=kube-dns in kube-system",
            remedy="If cluster DNS is run elsewhere this is fine: gateways find their backends by it.",
        )
    for service in services:
        name = key_of(service)[1]
        slices = cluster.items(
            core_path("endpointslices", "kube-system", group="discovery.k8s.io/v1"),
            labels=f"kubernetes.io/service-name={name}",
        )
        ready = sum(
            1
            for each in slices
            for endpoint in each.get("endpoints") or []
            if field(endpoint, "conditions").get("ready") is not False
        )
        if ready:
            yield good("dns", f"{name}: {counted(ready, 'endpoint')} ready")
        else:
            yield problem(
                "dns",
                f"Service kube-system/{name} has no ready endpoint",
                remedy="Gateways can't find backends, KEDA can't find scalers: look at its Pods.",
            )


def check_storage(cluster: Reader, services: list[Object], nodes: list[Object]) -> Iterator[Finding]:
    """Check for a default StorageClass, and that the classes in use exist and get volumes."""
    classes = cluster.items(core_path("storageclasses", group="storage.k8s.io/v1"))
    known = {key_of(each)[1]: field(each, "metadata", "annotations") for each in classes}
    defaults = [name for name, annotations in known.items() if annotations.get(DEFAULT_CLASS) == "true"]
    # `deploy` takes a cluster's only class, even if that is no default.
    used = {*(known if len(known) == 1 else defaults), *map(wanted_class, services)}
    unprovisioned = list(_unprovisioned(nodes, [each for each in classes if key_of(each)[1] in used]))
    yield from unprovisioned
    if defaults and not unprovisioned:
        yield good("storage", f"default StorageClass {defaults[0]}")
    elif not defaults:
        yield warning(
            "storage",
            "there is no default StorageClass",
            remedy="Without one, each service needs `spec.cache.storageClassName`, or `strategy: None` or "
            "`HostPath`.",
            commands=() if unprovisioned else _default_class_commands(list(known), nodes),
        )
    for service in services:
        if (wanted := wanted_class(service)) and wanted not in known:
            choices = ", ".join(sorted(known)) or "none"
            yield problem(
                "storage",
                f"{path_of(service)} asks for StorageClass {wanted}, which doesn't exist",
                remedy=f"Set spec.cache.storageClassName to one that does: {choices}.",
            )


def _default_class_commands(classes: list[str], nodes: list[Object]) -> tuple[str, ...]:
    if classes:
        return (make_default(classes[0] if len(classes) == 1 else "NAME"),)
    return next((each.storage for each in map(distribution_of, nodes) if each), ())


def _unprovisioned(nodes: list[Object], classes: list[Object]) -> Iterator[Finding]:
    for storage_class in classes:
        cause, _, remedy = provisioning_problem(storage_class, nodes).partition("; ")
        if cause:
            yield warning("storage", cause, remedy=f"Caches may stay Pending: {remedy}.")


def _message(obj: Object, kind: str) -> str:
    if not (found := find_condition(obj, kind)):
        return "no condition yet"
    return str(found.get("message") or found.get("reason") or "no reason given")


def _keda_version(operator: Object) -> tuple[int, int] | None:
    """By its image's tag or its label; None where neither tells."""
    label = field(operator, "metadata", "labels").get("app.kubernetes.io/version")
    for text in (_image(operator).rpartition(":")[2], str(label)):
        if parts := re.match(r"v?(\d+)\.(\d+)\.", text):
            return int(parts[1]), int(parts[2])
    return None


def _text(version: tuple[int, int]) -> str:
    return f"{version[0]}.{version[1]}"


def _image(deployment: Object) -> str:
    return str(container(deployment).get("image", "no container"))
