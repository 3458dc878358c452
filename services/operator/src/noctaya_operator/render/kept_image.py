"""The DaemonSet that keeps a runtime's image on its nodes, and the Job that pulls it ahead of a Pod.

The kubelet deletes no image that a container uses. That container has to run: exited ones are collected too.
The pull has a Pod of its own, because a Pod can't finish while one of its images is missing.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Final

from noctaya_api import names
from noctaya_core.pod_template.merge import container_of, merge_templates

from noctaya_operator.defaults import Defaults
from noctaya_operator.kube.objects import Key, Object
from noctaya_operator.kube.resources import DAEMON_SETS
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.plan.accelerators import device_tolerations
from noctaya_operator.plan.hashes import data_hash
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render import security
from noctaya_operator.render.backend import placement
from noctaya_operator.render.common_metadata import with_common_metadata
from noctaya_operator.render.image_holder import install_and_run
from noctaya_operator.render.metadata import backend_selector, manifest, workload_labels
from noctaya_operator.render.pod_parts import (
    non_empty,
    own_resources,
    secret_volume,
    volume_mount,
    without_mesh,
)
from noctaya_operator.render.pod_templates import within_limits
from noctaya_operator.render.prewarm import ACCELERATOR_LABELS

_NAME: Final = "noctaya-image"
_VOLUME: Final = "pause"
IMAGE_CONTAINER: Final = "pause"
_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
_INHERITED: Final = ("nodeSelector", "nodeName", "tolerations", "imagePullSecrets")
_ON_EVERY_NODE: Final = ("kubernetes.io/os", "kubernetes.io/arch", "topology.kubernetes.io/")
PULL_DEADLINE: Final = 900
"""Seconds after which the Job gives up, so that an image that can't be pulled doesn't keep a rented node."""
_CONTAINER: Final[Object] = {
    # The limit leaves room for the container runtime's own start.
    "resources": own_resources("holder"),
    "securityContext": security.RESTRICTED_CONTAINER,
}


def daemon_set_ref(runtime: str, defaults: Defaults) -> ObjectRef:
    """Where the DaemonSet of a runtime is."""
    return ObjectRef(resource=DAEMON_SETS, key=Key(defaults.namespace, f"{_NAME}-{runtime}"))


def render_daemon_set(plan: ServicePlan) -> Object:
    """The DaemonSet, from the plan of a service that adds nothing to its runtime."""
    # Without managed-by, the Pods stay out of the operator's caches.
    labels = {names.LABEL_NAME: _NAME, names.LABEL_RUNTIME: plan.runtime.name}
    pod = _pod(plan, ACCELERATOR_LABELS.get(plan.runtime.spec.vendor, ()))
    spec = {
        "selector": {"matchLabels": labels},
        "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": "25%"}},
        "template": {"metadata": without_mesh(labels, {}), "spec": pod},
    }
    ref = daemon_set_ref(plan.runtime.name, plan.defaults)
    rendered = manifest(ref, labels={**labels, names.LABEL_MANAGED_BY: names.MANAGED_BY}, spec=spec)
    return security.with_platform_users(rendered) if plan.defaults.platform_users else rendered


def render_pull_job(plan: ServicePlan, node: str) -> Object:
    """Render the Job that ends once the engine's image is on a node. It gets no weights and no token."""
    ref = plan.names.image_pull_job
    pod = _pod(plan, exits=True) | {"nodeName": node, "restartPolicy": "Never"}
    # The account may bring the pull Secret.
    pod |= non_empty(serviceAccountName=_engine(plan)["spec"].get("serviceAccountName"))
    template = {"metadata": without_mesh({names.LABEL_NAME: ref.key.name}, {}), "spec": pod}
    spec = {"backoffLimit": 0, "activeDeadlineSeconds": PULL_DEADLINE, "template": template}
    rendered = manifest(ref, labels=backend_selector(plan), spec=spec)
    rendered = within_limits(rendered, plan.pod_templates.bounds)
    rendered = with_common_metadata(rendered, plan.service.spec.common_metadata)
    return security.with_platform_users(rendered) if plan.defaults.platform_users else rendered


def render_pull_ahead(plan: ServicePlan, node: str, *, secret: str, attempt: str) -> Object:
    """Render that Job for an update. The operator watches its Pod, and decides when it has taken too long.

    Only our own image gets the `secret`, and reads nothing of it. The mount shows that it exists.
    """
    job = render_pull_job(plan, node)
    del job["spec"]["activeDeadlineSeconds"]
    template = job["spec"]["template"]
    ref = plan.names.image_pull_job
    template["metadata"]["labels"] |= workload_labels(ref, names.LABEL_LLMSERVICE, plan.names.service)
    pod = template["spec"]
    if secret:
        pod["volumes"].append(secret_volume("source", secret))
        pod["initContainers"][0]["volumeMounts"].append(volume_mount("source", names.MODEL_SECRET_DIR))
    purpose = data_hash(pod=json.dumps(pod | {"nodeName": None}, sort_keys=True), attempt=attempt)
    job["metadata"].setdefault("annotations", {})[names.ANNOTATION_CREATE_ONCE_HASH] = purpose
    return job


def _engine(plan: ServicePlan) -> Object:
    return merge_templates({"spec": placement(plan)}, (each.template for each in plan.pod_templates.engine))


def _pod(plan: ServicePlan, accelerator_labels: tuple[str, ...] = (), *, exits: bool = False) -> Object:
    engine = _engine(plan)
    pod = non_empty(**{field: engine["spec"].get(field) for field in _INHERITED})
    pod |= non_empty(tolerations=[*pod.get("tolerations", ()), *device_tolerations(plan.runtime)])
    if terms := list(_node_terms(engine["spec"], accelerator_labels)):
        pod["affinity"] = {"nodeAffinity": {_REQUIRED: {"nodeSelectorTerms": terms}}}
    install, pause = install_and_run(plan, volume=_VOLUME, file="pause", exits=exits)
    pause |= non_empty(imagePullPolicy=container_of(engine, names.CONTAINER_SERVING).get("imagePullPolicy"))
    return {
        **pod,
        **security.NOTHING_INJECTED,
        "securityContext": security.restricted_pod(),
        "terminationGracePeriodSeconds": 1,  # as process 1 without a handler, it ignores SIGTERM
        "initContainers": [{"name": "install", **install, **_CONTAINER}],
        "containers": [{"name": IMAGE_CONTAINER, **pause, **_CONTAINER}],
        "volumes": [{"name": _VOLUME, "emptyDir": {}}],
    }


def _node_terms(engine: Object, accelerator_labels: tuple[str, ...]) -> Iterator[Object]:
    """The engine's required node affinity. Where it picks no particular nodes, one of the labels is needed
    too: the engine is kept off other nodes by its request for a device, which this Pod lacks."""
    affinity = (engine.get("affinity") or {}).get("nodeAffinity") or {}
    terms = (affinity.get(_REQUIRED) or {}).get("nodeSelectorTerms") or []
    if not accelerator_labels or engine.get("nodeName"):
        yield from terms
        return
    for term in terms or [{}]:
        expressions = term.get("matchExpressions") or []
        keys = [*(engine.get("nodeSelector") or ())] + [
            str(each.get("key"))
            for each in (*expressions, *(term.get("matchFields") or ()))
            if each.get("operator") not in ("NotIn", "DoesNotExist")
        ]
        if all(key.startswith(_ON_EVERY_NODE) for key in keys):
            for label in accelerator_labels:
                yield {**term, "matchExpressions": [*expressions, {"key": label, "operator": "Exists"}]}
        elif term:
            yield term
