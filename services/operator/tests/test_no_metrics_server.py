"""KEDA without its metrics server starts and stops models. Only scaling by load needs the metric."""

from __future__ import annotations

from datetime import timedelta

import pytest
from cluster import EPOCH, NAMESPACE, SECONDS, Cluster
from noctaya_api.keep import time_text
from noctaya_api.v1alpha1.llmservice_status import LLMServiceStatus
from noctaya_operator.cluster.conditions import Verdict
from noctaya_operator.decide.update.trial import is_due
from noctaya_operator.facts.facts import Facts
from noctaya_operator.judge.autoscaling_state import judge_autoscaling
from noctaya_operator.kinds import SCALED_OBJECTS
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import PODS
from samples import TOKEN, plan, raw_service, service
from sharing import Sharing
from world import simulated

pytestmark = pytest.mark.looptime

PREAMBLE = (
    "the HPA was unable to compute the replica count: unable to get external metric team/s0-noctaya/"
    "&LabelSelector{MatchLabels:map[string]string{scaledobject.keda.sh/name: chat,},"
    "MatchExpressions:[]LabelSelectorRequirement{},}: "
)
NO_API = "unable to fetch metrics from external metrics API: the server could not find the requested resource"
OTHER_ADAPTER = "no metrics returned from external metrics API"
READY = {"type": "Ready", "status": "True", "reason": "ScaledObjectReady"}
UNREADY_WITHOUT_METRIC = {
    "type": "Ready",
    "status": "False",
    "reason": "HPAMetricsUnavailable",
    "message": "ScaledObject is configured correctly but HPA is not healthy: FailedGetExternalMetric",
}
"""What KEDA 2.20.0 and 2.20.1 report."""


def failing(cause: str = NO_API, *, reason: str = "FailedGetExternalMetric") -> Object:
    return {"type": "ScalingActive", "status": "False", "reason": reason, "message": PREAMBLE + cause}


def judged(keda: Object, *of_autoscaler: Object, **scaling: int) -> Verdict:
    """The verdict on a service that is an hour old, from KEDA's condition and those of its autoscaler."""
    metadata = {"name": "chat", "namespace": NAMESPACE, "creationTimestamp": time_text(EPOCH)}
    facts = Facts(
        now=EPOCH + timedelta(hours=1),
        service=raw_service(scaling=scaling),
        plan=plan(service(scaling=scaling)),
        hpa={"metadata": metadata, "status": {"conditions": list(of_autoscaler)}},
        demand_token=TOKEN,
    )
    return judge_autoscaling(facts, {"metadata": metadata, "status": {"conditions": [keda]}}, held=False)


@pytest.mark.parametrize("keda", [READY, UNREADY_WITHOUT_METRIC], ids=["2.20.2", "2.20.1"])
@pytest.mark.parametrize("cause", [NO_API, OTHER_ADAPTER], ids=["no API", "other adapter"])
def test_only_a_service_that_scales_by_load_needs_the_metric(keda: Object, cause: str) -> None:
    for minimum, maximum in ((0, 1), (1, 1), (3, 3)):
        assert judged(keda, failing(cause), min=minimum, max=maximum) == judged(READY)
    for minimum, maximum in ((0, 2), (1, 2), (2, 3)):
        assert judged(keda, failing(cause), min=minimum, max=maximum) == (
            False,
            "HorizontalPodAutoscalerNotReady",
            f"it can't scale out, because its autoscaler gets no metric: {cause}",
        )


def test_kedas_word_is_enough_if_the_autoscaler_is_not_seen() -> None:
    assert judged(UNREADY_WITHOUT_METRIC).holds
    assert "can't scale out" in judged(UNREADY_WITHOUT_METRIC, max=2).message


@pytest.mark.parametrize("maximum", [1, 2])
@pytest.mark.parametrize(
    ("status", "reason"),
    [("False", "TriggerError"), ("Unknown", "PartialTriggerError"), ("False", "ScalingDegraded")],
)
def test_a_scaler_that_does_not_answer_still_shows(status: str, reason: str, maximum: int) -> None:
    keda = {"type": "Ready", "status": status, "reason": reason}
    assert judged(keda, failing(), max=maximum)[:2] == (False, "ScaledObjectNotReady")


@pytest.mark.parametrize("keda", [READY, UNREADY_WITHOUT_METRIC])
def test_other_faults_of_the_autoscaler_still_show(keda: Object) -> None:
    verdict = judged(keda, failing("two autoscalers select its Pods", reason="AmbiguousSelector"))
    assert not verdict.holds
    assert "two autoscalers" in verdict.message


def test_a_trial_begins_although_keda_lacks_the_metric() -> None:
    update = {"state": "Untried", "revision": "new", "since": time_text(EPOCH), "message": ""}
    planned = plan()
    scaled_object = {"metadata": {}, "status": {"conditions": [UNREADY_WITHOUT_METRIC]}}
    facts = Facts(
        now=EPOCH,
        service=raw_service(updatePolicy="Verify"),
        plan=planned,
        status=LLMServiceStatus.model_validate({"phase": "ScaledToZero", "update": update}),
        objects={planned.names.scaled_object: scaled_object},
        demand_token=TOKEN,
    )
    assert is_due(facts)


async def test_a_service_that_has_just_gone_to_sleep_is_ready_and_keeps_its_connection() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        spec = cluster.the(SCALED_OBJECTS, "chat")["spec"]
        cluster.server.set_status(SCALED_OBJECTS, NAMESPACE, "chat", {"conditions": [UNREADY_WITHOUT_METRIC]})
        await cluster.settle()
        assert cluster.condition("Ready") == ("True", "ScaledToZero")
        assert cluster.the(SCALED_OBJECTS, "chat")["spec"] == spec


def run_early_keda(world: Sharing, monkeypatch: pytest.MonkeyPatch) -> None:
    """Have KEDA call each ScaledObject not ready for the missing metric."""
    update = world.state.update

    def report(resource, key, **parts):
        if resource == SCALED_OBJECTS and READY in parts["status"]["conditions"]:
            parts["status"]["conditions"][0] = UNREADY_WITHOUT_METRIC
        return update(resource, key, **parts)

    monkeypatch.setattr(world.state, "update", report)


@simulated
async def test_a_turn_learns_from_keda_that_a_model_is_idle(monkeypatch: pytest.MonkeyPatch) -> None:
    async with Sharing(reachable=False) as world:
        run_early_keda(world, monkeypatch)
        first = await world.add("first", minRunTime="0s")
        second = await world.add("second", maxWait="0s")
        await world.answered(first.ask())
        await world.answered(request := second.ask())
        assert request.outcome == "whole"


@simulated
async def test_an_engine_that_has_restarted_is_not_kept_warm(monkeypatch: pytest.MonkeyPatch) -> None:
    async with Sharing() as world:
        run_early_keda(world, monkeypatch)
        model = await world.add("chat", keepWarm="8h", scaleDownStabilization="20s")
        await world.answered(model.ask())
        await world.settle(21)
        now = world.now().strftime(SECONDS)
        status = {
            "phase": "Running",
            "conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": now}],
            "containerStatuses": [{"name": "serving", "state": {"running": {"startedAt": now}}}],
        }
        world.server.set_status(PODS, NAMESPACE, model.engines[0].name, status)
        await world.settle(60)
        assert model.stops == ["one"]
