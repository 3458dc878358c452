"""KEDA gets a new connection when the node of the scaler is lost, and only then."""

from __future__ import annotations

from typing import Any

from noctaya_operator.decide.autoscaling import decide_connection
from noctaya_operator.kube.objects import Object
from noctaya_operator.plan.autoscaling import ScalerConnection

OTHER = ScalerConnection(prefix="dns:///", lost="scaler-a")


def scaled_object(written: ScalerConnection) -> Object:
    address = f"{written.prefix}chat-scaler.team.svc:9090"
    metadata: Object = {"name": "chat", "namespace": "team"}
    if written.lost:
        metadata["annotations"] = {"serving.noctaya.io/lost-scaler": written.lost}
    return {"metadata": metadata, "spec": {"triggers": [{"metadata": {"scalerAddress": address}}]}}


def scaler(name: str, *, ready: bool = True, stopped_for: str = "") -> Object:
    conditions = [{"type": "Ready", "status": str(ready)}]
    metadata: dict[str, Any] = {"name": name, "namespace": "team"}
    if stopped_for:
        conditions.append({"type": "DisruptionTarget", "status": "True", "reason": stopped_for})
        metadata["deletionTimestamp"] = "2026-11-30T08:00:00Z"
    return {"metadata": metadata, "status": {"phase": "Running", "conditions": conditions}}


LOST = scaler("scaler-a", ready=False, stopped_for="DeletionByTaintManager")


def test_a_lost_scaler_changes_the_form_of_the_address_once_another_one_is_ready() -> None:
    first = ScalerConnection()
    before = scaled_object(first)
    assert decide_connection(before, [LOST]) == first
    assert decide_connection(before, [LOST, scaler("scaler-b", ready=False)]) == first
    assert decide_connection(before, [LOST, scaler("scaler-b")]) == OTHER


def test_it_stays_so_until_the_next_one_is_lost() -> None:
    after = scaled_object(OTHER)
    assert decide_connection(after, [LOST, scaler("scaler-b")]) == OTHER
    assert decide_connection(after, [scaler("scaler-b")]) == OTHER
    lost = scaler("scaler-b", ready=False, stopped_for="DeletionByTaintManager")
    assert decide_connection(after, [lost, scaler("scaler-c")]) == ScalerConnection(
        prefix="", lost="scaler-b"
    )


def test_a_scaler_that_ends_its_connections_itself_changes_nothing() -> None:
    evicted = scaler("scaler-a", stopped_for="EvictionByEvictionAPI")
    assert decide_connection(scaled_object(ScalerConnection()), [evicted, scaler("b")]) == ScalerConnection()
    assert decide_connection(None, [LOST, scaler("scaler-b")]) == ScalerConnection()
