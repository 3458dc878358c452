"""Decides where a download may run if it ties the cache to its node or zone. See docs/decisions/0056.

The engine reaches its nodes by asking for devices and memory, which a download doesn't use. So the download
is given the names of the nodes that could run the engine. Only without such a node does it ask for the
engine's resources, because an autoscaler chooses a node for the Pod that it sees.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from noctaya_api import names
from noctaya_core.cluster.autopilot import is_autopilot_node
from noctaya_core.cluster.pool_labels import GROUP_LABELS

from noctaya_operator.facts.engine_nodes import (
    MAX_NODES,
    engine_devices,
    engine_needs,
    engine_resources,
    is_large_enough,
    needs_site,
    preferred_nodes,
    site_of,
)
from noctaya_operator.facts.facts import Facts, NodeList
from noctaya_operator.kube.objects import Object, key_of, labels_of
from noctaya_operator.kube.pods import template_of
from noctaya_operator.plan.prewarm import DownloadSite
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.pod_templates import with_pod_templates
from noctaya_operator.render.prewarm import INSTANCE_TYPE, PREFERENCE_WEIGHTS, job_template, pod_at_cache
from noctaya_operator.room.placement import can_run, is_discouraged
from noctaya_operator.room.shares import cards_of

_NODE_POOL: Final = "karpenter.sh/nodepool"


def download_site(facts: Facts, plan: ServicePlan, listed: NodeList | None) -> DownloadSite | None:
    """Decide where a plan's next Job may run. Without a list of nodes, an existing one stays where it is."""
    if listed is not None and listed.nodes:
        return _among_listed(facts, plan, listed)
    if job := facts.job_of(plan):
        return site_of(plan, job) if needs_site(plan) else None
    # The engine's resources lead to a right node without a list. Without the right to list, they would
    # take an accelerator for every download.
    return choose_site(plan, (), ()) if listed is not None and listed.has_failed else None


def _among_listed(facts: Facts, plan: ServicePlan, listed: NodeList) -> DownloadSite | None:
    site = choose_site(plan, listed.nodes, listed.volumes)
    if site is None or not site.nodes:
        return site
    if job := facts.job_of(plan):
        return replace(site, preferred=preferred_nodes(job))  # another preference would replace the Job
    if listed.volumes or len(site.nodes) == 1:
        return site
    if plan.cache is not None and plan.cache.host_path and facts.directory_node in site.nodes:
        return replace(site, preferred=(facts.directory_node,))
    return spread(site, plan, listed.nodes, facts.cached_models)


def choose_site(plan: ServicePlan, nodes: Sequence[Object], volumes: Sequence[Object]) -> DownloadSite | None:
    """Choose among all nodes, given the cache's volume if it has one. None leaves the Job unrestricted."""
    if any(not volume["spec"].get("nodeAffinity") for volume in volumes):
        return None
    job = _download_pod(plan)
    resources, devices = engine_resources(plan), engine_devices(plan)
    needs = engine_needs(plan)
    if not needs.amounts or job.get("nodeName"):
        return None
    admitted = [node for node in nodes if can_run(job, node, volumes)]
    suited = [node for node in admitted if is_large_enough(node, needs)]
    # Autopilot lets no Pod on a GPU node that asks for no GPU.
    if not suited or any(is_autopilot_node(key_of(node).name) for node in suited):
        return DownloadSite(reserve=resources)
    if not devices and len(suited) == len(admitted):
        return None
    if all(labels_of(node).keys() >= {_NODE_POOL, INSTANCE_TYPE} for node in suited):
        return DownloadSite(instance_types=tuple(sorted({labels_of(node)[INSTANCE_TYPE] for node in suited})))
    return DownloadSite(nodes=tuple(sorted(key_of(node).name for node in suited)[:MAX_NODES]))


def spread(
    site: DownloadSite | None, plan: ServicePlan, nodes: Sequence[Object], cached_models: Mapping[str, int]
) -> DownloadSite | None:
    """Let a site prefer its nodes with the fewest cached models for each GPU.

    Nodes of pools that scale are left out, because packing frees them. An owner's preferred affinity
    replaces this one when the Pod templates are merged.
    """
    device = next(iter(engine_devices(plan)), None)
    if site is None or device is None:
        return site
    pod = _download_pod(plan)
    gpus = {
        key_of(node).name: _count_gpus(node, device)
        for node in nodes
        if key_of(node).name in site.nodes and not _is_rented(node) and not is_discouraged(pod, node)
    }
    if len(gpus) < 2:
        return site
    ranked = sorted(gpus, key=lambda name: (cached_models.get(name, 0) / gpus[name], -gpus[name], name))
    return replace(site, preferred=tuple(ranked[: len(PREFERENCE_WEIGHTS)]))


def _is_rented(node: Object) -> bool:
    return any(label in labels_of(node) for label in (_NODE_POOL, *GROUP_LABELS))


def _count_gpus(node: Object, device: str) -> int:
    """Count a node's devices. A plugin that shares them advertises each one many times."""
    cards = cards_of(node, device)
    return len(cards.registered) or max(1, cards.offered // max(1, cards.shares))


def _download_pod(plan: ServicePlan) -> Object:
    """Render the placement of a download, with the owner's Pod templates."""
    pod = pod_at_cache(plan) | {"containers": [{"name": names.CONTAINER_PREWARM}]}
    download = {"metadata": {}, "spec": {"template": job_template(plan, pod)}}
    spec: Object = template_of(with_pod_templates(download, plan.pod_templates))["spec"]
    return spec
