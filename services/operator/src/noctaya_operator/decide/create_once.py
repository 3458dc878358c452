"""Objects that are created once, when one is already there: keep, adopt, or refuse.

A Job can't be changed in place, and of a claim only the size, where its StorageClass lets it grow. So a
changed spec is an error that asks for a deliberate replacement (`decide.weights`). A missing or foreign hash
is no reason to refuse: the object itself is looked at and adopted if it is what would be made now.
"""

from __future__ import annotations

import re

from noctaya_api import names
from noctaya_api.quantity import parse_quantity

from noctaya_operator.intent.common_metadata import metadata_changes
from noctaya_operator.kube.objects import Object, annotations_of, deleting
from noctaya_operator.kube.resources import JOBS, PVCS, SECRETS
from noctaya_operator.ownership import check_ownership, control_patch, merge_patch
from noctaya_operator.plan.cache import claim_conflicts, size_of
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.plan.error import BEING_RECREATED, BeingRecreated, PlanError
from noctaya_operator.plan.hashes import DATA_PREFIX
from noctaya_operator.plan.prewarm import Way, mentions
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.demand_auth import check_demand_secret
from noctaya_operator.render.order import Rendered

_HASH = names.ANNOTATION_CREATE_ONCE_HASH


def adoption_patch(
    plan: ServicePlan,
    rendered: Rendered,
    *,
    live: Object,
    owner: Object,
    growing: frozenset[str] = frozenset(),
) -> Object | None:
    """What an existing object needs: None for nothing, or a merge patch.

    `owner` is the LLMService as the API server has it, `growing` are the StorageClasses whose volumes can
    grow. Raises PlanError: the object is somebody else's, is going away, was made for something else, or
    holds no usable token.
    """
    check_ownership(live, owner, ref=rendered.ref)
    if deleting(live):
        raise BeingRecreated(rendered.step, f"{rendered.ref} {BEING_RECREATED}")
    wanted, found = annotations_of(rendered.object), annotations_of(live)
    other_hash = wanted.get(_HASH) != found.get(_HASH)
    spec: Object = {}
    if rendered.ref.resource == SECRETS:
        check_demand_secret(live)
        return None  # the operator has no right to change Secrets, so a restored one stays without an owner
    if rendered.ref.resource == PVCS and other_hash:
        spec = _check_claim(plan, rendered, live, growing=growing)
    if rendered.ref.resource == JOBS and (why := job_conflict(plan, rendered.object, live)):
        raise PlanError(rendered.step, why)
    patch = control_patch(live, owner, controlled=rendered.controlled)
    adopted = {name: value for name, value in wanted.items() if found.get(name) != value}
    if other_hash and adopted:
        patch["annotations"] = {**patch.get("annotations", {}), **adopted}
    if rendered.ref.resource in (PVCS, JOBS):  # the operator has no right to patch the other kinds
        for field, changes in metadata_changes(rendered.object, live, "labels", "annotations").items():
            patch[field] = patch.get(field, {}) | changes
    if not patch and not spec:
        return None
    return {**merge_patch(live, patch), **({"spec": spec} if spec else {})}


def job_conflict(plan: ServicePlan, wanted: Object, live: Object) -> str:
    """Why an existing Job is not the one that the plan needs, empty when it is."""
    found = annotations_of(live).get(_HASH, "")
    if found == annotations_of(wanted)[_HASH]:
        return ""
    if not found.startswith(DATA_PREFIX) and _brings(plan, live):
        return ""
    source = annotations_of(live).get(names.ANNOTATION_MODEL_SOURCE, "other weights")
    return (
        f"{plan.names.prewarm_job} was made for {source}, the service now needs {plan.source.uri} or "
        "keeps it elsewhere; set cache.replace, or delete the Job, to have the weights downloaded"
    )


def _check_claim(plan: ServicePlan, rendered: Rendered, live: Object, *, growing: frozenset[str]) -> Object:
    """The part of the claim's spec to change, empty for nothing. Raises PlanError."""
    if conflicts := list(
        claim_conflicts(rendered.object, live, growing=growing, larger=plan.consent.larger_claim)
    ):
        retained = plan.service.spec.cache.replace and plan.service.spec.cache.retain
        way = ("set cache.retain to false to allow replacing it") if retained else "set cache.replace"
        if plan.service.spec.cache.replace and not plan.consent.new_claim:
            way = "set updatePolicy to Replace for this change"
        raise PlanError(
            rendered.step,
            f"{rendered.ref} is immutable: {', '.join(conflicts)}. Revert spec.cache, or {way}, or delete "
            "the claim and its weights so that it is recreated",
        )
    size = rendered.object["spec"]["resources"]["requests"]["storage"]
    if parse_quantity(size) <= parse_quantity(size_of(live)):
        return {}
    return {"resources": {"requests": {"storage": size}}}


def _brings(plan: ServicePlan, job: Object) -> bool:
    """Whether a Job that doesn't say what it brings brings what this plan needs, where this plan needs it.

    One that names the model does. One that is complete also counts where the engine could fetch what is
    missing; where the engine waits for the weights, a guess could make it wait for ever.
    """
    if plan.prewarm is not None and plan.prewarm.way is Way.DOWNLOAD:
        return False
    model = re.escape(plan.source.reference or plan.source.path)
    if mentions(job.get("spec"), re.compile(rf"(?<![\w./:-]){model}(?![\w./:-])")):
        return True
    optional = plan.prewarm is None or not plan.prewarm.waited_for
    return optional and job_state(job) is JobState.COMPLETE
