"""An engine that stops answering comes back without a person, and a slow one is left alone."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest
from noctaya_api import names
from noctaya_engine_contract.decode_faults import DecodeFaults
from noctaya_engine_contract.patient_clients import ANSWERED, INTERRUPTED, patient_stream
from noctaya_scenarios.chat import Client
from noctaya_scenarios.delivery import DELIVERY_SECONDS
from noctaya_scenarios.going_bad import (
    CLIENT_TIMEOUT,
    RECOVERY_SECONDS,
    SUSPEND_CORE,
    assert_replaced,
    await_answer_of,
    readme_service,
    real_llama_server,
    real_vllm,
)
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import LONG, SLOW, merged, service_spec
from noctaya_scenarios.scene import READY_SECONDS, Scene, holds
from noctaya_scenarios.updates import GATEWAY, create_llmgateway

pytestmark = [pytest.mark.long, pytest.mark.timeout(1200)]

STALL_SECONDS = 40
SHORT_STALL = {"stallTimeout": f"{STALL_SECONDS}s"}
AWAKE = {"activationTimeout": "10m", "scaleDownStabilization": "20m", "drainTimeout": "10m"}
"""A Pod that used its time to drain would outlast the scenario."""


@pytest.fixture
def mounted_programs(lab: Lab) -> None:
    if lab.cluster.name != "host":
        pytest.skip("only the nodes of the provider host can mount a program of this machine")


def start_readme_model(scene: Scene) -> Client:
    spec = readme_service(scene)
    assert "stallTimeout" in spec["endpoint"]
    scene.create(**merged(spec, {"endpoint": SHORT_STALL}))
    scene.await_idle(within=DELIVERY_SECONDS)
    await_answer_of(scene, scene.client())
    scene.await_status(lambda status: status["update"]["state"] == "Verified")
    return scene.client()


@pytest.mark.parametrize(
    ("fault", "reason"),
    [
        pytest.param({"failStatus": 500}, "RequestsFailing", id="errors"),
        pytest.param({"stallAfter": 0}, "EngineSilent", id="hang", marks=pytest.mark.release),
    ],
)
def test_the_only_replica_of_the_readme_is_replaced(scene: Scene, fault: dict[str, int], reason: str) -> None:
    client = start_readme_model(scene)
    bad = scene.replica()
    scene.stub(bad, **fault)
    await_answer_of(scene, client)
    assert_replaced(scene, bad, reason)
    assert scene.status()["update"]["state"] == "Verified"


@pytest.mark.release
def test_the_engine_of_the_readme_restarts_when_its_health_stays_bad(scene: Scene) -> None:
    client = start_readme_model(scene)
    scene.stub(scene.replica(), healthy=False)
    scene.await_status(lambda status: holds(status, "Degraded"))
    await_answer_of(scene, client)
    scene.await_status(lambda status: not holds(status, "Degraded"))


@pytest.mark.release
@pytest.mark.usefixtures("mounted_programs")
def test_llama_server_is_replaced_when_it_fails_or_hangs(lab: Lab, scene: Scene, tmp_path: Path) -> None:
    faults = DecodeFaults(tmp_path)
    create_llmgateway(scene)
    scene.create("spare", **service_spec(scene.runtime(), scaling={"min": 1}))
    endpoint = SHORT_STALL | {"fallback": "spare"}
    runtime = real_llama_server(scene, tmp_path, faults.environment())
    scene.create(**service_spec(runtime, scaling=AWAKE, endpoint=endpoint))
    scene.await_members({"chat", "spare"})
    client = scene.await_reach(GATEWAY)
    await_answer_of(scene, client)

    failing = scene.replica()
    faults.fail()
    await_answer_of(scene, client)
    assert "Compute error" in assert_replaced(scene, failing, "RequestsFailing")["log"]
    _, explained = lab.noctaya("explain", "chat", f"--namespace={scene.namespace}")
    assert "Compute error" in str(explained)

    stuck = scene.replica()
    faults.hang()
    give_up_until_closed(scene, client)
    await_answer_of(scene, client, "spare")
    await_answer_of(scene, client)
    assert assert_replaced(scene, stuck, "EngineSilent")["count"] == 2


@pytest.mark.release
@pytest.mark.usefixtures("mounted_programs")
def test_a_hung_llama_server_is_replaced_under_streams_that_stay(scene: Scene, tmp_path: Path) -> None:
    faults = DecodeFaults(tmp_path)
    runtime = real_llama_server(scene, tmp_path, faults.environment())
    client = scene.deploy(runtime=runtime, scaling=AWAKE, endpoint={"stallTimeout": "60s"})
    await_answer_of(scene, client)
    stuck = scene.replica()
    url = f"http://{client.host}:{client.port}/v1"

    faults.hang()
    with patient_stream(url) as first:
        scene.until(lambda: is_closed(scene), within=RECOVERY_SECONDS, what="a closed replica")
        with patient_stream(url) as second:
            assert first.result() in INTERRUPTED
            assert second.result() == ANSWERED
    assert_replaced(scene, stuck, "EngineSilent")


@pytest.mark.release
@pytest.mark.usefixtures("mounted_programs")
def test_a_llama_server_that_is_too_slow_for_its_clients_stays(scene: Scene, tmp_path: Path) -> None:
    faults = DecodeFaults(tmp_path)
    runtime = real_llama_server(scene, tmp_path, faults.environment())
    client = scene.deploy(runtime=runtime, scaling=AWAKE, endpoint={"stallTimeout": "10m"})
    await_answer_of(scene, client)
    slow = scene.replica()

    faults.slow_down(65)
    give_up_until_closed(scene, client)
    scene.await_status(lambda status: not holds(status, "Degraded"), within=RECOVERY_SECONDS)
    faults.heal()
    await_answer_of(scene, client)
    assert scene.replica() == slow


@pytest.mark.release
def test_a_long_answer_through_another_gateway_saves_its_replica(scene: Scene) -> None:
    runtime = scene.runtime(vllm=True, STUB_SLOTS="1", **SLOW)
    # The gateways take the engine for larger than it is, so requests and probes wait inside it.
    scene.deploy(runtime=runtime, scaling=AWAKE | {"concurrency": 8}, endpoint=SHORT_STALL)
    patient, hasty = (Client(*scene.reach.pod(pod, names.GATEWAY_PORT)) for pod in scene.pods("gateway"))
    with ThreadPoolExecutor(1) as pool:
        answer = pool.submit(patient.ask, tokens=LONG, within=900)
        busy = scene.replica()
        scene.until(lambda: scene.stub(busy)["running"], within=READY_SECONDS, what="the long answer runs")
        give_up_until_closed(scene, hasty)
        scene.during(lambda: scene.replica() == busy, seconds=2 * STALL_SECONDS, what="the same Pod")
        scene.hurry(busy)
        assert answer.result().status == 200
    await_answer_of(scene, hasty)
    assert "repair" not in scene.await_status(lambda status: not holds(status, "Degraded"))


@pytest.mark.release
@pytest.mark.usefixtures("mounted_programs")
def test_vllm_with_a_suspended_core_is_replaced(scene: Scene, tmp_path: Path) -> None:
    client = scene.deploy(runtime=real_vllm(scene, tmp_path), scaling=AWAKE, endpoint=SHORT_STALL)
    await_answer_of(scene, client)
    stuck = scene.replica()
    scene.python(stuck, SUSPEND_CORE)
    await_answer_of(scene, client)
    assert_replaced(scene, stuck, "EngineSilent")


def is_closed(scene: Scene) -> bool:
    return any("gets no new requests" in each["message"] for each in scene.status()["conditions"])


def give_up_until_closed(scene: Scene, client: Client) -> None:
    def has_closed_it() -> bool:
        with suppress(TimeoutError):
            client.ask(model="chat", within=CLIENT_TIMEOUT)
        return is_closed(scene)

    scene.until(has_closed_it, within=RECOVERY_SECONDS, what="a closed replica")
