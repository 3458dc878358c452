"""The claim of a copy of the cache, and the Job that fills it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.messages.adapters import ENV_ORDER, AdapterOrder, WantedAdapter

from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.pods import template_of
from noctaya_operator.plan.adapter_record import Version
from noctaya_operator.plan.adapters import AdapterPlan
from noctaya_operator.plan.copy_record import RECORD, Fill
from noctaya_operator.plan.hashes import short_hash
from noctaya_operator.plan.prewarm import DownloadSite, Prewarm
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.adapters import adapter_agent, download_env, location_of, source_mounts
from noctaya_operator.render.affinity import with_affinity
from noctaya_operator.render.backend import render_claim
from noctaya_operator.render.common_metadata import with_common_metadata
from noctaya_operator.render.metadata import backend_selector, manifest
from noctaya_operator.render.order import Rendered, WriteMode, customized_job
from noctaya_operator.render.pod_parts import CACHE_VOLUME, env_list, volume_mount
from noctaya_operator.render.prewarm import FAILURE_POLICY, render_prewarm_job

HOSTNAME: Final = "kubernetes.io/hostname"
ZONE: Final = "topology.kubernetes.io/zone"
_RETRY_LIMIT: Final = "1m"
"""Requests may wait, so a source that is down has to show soon."""


@dataclass(frozen=True, kw_only=True)
class Content:
    """What a complete copy has."""

    plan: ServicePlan
    prewarm: Prewarm
    """With the exact commit."""
    download_args: tuple[str, ...]
    adapters: Sequence[Version]

    @cached_property
    def id(self) -> str:
        """A short hash."""
        directory = self.plan.adapters.directory if self.plan.adapters else ""
        folders = sorted(f"{directory}/{version.folder}" for version in self.adapters)
        return short_hash([self.prewarm.target, self.prewarm.revision, self.download_args, folders])


def render_copy_claim(plan: ServicePlan, number: int) -> Rendered:
    """Render a claim like the mounted one."""
    plan = plan.at_copy(number)
    assert plan.cache is not None
    return Rendered(
        ref=plan.names.cache_claim,
        object=with_common_metadata(render_claim(plan, plan.cache), plan.service.spec.common_metadata),
        mode=WriteMode.CREATE_ONCE,
        step=StepReason.APPLY_CACHE_PVC,
        controlled=not plan.service.spec.cache.retain,
    )


def render_copy_job(content: Content, fill: Fill, reserve: Object | None) -> Object:
    """Render the Job that brings exactly this content, and removes older weights and adapters."""
    plan = replace(
        content.plan.at_copy(fill.number),
        prewarm=content.prewarm,
        serving=replace(content.plan.serving, download_args=content.download_args),
        download_site=DownloadSite(reserve=reserve),
    )
    spec = render_prewarm_job(plan, content.prewarm)["spec"]
    spec["podFailurePolicy"] = FAILURE_POLICY
    if not content.prewarm.staged:  # a pull needs its attempts, to try both routes to the registry
        spec["backoffLimit"] = 1
    pod = spec["template"]["spec"]
    pod["restartPolicy"] = "Never"  # a failed Pod stays, with its cause
    settings = {names.ENV_PREWARM_SPARE: "true", names.ENV_PREWARM_RETRY_LIMIT: _RETRY_LIMIT}
    pod["containers"][0]["env"] += env_list(settings)
    if plan.adapters is not None and content.adapters:
        pod |= _with_adapters(pod, plan, plan.adapters, content.adapters)
    job = manifest(
        plan.names.copy_job, labels=backend_selector(plan), annotations={RECORD: fill.id}, spec=spec
    )
    job = customized_job(job, plan)
    template = template_of(job)
    template["spec"] = _placed(template["spec"], fill)
    return job


def _with_adapters(
    pod: Object, plan: ServicePlan, adapters: AdapterPlan, versions: Sequence[Version]
) -> Object:
    order = AdapterOrder(
        engine=adapters.base.family,
        base_name=adapters.base.model_name,
        adapters=tuple(
            WantedAdapter(name=each.name, source=location_of(each.source, each.commit), digest=each.digest)
            for each in versions
        ),
        keep_only=tuple(each.folder for each in versions),
    )
    mounts = list(source_mounts(each.source for each in versions))
    step = adapter_agent(plan, ["--root", adapters.directory, "--strict"], mounts)
    step["name"] = names.CONTAINER_ADAPTERS
    step["env"] = [*env_list({ENV_ORDER: order.packed()}), *download_env(plan)]
    step["volumeMounts"].append(volume_mount(CACHE_VOLUME, names.CACHE_MOUNT, read_only=False))
    return pod | {
        "initContainers": [*pod.get("initContainers", ()), step],
        "volumes": [*pod["volumes"], *(volume for volume, _ in mounts)],
    }


def _placed(pod: Object, fill: Fill) -> Object:
    """Narrow the Pod's nodes by labels. No autoscaler adds a node for a Pod that names hosts."""
    if fill.hosts:
        rule = {"key": HOSTNAME, "operator": "In", "values": list(fill.hosts)}
    elif fill.avoided_zones:
        rule = {"key": ZONE, "operator": "NotIn", "values": list(fill.avoided_zones)}
    else:
        return pod
    terms = {"nodeSelectorTerms": [{"matchExpressions": [rule]}]}
    return with_affinity(pod, {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}})
