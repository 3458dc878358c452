"""Where a repair is written down.

A pass writes the status last, so an operator that is killed would forget the step that it has just taken.
The record is therefore an annotation of the backend's Service, which is written first. The status shows it.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from datetime import datetime

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.v1alpha1.llmservice_repair import RepairState, RepairStatus, RepairStep
from pydantic import ValidationError

from noctaya_operator.decide.writes import Verb, Write
from noctaya_operator.kube.objects import annotations_of
from noctaya_operator.snapshot import Snapshot


def stored_repair(snapshot: Snapshot) -> RepairStatus | None:
    """Read the record; None if there is none, or if it can't be read."""
    service = snapshot.objects.get(snapshot.plan.names.backend_service)
    if service is None:
        return snapshot.status.repair
    if (text := annotations_of(service).get(names.ANNOTATION_REPAIR)) is None:
        return None
    try:
        repair = RepairStatus.model_validate_json(text)
    except ValidationError:
        return None
    return repair if repair.steps else None


def remember_repair(snapshot: Snapshot, repair: RepairStatus | None) -> Iterator[Write]:
    """Yield the patch that brings the record up to date."""
    if repair is not None and repair != stored_repair(snapshot):
        patch = {"metadata": {"annotations": {names.ANNOTATION_REPAIR: json.dumps(repair.manifest())}}}
        yield Write(Verb.PATCH, snapshot.plan.names.backend_service, StepReason.APPLY_BACKEND_SERVICE, patch)


def is_open(repair: RepairStatus) -> bool:
    """Tell whether a further failed start counts as the same failure."""
    return repair.state not in {RepairState.REPAIRED, RepairState.SUPERSEDED}


def is_checking(repair: RepairStatus) -> bool:
    """Tell whether a repair waits for the check of the cache."""
    return repair.state is RepairState.REPAIRING and repair.steps[-1] is RepairStep.CHECK


def is_downloading(repair: RepairStatus) -> bool:
    """Tell whether a repair waits for the weights."""
    return repair.state is RepairState.REPAIRING and not is_checking(repair)


def age(repair: RepairStatus, snapshot: Snapshot) -> float:
    """Count the seconds since the state or the step began."""
    return (snapshot.now - datetime.fromisoformat(repair.since)).total_seconds()
