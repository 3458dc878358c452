"""The Job that brings the weights into the cache, once.

With PerReplica it only finds the revision that the replicas will download, and may run on any node.
"""

from __future__ import annotations

from copy import deepcopy
from typing import Final

from noctaya_api import names
from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_operator.kube.objects import Object
from noctaya_operator.plan.accelerators import device_tolerations
from noctaya_operator.plan.hashes import data_hash, spec_hash
from noctaya_operator.plan.prewarm import DownloadSite, Prewarm
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render import security
from noctaya_operator.render.affinity import on_labels, on_ordinary_nodes, with_affinity
from noctaya_operator.render.agent_containers import (
    SCRATCH,
    agent,
    login_containers,
    pull_containers,
    resolver,
    secret_volumes,
    staging_volume,
)
from noctaya_operator.render.backend import beside_the_weights, on_node, placement, queue_annotations
from noctaya_operator.render.metadata import backend_selector, manifest, workload_labels
from noctaya_operator.render.pod_parts import agent_container, cache_volume, env_list, non_empty, without_mesh

BACKOFF_LIMIT: Final = 4
DEADLINE_MARGIN: Final = 600
"""Seconds by which Kubernetes ends the Job later than the agent, which can report the cause."""
CHECK_DEADLINE: Final = 600
"""Seconds for the check of a source, with the wait for a node."""
CHECK_AGAIN: Final = 3600
"""Seconds after which Kubernetes deletes a finished check, so that the operator starts another."""
ACCELERATOR_LABELS: Final = {
    Vendor.NVIDIA: (
        "nvidia.com/gpu.present",
        "cloud.google.com/gke-accelerator",
        "karpenter.k8s.aws/instance-gpu-name",
        "kubernetes.azure.com/accelerator",
    ),
    Vendor.AMD: ("feature.node.kubernetes.io/amd-gpu",),
    Vendor.INTEL: ("intel.feature.node.kubernetes.io/gpu",),
    Vendor.ASCEND: ("accelerator",),
}
"""Labels that vendors' operators and clouds give to nodes with accelerators."""
INSTANCE_TYPE: Final = "node.kubernetes.io/instance-type"
PREFERENCE_WEIGHTS: Final = (100, 10, 1)
"""For a download's preferred nodes. The scheduler scales them so that the best node that fits gets 200
points. That node leads by 180, which is more than free CPUs and memory can give another."""
REFUSED_CODE: Final = 14
"""The agent's exit code for content that it never writes."""
FAILURE_POLICY: Final[Object] = {
    "rules": [
        {"action": "FailJob", "onExitCodes": {"operator": "In", "values": [REFUSED_CODE]}},
        {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]},
    ]
}
"""The same bytes would be refused again, and an eviction is no failed attempt. Kubernetes takes such a policy
only with `restartPolicy: Never`; for other Jobs see `plan.download.was_evicted`."""


def render_prewarm_job(plan: ServicePlan, prewarm: Prewarm, *, prune: bool = False) -> Object:
    """The prewarm Job, with the hash of the weights it brings.

    `prune` has it remove what else is in the cache: weights of a former model that are no longer used.
    """
    deadline = plan.download_seconds + DEADLINE_MARGIN
    pod = _resolving_pod(plan, prewarm) if prewarm.per_replica else _pod(plan, prewarm, prune=prune)
    template = job_template(plan, pod)
    site = plan.download_site
    return manifest(
        plan.names.prewarm_job,
        labels=backend_selector(plan),
        annotations={
            names.ANNOTATION_CREATE_ONCE_HASH: weights_hash(plan, prewarm),
            names.ANNOTATION_MODEL_SOURCE: plan.source.uri,
            **({names.ANNOTATION_DOWNLOAD_NODES: _recorded(site)} if site else {}),
        },
        spec={"backoffLimit": BACKOFF_LIMIT, "activeDeadlineSeconds": deadline, "template": template}
        | ({"podFailurePolicy": FAILURE_POLICY} if prewarm.staged else {}),
    )


def render_update_job(plan: ServicePlan, *, keep: str, is_there: bool, in_use: bool = False) -> Object:
    """Render a download that first removes all weights but its own and those in `keep`, if that is given.

    For weights that are there already, the agent asks no source, and nothing is pulled.
    With `in_use`, it adds files to a directory from which engines start meanwhile.
    """
    assert plan.prewarm is not None
    job = render_prewarm_job(plan, plan.prewarm)
    pod = job["spec"]["template"]["spec"]
    if keep:
        pod["containers"][0]["env"] += env_list({names.ENV_PREWARM_KEEP_ONLY: keep})
    if in_use:
        pod["containers"][0]["env"] += env_list({names.ENV_PREWARM_IN_USE: "true"})
    if is_there and not plan.replicas_download:
        pod.pop("initContainers", None)
    return job


def render_check_job(plan: ServicePlan, prewarm: Prewarm) -> Object:
    """Render the Job that fails if the download into a new claim would. It mounts no cache."""
    pod = _resolving_pod(plan, prewarm) | {"restartPolicy": "Never"}  # a failed Pod stays, with its cause
    settings = {names.ENV_PREWARM_PRUNE: "true", names.ENV_PREWARM_RETRY_LIMIT: "1m"}
    pod["containers"][0]["env"] += env_list(settings)
    # The cluster may have only the engine's nodes.
    tolerations = [*placement(plan).get("tolerations", ()), *device_tolerations(plan.runtime)]
    pod |= non_empty(tolerations=tolerations)
    checked = {"pod": pod, "generation": plan.service.metadata.generation}
    return manifest(
        plan.names.source_check_job,
        labels=backend_selector(plan),
        annotations={names.ANNOTATION_CREATE_ONCE_HASH: spec_hash(checked)},
        spec={
            "backoffLimit": 1,
            "activeDeadlineSeconds": CHECK_DEADLINE,
            "ttlSecondsAfterFinished": CHECK_AGAIN,
            "template": job_template(plan, pod),
        },
    )


def job_template(plan: ServicePlan, pod: Object) -> Object:
    """Render the Pod template of a Job that runs the agent."""
    # All Jobs that reach the source have the same labels, by which network policies select them.
    usual = plan.names.spare_job if plan.names.jobs_swapped else plan.names.prewarm_job
    labels = workload_labels(usual, names.LABEL_LLMSERVICE, plan.names.service) | plan.names.copy_labels
    # A mesh's proxy would start after the init containers that download, and keep the Job from ending.
    return {"metadata": without_mesh(labels, queue_annotations(plan)), "spec": pod}


def job_pod(plan: ServicePlan, security_context: Object, *, restarts: bool) -> Object:
    """Begin the Pod of a Job that has the runtime's placement."""
    return {
        "restartPolicy": "OnFailure" if restarts else "Never",
        **security.NOTHING_INJECTED,
        "securityContext": security_context,
        **placement(plan),
    }


def weights_hash(plan: ServicePlan, prewarm: Prewarm) -> str:
    """Identify the weights of a Job, and their place."""
    source, cache = plan.source, plan.cache
    volume = names.cache_claim_name(plan.names.service)  # it stands for each copy
    if cache is not None and (cache.host_path or cache.shared):
        volume = cache.host_path or cache.claim_name
    return data_hash(
        scheme=source.scheme,
        path=prewarm.what,
        revision=source.revision,
        target=prewarm.place,
        cache=CacheStrategy.PER_REPLICA if prewarm.per_replica else volume,
    )


def _resolving_pod(plan: ServicePlan, prewarm: Prewarm) -> Object:
    """Render a Pod for any ordinary node. If it tolerated the engine's nodes, Karpenter might rent one."""
    pod = job_pod(plan, security.restricted_pod(), restarts=not prewarm.staged)
    return on_ordinary_nodes(pod) | non_empty(
        initContainers=login_containers(plan, prewarm.secret) if prewarm.staged else [],
        containers=[resolver(plan, prewarm)],
        volumes=[{"name": SCRATCH, "emptyDir": {}}, *secret_volumes(prewarm)],
    )


def pod_at_cache(plan: ServicePlan) -> Object:
    """Render the user and the placement of a Pod that writes to the cache."""
    engine, on_host = plan.runtime.spec.pod_security, plan.cache is not None and plan.cache.host_path
    pod = job_pod(plan, security.ROOT_POD if on_host else security.writing_pod(engine), restarts=True)
    if tolerations := device_tolerations(plan.runtime):
        pod["tolerations"] = [*pod.get("tolerations", ()), *tolerations]
    if plan.cache is not None and plan.cache.one_node:
        pod = with_affinity(pod, beside_the_weights(plan, for_job=True))
    site = plan.download_site
    if site is not None and site.nodes:
        pod = with_affinity(pod, on_node(*site.nodes))
    elif site is not None and site.instance_types:
        pod = with_affinity(pod, on_labels({INSTANCE_TYPE: site.instance_types}))
    elif site is None and (preference := _near_accelerators(plan)):
        pod = with_affinity(pod, preference)
    if site is not None and site.preferred:
        pod = with_affinity(pod, _preferring(site.preferred))
    return pod


def _pod(plan: ServicePlan, prewarm: Prewarm, *, prune: bool) -> Object:
    pod = pod_at_cache(plan)
    volumes = [cache_volume(plan.cache)] if plan.cache is not None else []
    volumes.append({"name": SCRATCH, "emptyDir": {}})
    if prewarm.staged:
        pod["restartPolicy"] = "Never"
        pod["initContainers"] = pull_containers(plan, prewarm.secret)
        volumes.append(staging_volume(plan))
    volumes += secret_volumes(prewarm)
    return with_reserve(pod | {"containers": [agent(plan, prewarm, prune=prune)], "volumes": volumes}, plan)


def with_reserve(pod: Object, plan: ServicePlan) -> Object:
    """Let a Pod ask for the engine's resources, if only they lead it to a node that suits the engine."""
    site = plan.download_site
    if site is None or not site.reserve:
        return pod
    # GKE Autopilot refuses devices on an init container.
    compute, devices = _split_devices(site.reserve)
    (container,) = pod["containers"]
    resources = {field: amounts | devices.get(field, {}) for field, amounts in container["resources"].items()}
    # It ends at once. A Pod asks for as much as its largest init container does.
    reserve = agent_container(plan, names.CONTAINER_RESERVE, ["--version"], compute)
    return pod | {
        "initContainers": [reserve, *pod.get("initContainers", ())],
        "containers": [container | {"resources": resources}],
    }


def _split_devices(resources: Object) -> tuple[Object, Object]:
    """Divide requests and limits into CPUs and memory, and devices, whose names have a domain."""
    compute, devices = Object(), Object()
    for field, amounts in resources.items():
        for name, amount in amounts.items():
            (devices if "/" in name else compute).setdefault(field, {})[name] = amount
    return compute, devices


def as_first_reserved(job: Object, resources: Object) -> Object:
    """Give a rendered Job the shape of release 0.7, whose init container also asked for the devices."""
    former = deepcopy(job)
    pod = former["spec"]["template"]["spec"]
    pod["initContainers"][0]["resources"] = resources
    pod["containers"][0]["resources"], _ = _split_devices(pod["containers"][0]["resources"])
    return former


def _recorded(site: DownloadSite) -> str:
    return f"{INSTANCE_TYPE}={','.join(site.instance_types)}" if site.instance_types else " ".join(site.nodes)


def _preferring(nodes: tuple[str, ...]) -> Object:
    terms = []
    for node, weight in zip(nodes, PREFERENCE_WEIGHTS, strict=False):
        field = {"key": "metadata.name", "operator": "In", "values": [node]}
        terms.append({"weight": weight, "preference": {"matchFields": [field]}})
    return {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}}


def _near_accelerators(plan: ServicePlan) -> Object:
    """A preference for nodes with accelerators, where neither the runtime nor a site selects nodes.

    The Job binds the cache to its node or zone, and the engine can only start if an accelerator is there.
    """
    labels = ACCELERATOR_LABELS.get(plan.runtime.spec.vendor)
    local = plan.cache is not None and (plan.cache.one_node or plan.cache.host_path)
    if not local or not labels or plan.runtime.spec.accelerator.node_labels:
        return {}
    terms = [
        {"weight": 100, "preference": {"matchExpressions": [{"key": label, "operator": "Exists"}]}}
        for label in labels
    ]
    return {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}}
