"""A frozen engine and a busy one, with the default limits, on a fake clock and without processes."""

import asyncio
import math
from collections.abc import AsyncIterator, Mapping
from dataclasses import replace

import pytest
from noctaya_api.gateway_services import (
    FailingReplica,
    ListedReplica,
    ListedService,
    ServiceState,
    UnresponsiveReplica,
)
from noctaya_api.v1alpha1 import InferenceRuntime
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_cli.local.facts.facts import GatewayFacts
from noctaya_cli.local.judge.trouble import find_trouble
from noctaya_cli.local.observe.observer import facts_of
from noctaya_cli.local.plan.planning import plan_probes
from noctaya_cli.local.plan.probes import Probe, Probes
from noctaya_cli.local.plan.service_plan import ContainerPlan
from noctaya_cli.local.replicas.freeze import Load, Signs
from noctaya_cli.local.replicas.probing import ProbeTimedOut
from noctaya_cli.local.replicas.replica import Replica
from noctaya_cli.manifests.runtimes import runtime_manifest
from noctaya_kit.simulation.fakes import FakeMachine

from .look.facts import facts_with

pytestmark = pytest.mark.looptime
EXAMPLE = plan_probes(InferenceRuntime.model_validate(runtime_manifest(Family.LLAMACPP)))
GIVEN = replace(EXAMPLE, spares_busy=True)
NO_LIVENESS = replace(EXAMPLE, liveness=None)
IDLE = ListedService(namespace="default", name="one", state=ServiceState.READY)


class Engine(FakeMachine):
    """One replica whose process ignores SIGTERM and has an answer running."""

    def __init__(self) -> None:
        super().__init__()
        self.term_takes = None
        self.idle.clear()
        self.hangs = self.suspended = self.sends = self.stop_waits = False
        self.has_requests = True
        self.cores = 0.0
        self.clock = asyncio.get_running_loop().time

    async def start(self, probes: Probes) -> None:
        signs = Signs(
            load=self.load,
            has_requests=lambda: self.has_requests,
            last_output=lambda: self.clock() if self.sends else -math.inf,
            stop_waits=lambda: self.stop_waits,
        )
        plan = ContainerPlan(command=("model",), probes=probes, drain=120, grace=122)
        host = replace(self.host(), signs=signs)
        self.replica = Replica(plan, name="svc-1", port=20001, host=host, changed=lambda: None)
        self.task = asyncio.create_task(self.replica.run())
        await asyncio.sleep(0.01)
        self.children[0].healthy = True
        await asyncio.sleep(3)

    async def attempt(self, probe: Probe, *, port: int, env: Mapping[str, str]) -> None:
        if self.hangs and self.children[0].running:
            await asyncio.sleep(probe.timeout)
            raise ProbeTimedOut("no answer")
        await super().attempt(probe, port=port, env=env)

    async def load(self, pid: int) -> Load:
        cpu = self.cores * self.clock()
        return Load(cpu, frozenset({(7, cpu)} if self.suspended and pid == self.children[0].pid else ()))

    async def lifetime(self, *, within: float = 300) -> float:
        """Seconds until the first process has ended; infinite if it outlasts `within`."""
        began = self.clock()
        ended, _ = await asyncio.wait(
            {waiting := asyncio.create_task(self.children[0].wait())}, timeout=within
        )
        waiting.cancel()
        return self.clock() - began if ended else math.inf

    def reason(self, stats: ListedService = IDLE) -> str | None:
        trouble = find_trouble(facts_with(facts_of(self.replica), gateway=GatewayFacts(stats=stats)))
        return trouble and trouble.reason


@pytest.fixture
async def engine() -> AsyncIterator[Engine]:
    yield (made := Engine())
    made.replica.kill()
    await made.task


@pytest.mark.parametrize("probes", [GIVEN, EXAMPLE], ids=["given", "example"])
@pytest.mark.parametrize("fault", ["hangs", "suspended"], ids=["server hangs", "child is suspended"])
async def test_a_frozen_engine_is_shown_and_replaced_after_about_a_minute(engine, probes, fault) -> None:
    await engine.start(probes)
    setattr(engine, fault, True)
    await asyncio.sleep(45)
    assert engine.reason() == "EngineUnresponsive"
    assert 15 <= await engine.lifetime() <= 30
    await asyncio.sleep(1)
    assert engine.children[1].running


@pytest.mark.parametrize("fault", ["hangs", "suspended"])
async def test_without_a_liveness_probe_it_is_shown_and_left_alone(engine, fault) -> None:
    await engine.start(NO_LIVENESS)
    setattr(engine, fault, True)
    assert await engine.lifetime() == math.inf
    assert engine.reason() == "EngineUnresponsive"


@pytest.mark.parametrize(
    "signs",
    [{"hangs": True, "sends": True}, {"hangs": True, "cores": 0.1}, {"suspended": True, "cores": 0.1}],
    ids=["sends output", "computes", "is throttled by signals"],
)
@pytest.mark.parametrize("stop_waits", [False, True])
async def test_a_busy_engine_is_left_alone(engine, signs, stop_waits) -> None:
    await engine.start(GIVEN)
    vars(engine).update(signs, stop_waits=stop_waits)
    assert await engine.lifetime() == math.inf
    assert engine.reason() is None


@pytest.mark.parametrize(("has_requests", "least"), [(False, 60), (True, 600)])
async def test_a_deadlock_that_spins_is_replaced_too(engine, has_requests, least) -> None:
    await engine.start(GIVEN)
    engine.hangs, engine.cores, engine.has_requests = True, 1.0, has_requests
    assert least <= await engine.lifetime(within=900) <= least + 75


@pytest.mark.parametrize(
    ("probes", "fault", "most"),
    [(NO_LIVENESS, "suspended", 5), (GIVEN, "suspended", 5), (GIVEN, "hangs", 12)],
)
@pytest.mark.parametrize("waiting", ["the replica's drain", "the gateway's drain"])
async def test_a_stop_does_not_wait_for_a_frozen_engine(engine, probes, fault, most, waiting) -> None:
    await engine.start(probes)
    setattr(engine, fault, True)
    if waiting == "the replica's drain":
        engine.replica.stop()
    else:
        engine.stop_waits = True
    assert await engine.lifetime() <= most


async def test_a_stop_gives_the_engine_of_a_manifest_the_time_that_its_probe_allows(engine) -> None:
    await engine.start(EXAMPLE)
    engine.hangs = True
    engine.replica.stop()
    assert 60 <= await engine.lifetime() <= 62


async def test_a_stop_waits_for_an_engine_that_answers(engine) -> None:
    await engine.start(GIVEN)
    engine.replica.stop()
    assert await engine.lifetime() == pytest.approx(122)


@pytest.mark.parametrize(
    ("numbers", "reason"),
    [
        ({"failing": (FailingReplica(address="127.0.0.1:20001", errors=3, seconds=10),)}, "RequestsFailing"),
        ({"failing": (FailingReplica(address="127.0.0.1:20001", errors=3, seconds=9),)}, None),
        ({"failing": (FailingReplica(address="127.0.0.1:20002", errors=3, seconds=10),)}, None),
        ({"silent_seconds": 59}, None),
        ({"silent_seconds": 60}, "StreamSilent"),
        ({"unanswered_seconds": 299}, None),
        ({"unanswered_seconds": 300}, "EngineSilent"),
        ({"unanswered_seconds": 600, "progress_seconds": 1}, None),
        ({"unresponsive": (UnresponsiveReplica(address="127.0.0.1:20001", seconds=9),)}, None),
        (
            {"unresponsive": (UnresponsiveReplica(address="127.0.0.1:20001", seconds=10),)},
            "EngineUnresponsive",
        ),
    ],
)
async def test_what_the_gateway_sees_of_a_ready_engine_is_shown(engine, numbers, reason) -> None:
    await engine.start(GIVEN)
    assert engine.reason(IDLE.model_copy(update=numbers)) == reason


@pytest.mark.parametrize(
    ("requests", "seconds", "reason"),
    [(1, 45, None), (0, 45, "EngineUnresponsive"), (1, 600, "EngineUnresponsive")],
)
async def test_a_busy_server_has_as_long_as_its_probe_allows(engine, requests, seconds, reason) -> None:
    assert EXAMPLE.readiness
    await engine.start(Probes(readiness=replace(EXAMPLE.readiness, timeout=600), spares_busy=True))
    address = engine.replica.address
    seen = {
        "replicas": (ListedReplica(address=address, requests=requests),),
        "unresponsive": (UnresponsiveReplica(address=address, seconds=seconds),),
    }
    assert engine.reason(IDLE.model_copy(update=seen)) == reason
