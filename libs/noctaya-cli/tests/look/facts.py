"""Facts for tests: an open service without replicas, unless a test says otherwise."""

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from noctaya_api.gateway_services import ListedService, ServiceState
from noctaya_api.messages.suspects import Stage, SuspectReplica, Symptom
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmservice_status import PrewarmState, PrewarmStatus
from noctaya_cli.local.facts.ending import Exit
from noctaya_cli.local.facts.facts import Facts, GatewayFacts, News, Orders, Prewarm, ReplicaFacts
from noctaya_cli.local.facts.failure import Failure
from noctaya_core.examination import Case, Standing
from noctaya_core.scaling.override import Override

from ..test_machine import service_plan

NOW = datetime(2027, 1, 4, tzinfo=UTC)
OPEN = Orders(plan=replace(service_plan(Path("/models")), family=Family.LLAMACPP), has_opened=True)
READING = News(has_reading=True)
LOADING = ReplicaFacts(name="tiny-1", address="127.0.0.1:1", pid=7, is_routable=True)
READY = replace(LOADING, is_ready=True, was_ready=True)
SECOND = replace(READY, name="tiny-2", address="127.0.0.1:2")
BACKING_OFF = ReplicaFacts(name="tiny-1", address="127.0.0.1:1", is_backing_off=True)
SUSPECT = replace(READY, case=Case("a", READY.address, Standing.CLOSED, Symptom.ERRORS, 500))
CRASH = Failure(replica="tiny-1", ending=Exit(code=1), said="error: no such flag", of_start=True)


def facts_with(*replicas: ReplicaFacts, **changes: Any) -> Facts:
    return replace(Facts(now=NOW, orders=OPEN, override=Override(), replicas=replicas), **changes)


def numbers(**fields: Any) -> GatewayFacts:
    return GatewayFacts(stats=ListedService(namespace="", name="tiny", state=ServiceState.READY, **fields))


def download(state: PrewarmState, **fields: Any) -> Orders:
    return replace(OPEN, prewarm=Prewarm(PrewarmStatus(state=state, **fields), NOW))


def probe_of_suspect(stage: Stage, **fields: Any) -> GatewayFacts:
    found = SuspectReplica(address=READY.address, id="a", stage=stage, symptom=Symptom.ERRORS, status=500)
    return numbers(can_examine=True, suspects=[found], **fields)
