"""Turns the orders of a pass into objects, and those into writes in their order."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from noctaya_operator.decide.autoscaling import decide_autoscaling
from noctaya_operator.decide.orders import Orders
from noctaya_operator.decide.standby import backend_waits, without_overlap
from noctaya_operator.decide.weights import WeightsDecision
from noctaya_operator.decide.writes import (
    Verb,
    Write,
    apply_if_drifted,
    create_or_adopt,
    delete_if_ours,
    owned,
    relabel_pods,
)
from noctaya_operator.facts.facts import Facts, FrontendFacts
from noctaya_operator.intent.kueue import kueue_labels
from noctaya_operator.intent.withdrawal import with_engine_record
from noctaya_operator.judge.protection import former_keys_grace_left
from noctaya_operator.kube.objects import controlled_by, deleting
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.order import Rendered, WriteMode, render_all
from noctaya_operator.watched import soonest


def render_orders(
    facts: FrontendFacts, orders: Orders[FrontendPlan], *, prune: bool = False
) -> tuple[Sequence[Rendered], float | None]:
    """Render the objects. Also return the seconds after which time alone changes one of them."""
    autoscaling, requeue_after = decide_autoscaling(facts, orders)
    grace_left = former_keys_grace_left(facts)
    objects = render_all(
        orders.plan,
        demand_token=facts.demand_token,
        autoscaling=autoscaling,
        prune=prune,
        stop_open_gateways=grace_left == 0,
        engine_labels=kueue_labels(facts),
    )
    if isinstance(orders.plan, ServicePlan):
        objects = tuple(with_engine_record(each, orders.plan) for each in objects)
    return objects, soonest(requeue_after, grace_left or None)


def object_writes(
    facts: Facts,
    orders: Orders[ServicePlan],
    objects: Sequence[Rendered],
    weights: WeightsDecision,
    *,
    kept: bool,
) -> Iterator[Write]:
    """Yield the writes. Raises PlanError at an object that can't follow the plan.

    An existing ScaledObject comes first, so that a service is held before its weights are replaced. A new
    one comes last. A backend that is `kept` keeps its Deployment.
    """
    plan = orders.plan
    replaced = {replacement.ref: replacement for replacement in weights.replaced}
    # Until KEDA has ended a trial, another template would start a needless Pod.
    awaits_keda = orders.trial.ends and facts.backend.desired > 0
    last: list[Write] = []
    for rendered in objects:
        ref = rendered.ref
        live = facts.objects.get(ref)
        if ref in replaced:
            if not replaced[ref].waits:
                yield Write(Verb.REPLACE, ref, rendered.step, facts.objects[ref])
        elif rendered.mode is WriteMode.CREATE_ONCE:
            yield from create_or_adopt(rendered, facts, plan)
        elif rendered.awaits_scaler and live is None:
            last += apply_if_drifted(rendered, facts.service, None) if facts.may_attach(plan) else ()
        elif ref != plan.names.backend:
            yield from apply_if_drifted(rendered, facts.service, live)
        elif not (kept or awaits_keda or backend_waits(facts, plan)):
            yield from apply_if_drifted(without_overlap(rendered, facts), facts.service, live, plan)
    yield from _deletions(facts, plan)
    yield from last
    yield from relabel_pods(objects, facts)


def frontend_writes(facts: FrontendFacts, plan: FrontendPlan, objects: Sequence[Rendered]) -> Iterator[Write]:
    """Yield a refused service's writes. Objects that belong to others or are being deleted are left out."""
    service = facts.service
    scalable = facts.keda_installed and plan.names.backend in facts.objects
    for rendered in objects:
        live = facts.objects.get(rendered.ref)
        if live is not None and (deleting(live) or not controlled_by(live, service)):
            continue
        if rendered.mode is WriteMode.CREATE_ONCE:
            if live is None:
                yield Write(Verb.CREATE, rendered.ref, rendered.step, owned(rendered.object, service))
        elif not rendered.awaits_scaler or live is not None or (scalable and facts.may_attach(plan)):
            yield from apply_if_drifted(rendered, service, live)
    yield from _deletions(facts, plan)


def _deletions(facts: FrontendFacts, plan: FrontendPlan) -> Iterator[Write]:
    """The deletions of the objects that the plan has no use for."""
    # The Secret is looked for only while its scaler exists, so the scaler goes after it.
    obsolete = sorted(plan.obsolete(), key=lambda unused: unused.ref == plan.names.scaler)
    return delete_if_ours(obsolete, facts.service, facts.objects)
