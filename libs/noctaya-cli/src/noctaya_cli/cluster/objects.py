"""Reads the objects that several commands look at."""

from datetime import datetime
from typing import Final
from urllib.parse import quote

from noctaya_api import names

from noctaya_cli.cluster.access import Reader, core_path
from noctaya_cli.nodes.storage import class_in_use
from noctaya_cli.views.objects import Object, field, key_of

OURS: Final = f"{names.LABEL_MANAGED_BY}={names.MANAGED_BY}"
OPERATOR_COMPONENT: Final = "app.kubernetes.io/component=controller-manager"


def path_of(obj: Object) -> str:
    """Write NAMESPACE/NAME."""
    return "/".join(key_of(obj))


def seconds_since(moment: object, now: datetime) -> float:
    """Return the age of a timestamp; 0 if there is none."""
    try:
        return (now - datetime.fromisoformat(str(moment))).total_seconds()
    except (ValueError, TypeError):  # no time, or one without a zone
        return 0.0


def container(deployment: Object) -> Object:
    """Return the first container of a Deployment's Pods."""
    return field(next(iter(field(deployment, "spec", "template", "spec").get("containers") or ()), None))


def installed_deployments(cluster: Reader, labels: str) -> list[Object]:
    """List the Deployments with these labels, except those that the operator has made.

    A tenant can label those with `commonMetadata`, but can't change their label `managed-by` with it.
    """
    return [
        deployment
        for deployment in cluster.items(core_path("deployments", group="apps/v1"), labels=labels)
        if field(deployment, "metadata", "labels").get(names.LABEL_MANAGED_BY) != names.MANAGED_BY
    ]


def read_engines(cluster: Reader) -> dict[str, Object]:
    """List the Pod template of each service's engine, by NAMESPACE/NAME."""
    found = cluster.items(core_path("deployments", group="apps/v1"), labels=f"{OURS},{names.LABEL_RUNTIME}")
    return {path_of(each): field(each, "spec", "template") for each in found}


def wanted_class(service: Object) -> str:
    """The StorageClass that a service's cache names; empty when it needs none, or takes the default."""
    return class_in_use(service, default="")


def class_path(name: str) -> str:
    """Where a StorageClass is."""
    return f"{core_path('storageclasses', group='storage.k8s.io/v1')}/{quote(name, safe='')}"


def condition(obj: Object, kind: str) -> str:
    """Status of a condition, empty when it isn't there."""
    return str(find_condition(obj, kind).get("status") or "")


def find_condition(obj: Object, kind: str) -> Object:
    """Return an object's condition of this type; empty if there is none."""
    return next(
        (each for each in field(obj, "status").get("conditions") or () if each.get("type") == kind), {}
    )


def find_operators(cluster: Reader) -> list[Object]:
    """The operators' Deployments. The chart value `nameOverride` changes their label `name`."""
    found = installed_deployments(cluster, OPERATOR_COMPONENT)
    return [
        each
        for each in found
        if "noctaya"
        in map(field(each, "metadata", "labels").get, (names.LABEL_NAME, "app.kubernetes.io/part-of"))
    ]


def find_keda(cluster: Reader) -> list[Object]:
    """List the Deployments of KEDA's operator, by its chart's label or by that of its plain manifests."""
    found = installed_deployments(cluster, "app.kubernetes.io/name=keda-operator")
    return found or installed_deployments(cluster, "app=keda-operator")
