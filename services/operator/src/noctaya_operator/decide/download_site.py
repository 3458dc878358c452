"""Decides where a download may run if it ties the cache to its node or zone. See docs/decisions/0056.

The engine reaches its nodes by asking for devices and memory, which a download doesn't use. So the download
is given the names of the nodes that could run the engine. Only without such a node does it ask for the
engine's resources, because an autoscaler chooses a node for the Pod that it sees.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from noctaya_api import names
from noctaya_core.cluster.autopilot import is_autopilot_node

from noctaya_operator.facts.engine_nodes import (
    engine_devices,
    engine_needs,
    engine_resources,
    is_large_enough,
    needs_site,
    site_of,
)
from noctaya_operator.facts.facts import Facts, NodeList
from noctaya_operator.kube.objects import Object, key_of, labels_of
from noctaya_operator.kube.pods import template_of
from noctaya_operator.plan.prewarm import DownloadSite
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.pod_templates import with_pod_templates
from noctaya_operator.render.prewarm import INSTANCE_TYPE, job_template, pod_at_cache
from noctaya_operator.room.placement import can_run

MAX_NODES: Final = 100
"""Nodes that a Job names. Each one is a term of its affinity."""
_NODE_POOL: Final = "karpenter.sh/nodepool"


def download_site(facts: Facts, plan: ServicePlan, listed: NodeList | None) -> DownloadSite | None:
    """Decide where a plan's next Job may run. Without a list of nodes, an existing one stays where it is."""
    if listed is not None and listed.nodes:
        return choose_site(plan, listed.nodes, listed.volumes)
    if job := facts.job_of(plan):
        return site_of(plan, job) if needs_site(plan) else None
    # The engine's resources lead to a right node without a list. Without the right to list, they would
    # take an accelerator for every download.
    return choose_site(plan, (), ()) if listed is not None and listed.has_failed else None


def choose_site(plan: ServicePlan, nodes: Sequence[Object], volumes: Sequence[Object]) -> DownloadSite | None:
    """Choose among all nodes, given the cache's volume if it has one. None leaves the Job unrestricted."""
    if any(not volume["spec"].get("nodeAffinity") for volume in volumes):
        return None
    pod = pod_at_cache(plan) | {"containers": [{"name": names.CONTAINER_PREWARM}]}
    download = {"metadata": {}, "spec": {"template": job_template(plan, pod)}}
    job = template_of(with_pod_templates(download, plan.pod_templates))["spec"]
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
