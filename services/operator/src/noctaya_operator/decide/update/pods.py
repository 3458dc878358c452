"""Tells the Pods of one revision from those of another, and removes those of an abandoned one.

An annotation of the Pod template, the stamp, names the revision. It changes only when the template changes
anyway, so setting or removing the policy restarts no engine.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from copy import deepcopy
from dataclasses import replace

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.v1alpha1.llmservice_update import UpdateState

from noctaya_operator.decide.adoption import restore_long_wait
from noctaya_operator.decide.common_metadata import backend_to_apply
from noctaya_operator.decide.drift import pod_hash, stored_pod_hash
from noctaya_operator.decide.writes import SHORTEST_GRACE, Verb, Write
from noctaya_operator.judge.engine_failure import engine_started
from noctaya_operator.judge.start import live_stamp
from noctaya_operator.kube.objects import Object, annotations_of, deleting, key_of, metadata_of
from noctaya_operator.kube.pods import is_ready, template_of
from noctaya_operator.kube.resources import PODS
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.plan.revision import stamp_of
from noctaya_operator.render import Rendered
from noctaya_operator.snapshot import Snapshot, engines


def stamped(objects: Sequence[Rendered], snapshot: Snapshot) -> tuple[Sequence[Rendered], str]:
    """Stamp the backend among a pass's objects, and return the stamp too."""
    backend = next(each for each in objects if each.ref == snapshot.plan.names.backend)
    stamp = _choose_stamp(backend, snapshot)
    chosen = _with_stamp(_as_it_runs(backend, snapshot, stamp), stamp)
    return [chosen if each is backend else each for each in objects], stamp


def abandoned_pods(snapshot: Snapshot) -> list[Object]:
    """Select the Pods that never served, and whose revision was rolled back or edited away."""
    update = snapshot.update
    if update is None or update.good is None:
        return []
    in_use = {update.good.stamp}
    if not update.runs_good:
        in_use |= {update.status.revision, live_stamp(snapshot)}
    others = (pod for pod in engines(snapshot.pods) if stamp_of(pod) not in in_use)
    # A Pod that has failed the probe is ready, but got no client's request.
    is_rolled_back = update.status.state is UpdateState.ROLLED_BACK
    failed = {update.status.revision, live_stamp(snapshot)} if is_rolled_back else set()
    return [pod for pod in others if stamp_of(pod) in failed or not (engine_started(pod) or is_ready(pod))]


def quick_removals(snapshot: Snapshot, writes: Sequence[Write]) -> Iterator[Write]:
    """Yield the deletions that free the accelerators of abandoned Pods, which have no requests to drain.

    They go before the write of the Deployment, because a kubelet may not shorten a drain that has begun.
    """
    is_replaced = any(write.ref == snapshot.plan.names.backend for write in writes)
    for pod in snapshot.abandoned:
        drains = (metadata_of(pod).get("deletionGracePeriodSeconds") or 0) > SHORTEST_GRACE
        if drains or (is_replaced and not deleting(pod)):
            ref = ObjectRef(PODS, key_of(pod))
            yield Write(Verb.DELETE_NOW, ref, StepReason.DELETE_FAILING_POD, pod, optional=True)


def _choose_stamp(backend: Rendered, snapshot: Snapshot) -> str:
    update = snapshot.update
    if update is not None and update.good is not None and update.runs_good:
        return update.good.stamp
    new = update.status.revision if update else ""
    present = live_stamp(snapshot)
    live = snapshot.objects.get(backend.ref)
    if live is None or new == present:
        return new
    unchanged = backend_to_apply(_with_stamp(backend, present), live, snapshot.plan)
    return present if pod_hash(unchanged) == stored_pod_hash(live) else new


def _as_it_runs(backend: Rendered, snapshot: Snapshot, stamp: str) -> Rendered:
    """Go back to the very template of a replica that has run since before an upgrade, so that it stays."""
    good = snapshot.update.good if snapshot.update else None
    if good is None or stamp != good.stamp:
        return backend
    if stamp == live_stamp(snapshot) or not snapshot.stamped_pods(stamp):
        return backend
    deployment = deepcopy(backend.object)
    for container in template_of(deployment)["spec"].get("initContainers", ()):
        container["image"] = good.agent_images.get(container["name"], container["image"])
    if good.waits_long:
        restore_long_wait(template_of(deployment)["spec"])
    return replace(backend, object=deployment)


def _with_stamp(backend: Rendered, stamp: str) -> Rendered:
    def annotated(deployment: Object) -> Object:
        template = template_of(deployment)
        annotations = {**annotations_of(template), names.ANNOTATION_REVISION: stamp}
        template = template | {"metadata": template["metadata"] | {"annotations": annotations}}
        return deployment | {"spec": deployment["spec"] | {"template": template}}

    if not stamp:
        return backend
    return replace(backend, object=annotated(backend.object), bare=backend.bare and annotated(backend.bare))
