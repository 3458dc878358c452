"""Makes the notice that tells gateways which replicas to probe, and which get no requests."""

from __future__ import annotations

from typing import Final

from noctaya_api.messages.probe import Mode, ProbeNotice, Replica
from noctaya_api.messages.turns import STALE_SECONDS
from noctaya_core.examination import to_close

from noctaya_operator.facts.facts import Facts, FrontendFacts
from noctaya_operator.facts.suspects import sent_notices
from noctaya_operator.judge.judgment import Judgment
from noctaya_operator.judge.start import time_to_answer
from noctaya_operator.kube.objects import uid_of
from noctaya_operator.kube.pods import active, ip_of, is_ready
from noctaya_operator.plan.revision import Update, stamp_of

COMPARE_HOLD: Final = 2.0
"""Seconds for which the probe of a revision that has served may keep requests waiting."""
_EMPTY: Final = ProbeNotice()


def probe_notice(facts: FrontendFacts, judgment: Judgment) -> ProbeNotice | None:
    """Make the notice; None if gateways may use every replica and have nothing to find out."""
    # The pass of a refused service doesn't know which revision runs.
    of_update = _of_update(facts, judgment) if isinstance(facts, Facts) else next(sent_notices(facts), None)
    notice = (of_update or _EMPTY).model_copy(update={"closed": to_close(judgment.cases)})
    return None if notice == _EMPTY else notice


def _of_update(facts: Facts, judgment: Judgment) -> ProbeNotice | None:
    probe = judgment.probe
    update = facts.update
    if update is None:
        return None
    barred = _barred(facts, update, judgment)
    if probe.purpose is None:
        return ProbeNotice(barred=barred) if barred else None
    pods = list(filter(active, probe.pods))
    if probe.purpose is Mode.COMPARE:
        # The probe may kill its replica, so the others are spared.
        pods = pods[:1]
    port = facts.plan.runtime.spec.container.port.container_port
    return ProbeNotice(
        id=probe.question,
        mode=probe.purpose,
        model=next(iter(facts.plan.serving.models), ""),
        task=facts.plan.service.spec.model.task,
        baseline=update.baseline,
        hold_seconds=_hold_seconds(facts, probe.purpose),
        replicas=tuple(
            Replica(id=uid_of(pod), host=ip_of(pod), port=port, ready=is_ready(pod)) for pod in pods
        ),
        proven=_proven(facts, update, judgment.stamp),
        barred=barred,
    )


def _hold_seconds(facts: Facts, purpose: Mode) -> float:
    match purpose:
        case Mode.PROVE:
            return time_to_answer(facts) + STALE_SECONDS  # the operator judges a silence before that
        case Mode.PROVE_OR_SERVE:
            # No rollback will come for the requests that wait.
            return facts.plan.scaling.activation_timeout.seconds / 2
        case _:
            return COMPARE_HOLD


def _proven(facts: Facts, update: Update, probed_stamp: str) -> tuple[str, ...]:
    """List the addresses of the last good revision."""
    if update.good is None or update.good.stamp == probed_stamp:
        return ()
    pods = (pod for pod in facts.engines if stamp_of(pod) == update.good.stamp)
    return tuple(sorted(set(map(ip_of, pods)) - {""}))


def _barred(facts: Facts, update: Update, judgment: Judgment) -> dict[str, str]:
    """Map the Pods whose revision was given up without a proof to their addresses.

    A rollout keeps such a Pod while it is the only ready one. After another edit, only the notices remember
    that it was on trial.
    """
    if update.good is None:
        return {}
    in_use = {update.good.stamp}
    if judgment.probe.purpose is not None:
        in_use.add(judgment.stamp)
    elif not update.runs_good:
        in_use.add(facts.live_stamp)
    others = {uid_of(pod): pod for pod in filter(ip_of, facts.engines) if stamp_of(pod) not in in_use}
    unproven = set(map(uid_of, facts.abandoned))
    for notice in sent_notices(facts):
        unproven.update(notice.barred)
        if notice.mode is Mode.PROVE:
            unproven.update(replica.id for replica in notice.replicas)
    return {uid: ip_of(others[uid]) for uid in sorted(unproven.intersection(others))}
