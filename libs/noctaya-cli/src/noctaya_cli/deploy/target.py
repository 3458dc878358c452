"""Reads a cluster as the planner's target, as far as the user may."""

import json
from typing import Final

from noctaya_api import names
from noctaya_api.v1alpha1 import InferenceRuntime
from pydantic import ValidationError

from noctaya_cli.cluster.access import (
    SERVICES,
    Cluster,
    ClusterError,
    NotAllowed,
    NotThere,
    Reader,
    core_path,
)
from noctaya_cli.deploy.shared_devices import with_device_classes, with_virtual_gpus
from noctaya_cli.models.nodes import Pool, read_nodes
from noctaya_cli.planner.target import DRA_DEVICES, Target, image_engine
from noctaya_cli.shipped import operator_install
from noctaya_cli.views.objects import Object

RUNTIMES: Final = f"{SERVICES}/inferenceruntimes"
_DRA: Final = "/apis/resource.k8s.io/v1"
_DEFAULT_CLASS: Final = "storageclass.kubernetes.io/is-default-class"


def without_cluster(reason: str) -> Target:
    """Make the target for a dry run on a machine that is set up for no cluster."""
    return Target(
        unreadable=dict.fromkeys(("nodes", "runtimes", "storage classes"), reason), has_cluster=False
    )


def read_target(cluster: Reader) -> Target:
    """Raises ClusterError, but not for a missing right."""
    unreadable: dict[str, str] = {}

    def listed(what: str, path: str) -> list[Object]:
        try:
            return cluster.items(path)
        except NotThere:
            return []
        except NotAllowed as error:
            unreadable[what] = str(error)
            return []

    missing = []
    if not _serves(cluster, SERVICES):
        missing.append(f"Noctaya is not installed in this cluster: `{operator_install()}`")
    if not _serves(cluster, "/apis/keda.sh/v1alpha1"):
        missing.append("KEDA is not installed in this cluster; `noctaya doctor` says how to install it")
    classes = [
        each.get("metadata") or {}
        for each in listed("storage classes", core_path("storageclasses", group="storage.k8s.io/v1"))
    ]
    nodes = read_nodes(listed("nodes", core_path("nodes")))
    if not (has_old_crds := _has_old_crds(cluster)):
        nodes = _with_dra(cluster, tuple(map(with_virtual_gpus, nodes)), unreadable)
    return Target(
        has_old_crds=has_old_crds,
        pools=nodes,
        runtime_classes=_runtime_classes(cluster) if any(node.needs_nvidia_class for node in nodes) else None,
        engines=tuple(map(image_engine, filter(None, map(_runtime, listed("runtimes", RUNTIMES))))),
        storage_classes={
            str(each.get("name")): (each.get("annotations") or {}).get(_DEFAULT_CLASS) == "true"
            for each in classes
        },
        unreadable=unreadable,
        missing=tuple(missing),
    )


def may_create_runtimes(cluster: Cluster) -> bool:
    """Asks with a dry run of an empty runtime: the server checks rights before content."""
    empty = {"apiVersion": names.API_VERSION, "kind": "InferenceRuntime", "metadata": {"name": "dry-run"}}
    try:
        cluster.create(RUNTIMES, empty, dry_run=True)
    except ClusterError as error:
        return not isinstance(error, NotAllowed)
    return True


def _has_old_crds(cluster: Reader) -> bool:
    """Asks for the published schema, which needs no role, unlike the CRDs."""
    try:
        return '"keepWarm"' not in json.dumps(cluster.get(f"/openapi/v3{SERVICES}"))
    except ClusterError:
        return False


def _with_dra(cluster: Reader, nodes: tuple[Pool, ...], unreadable: dict[str, str]) -> tuple[Pool, ...]:
    """The nodes with their DRA devices. A missing right is noted only if no other accelerator is in sight."""
    try:
        if nodes and (classes := cluster.items(f"{_DRA}/deviceclasses")):
            return with_device_classes(nodes, classes, cluster.items(f"{_DRA}/resourceslices"))
    except NotThere:
        pass
    except NotAllowed as error:
        if not any(node.accelerators for node in nodes) and _serves(cluster, _DRA):
            unreadable[DRA_DEVICES] = str(error)
    return nodes


def _runtime_classes(cluster: Reader) -> frozenset[str] | None:
    try:
        classes = cluster.items(core_path("runtimeclasses", group="node.k8s.io/v1"))
    except (NotAllowed, NotThere):
        return None
    return frozenset(str((each.get("metadata") or {}).get("name")) for each in classes)


def _serves(cluster: Reader, path: str) -> bool:
    """Whether the cluster has an API group. Who may not ask finds out later."""
    try:
        cluster.get(path)
    except NotThere:
        return False
    except NotAllowed:
        return True
    return True


def _runtime(raw: Object) -> InferenceRuntime | None:
    """None for one that this version can't read, or that is being deleted."""
    try:
        runtime = InferenceRuntime.model_validate(raw)
    except ValidationError:
        return None
    return None if runtime.metadata.deletion_timestamp else runtime
