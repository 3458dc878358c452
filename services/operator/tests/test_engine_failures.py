"""O12: the status keeps the error of an engine that has failed, and nothing else gets that text."""

from __future__ import annotations

import asyncio
import json

import pytest
from cluster import NAMESPACE, PODS, SECONDS, Cluster, running, waiting
from noctaya_api import names
from noctaya_operator.kinds import LLM_SERVICES
from prometheus_client import generate_latest
from shared import shared_gateway
from world import World, simulated

pytestmark = pytest.mark.looptime

ERROR = "torch.OutOfMemoryError: CUDA out of memory in layer private-name"
REFUSAL = "error: invalid argument: --private-flag"
GONE = "unable to retrieve container logs for containerd://1"
NO_FILE = 'failed to try resolving symlinks in path "/var/log/pods/chat/serving/0.log": no such file'
LOG = "\n".join(
    [
        "INFO 12-26 10:48:14 [startup.py:96] non-default args: {'api_key': ['very-secret']}",
        f"{ERROR}\x07",
        *['  File "vllm/v1/engine/core_client.py", line 738, in __init__'] * 150,
        "RuntimeError: Engine core initialization failed. See root cause above.",
    ]
)


async def crash(cluster: Cluster, log: str | None = LOG, *, pod: str = "chat-abc", **end: object) -> None:
    if log is not None:
        cluster.server.api.logs[pod, True] = log
    ended = {"exitCode": 1, "reason": "Error", "finishedAt": cluster.now().strftime(SECONDS), **end}
    await cluster.pod(waiting("CrashLoopBackOff", restartCount=1, lastState={"terminated": ended}), name=pod)


async def ready(cluster: Cluster, pod: str) -> None:
    status = running(ready=True)
    status["conditions"][0]["lastTransitionTime"] = cluster.now().strftime(SECONDS)
    await cluster.pod(status, name=pod)


def log_requests(cluster: Cluster) -> int:
    return sum(request.subresource == "log" for request in cluster.server.requests)


async def test_o12_the_error_outlives_its_pod_and_the_operator_until_a_start_succeeds() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        await cluster.scale(1)
        await crash(cluster)
        failure = cluster.status()["lastFailure"]
        assert (failure["message"], failure["cause"]) == (rf"{ERROR}\x07", "AcceleratorMemory")
        assert (failure["pod"], failure["exitCode"]) == ("chat-abc", 1)
        assert "quantised" in failure["remedy"]
        assert ERROR in failure["log"]
        assert "'api_key': ***" in failure["log"]

        cluster.server.remove(PODS, NAMESPACE, "chat-abc")
        await cluster.scale(0)
        cluster.forget_requests()
        await cluster.restart()
        assert not cluster.writes()
        assert (cluster.status()["phase"], cluster.status()["lastFailure"]) == ("Degraded", failure)

        await cluster.scale(1)
        await cluster.pod(running(), name="chat-new")
        assert cluster.status()["lastFailure"] == failure
        await ready(cluster, "chat-new")
        assert "lastFailure" not in cluster.status()


@pytest.mark.parametrize("shared", [False, True])
async def test_o12_only_that_field_gets_the_text(shared: bool) -> None:
    async with Cluster() as cluster:
        if shared:
            await shared_gateway(cluster)
        await cluster.idle_service()
        await cluster.gateway_pod(address="10.1.0.7")
        await cluster.scale(1)
        await crash(cluster)
        await cluster.settle(120)
        assert "private-name" in cluster.status()["lastFailure"]["message"]
        others = [write.body for write in cluster.writes() if write.resource != LLM_SERVICES]
        told = [write.body for write in cluster.writes() if write.resource.plural in {"pods", "configmaps"}]
        assert "exit code 1: the accelerator has too little memory" in json.dumps(told)
        rest = json.dumps([others, cluster.status() | {"lastFailure": None}])
        assert "private-name" not in rest + generate_latest(cluster.registry).decode()


async def fail_to_start(cluster: Cluster, log: str, *, restarts: int = 0, served: bool = False) -> None:
    """End the engine, and show it as terminated, as a kubelet does during the back-off."""
    cluster.server.api.logs["chat-abc", False] = log
    began = cluster.now().strftime(SECONDS)
    await cluster.settle(2)
    now = cluster.now().strftime(SECONDS)
    ended = {"exitCode": 2, "reason": "Error", "startedAt": began, "finishedAt": now}
    status = running(restartCount=restarts)
    status["containerStatuses"][0]["state"] = {"terminated": ended}
    unready = {"type": "Ready", "status": "False", "lastTransitionTime": now if served else began}
    await cluster.pod(status | {"conditions": [unready]})


def failure_notice(cluster: Cluster) -> str:
    (gateway,) = (pod for pod in cluster.server.all(PODS) if names.LABEL_GATEWAY in pod["metadata"]["labels"])
    return str(gateway["metadata"].get("annotations", {}).get(names.ANNOTATION_ACTIVATION_FAILURE, ""))


async def test_clients_get_a_permanent_cause_at_once_unless_the_engine_runs_again() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        await cluster.gateway_pod()
        await cluster.scale(1)
        await fail_to_start(cluster, REFUSAL)
        assert cluster.condition("Degraded") == ("True", "CrashLoopBackOff")
        assert "exit code 2: the engine refuses an argument" in failure_notice(cluster)
        assert "private-flag" not in failure_notice(cluster)
        ended = {"exitCode": 2, "finishedAt": cluster.now().strftime(SECONDS)}
        cluster.server.api.logs["chat-abc", True] = REFUSAL
        await cluster.pod(running(restartCount=1, lastState={"terminated": ended}))
        assert not failure_notice(cluster)


@pytest.mark.parametrize(
    ("log", "served", "cause"),
    [(ERROR, False, "too little memory"), (REFUSAL, True, "refuses"), ("Bye", False, "restarted repeatedly")],
    ids=["passing", "after-serving", "unknown"],
)
async def test_clients_get_any_other_crash_after_a_minute(log: str, served: bool, cause: str) -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        await cluster.gateway_pod()
        await cluster.scale(1)
        await fail_to_start(cluster, log, restarts=2, served=served)
        await cluster.settle(50)
        assert not failure_notice(cluster)
        await cluster.settle(15)
        assert cause in failure_notice(cluster)


async def test_a_log_is_read_once_and_the_same_error_is_not_written_again() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        await cluster.scale(1)
        await crash(cluster)
        await cluster.change(endpoint={"maxQueue": 7})
        await cluster.settle(120)
        assert log_requests(cluster) == 1
        cluster.forget_requests()
        await crash(cluster)
        await cluster.restart()
        assert not cluster.writes()
        await crash(cluster, None)
        cluster.server.api.logs.clear()
        await crash(cluster, None)
        assert cluster.status()["lastFailure"]["cause"] == "AcceleratorMemory"
        await crash(cluster, "error: invalid argument: --ctx")
        assert cluster.status()["lastFailure"]["cause"] == "BadArgument"


async def test_an_engine_that_has_just_ended_has_its_log_in_the_current_container() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        cluster.server.api.logs["chat-abc", False] = "Error: this one"
        ended = {"terminated": {"exitCode": 2, "finishedAt": cluster.now().strftime(SECONDS)}}
        await cluster.pod({"containerStatuses": [{"name": "serving", "state": ended}]})
        assert cluster.status()["lastFailure"]["message"] == "Error: this one"


@pytest.mark.parametrize("shows_restart", [False, True])
@pytest.mark.parametrize(
    ("previous", "current"),
    [(REFUSAL, ""), (REFUSAL, "loading"), (NO_FILE, REFUSAL), (GONE, REFUSAL)],
    ids=["restarted", "loading-again", "being-removed", "crashed-again"],
)
async def test_the_first_error_is_found_when_the_kubelet_is_ahead_of_the_status(
    previous: str, current: str, shows_restart: bool
) -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        cluster.server.api.logs["chat-abc", True] = previous
        cluster.server.api.logs["chat-abc", False] = current
        ended = {"terminated": {"exitCode": 2, "finishedAt": cluster.now().strftime(SECONDS)}}
        if shows_restart:
            await cluster.pod(running(restartCount=1, lastState=ended))
        else:
            await cluster.pod({"containerStatuses": [{"name": "serving", "state": ended}]})
        assert cluster.status()["lastFailure"]["message"] == REFUSAL


async def test_the_error_is_found_when_a_second_crash_removes_the_log_during_the_reads() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        logs = cluster.server.api.logs
        logs.update({("chat-abc", False): "", ("chat-abc", True): GONE})
        asyncio.get_running_loop().call_later(0.9, logs.update, {("chat-abc", False): REFUSAL})
        ended = {"terminated": {"exitCode": 2, "finishedAt": cluster.now().strftime(SECONDS)}}
        await cluster.pod({"containerStatuses": [{"name": "serving", "state": ended}]})
        assert cluster.status()["lastFailure"]["message"] == REFUSAL


@pytest.mark.parametrize("restarts", [0, 1])
async def test_the_log_of_a_new_start_does_not_replace_an_error_whose_log_is_gone(restarts: int) -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        await fail_to_start(cluster, REFUSAL, restarts=restarts)
        assert log_requests(cluster) == 1
        (crashed,) = cluster.server.all(PODS)
        ended = crashed["status"]["containerStatuses"][0]["state"]
        cluster.server.api.logs.update({("chat-abc", False): "loading", ("chat-abc", True): GONE})
        await cluster.pod(running(restartCount=restarts + 1, lastState=ended))
        assert cluster.status()["lastFailure"]["message"] == REFUSAL


async def test_the_log_of_a_first_crash_gets_ten_seconds() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        cluster.server.faults.hang(resource=PODS, verb="get")
        await fail_to_start(cluster, REFUSAL)
        await cluster.settle(4)
        assert "lastFailure" not in cluster.status()
        await cluster.settle(2)
        assert cluster.status()["lastFailure"]["message"] == "its log could not be read"


async def test_a_second_crash_does_not_get_the_error_of_the_first() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        cluster.server.api.logs["chat-abc", True] = ERROR
        await fail_to_start(cluster, REFUSAL, restarts=1)
        assert cluster.status()["lastFailure"]["message"] == REFUSAL


async def test_an_old_replica_that_serves_does_not_hide_the_error_of_a_new_one() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        await ready(cluster, "chat-old")
        await crash(cluster)
        cluster.server.remove(PODS, NAMESPACE, "chat-abc")
        await cluster.settle()
        assert cluster.status()["lastFailure"]["pod"] == "chat-abc"


async def test_a_failed_probe_does_not_bring_back_a_crash_that_is_over() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        ended = {"terminated": {"exitCode": 1, "finishedAt": cluster.now().strftime(SECONDS)}}
        await cluster.pod(running(started=True, lastState=ended))
        assert "lastFailure" not in cluster.status()


@pytest.mark.parametrize(
    ("log", "end", "message"),
    [
        ("loading", {"reason": "OOMKilled", "exitCode": 137}, "it was killed for lack of memory"),
        ("", {"reason": "StartError", "message": 'exec: "vlm": not found'}, 'exec: "vlm": not found'),
        ("", {}, "it printed nothing"),
        (None, {}, "its log could not be read"),
        ('failed to open log file "/var/log/pods/chat/serving/0.log": no such file', {}, "its log is gone"),
        (GONE, {}, "its log is gone"),
    ],
)
async def test_failures_without_an_error_line(log: str | None, end: dict[str, object], message: str) -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        await crash(cluster, log, **end)
        assert cluster.status()["lastFailure"]["message"] == message


async def test_a_container_that_the_toolkit_refuses_has_a_cause_and_a_remedy() -> None:
    message = (
        "failed to create containerd task: error running hook #0: stderr: Auto-detected mode as 'legacy'\n"
        "nvidia-container-cli: requirement error: unsatisfied condition: cuda>=13.2, please update: unknown"
    )
    async with Cluster() as cluster:
        await cluster.idle_service()
        await crash(cluster, "", reason="StartError", message=message)
        failure = cluster.status()["lastFailure"]
        assert failure["cause"] == "DriverTooOld"
        assert "cuda>=13.2" in failure["message"]
        assert "update the driver" in failure["remedy"]


@pytest.mark.parametrize("fault", ["forbidden", "silent"])
async def test_a_log_that_can_not_be_read_holds_up_nothing(fault: str) -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        if fault == "forbidden":
            cluster.server.faults.fail(resource=PODS, verb="get", status=403, reason="Forbidden")
        else:
            cluster.server.faults.hang(resource=PODS, verb="get")
        await crash(cluster)
        assert cluster.condition("Degraded") == ("True", "CrashLoopBackOff")
        assert ("rbac.engineLogs" in cluster.status()["lastFailure"]["message"]) is (fault == "forbidden")


@simulated
async def test_o12_an_engine_that_dies_at_each_request_shows_until_it_has_stayed_up() -> None:
    async with World() as world:
        await world.create(uri="hf://org/deadly", scaling={"min": 1})
        for restarts in (2, 4):  # each time, a test request kills it once more
            assert (await world.ask()).status == 502
            await world.settle(240)
            assert world.condition("Degraded") == ("True", "RequestsFailing")
            assert world.status().get("lastFailure", {}).get("restarts") == restarts
        await world.restart()
        assert "illegal memory access" in world.status()["lastFailure"]["message"]

        await world.settle(600)
        assert "lastFailure" not in world.status()
        assert len(world.replicas(ever=True)) == 1


@simulated
async def test_o12_failed_starts_are_over_as_soon_as_one_succeeds() -> None:
    async with World(traffic=False) as world:
        await world.create()
        world.fail_starts(3)
        world.set_replicas(1)
        await world.until(lambda: "lastFailure" in world.status())
        await world.until(world.ready)
        await world.settle()
        assert "lastFailure" not in world.status()
