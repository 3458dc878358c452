"""The third value of a pass: what the facts mean. Each failure is recognised on the way to it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ObservationReason
from noctaya_api.v1alpha1.llmservice_status import StandbyStatus
from noctaya_core.examination import Case

from noctaya_operator.cluster.symptoms import BackendState, Finding, finding, pod_symptom
from noctaya_operator.facts.facts import Facts, FrontendFacts
from noctaya_operator.judge.admission import PodRefusal
from noctaya_operator.judge.copies.judgment import AWAITS_COPY, CopyJudgment, judge_copies
from noctaya_operator.judge.demand import sees_demand
from noctaya_operator.judge.diagnosis import Diagnosis, diagnose
from noctaya_operator.judge.examination import BrokenReplica, broken_replicas, examine_replicas
from noctaya_operator.judge.finding import explain_symptom, urgent_symptom
from noctaya_operator.judge.lost_node import LostNode, describe_loss
from noctaya_operator.judge.outage import diagnose_outage
from noctaya_operator.judge.probe import Probe, judge_probe
from noctaya_operator.judge.stamp import intended_stamp
from noctaya_operator.judge.standby import standby_status
from noctaya_operator.judge.start import judge_start
from noctaya_operator.judge.turns import orders_that_hold
from noctaya_operator.judge.verdict import StartVerdict
from noctaya_operator.kube.pods import container_runs
from noctaya_operator.plan.turns import TurnOrders

_WAITS_FOR_COPY: Final = finding(ObservationReason.SCHEDULING_DELAYED, AWAITS_COPY)


@dataclass(frozen=True, kw_only=True)
class Judgment:
    """How one service is doing. The defaults describe a refused service, whose starts are not judged."""

    backend: BackendState
    """As clients have it: a replica that awaits its probe doesn't count as ready."""
    finding: Finding
    """The most urgent observation, which the conditions show."""
    standby: StandbyStatus | None
    turns: TurnOrders
    demanded: bool
    """Whether KEDA sees demand, or the service waits for its turn."""

    pods: Sequence[Diagnosis] = ()
    stamp: str = ""
    """Marks the Pods of the intended revision."""
    probe: Probe = field(default_factory=Probe)
    verdict: StartVerdict | None = None
    """On the start of that revision."""
    hopeless: bool = False
    """Whether the engine has ended for a cause that every start would meet."""
    downloading: bool = False
    """Whether a replica downloads its weights, and has not failed."""
    cases: Sequence[Case] = ()
    """The running replicas whose probe has failed."""
    broken: Sequence[BrokenReplica] = ()
    copies: CopyJudgment = field(default_factory=CopyJudgment)
    lost_nodes: Sequence[LostNode] = ()
    cut_off: bool = False
    """Whether Pods are ready, but no gateway gets an answer from any."""
    stranded: bool = False
    """Whether no replica can start until a lost node is back."""
    refusal: PodRefusal | None = None
    """What admission refuses, or would refuse."""


def judge(facts: Facts, refusal: PodRefusal | None = None) -> Judgment:
    """Judge a service. `refusal` is what admission says about its workloads once they are written."""
    # One Pod: its symptom, its crash, and what a repair could blame for that.
    pods = [diagnose(pod, facts) for pod in facts.backend_pods]

    # The intended revision: whether it serves, makes progress, waits or has failed.
    stamp = intended_stamp(facts)
    probe = judge_probe(facts, stamp)
    turns = orders_that_hold(facts)
    verdict = judge_start(facts, pods, stamp=stamp, probe=probe.deciding, turns=turns, forecast=refusal)

    # The cache: what its copies hold, and whether a Pod without a node will start at another one.
    copies = judge_copies(facts)

    # The whole backend: why no replica is ready, or why those that run don't serve.
    unproven = facts.stamped_pods(stamp) if probe.withholds else []
    backend = facts.backend_without([*facts.abandoned, *unproven]) if unproven else facts.backend
    standby = standby_status(facts)
    may_load = backend.rolling or any(container_runs(pod, names.CONTAINER_SERVING) for pod in backend.pods)
    is_hopeless = any(each.is_hopeless for each in pods) and not may_load
    symptom = urgent_symptom(facts, backend, [each.symptom for each in pods], standby, turns)
    explained = explain_symptom(symptom, facts, verdict, is_hopeless=is_hopeless)
    lost_nodes = [describe_loss(facts, name, node) for name, node in facts.unready_nodes.items()]
    cases = examine_replicas(facts, standby)
    outage = diagnose_outage(facts, backend, explained, lost_nodes, cases)
    return Judgment(
        backend=backend,
        finding=_WAITS_FOR_COPY if copies.is_awaited else outage.finding,
        standby=standby,
        turns=turns,
        demanded=sees_demand(facts) or turns.wait is not None,
        pods=pods,
        stamp=stamp,
        probe=probe,
        verdict=verdict,
        hopeless=is_hopeless,
        downloading=any(download.sound for download in facts.replica_downloads),
        cases=cases,
        broken=broken_replicas(facts, cases),
        copies=copies,
        lost_nodes=lost_nodes,
        cut_off=outage.cut_off,
        stranded=outage.stranded,
        refusal=refusal,
    )


def judge_frontend(facts: FrontendFacts) -> Judgment:
    """Judge a refused service, as far as that is possible without a plan of the engine and its weights."""
    standby = standby_status(facts)
    turns = facts.turn_orders
    symptoms = list(map(pod_symptom, facts.backend_pods))
    cases = examine_replicas(facts, standby)
    return Judgment(
        cases=cases,
        broken=broken_replicas(facts, cases),
        backend=facts.backend,
        finding=urgent_symptom(facts, facts.backend, symptoms, standby, turns),
        standby=standby,
        turns=turns,
        demanded=sees_demand(facts) or turns.wait is not None,
    )
