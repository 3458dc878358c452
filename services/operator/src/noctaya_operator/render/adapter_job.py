"""The Job that fetches and checks a batch of adapters, or deletes those that are out of use."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from noctaya_api import names
from noctaya_api.messages.adapters import ENV_ORDER, AdapterOrder, Location, WantedAdapter
from noctaya_api.model_source import Scheme
from noctaya_api.v1alpha1.llmservice_delivery import InlineSource
from noctaya_api.v1alpha1.pod_security import VOLUME_GROUP
from noctaya_core.engine._model_files import model_file

from noctaya_operator.kube.objects import Object, labels_of
from noctaya_operator.plan.adapter_record import Base, Batch
from noctaya_operator.plan.adapters import directory_of
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render import security
from noctaya_operator.render.adapters import (
    adapter_agent,
    download_env,
    location_of,
    own_volume,
    source_mounts,
    with_one_volume_per_claim,
)
from noctaya_operator.render.affinity import on_ordinary_nodes
from noctaya_operator.render.backend import beside_the_weights
from noctaya_operator.render.metadata import backend_selector, manifest, workload_labels
from noctaya_operator.render.order import customized_job
from noctaya_operator.render.pod_parts import CACHE_VOLUME, cache_volume, env_list, volume_mount, without_mesh
from noctaya_operator.render.prewarm import job_template, pod_at_cache, with_reserve

_PLACEMENT: Final = (
    "nodeName",
    "nodeSelector",
    "affinity",
    "tolerations",
    "priorityClassName",
    "imagePullSecrets",
)
_TIME_TO_DELETE: Final = 600
"""Seconds, with the wait for a node."""
_KEEP_FINISHED: Final = 3600
"""Seconds. The operator deletes the Job at once, unless the service is refused meanwhile."""


def render_adapter_job(plan: ServicePlan, base: Base, batch: Batch) -> Object:
    """Render the Job. Where replicas fetch their own copies, it only checks."""
    sources: list[InlineSource] = [task.source for task in batch.tasks]
    location = None
    if any(task.request for task in batch.tasks):
        location, of_base = _base_location(plan, base)
        sources += of_base
    if not base.cache:
        plan = replace(plan, cache=None, download_site=None, node="")
    root = own_volume()
    if plan.cache is not None:
        root = cache_volume(plan.cache), volume_mount(CACHE_VOLUME, names.CACHE_MOUNT, read_only=False)
    mounts = [root, *source_mounts(sources)]
    container = adapter_agent(plan, ["--root", directory_of(plan.names.service, batch.base, base)], mounts)
    container["env"] = [*env_list({ENV_ORDER: _order(base, batch, location).packed()}), *download_env(plan)]

    pod = pod_at_cache(plan) | {"restartPolicy": "Never"}
    pod |= {"containers": [container], "volumes": [volume for volume, _ in mounts]}
    claims = {source.parsed().claim for source in sources} - {""}
    of_replicas = claims & {plan.source.claim} if base.cache else claims
    if of_replicas:  # perhaps only one node can mount them
        pod["affinity"] = beside_the_weights(plan) | pod.get("affinity", {})
    elif plan.cache is None:
        # A check is no reason to rent an accelerator.
        pod = on_ordinary_nodes(pod)
    template = job_template(plan, with_reserve(with_one_volume_per_claim(pod), plan))
    return customized_job(_job(plan, batch, template, plan.download_seconds), plan, node=plan.node)


def render_deletion_job(plan: FrontendPlan, engine: Object, base: Base, batch: Batch) -> Object:
    """Render a refused service's Job, which deletes folders in the cache of the `engine`'s Pod template."""
    running = engine["spec"]
    (volume,) = (each for each in running["volumes"] if each["name"] == CACHE_VOLUME)
    if claim := volume.get("persistentVolumeClaim"):
        volume = volume | {"persistentVolumeClaim": {"claimName": claim["claimName"]}}
        group = running.get("securityContext", {}).get("fsGroup", VOLUME_GROUP)
        user = security.writing_pod(None) | {"fsGroup": group}
    else:
        user = security.ROOT_POD
    mount = volume_mount(CACHE_VOLUME, names.CACHE_MOUNT, read_only=False)
    container = adapter_agent(
        plan, ["--root", directory_of(plan.names.service, batch.base, base)], [(volume, mount)]
    )
    container["env"] = env_list({ENV_ORDER: _order(base, batch, None).packed()})
    pod = {
        **{name: running[name] for name in _PLACEMENT if name in running},
        **security.NOTHING_INJECTED,
        "restartPolicy": "Never",
        "securityContext": user,
        "containers": [container],
        "volumes": [volume],
    }
    labels = workload_labels(plan.names.prewarm_job, names.LABEL_LLMSERVICE, plan.names.service)
    if copy := labels_of(engine).get(names.LABEL_CACHE_COPY):
        labels = labels | {names.LABEL_CACHE_COPY: copy}
    template = {"metadata": without_mesh(labels, {}), "spec": pod}
    return customized_job(_job(plan, batch, template, _TIME_TO_DELETE), plan)


def _job(plan: FrontendPlan, batch: Batch, template: Object, seconds: int) -> Object:
    return manifest(
        plan.names.adapter_job,
        labels=backend_selector(plan),
        annotations={names.ANNOTATION_ADAPTERS: batch.id},
        spec={
            "backoffLimit": 0,
            "activeDeadlineSeconds": seconds,
            "ttlSecondsAfterFinished": _KEEP_FINISHED,
            "template": template,
        },
    )


def _order(base: Base, batch: Batch, location: Location | None) -> AdapterOrder:
    if not batch.tasks:
        return AdapterOrder(keep_only=tuple(version.folder for version in base.versions))
    wanted = tuple(
        WantedAdapter(
            name=task.name,
            source=location_of(task.source, task.commit),
            version=task.request,
            digest=task.digest,
        )
        for task in batch.tasks
    )
    return AdapterOrder(engine=base.family, base_name=base.model_name, base=location, adapters=wanted)


def _base_location(plan: ServicePlan, base: Base) -> tuple[Location, list[InlineSource]]:
    """Say where the agent reads the base's headers, and which source it needs for that."""
    prewarm = plan.prewarm
    if base.cache and prewarm is not None and prewarm.engine_reads:
        # The order is compressed, so the kubelet doesn't undo the escape.
        return Location(uri=model_file(plan.source, prewarm.target).replace("$$", "$")), []
    source = plan.service.spec.model.source
    assert source is not None
    pinned = source.model_copy(update={"uri": plan.source.canonical_uri})
    commit = prewarm.revision if prewarm and plan.source.scheme is Scheme.HF else ""
    return location_of(pinned, commit), [source]
