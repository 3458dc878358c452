"""These facts give these writes and this status. No API server and no event loop take part."""

from __future__ import annotations

from collections.abc import Sequence
from copy import deepcopy
from dataclasses import replace
from datetime import timedelta
from typing import Any, NamedTuple

import pytest
from cluster import EPOCH, pod, running, waiting
from noctaya_api import names
from noctaya_operator.decide.decision import Refusal, decide, decide_frontend
from noctaya_operator.decide.writes import Write
from noctaya_operator.facts.facts import Facts
from noctaya_operator.judge.judgment import judge, judge_frontend
from noctaya_operator.kube.objects import Key, Object
from noctaya_operator.object_names import ObjectNames, ObjectRef
from noctaya_operator.report.events import events_of
from noctaya_operator.report.report import PassReport, report_decision, report_refusal
from samples import TOKEN, merged, plan, raw_service, runtime, service

CHAT = ObjectNames(service="chat", namespace="team")
PAUSED = names.ANNOTATION_KEDA_PAUSED_REPLICAS
PREWARMED: Object = {"cache": {"prewarm": True, "strategy": "SharedPVC", "replace": True}}
OTHER_MODEL: Object = {**PREWARMED, "uri": "hf://org/other"}


class Passed(NamedTuple):
    writes: Sequence[Write]
    report: PassReport


def one_pass(facts: Facts) -> Passed:
    """The writes of the whole pass, and its report or that of its refusal."""
    decision = decide(facts, judge(facts))
    if isinstance(decision, Refusal):
        frontend = decide_frontend(facts, judge_frontend(facts), decision.error, None, held=decision.held)
        return Passed(decision.writes, report_refusal(facts, frontend, decision.error))
    return Passed(decision.writes, report_decision(facts, decision))


def new(*, gateways: int = 1, **spec: Any) -> Facts:
    planned = plan(service(**spec), gateways=gateways)
    return Facts(now=EPOCH, service=raw_service(**spec), plan=planned, demand_token=TOKEN)


def after_pass(facts: Facts) -> Facts:
    """The facts once the decision is carried out. The operator owns the annotations that it wrote."""
    decision, objects = one_pass(facts), dict(facts.objects)
    for write in decision.writes:
        annotations: Object = {f"f:{name}": {} for name in write.body["metadata"].get("annotations", ())}
        fields = {"f:metadata": {"f:annotations": annotations}} if annotations else {}
        manager = {"manager": names.FIELD_MANAGER, "operation": "Apply", "fieldsV1": fields}
        metadata = {"creationTimestamp": facts.now.isoformat(), "managedFields": [manager]}
        objects[write.ref] = merged(write.body, {"metadata": metadata})
        if write.verb in {"delete", "replace"}:
            del objects[write.ref]
    stored = {**facts.service, "status": decision.report.status.manifest()}
    return replace(facts, objects=objects, service=stored, status=decision.report.status)


def converged(**spec: Any) -> Facts:
    return after_pass(replace(new(**spec), scaler_answers=True))


def changed(facts: Facts, ref: ObjectRef, **fields: Any) -> Facts:
    return replace(facts, objects={**facts.objects, ref: merged(facts.objects.get(ref, {}), fields)})


def job_ends(facts: Facts, outcome: str) -> Facts:
    condition = {"type": outcome, "status": "True", "lastTransitionTime": facts.now.isoformat()}
    return changed(facts, CHAT.prewarm_job, status={"conditions": [condition]})


def later(facts: Facts, seconds: float) -> Facts:
    return replace(facts, now=facts.now + timedelta(seconds=seconds))


def writes(decision: Passed) -> list[str]:
    return [f"{write.verb} {write.ref.resource.kind} {write.ref.key.name}" for write in decision.writes]


def status(decision: Passed) -> str:
    """The phase, and the reasons of Ready, Degraded and AutoscalingReady; `!` marks those that are False."""
    conditions = (
        entry for entry in decision.report.status.conditions if entry.type not in {"Protected", "Stalled"}
    )
    reasons = (f"{'!' * (entry.status == 'False')}{entry.reason}" for entry in conditions)
    return f"{decision.report.status.phase}: {' '.join(reasons)}"


def test_a_new_service_gets_everything_but_its_scaled_object() -> None:
    decision = one_pass(new())
    assert writes(decision) == [
        "create PersistentVolumeClaim chat-cache",
        "create at zero Deployment chat",
        "apply Service chat-backend",
        "apply Service chat-pods",
        "apply Deployment chat-gateway",
        "apply Service chat",
        "apply Service chat-scaler",
    ]
    assert status(decision) == "Pending: !Pending !Progressing !ScalerNotReady"


def test_a_scaler_that_answers_gives_the_scaled_object_and_a_ready_status_in_one_pass() -> None:
    decision = one_pass(replace(after_pass(new()), scaler_answers=True))
    assert writes(decision) == ["apply ScaledObject chat"]
    assert status(decision) == "ScaledToZero: ScaledToZero !Inactive ScaledObjectApplied"


@pytest.mark.parametrize("spec", [{}, PREWARMED, {"gateways": 2}, {"scaling": {"min": 1}}], ids=str)
def test_a_converged_service_gives_no_write_and_the_same_status(spec: Object) -> None:
    facts = later(converged(**spec), 10)
    untouched = deepcopy((facts.service, facts.objects))
    decision = one_pass(facts)
    assert (writes(decision), decision.report.status) == ([], facts.status)
    assert (facts.service, facts.objects) == untouched


OPTIONAL = (
    CHAT.standby_files,
    CHAT.image_pull_job,
    CHAT.source_check_job,
    CHAT.repair_job,
    CHAT.spare_job,
    CHAT.copy_job,
    CHAT.adapter_job,
    CHAT.adapter_record,
)


@pytest.mark.parametrize("ref", [ref for ref in CHAT.all() if ref not in OPTIONAL], ids=str)
def test_o2_a_foreign_object_under_any_name_gives_no_write(ref: ObjectRef) -> None:
    facts = new(gateways=2, endpoint={"isolateEngine": True}, **PREWARMED)
    metadata = {"name": ref.key.name, "creationTimestamp": EPOCH.isoformat()}
    decision = one_pass(changed(facts, ref, metadata=metadata, spec={}))
    assert (writes(decision), decision.report.requeue_after) == ([], 60)
    assert status(decision) == "Degraded: !NameConflict NameConflict !NameConflict"


@pytest.mark.parametrize("ref", OPTIONAL, ids=str)
def test_o2_a_foreign_object_is_not_in_the_way_of_a_service_that_works_without_it(ref: ObjectRef) -> None:
    facts = changed(new(**PREWARMED), ref, metadata={"name": ref.key.name}, spec={})
    assert writes(one_pass(facts)) == writes(one_pass(new(**PREWARMED)))


def test_o2_a_foreign_config_map_is_in_the_way_of_adapters() -> None:
    facts = new(variants=[{"name": "sql", "adapter": {"uri": "hf://acme/sql"}}], **PREWARMED)
    ref = CHAT.adapter_record
    decision = one_pass(changed(facts, ref, metadata={"name": ref.key.name}))
    assert writes(decision) == []
    assert status(decision) == "Degraded: !NameConflict NameConflict !NameConflict"


def test_l5_no_keda_gives_no_write() -> None:
    decision = one_pass(replace(new(), keda_installed=False))
    assert writes(decision) == []
    assert status(decision).startswith("Degraded: !AutoscalingUnavailable")


def test_l4_one_gateway_deletes_the_secret_before_the_scaler() -> None:
    assert writes(one_pass(replace(converged(gateways=2), plan=plan())))[-3:] == [
        "delete PodDisruptionBudget chat-gateway",
        "delete Secret chat-demand-auth",
        "delete Deployment chat-scaler",
    ]


def test_a_finished_download_ends_our_pause_and_no_other() -> None:
    facts = job_ends(converged(**PREWARMED), "Complete")
    assert writes(one_pass(facts)) == ["apply ScaledObject chat"]
    assert status(one_pass(facts)) == "ScaledToZero: ScaledToZero !Inactive ScaledObjectApplied"
    paused = changed(
        facts, CHAT.scaled_object, metadata={"annotations": {names.ANNOTATION_KEDA_PAUSED: "true"}}
    )
    assert status(one_pass(paused)) == "ScaledToZero: !ScaledObjectPaused !Inactive !ScaledObjectPaused"


def test_another_model_holds_an_idle_service_before_its_job_is_replaced() -> None:
    facts = after_pass(job_ends(converged(**PREWARMED), "Complete"))
    decision = one_pass(replace(facts, plan=new(**OTHER_MODEL).plan))
    assert writes(decision)[:4] == [
        "patch Service chat-backend",  # records the way back
        "apply ScaledObject chat",
        "replace Job chat-prewarm",
        "apply Deployment chat",
    ]
    assert decision.writes[1].body["metadata"]["annotations"] == {PAUSED: "0"}
    assert status(decision) == "Prewarming: !Prewarming !Progressing ScaledObjectApplied"


def test_another_model_leaves_a_backend_that_serves_alone() -> None:
    facts = after_pass(job_ends(converged(**PREWARMED), "Complete"))
    facts = changed(facts, CHAT.backend, spec={"replicas": 1}, status={"readyReplicas": 1})
    decision = one_pass(replace(facts, plan=new(**OTHER_MODEL).plan))
    assert writes(decision)[:2] == ["patch Service chat-backend", "replace Job chat-prewarm"]
    assert "apply Deployment chat" not in writes(decision)
    assert status(decision) == "Ready: Available !Healthy ScaledObjectApplied"


@pytest.mark.parametrize(
    ("of_service", "of_runtime"),
    [
        ({}, {"container": {"image": "example.com/engine:2"}}),
        ({}, {"accelerator": {"nodeSelector": {"pool": "other"}}}),
        ({"imagePullSecrets": [{"name": "registry"}]}, {}),
    ],
)
def test_o6_the_same_weights_get_no_new_job(of_service: Object, of_runtime: Object) -> None:
    facts = after_pass(job_ends(converged(**PREWARMED), "Complete"))
    decision = one_pass(
        replace(facts, plan=plan(service(**PREWARMED, **of_service), on=runtime(**of_runtime)))
    )
    assert {write.ref.resource.kind for write in decision.writes} == {"Deployment"}
    assert decision.report.status.phase == "ScaledToZero"


def test_a_download_has_recovered_when_it_succeeds_and_not_when_it_is_tried_again() -> None:
    facts, reasons = converged(**PREWARMED), []
    for outcome in ("Failed", "Failed", "Complete"):
        facts = job_ends(facts, outcome)
        for _ in range(3):  # the outcome is reported, a failed Job is deleted, another is created
            before, facts = facts.status, later(after_pass(facts), 3600)
            reasons += [event.reason for event in events_of(before, facts.status)]
    assert reasons == ["PrewarmFailed", "BackendRecovered"]


def test_g9_a_failure_reaches_the_status_at_once_and_the_gateways_after_a_minute() -> None:
    gateway = pod(running(container="gateway"), name="gateway", labels={names.LABEL_GATEWAY: "chat"})
    facts = replace(converged(), pods=[gateway, pod(waiting("ErrImagePull"))])
    assert status(one_pass(facts)) == "Degraded: !ImagePullFailed ImagePullFailed ScaledObjectApplied"
    facts = after_pass(facts)
    assert one_pass(later(facts, 59)).report.pod_annotations == {}
    changes = one_pass(later(facts, 60)).report.pod_annotations[Key("team", "gateway")]
    assert "can't be pulled" in str(changes[names.ANNOTATION_ACTIVATION_FAILURE])


def test_o5_a_scaler_that_is_ready_before_its_gateways_does_not_make_the_service_ready() -> None:
    facts = replace(after_pass(new(gateways=2)), scaler_answers=True)
    starting, ready = (
        one_pass(
            replace(
                facts,
                pods=[pod(running(ready=ready, container="gateway"), labels={names.LABEL_GATEWAY: "chat"})],
            )
        )
        for ready in (False, True)
    )
    assert (writes(starting), status(starting)) == ([], "Pending: !Pending !Progressing !ScalerNotReady")
    assert "Deployment chat-gateway" in starting.report.status.conditions[0].message
    assert writes(ready) == ["apply ScaledObject chat"]
