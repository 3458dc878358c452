"""Decides where a download may run if it ties the cache to its node or zone. See docs/decisions/0056.

The engine reaches its nodes by asking for devices and memory, which a download doesn't use. So the download
is given the names of the nodes that could run the engine. Only without such a node does it ask for the
engine's resources, because an autoscaler chooses a node for the Pod that it sees.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from noctaya_api import names
from noctaya_core.cluster.autopilot import is_autopilot_node

from noctaya_operator.decide.placement import can_run
from noctaya_operator.decide.turns.room_pods import amounts_of
from noctaya_operator.decide.turns.room_shares import gpus_of, most_for_one_pod
from noctaya_operator.kube.objects import Object, annotations_of, key_of, labels_of
from noctaya_operator.kube.pods import devices_of, template_of
from noctaya_operator.plan.accelerators import device_tolerations
from noctaya_operator.plan.prewarm import DownloadSite
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.backend import render_backend
from noctaya_operator.render.pod_templates import with_pod_templates
from noctaya_operator.render.prewarm import INSTANCE_TYPE, job_template, pod_at_cache

MAX_NODES: Final = 100
"""Nodes that a Job names. Each one is a term of its affinity."""
_NODE_POOL: Final = "karpenter.sh/nodepool"
_HOSTNAME: Final = "kubernetes.io/hostname"
_PLACEMENT: Final = frozenset({"nodeSelector", "nodeName", "affinity"})


class _Needs(NamedTuple):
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


def _is_ours_to_place(plan: ServicePlan) -> bool:
    placed = any(_PLACEMENT & layer.template.get("spec", {}).keys() for layer in plan.pod_templates.prewarm)
    return _is_local(plan) and not placed and plan.device_claim is None


def choose_site(plan: ServicePlan, nodes: Sequence[Object], volumes: Sequence[Object]) -> DownloadSite | None:
    """Choose among all nodes, given the cache's volume if it has one. None leaves the Job unrestricted."""
    if any(not volume["spec"].get("nodeAffinity") for volume in volumes):
        return None
    pod = pod_at_cache(plan) | {"containers": [{"name": names.CONTAINER_PREWARM}]}
    download = {"metadata": {}, "spec": {"template": job_template(plan, pod)}}
    job = template_of(with_pod_templates(download, plan.pod_templates))["spec"]
    resources, devices = _engine_resources(plan), engine_devices(plan)
    needs = _engine_needs(plan)
    if not needs.amounts or job.get("nodeName"):
        return None
    admitted = [node for node in nodes if can_run(job, node, volumes)]
    suited = [node for node in admitted if _is_large_enough(node, needs)]
    # Autopilot lets no Pod on a GPU node that asks for no GPU.
    if not suited or any(is_autopilot_node(key_of(node).name) for node in suited):
        return DownloadSite(reserve=resources)
    if not devices and len(suited) == len(admitted):
        return None
    if all(labels_of(node).keys() >= {_NODE_POOL, INSTANCE_TYPE} for node in suited):
        return DownloadSite(instance_types=tuple(sorted({labels_of(node)[INSTANCE_TYPE] for node in suited})))
    return DownloadSite(nodes=tuple(sorted(key_of(node).name for node in suited)[:MAX_NODES]))


def site_of(plan: ServicePlan, job: Object) -> DownloadSite | None:
    """Read the site that a Job was created with."""
    recorded = annotations_of(job).get(names.ANNOTATION_DOWNLOAD_NODES)
    if recorded is None:
        return None
    if recorded.startswith(f"{INSTANCE_TYPE}="):
        return DownloadSite(instance_types=tuple(recorded.partition("=")[2].split(",")))
    nodes = tuple(recorded.split())
    return DownloadSite(nodes=nodes) if nodes else DownloadSite(reserve=_engine_resources(plan))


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
        and _is_large_enough(node, _engine_needs(plan))
        and (plan.device_claim is None or _is_local(plan))
    )


def why_misplaced(plan: ServicePlan, homes: Collection[str], nodes: Sequence[Object]) -> str:
    """Say that the cache's nodes are too small for the engine while another node suits; empty otherwise."""
    needs = _engine_needs(plan)
    own = [node for node in nodes if key_of(node).name in homes or labels_of(node).get(_HOSTNAME) in homes]
    # A node offers no device while its plugin is down, which says nothing about its size.
    is_down = any(not node["status"]["allocatable"].get(name) for node in own for name in needs.amounts)
    # A card that is unhealthy or cordoned may return too.
    lacks_card = any(not gpu.takes_pods for node in own for gpu in gpus_of(node))
    if not own or is_down or lacks_card or any(_is_large_enough(node, needs) for node in own):
        return ""
    unpinned = replace(plan, node="")
    larger = (node for node in nodes if _is_large_enough(node, needs))
    if (better := next((node for node in larger if suits_engine(unpinned, node)), None)) is None:
        return ""
    cache = "the HostPath cache" if plan.node else f"the cache {plan.names.cache_claim.key.name}"
    return (
        f"{cache} is on node {key_of(own[0]).name}, which is too small for the engine; "
        f"to use node {key_of(better).name}, delete the service and its cache, and create the service again"
    )


def engine_devices(plan: ServicePlan) -> Object:
    """Find the devices of a replica that a node lists. It doesn't list those for parts of a device."""
    devices = devices_of({"containers": [{"resources": _engine_resources(plan)}]})
    return {name: count for name, count in devices.items() if name in plan.devices} or dict(devices)


def _is_local(plan: ServicePlan) -> bool:
    return plan.cache is not None and (plan.cache.one_node or bool(plan.cache.host_path))


def _engine_pod(plan: ServicePlan) -> Object:
    pod: Object = template_of(with_pod_templates(render_backend(plan), plan.pod_templates))["spec"]
    return pod


def _engine_needs(plan: ServicePlan) -> _Needs:
    resources = _engine_resources(plan)
    return _Needs(
        amounts=amounts_of(resources.get("requests", {}) | engine_devices(plan)),
        limits=amounts_of(resources.get("limits")),
    )


def _engine_resources(plan: ServicePlan) -> Object:
    resources = _engine_pod(plan)["containers"][0].get("resources") or {}
    return {field: resources[field] for field in ("requests", "limits") if field in resources}


def _is_large_enough(node: Object, needs: _Needs) -> bool:
    return all(most_for_one_pod(node, name, needs.limits) >= amount for name, amount in needs.amounts.items())
