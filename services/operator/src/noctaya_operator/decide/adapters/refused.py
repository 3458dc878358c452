"""Deletes the adapters that a refused spec has removed. Fetching one needs a plan, and so has to wait."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from noctaya_api.conditions import StepReason
from noctaya_api.v1alpha1.llmservice_variants import Variant, Variants
from noctaya_core.manifests.readable import mapping
from pydantic import TypeAdapter, ValidationError

from noctaya_operator.decide.adapters.folders import deletion_time, without_unused
from noctaya_operator.decide.writes import Verb, Write, apply_if_drifted, owned
from noctaya_operator.facts.facts import FrontendFacts
from noctaya_operator.judge.adapters import job_of
from noctaya_operator.kube.objects import controlled_by, deleting
from noctaya_operator.kube.pods import template_of
from noctaya_operator.plan.adapter_record import AdapterRecord, Batch, launch_id, stored_record
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.render.adapter_job import render_deletion_job
from noctaya_operator.render.adapters import render_adapter_record
from noctaya_operator.render.common_metadata import with_common_metadata
from noctaya_operator.render.order import Rendered

_STEP = StepReason.APPLY_ADAPTERS
_VARIANTS = TypeAdapter[list[Variant]](Variants)


def remove_adapters(facts: FrontendFacts) -> tuple[Sequence[Write], float | None]:
    """Take the next step. Also return the seconds after which time alone brings another.

    The deletion is not recorded as the record's batch, which a pass that is refused late would take back.
    """
    stored = facts.objects.get(facts.names.adapter_record, {})
    record = stored_record(stored)
    template = template_of(facts.deployment)
    launch = record.launches.get(launch_id(template))
    wanted = _variant_names(facts)
    if wanted is None or launch is None or deleting(stored) or not controlled_by(stored, facts.service):
        return (), None

    before = record.bases[launch.base]
    launches = [each for each in record.launches.values() if each.base == launch.base]
    base = without_unused(before, wanted, launches, facts.now)
    if base != before:
        bases = record.bases | {launch.base: replace(base, settled="")}
        return list(_record_writes(replace(record, bases=bases), facts)), None

    due = deletion_time(base, (), facts.now)
    if due is None or due > facts.now:
        return (), None if due is None else (due - facts.now).total_seconds()
    ref, batch = facts.names.adapter_job, Batch(base=launch.base, since=due)
    job = job_of(batch, facts)
    if job is not None and job_state(job) in {JobState.COMPLETE, JobState.FAILED}:
        bases = record.bases | {launch.base: replace(base, retired_at=None)}
        return [
            *_record_writes(replace(record, bases=bases), facts),
            Write(Verb.DELETE, ref, _STEP, job),
        ], None
    # The Job takes its placement from the engine's Pod, which must therefore be allowed to run.
    if ref in facts.objects or facts.engines or facts.plan.withdrawn:
        return (), None
    new = owned(render_deletion_job(facts.plan, template, base, batch), facts.service)
    return [Write(Verb.CREATE, ref, _STEP, new, optional=True)], None


def _variant_names(facts: FrontendFacts) -> set[str] | None:
    """Return None if a variant has a mistake, since that may be in its name."""
    given = mapping(facts.service.get("spec")).get("variants") or []
    try:
        return {variant.name for variant in _VARIANTS.validate_python(given)}
    except ValidationError:
        return None


def _record_writes(record: AdapterRecord, facts: FrontendFacts) -> Iterator[Write]:
    ref, plan = facts.names.adapter_record, facts.plan
    config_map = with_common_metadata(render_adapter_record(plan, record), plan.service.spec.common_metadata)
    return apply_if_drifted(
        Rendered(ref=ref, object=config_map, step=_STEP), facts.service, facts.objects[ref]
    )
