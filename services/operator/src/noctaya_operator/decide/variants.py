"""Tells the gateways and the status what answers under each variant's name.

It needs only the stored record and the replicas, so a refused service's table follows its spec too.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from noctaya_api import names
from noctaya_api.messages.adapters import MAX_MESSAGE
from noctaya_api.messages.variant_parameters import parameter_problems
from noctaya_api.messages.variants import AdapterEntry, VariantEntry, VariantTable
from noctaya_api.v1alpha1.llmservice_variants import Variant, VariantState, VariantStatus
from noctaya_core.engine.adapters import AdapterSupport
from noctaya_core.parameter_limit import MAX_PARAMETER_BYTES, parameter_bytes
from noctaya_core.pod_template.merge import container_of
from noctaya_core.update.states import FAILED
from noctaya_core.variants import Engines, VariantsReport, report_variants

from noctaya_operator.facts.facts import Facts, FrontendFacts
from noctaya_operator.judge.adapters import loaded_replicas
from noctaya_operator.kube.objects import Object, annotations_of, metadata_of, time_of
from noctaya_operator.kube.pods import finished, is_ready, template_of
from noctaya_operator.plan.adapter_record import AdapterRecord, Base, Launch, launch_id, stored_record
from noctaya_operator.plan.adapters import requests_of, results_of
from noctaya_operator.plan.frontend import WITHOUT_VARIANTS, EngineInterface

_MAX_BYTES_WITH_CAUSES: Final = 96 * 1024
"""All annotations of a gateway's Pod have 256 KiB, and a ConfigMap of an LLMGateway has 1 MiB."""
_WITHOUT_END_TOKENS: Final = re.compile(r":v?0\.11\.[0-9]")
_REFUSED: Final = "the service is refused; its condition Degraded says why"
_NO_ROOM: Final = "the LLMGateway has no room for this service's variants; remove variants or parameters"


def decide_variants(
    facts: FrontendFacts, engine: EngineInterface
) -> tuple[VariantTable | None, list[VariantStatus]]:
    """Make the gateways' table, and the variants' states."""
    plan = facts.plan
    variants = plan.service.spec.variants
    template = template_of(facts.deployment)
    had_adapters = any(map(launch_id, (template, *facts.engines)))
    # An own gateway stays after the last variant, since it remembers the names of removed adapters.
    is_read = any(names.ANNOTATION_READS_VARIANTS in annotations_of(pod) for pod in facts.gateway_pods)
    if not (variants or had_adapters or is_read) or WITHOUT_VARIANTS.search(plan.defaults.images.gateway):
        return None, []

    own_names = {plan.names.service, *engine.models}
    problems = _problems(variants, own_names)
    report = _of_replicas([variant for variant in variants if variant.name not in problems], facts)
    refusing = [
        VariantEntry(name=variant.name, adapter=AdapterEntry(message=problems[variant.name]))
        for variant in variants
        if variant.adapter and variant.name in problems and variant.name not in own_names
    ]
    entries = (*report.table.variants, *refusing)
    if not _gateways_read_end_tokens(facts):
        entries = tuple(_with_adapter(entry, end_tokens={}) for entry in entries)
    had_adapters &= not any(entry.adapter for entry in entries)
    table = report.table.model_copy(update={"variants": entries, "had_adapters": had_adapters})

    delay = _gateway_delay(facts)
    statuses = {status.name: _as_clients_see(status, facts, delay) for status in report.statuses}
    for name, problem in problems.items():
        statuses[name] = VariantStatus(name=name, state=VariantState.FAILED, message=problem)
    return _within_limit(table), [statuses[variant.name] for variant in variants]


def _gateways_read_end_tokens(facts: FrontendFacts) -> bool:
    """A gateway of 0.11 would refuse the whole table for them."""
    # An image's digest names no release, but the reports of 0.11 lack this field.
    if not all(report.can_examine for report in facts.gateway_health or ()):
        return False
    pods = (*facts.gateway_pods, *facts.membership.pods)
    images = [container_of(pod, names.CONTAINER_GATEWAY).get("image") or "" for pod in pods]
    return not any(map(_WITHOUT_END_TOKENS.search, (facts.plan.defaults.images.gateway, *images)))


def _problems(variants: Sequence[Variant], own_names: set[str]) -> dict[str, str]:
    """Find the variants that no gateway can serve, with the cause."""
    problems = {}
    left = MAX_PARAMETER_BYTES
    for variant in variants:
        given = list(filter(None, (variant.defaults, variant.overrides)))
        size = parameter_bytes(variant.defaults, variant.overrides)
        if variant.name in own_names:
            problems[variant.name] = "the model itself has this name; rename the variant"
        elif size > left:
            problems[variant.name] = (
                f"the variants' parameters take more than {MAX_PARAMETER_BYTES // 1024} KiB"
            )
        elif wrong := [problem for parameters in given for problem in parameter_problems(parameters)]:
            problems[variant.name] = "; ".join(wrong)[:MAX_MESSAGE]
        else:
            left -= size
    return problems


def _of_replicas(variants: Sequence[Variant], facts: FrontendFacts) -> VariantsReport:
    """Report on the oldest replica. While it has another base than the next, offer the folders of both."""
    record = stored_record(facts.objects.get(facts.plan.names.adapter_record))
    if isinstance(facts, Facts):
        adapters = facts.plan.adapters
        key, coming = (adapters.key, adapters.launch) if adapters else ("", None)
    else:
        coming = record.launches.get(launch_id(template_of(facts.deployment)))
        key = coming.base if coming else ""
    replicas = loaded_replicas(facts)
    serving = record.launches.get(launch_id(replicas[0])) if replicas else coming
    if serving is None or serving.base == key:
        return _of_base(key, serving, variants, record, facts)

    old = _of_base(serving.base, serving, variants, record, facts)
    new = _of_base(key, coming, variants, record, facts)
    if old.table.engine != new.table.engine:
        return old  # a table says in one way how to ask for an adapter
    entries = tuple(map(_with_folders_of, new.table.variants, old.table.variants))
    return replace(old, table=old.table.model_copy(update={"variants": entries}))


def _of_base(
    key: str,
    serving: Launch | None,
    variants: Sequence[Variant],
    record: AdapterRecord,
    facts: FrontendFacts,
) -> VariantsReport:
    base = record.bases.get(key) or Base(family=facts.family, model_name="", cache="")
    wanted = record.launches.get(base.launch)
    support, failure = AdapterSupport(), ""
    if isinstance(facts, Facts):
        plan = facts.plan
        support = plan.serving.adapter_support
        results = results_of(base, variants, plan.adapters.requests if plan.adapters else {})
        if facts.update is not None and facts.update.status.state in FAILED:
            failure = f"the engine's update failed: {facts.update.status.cause}"[:MAX_MESSAGE]
    else:
        # No Job runs, so a request must not wait for one.
        results = {
            name: replace(result, is_pending=False, failure=_REFUSED) if result.is_pending else result
            for name, result in results_of(base, variants, requests_of(variants)).items()
        }
    known = Engines(
        family=base.family,
        support=support,
        serving=serving.adapters if serving else None,
        wanted=wanted.adapters if wanted else None,
        failure=failure,
    )
    return report_variants(variants, base.search.for_status(results), known)


def _with_folders_of(entry: VariantEntry, other: VariantEntry) -> VariantEntry:
    if entry.adapter is None or other.adapter is None:
        return entry
    folders = tuple(dict.fromkeys((*entry.adapter.folders, *other.adapter.folders)))
    # The new base's replica is still to come.
    coming = entry.adapter.coming or bool(entry.adapter.folders)
    end_tokens = entry.adapter.end_tokens | other.adapter.end_tokens
    return _with_adapter(entry, end_tokens=end_tokens, folders=folders, coming=coming)


def _within_limit(table: VariantTable) -> VariantTable:
    """Leave the causes to the status if there are too many."""
    if len(table.text().encode()) <= _MAX_BYTES_WITH_CAUSES:
        return table
    return table.model_copy(
        update={"variants": tuple(_with_adapter(each, message="") for each in table.variants)}
    )


def _with_adapter(entry: VariantEntry, **changes: object) -> VariantEntry:
    return entry.model_copy(update={"adapter": entry.adapter and entry.adapter.model_copy(update=changes)})


def _as_clients_see(status: VariantStatus, facts: FrontendFacts, delay: str) -> VariantStatus:
    """Take Ready from a variant whose name may lead elsewhere."""
    if rival := _rival(status.name, facts):
        message = f"{rival} has this name too; rename one of them"
        return status.model_copy(update={"state": VariantState.FAILED, "message": message})
    if facts.membership.lacks_room and not facts.gateway_pods:
        return status.model_copy(update={"state": VariantState.FAILED, "message": _NO_ROOM})
    if status.state is VariantState.READY and delay:
        return status.model_copy(update={"state": VariantState.PENDING, "message": delay})
    return status


def _gateway_delay(facts: FrontendFacts) -> str:
    """Say why an own gateway doesn't serve the variants yet; empty if it does."""
    pods = [pod for pod in facts.labelled_pods(names.LABEL_GATEWAY) if _may_take_requests(pod, facts)]
    if any(names.ANNOTATION_READS_VARIANTS not in annotations_of(pod) for pod in pods):
        return "the gateway restarts for the service's first variant"
    # A later restart of the gateway concerns the whole service, and its conditions tell of that.
    has_served = any(status.state is VariantState.READY for status in facts.status.variants or ())
    has_table = any(is_ready(pod) and names.ANNOTATION_VARIANTS in annotations_of(pod) for pod in pods)
    if has_served or has_table or facts.membership.gateway is not None:
        return ""
    return "no ready Pod of the gateway has the variants yet"


def _may_take_requests(pod: Object, facts: FrontendFacts) -> bool:
    """A terminating gateway still takes some. One that outlasts its grace period is on a lost node."""
    end = time_of(metadata_of(pod).get("deletionTimestamp"))
    return not finished(pod) and (end is None or facts.now < end)


def _rival(name: str, facts: FrontendFacts) -> str:
    member, service = facts.membership, facts.plan.service
    if member.gateway is None or name not in facts.taken_names:
        return ""
    if (rival := facts.taken_names[name]) is None:
        return f"an alias of LLMGateway {member.gateway.name}"
    created, other = rival
    is_older = (created, other) < (service.metadata.creation_timestamp or "", service.name)
    return f"the older model {other} behind LLMGateway {member.gateway.name}" if is_older else ""
