"""The order in which standby is turned on and off.

A gateway without the supervisor's port would send requests to a sleeper and pass its sleep routes. One with
the port holds requests until a supervisor answers. So gateways, NetworkPolicy and the supervisor's files come
before the first supervised Pod and go after the last one. The objects in the cluster are the only record.
"""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Final

from noctaya_api import names
from noctaya_core.cluster.cards import GPU_MEMORY
from noctaya_core.gateway_environment import document_settings

from noctaya_operator.facts.contenders import may_run
from noctaya_operator.facts.facts import Facts, FrontendFacts
from noctaya_operator.kube.objects import Object, labels_of
from noctaya_operator.kube.pods import devices_of, is_ready, template_of
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render import Rendered, shards
from noctaya_operator.render.backend import surges
from noctaya_operator.render.standby import has_standby_label
from noctaya_operator.room.shared_card import requested_memory
from noctaya_operator.watched import Watched

RECHECK: Final = 5.0
(_PORT_FIELD,) = document_settings({names.ENV_STANDBY_PORT: ""})


def is_supervised(facts: FrontendFacts, *, wanted: bool) -> bool:
    """Tell whether the gateways talk to a supervisor: if that is `wanted`, or while one may run."""
    present = (facts.deployment or {}, *_pods(facts, names.LABEL_RUNTIME))
    return wanted or any(map(has_standby_label, present)) or _awaits_plain_engine(facts)


def _awaits_plain_engine(facts: FrontendFacts) -> bool:
    """Whether the service's own gateways ask supervisors, and the replica without one is not ready yet.

    They hold requests for it. Replaced now, they would refuse those if it loads for longer than they drain.
    """
    if not has_standby_label(facts.objects.get(facts.names.gateway, {})):
        return False
    return bool(facts.backend.desired) and not any(map(is_ready, _pods(facts, names.LABEL_RUNTIME)))


def turning_on(watched: Watched, plan: FrontendPlan) -> bool:
    """Whether the plan has a supervisor and the existing Deployment has none."""
    backend = watched.deployment
    return plan.engine.supervised and backend is not None and not has_standby_label(backend)


def backend_waits(facts: Facts, plan: ServicePlan) -> bool:
    """Whether the backend has to stay without a supervisor, because a gateway would not ask it."""
    if plan.serving.standby is None or not turning_on(facts, plan):
        return False
    member = facts.membership
    own = _pods(facts, names.LABEL_GATEWAY)
    if (deployment := facts.objects.get(plan.names.gateway)) is not None:
        own.append(deployment)
    document = member.written.get(shards.DOCUMENT)
    shared_ask = document is None or (_PORT_FIELD in json.loads(document) and member.delivered)
    return not (shared_ask and all(map(has_standby_label, own)))


def without_overlap(rendered: Rendered, facts: Facts) -> Rendered:
    """Let the backend make its new Pod only when the old one has ended, if the way of sharing changes.

    A rolling update does not wait for a terminating Pod, and a shared device has room for both. An engine
    without a supervisor takes no lock, and the scheduler doesn't count one that requests no memory of the
    card. Outside a switch, `Recreate` would wait for a lost node for good.
    """
    if surges(rendered.object):
        return rendered
    present = filter(None, (facts.objects.get(rendered.ref), *_pods(facts, names.LABEL_RUNTIME)))
    if all(_way_of_sharing(each) == _way_of_sharing(rendered.object) for each in present):
        return rendered
    spec = rendered.object["spec"] | {"strategy": {"type": "Recreate"}}
    return replace(rendered, object=rendered.object | {"spec": spec})


def _way_of_sharing(obj: Object) -> tuple[bool, bool]:
    """Tell whether a Deployment or a pruned Pod has standby, and whether it requests a card's memory."""
    template = template_of(obj)
    is_counted = GPU_MEMORY in devices_of(template["spec"]) if template else bool(requested_memory(obj))
    return has_standby_label(obj), is_counted


def switch_recheck(facts: Facts, plan: ServicePlan) -> float | None:
    """Seconds until the next look at a switch in progress, which time alone may complete."""
    turning_off = plan.engine.supervised and plan.serving.standby is None
    plain_pod_left = plan.engine.supervised and not all(
        map(has_standby_label, _pods(facts, names.LABEL_RUNTIME))
    )
    return RECHECK if turning_off or plain_pod_left or backend_waits(facts, plan) else None


def _pods(facts: FrontendFacts, label: str) -> list[Object]:
    """The Pods with this label that may still run. One on a lost node stays terminating for good."""

    return [pod for pod in facts.pods if label in labels_of(pod) and may_run(pod, facts.now)]
