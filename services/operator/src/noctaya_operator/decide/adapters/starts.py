"""Applies `noctaya_core.adapter_search` to the starts of a service's Pods."""

from __future__ import annotations

from dataclasses import replace

from noctaya_core.adapter_search import FailedStart, Results, Search, after_failure, after_start, resumed

from noctaya_operator.cluster.crashes import failed_to_start
from noctaya_operator.facts.facts import Facts
from noctaya_operator.judge.diagnosis import Diagnosis
from noctaya_operator.judge.judgment import Judgment
from noctaya_operator.judge.start import CONTROLLER_DELAY
from noctaya_operator.kube.objects import created_at
from noctaya_operator.kube.pods import is_ready
from noctaya_operator.plan.adapter_record import Base, launch_id
from noctaya_operator.plan.revision import inputs_of, stamp_of
from noctaya_operator.plan.service import ServicePlan


def with_starts(base: Base, plan: ServicePlan, results: Results, facts: Facts, judgment: Judgment) -> Base:
    """Enter how the engine of a plan has started. Another engine gets another search."""
    engine = inputs_of(plan.service, plan.runtime).revision
    if engine != base.engine:
        return replace(base, engine=engine, engine_since=facts.now.replace(microsecond=0), search=Search())

    search = base.search
    variants = plan.service.spec.variants
    adapters = plan.adapters.for_engine if plan.adapters else None
    pods = _witnesses(base, plan, facts, judgment)
    said = next((each.said for each in pods if each.said and failed_to_start(each.pod)), None)
    if any(is_ready(each.pod) for each in pods):
        search = after_start(search, adapters, facts.now)
    elif said is not None:
        good = facts.update.good_plan if facts.update else None
        start = FailedStart(
            adapters=adapters,
            support=plan.serving.adapter_support,
            error=said.message,
            log=said.log or "",
            way_back=good.adapters.for_engine if good and good.adapters else None,
        )
        search = after_failure(search, start, variants, results, facts.now)
    return replace(base, search=resumed(search, variants, results, serves=bool(judgment.pods), now=facts.now))


def _witnesses(base: Base, plan: ServicePlan, facts: Facts, judgment: Judgment) -> list[Diagnosis]:
    """Select the Pods that have this engine and its latest choice of adapters."""
    if facts.update is not None and facts.update.runs_former:
        return []
    wanted = (plan.launch_id, judgment.stamp)
    pods = [each for each in judgment.pods if (launch_id(each.pod), stamp_of(each.pod)) == wanted]
    # Without an update policy there are no stamps, and only its age shows that a Pod is from before an edit.
    since = base.engine_since or facts.now
    is_rolled_out = not facts.backend.rolling and (facts.now - since).total_seconds() > CONTROLLER_DELAY
    if judgment.stamp or is_rolled_out:
        return pods
    return [each for each in pods if created_at(each.pod, facts.now) >= since]
