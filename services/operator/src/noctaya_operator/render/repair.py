"""The Job that checks a cache after a failed start."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from noctaya_api import names
from noctaya_api.v1alpha1.llmservice_repair import RepairStatus
from noctaya_core.engine._environment import compile_directory

from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.pods import template_of
from noctaya_operator.plan.accelerators import device_tolerations
from noctaya_operator.plan.cache import Cache
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render import security
from noctaya_operator.render.backend import render_backend
from noctaya_operator.render.metadata import backend_selector, manifest
from noctaya_operator.render.order import customized_job
from noctaya_operator.render.pod_parts import (
    CACHE_VOLUME,
    agent_container,
    cache_volume,
    compile_cache_mount,
    non_empty,
    own_resources,
    volume_mount,
)
from noctaya_operator.render.pod_templates import with_pod_templates
from noctaya_operator.render.prewarm import job_pod, job_template

DEADLINE: Final = 3600
"""Seconds for reading all weights once."""


def render_repair_job(plan: ServicePlan, args: Sequence[str], repair: RepairStatus) -> Object:
    """Render the Job that runs the agent's `check` with these arguments."""
    assert plan.cache is not None
    container = agent_container(plan, names.CONTAINER_PREWARM, ["check", *args], own_resources("transfer"))
    container["volumeMounts"] = [volume_mount(CACHE_VOLUME, names.CACHE_MOUNT, read_only=False)]
    pod = job_pod(plan, _as_the_engine(plan, repair.owner), restarts=False)
    pod |= {"containers": [container], "volumes": [cache_volume(plan.cache)]}
    pod |= non_empty(tolerations=[*pod.get("tolerations", ()), *device_tolerations(plan.runtime)])
    job = manifest(
        plan.names.repair_job,
        labels=backend_selector(plan),
        annotations={names.ANNOTATION_REPAIR: repair.since},
        spec={"backoffLimit": 0, "activeDeadlineSeconds": DEADLINE, "template": job_template(plan, pod)},
    )
    is_local = plan.cache.one_node or plan.cache.host_path
    return customized_job(job, plan, node=repair.node if is_local else None)


def kernel_directory(plan: ServicePlan, cache: Cache) -> str:
    """Name the directory of the engine's compiled code, for a Pod that mounts the whole cache."""
    mounted = compile_cache_mount(cache.tenant if cache.read_only else "")["subPath"]
    below = compile_directory(plan.runtime).removeprefix(names.COMPILE_CACHE_DIR)
    return f"{names.CACHE_MOUNT}/{mounted}{below}"


def _as_the_engine(plan: ServicePlan, owner: int | None) -> Object:
    """Make the security context of a Pod that may remove what the engine has written."""
    pod = template_of(with_pod_templates(render_backend(plan), plan.pod_templates))["spec"]
    context: Object = dict(pod.get("securityContext") or {})
    engine = context | (pod["containers"][0].get("securityContext") or {})
    if (user := engine.get("runAsUser", owner)) is not None:
        return context | {"runAsUser": user}
    # The image chooses the user. Without this policy, the kubelet lets the fsGroup write to all its files.
    context.pop("fsGroupChangePolicy", None)
    only_reads = plan.prewarm is not None and plan.prewarm.engine_reads and not plan.serving.keeps_compiled
    if only_reads or engine.get("runAsNonRoot") or plan.defaults.platform_users:
        return context | security.OUR_USER
    return context | security.ROOT_POD
