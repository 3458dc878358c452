"""Which write, if any, brings one object to what was rendered for it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from noctaya_api.conditions import StepReason

from noctaya_operator.cluster.drift import drifted, pod_hash, stored_pod_hash, template_sources
from noctaya_operator.decide.create_once import adoption_patch
from noctaya_operator.facts.facts import Facts
from noctaya_operator.intent.common_metadata import backend_to_apply, metadata_changes
from noctaya_operator.intent.kueue import loses_kueue_label
from noctaya_operator.kube.objects import Object, controlled_by, deleting, key_of, owner_reference
from noctaya_operator.kube.pods import active, template_of
from noctaya_operator.kube.resources import CLAIM_TEMPLATES, JOBS, PODS
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.ownership import is_orphan_of
from noctaya_operator.plan.error import BEING_RECREATED, BeingRecreated
from noctaya_operator.plan.frontend import Obsolete
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render import Rendered, WriteMode
from noctaya_operator.render.common_metadata import has_same_record
from noctaya_operator.render.standby import has_standby_label
from noctaya_operator.watched import Watched

SHORTEST_GRACE: Final = 1
"""Seconds. With zero, a Pod would be gone for the scheduler while its process still has the device."""


class Verb(StrEnum):
    """What is asked of the API server."""

    APPLY = "apply"
    CREATE = "create"
    CREATE_AT_ZERO = "create at zero"
    """See `WriteMode.CREATE_AT_ZERO`."""
    UPDATE = "update"
    PATCH = "patch"
    DELETE = "delete"
    DELETE_NOW = "delete now"
    """Delete a Pod with `SHORTEST_GRACE`."""
    REPLACE = "replace"
    """Delete in the foreground; a later pass creates the object again, when its Pods are gone."""


@dataclass(frozen=True)
class Write:
    """One change of the cluster."""

    verb: Verb
    ref: ObjectRef
    step: StepReason
    """The reason that the status gives when it fails."""
    body: Object
    """The object, or the merge patch."""
    live: Object | None = None
    """The object that an apply changes."""
    optional: bool = False
    """Whether the pass goes on as if it had succeeded when it fails."""


def new_jobs(writes: Sequence[Write]) -> list[Object]:
    """Select the Jobs that these writes create."""
    return [write.body for write in writes if write.verb is Verb.CREATE and write.ref.resource == JOBS]


def apply_if_drifted(
    rendered: Rendered,
    owner: Object,
    live: Object | None,
    plan: ServicePlan | None = None,
    *,
    references: Sequence[Object] = (),
) -> Iterator[Write]:
    """The write for an object that follows its plan. Raises PlanError while the object is terminating.

    `plan` is None for an LLMGateway. `references` replace the controller reference to `owner`.
    """
    ref, desired = rendered.ref, owned(rendered.object, owner, references)
    backend = rendered.mode is WriteMode.CREATE_AT_ZERO
    if live is None:
        yield Write(Verb.CREATE_AT_ZERO if backend else Verb.APPLY, ref, rendered.step, desired)
        return
    if deleting(live):
        raise BeingRecreated(rendered.step, f"{ref} {BEING_RECREATED}")
    if backend and loses_kueue_label(desired, live):
        yield Write(Verb.DELETE, ref, rendered.step, live)
        return
    if backend and plan is not None:
        desired = owned(backend_to_apply(rendered, live, plan), owner, references)
    if drifted(desired, live):
        # A policy that requires a label in templates refuses every update that keeps the former template.
        is_postponed = backend and not has_same_record(template_of(desired), desired)
        yield Write(Verb.APPLY, ref, rendered.step, desired, live, optional=is_postponed)


def create_or_adopt(rendered: Rendered, facts: Facts, plan: ServicePlan) -> Iterator[Write]:
    """The write for an object that is created once. Raises PlanError when the existing one doesn't fit."""
    owner, live = facts.service, facts.objects.get(rendered.ref)
    if live is None:
        desired = owned(rendered.object, owner) if rendered.controlled else rendered.object
        yield Write(Verb.CREATE, rendered.ref, rendered.step, desired)
    elif rendered.ref.resource in {JOBS, CLAIM_TEMPLATES} and is_orphan_of(live, owner):
        # Neither holds data, and a restored Job may name the nodes or paths of another cluster or namespace.
        yield Write(Verb.DELETE, rendered.ref, rendered.step, live)
    elif patch := adoption_patch(plan, rendered, live=live, owner=owner, growing=facts.growing_classes):
        yield Write(Verb.PATCH, rendered.ref, rendered.step, patch)
    elif rendered.ref.resource == CLAIM_TEMPLATES and not has_same_record(rendered.object, live):
        # A template is immutable, and the claims that were made from it don't need it.
        yield Write(Verb.DELETE, rendered.ref, rendered.step, live)
        yield Write(Verb.CREATE, rendered.ref, rendered.step, owned(rendered.object, owner))


def relabel_pods(objects: Iterable[Rendered], facts: Facts) -> Iterator[Write]:
    """Yield the patches that give running engines and downloads the labels of `spec.commonMetadata`."""
    own = facts.plan.names
    pods = {own.backend: facts.backend_pods, own.prewarm_job: facts.job_pods}
    for rendered in objects:
        for pod in filter(active, pods.get(rendered.ref, ())):
            # The cache lacks a Pod's annotations, so a patch of those could overwrite a webhook's.
            if changes := metadata_changes(template_of(rendered.object), pod, "labels"):
                ref = ObjectRef(resource=PODS, key=key_of(pod))
                yield Write(Verb.PATCH, ref, rendered.step, {"metadata": changes}, optional=True)


def delete_if_ours(
    obsolete: Iterable[Obsolete], owner: Object, objects: Mapping[ObjectRef, Object | None]
) -> Iterator[Write]:
    """Deletions of the obsolete objects that exist and that the owner controls."""
    for unused in dict.fromkeys(obsolete):
        live = objects.get(unused.ref)
        if live is not None and not deleting(live) and controlled_by(live, owner):
            yield Write(Verb.DELETE, unused.ref, unused.step, live)


def leave_dns(watched: Watched) -> list[Write]:
    """Delete the Service for clients in a deleted namespace, which tells the gateways to stop waiting.

    Kubernetes deletes a namespace's Services only after its last Pod, so the two would wait for each other.
    """
    public = Obsolete(ref=watched.names.public_service, step=StepReason.APPLY_GATEWAY_SERVICE)
    return list(delete_if_ours([public], watched.service, watched.objects))


def owned(obj: Object, owner: Object, references: Sequence[Object] = ()) -> Object:
    """The object with these owner references, by default a controller reference to `owner`."""
    owners = list(references) or [owner_reference(owner)]
    return {**obj, "metadata": {**obj["metadata"], "ownerReferences": owners}}


def needs_dry_run(rendered: Rendered, live: Object | None, plan: ServicePlan | None = None) -> bool:
    """Whether an object is a new claim template, brings a new Pod template, or turns standby on."""
    if rendered.ref.resource == CLAIM_TEMPLATES:
        return live is None
    if (
        rendered.mode is WriteMode.CREATE_AT_ZERO
        and live is not None
        and has_standby_label(rendered.object)
        and not has_standby_label(live)
    ):
        # Gateways change first, and would hold requests for a Pod that admission refuses.
        return True
    if not template_sources(rendered.object):
        return False
    if live is None or rendered.mode is WriteMode.CREATE_ONCE:
        return live is None
    desired = rendered.object
    if rendered.mode is WriteMode.CREATE_AT_ZERO and plan is not None:
        desired = backend_to_apply(rendered, live, plan)
    return pod_hash(desired) != stored_pod_hash(live)
