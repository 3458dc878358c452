"""Reads a cluster as the planner's target, with the devices of HAMi, Volcano's vGPU and DRA."""

import json
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final

from noctaya_api import names
from noctaya_api.v1alpha1 import InferenceRuntime
from noctaya_api.v1alpha1.inference_runtime import SharingMethod
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.cluster import dra
from noctaya_core.standby.problems import ENFORCE_LABEL
from pydantic import ValidationError

from noctaya_cli.cluster.access import SERVICES, Cluster, Reader, core_path
from noctaya_cli.cluster.autoscalers import read_groups
from noctaya_cli.cluster.node_keepers import CLUSTER_AUTOSCALER, Autoscalers
from noctaya_cli.cluster.objects import path_of
from noctaya_cli.cluster.queues import list_queues
from noctaya_cli.errors import ClusterError, NotAllowed, NotThere, OptionError
from noctaya_cli.nodes.autoscaling import Autoscaling
from noctaya_cli.nodes.labels import AMD_DEVICE_ID, INSTANCE_TYPE, NVIDIA_GPU
from noctaya_cli.nodes.node_pools import NODE_POOLS, with_node_pools
from noctaya_cli.nodes.offers import (
    HOSTNAME,
    Accelerator,
    Pool,
    read_nodes,
    vendor_of,
    whole_devices,
)
from noctaya_cli.nodes.storage import growth_of, provisioning_problem
from noctaya_cli.planner.target import DRA_DEVICES, KARPENTER_POOLS, Target, image_engine
from noctaya_cli.shipped import operator_install
from noctaya_cli.views.objects import Object, field, key_of

RUNTIMES: Final = f"{SERVICES}/inferenceruntimes"
_DRA: Final = "/apis/resource.k8s.io/v1"
_DEFAULT_CLASS: Final = "storageclass.kubernetes.io/is-default-class"
_OPENSHIFT_USERS: Final = "openshift.io/sa.scc.uid-range"
"""On a namespace in which the platform itself makes Pods meet the Pod Security level."""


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
    classes = listed("storage classes", core_path("storageclasses", group="storage.k8s.io/v1"))
    raw_nodes = listed("nodes", core_path("nodes"))
    nodes = _read_nodes(cluster, raw_nodes)
    schema = _published_schema(cluster)
    if schema:
        nodes = tuple(_within_schema(node, schema) for node in nodes)
    if not (has_old_crds := bool(schema) and '"keepWarm"' not in schema):
        nodes = _with_dra(cluster, nodes, unreadable)
    return Target(
        has_old_crds=has_old_crds,
        can_replace_caches=not schema or '"replaceStranded"' in schema,
        has_cache_copies=not schema or '"maxCopies"' in schema,
        has_read_ahead=not schema or '"readAhead"' in schema,
        has_shared_cards=not schema or '"ExtendedResource"' in schema,
        has_concurrency=not schema or '"overflowAfter"' in schema,
        # No field came with that version, only these words in the description of scaling.concurrency.
        knows_spare_slots=not schema or "spare slots" in schema,
        has_replicas=not schema or '"scaleUpStabilization"' in schema,
        has_common_metadata=not schema or '"commonMetadata"' in schema,
        knows_slot_cap=not schema or '"updatePolicy"' in schema,  # both came with 0.10.0
        has_update_policy=not schema or '"updatePolicy"' in schema,
        has_engine_files=not schema or names.ENGINE_FILES_DIR in schema,  # a source has `files` too
        has_label_lists=not schema or '"nodeSelectorIn"' in schema,
        has_variants=not schema or '"variants"' in schema,
        has_remote_models=not schema or '"remoteModels"' in schema,
        pools=with_node_pools(nodes, _node_pools(cluster, unreadable)),
        runtime_classes=_runtime_classes(cluster) if any(node.needs_nvidia_class for node in nodes) else None,
        engines=tuple(map(image_engine, filter(None, map(_runtime, listed("runtimes", RUNTIMES))))),
        storage_classes={
            key_of(each)[1]: field(each, "metadata", "annotations").get(_DEFAULT_CLASS) == "true"
            for each in classes
        },
        storage_problems={key_of(each)[1]: provisioning_problem(each, raw_nodes) for each in classes},
        storage_growth={key_of(each)[1]: growth_of(each) for each in classes},
        unreadable=unreadable,
        missing=tuple(missing),
    )


def namespace_target(cluster: Reader, namespace: str, *, dry_run: bool = False) -> Target:
    """Read the target with a namespace's rules and Volcano's queues, as far as the user may read them."""
    target = read_target(cluster)
    if target.missing and not dry_run:
        raise OptionError("\n".join(target.missing))
    found = Object()
    with suppress(NotThere, NotAllowed):
        found = cluster.get(f"{core_path('namespaces')}/{namespace}")
    with suppress(ClusterError):
        target = replace(target, queues=list_queues(cluster))
    level = field(found, "metadata", "labels").get(ENFORCE_LABEL)
    return replace(
        target,
        is_restricted=level == "restricted"
        and _OPENSHIFT_USERS not in field(found, "metadata", "annotations"),
        limit_ranges=readable_items(cluster, core_path("limitranges", namespace)),
        quotas=readable_items(cluster, core_path("resourcequotas", namespace)),
        runtime_by_service=_runtime_by_service(cluster, namespace) if target.has_declared_cards else {},
    )


def _runtime_by_service(cluster: Reader, namespace: str) -> dict[str, str]:
    """Name the runtime of each service with accelerators, in all namespaces if the user may list those."""
    services = readable_items(cluster, f"{SERVICES}/llmservices")
    services = services or readable_items(cluster, f"{SERVICES}/namespaces/{namespace}/llmservices")
    return {
        path_of(each): field(each, "spec", "runtime").get("name")
        or field(each, "status").get("resolvedRuntime", "")
        for each in services
        if field(each, "spec", "resources").get("accelerators", 1)
    }


def with_sharing_right(target: Target, cluster: Cluster) -> Target:
    """Find out whether the user may create a runtime that shares by memory, if the nodes allow for one."""
    has_method = any(each.method for pool in target.pools for each in pool.accelerators.values())
    if has_method or target.has_declared_cards:
        return replace(target, may_add_sharing=may_create_runtimes(cluster))
    return target


def readable_items(cluster: Reader, path: str) -> tuple[Object, ...]:
    """List a collection; empty if the user may not."""
    with suppress(NotThere, NotAllowed):
        return tuple(cluster.items(path))
    return ()


def may_create_runtimes(cluster: Cluster) -> bool:
    """Asks with a dry run of an empty runtime: the server checks rights before content."""
    empty = {"apiVersion": names.API_VERSION, "kind": "InferenceRuntime", "metadata": {"name": "dry-run"}}
    try:
        cluster.create(RUNTIMES, empty, dry_run=True)
    except ClusterError as error:
        return not isinstance(error, NotAllowed)
    return True


def _published_schema(cluster: Reader) -> str:
    """Read the schema of Noctaya's API, which needs no role, unlike the CRDs; empty if that fails."""
    try:
        return json.dumps(cluster.get(f"/openapi/v3{SERVICES}"))
    except ClusterError:
        return ""


def _read_nodes(cluster: Reader, raw: Sequence[Object]) -> tuple[Pool, ...]:
    """Describe nodes, and ask the Cluster Autoscaler's status which of a cloud's groups scale."""
    nodes = read_nodes(raw)
    if all(node.scales or not node.autoscaling for node in nodes):
        return nodes
    autoscalers = Autoscalers(node_pools={}, groups=read_groups(cluster))
    scaled = {each["metadata"]["name"] for each in raw if autoscalers.of(each) == CLUSTER_AUTOSCALER}
    return tuple(
        replace(node, autoscaling=Autoscaling()) if node.autoscaling and node.name in scaled else node
        for node in nodes
    )


def _node_pools(cluster: Reader, unreadable: dict[str, str]) -> list[Object]:
    """List Karpenter's NodePools. A missing right is noted only if the cluster has Karpenter."""
    try:
        return cluster.items(NODE_POOLS)
    except NotThere:
        pass
    except NotAllowed as error:
        if _serves(cluster, NODE_POOLS.rpartition("/")[0]):
            unreadable[KARPENTER_POOLS] = str(error)
    return []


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


def _within_schema(node: Pool, schema: str) -> Pool:
    """Leave a node's cards whole if the cluster's CRDs are too old to say how they are shared."""
    whole = {
        name: replace(each, method=None, memory_factor=1, slots=0)
        for name, each in node.accelerators.items()
        if each.method and ('"memoryFactor"' if each.memory_factor > 1 else '"keepWarm"') not in schema
    }
    return replace(node, accelerators={**node.accelerators, **whole})


def with_device_classes(
    nodes: Sequence[Pool], classes: Sequence[Object], slices: Sequence[Object]
) -> tuple[Pool, ...]:
    """The nodes with an accelerator for each DeviceClass that has devices there, under the class's name."""
    devices = [each for each in dra.devices_of(slices) if not each.taints]
    found = {node.name: dict(node.accelerators) for node in nodes}
    for device_class in classes:
        name, by_node = device_class["metadata"]["name"], defaultdict(list)
        with suppress(dra.SelectorError):
            for device in dra.of_class(device_class, devices):
                by_node[device.node].append(device)
        own = {node.name: _claimed(node, name, by_node[node.name]) for node in nodes if by_node[node.name]}
        for node, selector in _selectors(nodes, own):
            found[node][name] = replace(own[node], selector=selector)
    return tuple(replace(node, accelerators=found[node.name]) for node in nodes)


def _claimed(node: Pool, name: str, devices: Sequence[dra.Device]) -> Accelerator:
    least = min(devices, key=lambda each: each.memory or 0)
    labels = {**node.labels, AMD_DEVICE_ID: least.pci_id} if least.pci_id else node.labels
    ram = node.memory // len(devices) if vendor_of(name) is Vendor.AMD else node.memory
    own = whole_devices(
        name, len(devices), labels, ram=ram, product=least.product, published=least.memory or 0
    )
    if own.needs_vulkan and not own.product:
        own = replace(own, product=f"{name} {least.pci_id}".strip())  # tells it from a card without a name
    method = SharingMethod.DRA if all(each.shareable for each in devices) else None
    # Engines can't span MIG devices.
    return replace(own, method=method, claimed=least, count=1 if name.startswith("mig.") else own.count)


def _selectors(nodes: Sequence[Pool], own: Mapping[str, Accelerator]) -> Iterator[tuple[str, dict[str, str]]]:
    """For each node a label that only nodes with its product have, or none if all nodes have that product.

    The download claims no device, and binds the cache to the node on which it runs.
    """
    for product in {each.product for each in own.values()}:
        alike = {name for name, each in own.items() if each.product == product}
        elsewhere = {label for node in nodes if node.name not in alike for label in node.labels.items()}
        for node in (each for each in nodes if each.name in alike):
            if node.autoscaling:
                yield node.name, dict(own[node.name].selector)
                continue
            keys = [*own[node.name].selector, f"{NVIDIA_GPU}.present"]
            if len(alike) < len(nodes):
                keys += [INSTANCE_TYPE, HOSTNAME]
            labels = [(key, node.labels[key]) for key in keys if key in node.labels]
            yield node.name, dict([each for each in labels if each not in elsewhere][:1])
