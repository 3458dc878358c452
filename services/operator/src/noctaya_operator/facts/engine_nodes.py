"""Which nodes could run a service's engine, and whether a download ties its cache to one."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from noctaya_api import names
from noctaya_core.cluster.cards import GPU_MEMORY

from noctaya_operator.facts.objects import ServiceObjects
from noctaya_operator.kube.objects import Object, annotations_of, key_of, labels_of
from noctaya_operator.kube.pods import active, container_runs, devices_of, node_of, template_of
from noctaya_operator.plan.accelerators import device_tolerations
from noctaya_operator.plan.prewarm import DownloadSite
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.backend import render_backend
from noctaya_operator.render.pod_templates import with_pod_templates
from noctaya_operator.render.prewarm import INSTANCE_TYPE
from noctaya_operator.room.placement import can_run
from noctaya_operator.room.pods import amounts_of
from noctaya_operator.room.shares import gpus_of, most_for_one_pod
from noctaya_operator.watched import pods_of

MAX_NODES: Final = 100
"""Nodes that a Job names. Each one is a term of its affinity."""
_HOSTNAME: Final = "kubernetes.io/hostname"
_PLACEMENT: Final = frozenset({"nodeSelector", "nodeName", "affinity"})
_TRANSFERS: Final = (names.CONTAINER_PREWARM, names.CONTAINER_PULL_OCI_MODEL)


class Needs(NamedTuple):
    """What a replica asks of a node."""

    amounts: dict[str, int]
    """Of the resources that a node lists."""
    limits: dict[str, int]
    """Its container's, which include the memory that it takes of each shared card."""


def needs_site(plan: ServicePlan) -> bool:
    """Say whether the operator chooses the download's nodes.

    It doesn't if the chart places downloads, nor for claimed devices, which a Node doesn't list.
    """
    return plan.prewarm is not None and _is_ours_to_place(plan)


def adapters_need_site(plan: ServicePlan, claim: Object | None) -> bool:
    """Say whether the adapters' Job would be the first to tie the claim to a node."""
    if plan.adapters is None or plan.prewarm is not None or claim is None:
        return False
    return not claim["spec"].get("volumeName") and _is_ours_to_place(plan)


def downloading_node(service: ServiceObjects) -> str:
    """Name the node on which the weights arrive now; empty for none.

    The kubelet pulls one image at a time, so the download must have its own small images first.
    """
    if service.plan.replicas_download:
        return ""  # the Job only pins the revision, and each replica's Pod pulls for itself
    pods = filter(active, pods_of(service.running_download, service.pods))
    return node_of(pod for pod in pods if any(container_runs(pod, name) for name in _TRANSFERS))


def _is_ours_to_place(plan: ServicePlan) -> bool:
    placed = any(_PLACEMENT & layer.template.get("spec", {}).keys() for layer in plan.pod_templates.prewarm)
    return _is_local(plan) and not placed and plan.device_claim is None


def site_of(plan: ServicePlan, job: Object) -> DownloadSite | None:
    """Read the site that a Job was created with."""
    recorded = annotations_of(job).get(names.ANNOTATION_DOWNLOAD_NODES)
    if recorded is None:
        return None
    if recorded.startswith(f"{INSTANCE_TYPE}="):
        return DownloadSite(instance_types=tuple(recorded.partition("=")[2].split(",")))
    if nodes := tuple(recorded.split()):
        return DownloadSite(nodes=nodes, preferred=preferred_nodes(job))
    return DownloadSite(reserve=engine_resources(plan))


def preferred_nodes(job: Object) -> tuple[str, ...]:
    """Read the nodes that a Job prefers by name."""
    affinity = template_of(job).get("spec", {}).get("affinity", {}).get("nodeAffinity", {})
    terms = affinity.get("preferredDuringSchedulingIgnoredDuringExecution", ())
    fields = (field for term in terms for field in term.get("preference", {}).get("matchFields", ()))
    return tuple(
        name for field in fields if field.get("operator") == "In" for name in field.get("values", ())
    )


def suits_engine(plan: ServicePlan, node: Object | None) -> bool:
    """Say whether the engine can run on its download's node, which is None if it can't be read.

    Where the node doesn't tell, only a cache that ties the engine to it does.
    """
    if node is None:
        return _is_local(plan)
    engine = _engine_pod(plan)
    # Kubernetes adds these tolerations to a Pod that asks for devices.
    tolerations = [*(engine.get("tolerations") or ()), *device_tolerations(plan.runtime)]
    return (
        engine.get("nodeName") in {None, "", key_of(node).name}
        and can_run(engine | {"tolerations": tolerations}, node)
        and is_large_enough(node, engine_needs(plan))
        and (plan.device_claim is None or _is_local(plan))
    )


def why_misplaced(plan: ServicePlan, homes: Collection[str], nodes: Sequence[Object]) -> str:
    """Say that the cache's nodes are too small for the engine while another node suits; empty otherwise."""
    needs = engine_needs(plan)
    own = [node for node in nodes if key_of(node).name in homes or labels_of(node).get(_HOSTNAME) in homes]
    # A node offers no device while its plugin is down, which says nothing about its size.
    is_down = any(not node["status"]["allocatable"].get(name) for node in own for name in needs.amounts)
    # A card that is unhealthy or cordoned may return too.
    lacks_card = any(not gpu.takes_pods for node in own for gpu in gpus_of(node))
    if not own or is_down or lacks_card or any(is_large_enough(node, needs) for node in own):
        return ""
    unpinned = replace(plan, node="")
    larger = (node for node in nodes if is_large_enough(node, needs))
    if (better := next((node for node in larger if suits_engine(unpinned, node)), None)) is None:
        return ""
    cache = "the HostPath cache" if plan.node else f"the cache {plan.names.cache_claim.key.name}"
    return (
        f"{cache} is on node {key_of(own[0]).name}, which is too small for the engine; "
        f"to use node {key_of(better).name}, delete the service and its cache, and create the service again"
    )


def engine_devices(plan: ServicePlan) -> Object:
    """Find the devices of a replica that a node lists. It doesn't list those for parts of a device."""
    devices = devices_of({"containers": [{"resources": engine_resources(plan)}]})
    return {name: count for name, count in devices.items() if name in plan.devices} or dict(devices)


def _is_local(plan: ServicePlan) -> bool:
    return plan.cache is not None and (plan.cache.one_node or bool(plan.cache.host_path))


def _engine_pod(plan: ServicePlan) -> Object:
    pod: Object = template_of(with_pod_templates(render_backend(plan), plan.pod_templates))["spec"]
    return pod


def engine_needs(plan: ServicePlan) -> Needs:
    """Work out what a replica asks of a node."""
    resources = engine_resources(plan)
    limits = amounts_of(resources.get("limits"))
    amounts = amounts_of(resources.get("requests", {}) | engine_devices(plan))
    if GPU_MEMORY in limits:
        amounts[GPU_MEMORY] = limits[GPU_MEMORY]
    return Needs(amounts=amounts, limits=limits)


def engine_resources(plan: ServicePlan) -> Object:
    """Render the requests and limits of the engine's container."""
    resources = _engine_pod(plan)["containers"][0].get("resources") or {}
    return {field: resources[field] for field in ("requests", "limits") if field in resources}


def is_large_enough(node: Object, needs: Needs) -> bool:
    """Tell whether a replica would fit on the node if it were empty."""
    return not short_resources(node, needs)


def short_resources(node: Object, needs: Needs) -> list[str]:
    """Name the resources of which even the empty node has too little for a replica."""
    amounts = needs.amounts.items()
    return [name for name, amount in amounts if most_for_one_pod(node, name, needs.limits) < amount]
