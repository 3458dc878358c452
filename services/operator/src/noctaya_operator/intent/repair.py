"""Where a repair is written down, and how it changes a plan.

A pass writes the status last, so an operator that is killed would forget the step that it has just taken.
The record is therefore an annotation of the backend's Service, which is written first. The status shows it.
"""

from __future__ import annotations

from dataclasses import replace

from noctaya_api import names
from noctaya_api.v1alpha1.llmservice_repair import RepairState, RepairStatus, RepairStep
from pydantic import ValidationError

from noctaya_operator.kube.objects import Key, annotations_of
from noctaya_operator.plan.prewarm import DownloadSite
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.watched import Watched


def stored_repair(watched: Watched) -> RepairStatus | None:
    """Read the record; None if there is none, or if it can't be read."""
    service = watched.objects.get(watched.names.backend_service)
    if service is None:
        return with_log(watched.status.repair, None)
    if (text := annotations_of(service).get(names.ANNOTATION_REPAIR)) is None:
        return None
    try:
        repair = RepairStatus.model_validate_json(text)
    except ValidationError:
        return None
    return repair if repair.steps else None


def with_log(repair: RepairStatus | None, log: str | None) -> RepairStatus | None:
    """Set the log of the replaced engine. Only the status has it, because more people can read Services."""
    if repair is None or repair.replaced is None:
        return repair
    return repair.model_copy(update={"replaced": repair.replaced.model_copy(update={"log": log})})


def replaced_pod(watched: Watched) -> Key | None:
    """Name the Pod whose running engine the recorded repair has replaced last."""
    repair = stored_repair(watched)
    return Key(watched.names.namespace, repair.replaced.pod) if repair and repair.replaced else None


def avoids_node(watched: Watched) -> bool:
    """Tell whether the recorded repair keeps replicas off a node."""
    repair = stored_repair(watched)
    return repair is not None and repair.avoided_node is not None


def plan_in_repair(plan: ServicePlan, repair: RepairStatus | None) -> ServicePlan:
    """Make the plan that carries a repair out."""
    if repair is None:
        return plan
    plan = replace(plan, avoided_node=repair.avoided_node or "", avoided_labels=repair.avoided_labels)
    if plan.prewarm is None or not is_downloading(repair):
        return plan
    prewarm = replace(plan.prewarm, repairs=True, served_revision=repair.commit or "")
    plan = replace(plan, prewarm=prewarm, consent=replace(plan.consent, prune=False))
    if plan.cache is not None and plan.cache.host_path and repair.node:
        return replace(plan, node=repair.node, download_site=DownloadSite(nodes=(repair.node,)))
    return plan


def is_open(repair: RepairStatus) -> bool:
    """Tell whether a further failed start counts as the same failure."""
    return repair.state not in {RepairState.REPAIRED, RepairState.SUPERSEDED}


def is_checking(repair: RepairStatus) -> bool:
    """Tell whether a repair waits for the check of the cache."""
    return repair.state is RepairState.REPAIRING and repair.steps[-1] is RepairStep.CHECK


def is_downloading(repair: RepairStatus) -> bool:
    """Tell whether a repair waits for the weights."""
    return repair.state is RepairState.REPAIRING and not is_checking(repair)
