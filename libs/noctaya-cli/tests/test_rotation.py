"""Services take turns on the accelerators of a machine, on a fake clock: the rules themselves have their own
tests in noctaya-api."""

import asyncio
from collections import Counter
from dataclasses import replace

import looptime
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from noctaya_cli.accelerators import Accelerators, Share, TooFewVisible
from noctaya_cli.claim import Claim
from noctaya_cli.events import EventLog
from noctaya_cli.plan import ContainerPlan, TurnPolicy
from noctaya_cli.ports import PortPool
from noctaya_cli.probes import HttpGet, Probe, Probes
from noctaya_cli.replica_set import ReplicaSet
from noctaya_cli.rotation import Rotation
from noctaya_cli.scaling import Scaling, ScalingPolicy

from .fakes import FakeMachine

PROBES = Probes(startup=Probe(HttpGet(), failure_threshold=60), readiness=Probe(HttpGet(), period=1))
POLICY = TurnPolicy(vendor="nvidia", min_run=10, max_wait=30)


class Model:
    """One service; what KEDA and clients would do to it, a test does."""

    def __init__(self, name: str, rotation: Rotation, policy: TurnPolicy) -> None:
        self.machine = FakeMachine()
        container = ContainerPlan(command=("model",), probes=PROBES, drain=300, grace=310)
        share = Share(accelerators=rotation.accelerators, amount=policy.accelerators, vendor=policy.vendor)
        self.replicas = ReplicaSet(
            container,
            service=name,
            host=self.machine.host(),
            ports=PortPool(),
            changed=rotation.changed,
            share=share,
        )
        scaling = self.scaling = Scaling(ScalingPolicy(minimum=0, maximum=9, target=1, stabilization=300))
        self.claim = Claim(
            name,
            policy,
            always_on=False,
            drains=True,
            scaling=scaling,
            replicas=self.replicas,
            changed=rotation.changed,
        )
        rotation.join(self.claim)

    @property
    def runs(self) -> int:
        for child in self.machine.running:
            child.healthy = True
        return len(self.machine.running)

    def ask(self, replicas: int = 1) -> None:
        """A request comes, for which KEDA wants so many."""
        self.machine.idle.clear()
        self.claim.used(1)
        self.claim.scale(replicas)

    def finish(self) -> None:
        """It is answered."""
        self.machine.idle.set()
        self.claim.used(0)


def rotation_of(count: int) -> Rotation:
    return Rotation(Accelerators(count, environment={}), events=EventLog())


async def wait_for(model: Model, *, runs: int, within: float) -> float:
    """Seconds until it has so many processes."""
    clock = asyncio.get_running_loop().time
    began = clock()
    while model.runs != runs:
        assert clock() - began < within, "it took too long"
        await asyncio.sleep(0.25)
    return clock() - began


@pytest.mark.looptime
async def test_a_service_keeps_its_accelerator_until_its_window_ends() -> None:
    rotation = rotation_of(1)
    first, second = (Model(name, rotation, POLICY) for name in ("first", "second"))
    running = asyncio.create_task(rotation.run())
    first.claim.scale(first.scaling.schedule(1, asleep=False))
    await wait_for(first, runs=1, within=1)
    first.finish()
    second.ask()
    await asyncio.sleep(100)
    assert (first.runs, second.runs) == (1, 0)
    first.claim.scale(first.scaling.schedule(0, asleep=False))
    await wait_for(second, runs=1, within=3)
    running.cancel()


@pytest.mark.looptime
async def test_an_idle_service_gives_its_accelerator_up_at_once_and_a_busy_one_after_max_wait() -> None:
    rotation = rotation_of(1)
    first, second = (Model(name, rotation, POLICY) for name in ("first", "second"))
    running = asyncio.create_task(rotation.run())
    first.ask()
    assert await wait_for(first, runs=1, within=1) < 0.5
    await asyncio.sleep(20)
    first.finish()
    second.ask()
    assert await wait_for(second, runs=1, within=3)
    assert not first.runs
    await asyncio.sleep(20)

    first.ask()
    await asyncio.sleep(25)
    assert (first.runs, second.runs) == (0, 1), "a busy one is left alone"
    assert "second" in rotation.why_waiting("first")
    await asyncio.sleep(10)
    assert [child.signals for child in second.machine.running] == [[]], "it finishes its answer first"
    second.finish()
    await wait_for(first, runs=1, within=3)
    assert not second.runs
    running.cancel()
    await asyncio.gather(first.replicas.close(), second.replicas.close())


@pytest.mark.looptime
async def test_more_replicas_get_only_what_nobody_waits_for() -> None:
    rotation = rotation_of(3)
    wide, large = Model("wide", rotation, POLICY), Model("large", rotation, replace(POLICY, accelerators=2))
    running = asyncio.create_task(rotation.run())
    wide.ask(2)
    await wait_for(wide, runs=2, within=1)
    large.ask()
    wide.ask(3)
    await asyncio.sleep(5)
    assert (wide.runs, large.runs) == (2, 0)
    wide.claim.scale(1)
    wide.finish()
    await wait_for(large, runs=1, within=3)
    assert wide.runs == 1
    running.cancel()
    await asyncio.gather(wide.replicas.close(), large.replicas.close())


@settings(max_examples=8)
@given(
    amounts=st.lists(st.integers(1, 2), min_size=2, max_size=4),
    steps=st.lists(st.tuples(st.integers(0, 3), st.booleans(), st.floats(0, 40)), max_size=12),
)
def test_whoever_is_asked_gets_accelerators_and_never_more_than_there_are(
    amounts: list[int], steps: list[tuple[int, bool, float]]
) -> None:
    async def play() -> None:
        rotation = rotation_of(2)
        models = [
            Model(f"m{index}", rotation, replace(POLICY, accelerators=amount))
            for index, amount in enumerate(amounts)
        ]
        running = asyncio.create_task(rotation.run())
        for index, asked, pause in steps:
            model = models[index % len(models)]
            model.ask() if asked else model.finish()
            await asyncio.sleep(pause)
            taken = sum(model.runs * model.claim.amount for model in models)
            assert taken <= 2
        for model in models:
            model.finish()
        for model in models:
            model.ask()
            await wait_for(model, runs=1, within=60)
            await asyncio.sleep(0.1)
            model.finish()
        running.cancel()
        await asyncio.gather(*(model.replicas.close() for model in models))

    loop = looptime.new_event_loop(start=0, noop_cycles=0)
    try:
        loop.run_until_complete(play())
    finally:
        loop.close()


def test_each_replica_learns_which_accelerators_are_its_own() -> None:
    accelerators = Accelerators(3, environment={"CUDA_VISIBLE_DEVICES": "4,GPU-1a, 7"})
    one, two = accelerators.take(1), accelerators.take(2)
    assert accelerators.environment(one, "nvidia") == {"CUDA_VISIBLE_DEVICES": "4"}
    assert accelerators.environment(two, "nvidia") == {"CUDA_VISIBLE_DEVICES": "GPU-1a,7"}
    assert accelerators.environment(two, "ascend") == {"ASCEND_RT_VISIBLE_DEVICES": "1,2"}
    assert accelerators.environment(two, "cpu") == {}
    accelerators.give_back(one)
    assert Counter(accelerators.take(1)) == Counter(one)


def test_fewer_visible_accelerators_than_are_to_be_used_are_refused() -> None:
    with pytest.raises(TooFewVisible, match="--accelerators 2: CUDA_VISIBLE_DEVICES=3 names 1"):
        Accelerators(2, environment={"CUDA_VISIBLE_DEVICES": "3"})
