"""What happens to the engine and its adapters while a spec is refused."""

from __future__ import annotations

import json
import math

import pytest
from noctaya_operator.intent.grants import grants_anywhere, grants_of_pod
from noctaya_operator.kinds import INFERENCE_RUNTIMES, LLM_SERVICES
from noctaya_operator.kube.resources import DEPLOYMENTS
from test_bad_engines import replacements, serving, spoil, traffic
from test_variant_stories import LAW, SQL, assert_answers, variants
from test_variant_stories import serving as serving_adapters
from world import Defect, World, simulated

pytestmark = pytest.mark.slow

TRUST = "--trust-remote-code"
TYPO = {"name": "engnie"}
STOPPED = ("False", "AccessWithdrawn")
AWAKE = {"scaling": {"min": 1}}
ARGS = ["--model", "{{ .Model.Path }}"]


async def assert_stopped(world: World, setting: str) -> None:
    await world.settle(90)
    assert not world.replicas()
    assert world.condition("Ready") == STOPPED
    assert setting in world.message("Degraded")
    answer = await world.ask(patience=10)
    assert answer.status == 503
    assert "until its owner corrects" in answer.text


@pytest.mark.parametrize(
    "mistake",
    [
        {"runtime": TYPO},
        {"cache": {"storageClassName": "other"}},
        pytest.param({"cache": {"strategy": "Tape"}}, marks=pytest.mark.release),
    ],
    ids=["before the plan", "amid the writes", "not valid"],
)
@simulated
async def test_withdrawn_access_stops_the_engine_until_the_spec_is_corrected(mistake: dict) -> None:
    async with World() as world:
        await world.create(runtime={"name": "engine", "argsOverride": [TRUST]}, **AWAKE)
        assert (await world.ask()).ok
        await world.change(**mistake)
        await world.settle(60)
        assert (await world.ask()).pod is world.replicas(ever=True)[0]

        await world.change(runtime={"argsOverride": None})
        await assert_stopped(world, TRUST)
        await world.restart()
        await world.settle(60)
        world.forget_requests()
        await world.settle(300)
        assert not world.writes()

        await world.change(runtime={"name": "engine"}, cache={"storageClassName": None, "strategy": None})
        await world.settle(10)
        assert (await world.ask()).ok
        _, successor = world.replicas(ever=True)
        assert TRUST not in str(successor.spec)


@simulated
async def test_a_refused_spec_does_not_keep_what_an_administrator_withdraws() -> None:
    async with World() as world:
        await world.change_runtime(container={"args": [*ARGS, TRUST]})
        await world.create(**AWAKE)
        assert (await world.ask()).ok
        await world.change(runtime=TYPO)
        await world.settle(300)
        await world.change_runtime(container={"args": ARGS})
        await assert_stopped(world, TRUST)

        await world.change_runtime(container={"args": [*ARGS, TRUST]})
        await world.settle(10)
        assert (await world.ask()).ok


@simulated
async def test_a_passing_error_stops_no_engine() -> None:
    async with World() as world:
        await world.create(runtime={"name": "engine", "argsOverride": [TRUST]}, **AWAKE)
        assert (await world.ask()).ok
        world.server.faults.fail(status=500, times=math.inf, verb="patch", resource=DEPLOYMENTS, name="chat")
        await world.change(runtime={"argsOverride": None})
        await world.settle(60)
        assert world.condition("Degraded") == ("True", "ApplyDeployment")
        assert (await world.ask()).ok


@simulated
async def test_a_broken_engine_is_replaced() -> None:
    async with serving() as world:
        await world.change(runtime=TYPO)
        await world.settle(10)
        old = spoil(world, Defect.ANSWERS_500)
        await traffic(world, 50)

        assert old.has_ended
        assert (await world.ask()).ok
        await world.settle(30)
        assert len(replacements(world)) == 1
        assert world.status()["repair"]["state"] == "Repaired"


@pytest.mark.release
@simulated
async def test_replacements_slow_down() -> None:
    async with serving() as world:
        await world.change(runtime=TYPO)
        for _ in range(60):
            for pod in filter(lambda pod: pod.is_ready and pod.is_active, world.replicas()[:1]):
                assert spoil(world, Defect.ANSWERS_500) is pod
            await traffic(world, 10)
        assert 2 <= len(replacements(world)) <= 6


@pytest.mark.release
@pytest.mark.parametrize("cache", ["local", "host", "shared"])
@pytest.mark.parametrize(
    "mistake", [{"runtime": TYPO}, {"cache": {"storageClassName": "x", "replace": False}}]
)
@simulated
async def test_a_removed_adapter_leaves_the_disk_and_returns_with_its_variant(
    cache: str, mistake: dict
) -> None:
    async with serving_adapters(cache=cache, updatePolicy="Replace") as world:
        await world.change(variants=variants(sql=SQL, law=LAW))
        await world.settle(60)
        await assert_answers(world, law=LAW)
        before = world.the(LLM_SERVICES, "chat")["spec"]

        await world.change(variants=variants(sql=SQL), **mistake)
        await world.settle(2000)
        assert {name.rpartition("-")[0] for name in world.cache().adapters()} == {"sql"}
        await assert_answers(world, sql=SQL)

        undone = {"storageClassName": None} | before["cache"]
        await world.change(variants=before["variants"], runtime=before["runtime"], cache=undone)
        await world.settle(120)
        await assert_answers(world, sql=SQL, law=LAW)


@simulated
async def test_ordinary_changes_of_a_runtime_stop_no_engine() -> None:
    async with World() as world:
        await world.create(**AWAKE)
        assert (await world.ask()).ok
        (pod,) = world.replicas()
        await world.change(runtime=TYPO)
        await world.change_runtime(
            accelerator={"nodeSelector": {"kubernetes.io/hostname": "gpu-1"}},
            container={"image": "example.com/engine:2", "env": [{"name": "SSL_CERT_DIR", "value": "/ca"}]},
            podTemplate={"spec": {"priorityClassName": "high", "securityContext": {"fsGroup": 7}}},
        )
        await world.settle(90)
        assert (await world.ask()).pod is pod


@pytest.mark.parametrize("field", ["containers", "env", "securityContext", "volumes"])
def test_a_misspelt_field_of_a_pod_template_withdraws_nothing(field: str) -> None:
    container = {"env": [{"name": "HF_TOKEN", "value": "abc"}], "securityContext": {"privileged": True}}
    pod = {"containers": [container], "volumes": [{"name": "keys", "secret": {"secretName": "keys"}}]}
    misspelt = json.loads(json.dumps(pod).replace(field, field[:-1]))
    assert set(grants_of_pod(misspelt)) < set(grants_of_pod(pod)) <= set(grants_anywhere(misspelt))


@simulated
async def test_naming_another_runtime_does_not_keep_what_the_running_one_loses() -> None:
    async with World() as world:
        await world.change_runtime(container={"args": [*ARGS, TRUST]})
        engine = world.server.all(INFERENCE_RUNTIMES)[0]
        other = {name: engine[name] for name in ("apiVersion", "kind", "spec")}
        world.server.put(other | {"metadata": {"name": "other"}})
        await world.create(**AWAKE)
        pod = (await world.ask()).pod
        await world.change(runtime={"name": "other"}, cache={"strategy": "Tape"})
        await world.settle(60)
        assert (await world.ask()).pod is pod
        await world.change_runtime(container={"args": ARGS})
        await assert_stopped(world, TRUST)


@simulated
async def test_a_variant_with_a_wrong_name_keeps_its_files() -> None:
    async with serving_adapters(updatePolicy="Replace") as world:
        before = set(world.cache().adapters())
        (variant,) = variants(sql=SQL)
        await world.change(variants=[variant | {"name": "s q l"}])
        await world.settle(2000)
        assert before
        assert set(world.cache().adapters()) == before
