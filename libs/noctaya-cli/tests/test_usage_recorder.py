"""The hours and the history of a run's services, with replicas in memory and a clock that is set."""

import asyncio
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta

import pytest
from noctaya_api.gateway_services import ListedStandby
from noctaya_api.v1alpha1.llmservice_usage import UsageAmounts, UsageStatus
from noctaya_cli.local.journal.timeline import TimelineRecorder
from noctaya_cli.local.plan.scaling_policy import ScalingPolicy
from noctaya_cli.local.plan.service_plan import EndpointPlan, ServicePlan, TurnPolicy
from noctaya_cli.local.replicas.accelerators import Accelerators, Share
from noctaya_cli.local.replicas.replica_set import ReplicaSet
from noctaya_cli.local.report.usage import UsageRecorder
from noctaya_kit.simulation.fakes import FakeMachine
from noctaya_service.usage.ledger import Totals, totals

from .test_replica_set import PLAN, CountingPorts

pytestmark = pytest.mark.looptime
BEGIN = datetime(2030, 1, 1, tzinfo=UTC)


class Host:
    """A run's accelerators and recorder; `seconds` is its clock."""

    def __init__(self, count: int = 1, environment: Mapping[str, str] | None = None) -> None:
        self.seconds, self.clock_error = 0.0, timedelta()
        self.accelerators = Accelerators(count, environment=environment or {})
        self.recorder = UsageRecorder(
            self.accelerators, timelines=TimelineRecorder(), clock=self.now, monotonic=lambda: self.seconds
        )

    def now(self) -> datetime:
        return BEGIN + timedelta(seconds=self.seconds) + self.clock_error


class Model:
    """A service that reports to the recorder as `LocalService` does."""

    def __init__(
        self, host: Host, name: str, *, amount: int = 1, vendor: str = "nvidia", resident: bool = False
    ) -> None:
        self.host, self.machine = host, FakeMachine()
        self.standby = ListedStandby(state="unknown") if resident else None
        self.plan = ServicePlan(
            name=name,
            namespace="default",
            runtime="stub",
            model="pvc://models/m",
            container=PLAN,
            endpoint=EndpointPlan(),
            scaling=ScalingPolicy(0, 2, 1, 60),
            turns=TurnPolicy(accelerators=amount, vendor=vendor, resident=resident),
        )
        share = Share(accelerators=host.accelerators, amount=amount, vendor=vendor, resident=resident)
        self.replicas = ReplicaSet(
            PLAN,
            service=name,
            host=self.machine.host(),
            ports=CountingPorts(),
            changed=self.look,
            share=share,
        )
        self.look()

    def look(self, *, waits: bool = False) -> None:
        self.host.recorder.observe(self.plan, self.replicas, standby=self.standby, waits=waits)

    async def start(self, *, takes: float = 0.0) -> None:
        self.replicas.scale(1, devices=frozenset({0}) if self.standby else frozenset())
        await asyncio.sleep(0.01)
        self.host.seconds += takes
        self.machine.children[-1].healthy = True
        await asyncio.sleep(0.5)

    def supervisor_says(self, state: str) -> None:
        self.standby = ListedStandby(state=state)
        self.look()

    def busy(self, counter: float, *, at: float) -> None:
        self.host.seconds = at
        self.host.recorder.read_busy(self.plan.name, counter)

    @property
    def usage(self) -> UsageStatus:
        return UsageStatus.model_validate(self.host.recorder.manifest(self.plan.name))

    @property
    def totals(self) -> Totals:
        return totals(self.usage, self.host.now())

    @property
    def spans(self) -> list[tuple[str, str | None, float]]:
        return [(span.state, span.device, span.accelerators) for span in self.usage.history]


async def test_a_replica_on_two_accelerators_from_its_wait_to_its_end() -> None:
    host = Host(2, {"CUDA_VISIBLE_DEVICES": "3,5"})
    model = Model(host, "one", amount=2)
    host.seconds = 100
    model.look(waits=True)
    host.seconds = 107
    await model.start(takes=20)
    model.busy(4, at=140)
    host.seconds = 157
    await model.replicas.close()
    host.seconds = 200
    found = model.totals
    assert found.accelerator_seconds == UsageAmounts(starting=40, serving=8, idle=52, saved=300)
    assert (found.replica_seconds.held, found.waits, found.wait_seconds) == (50, 1, 7)
    held = [(state, device, 1) for state in ("Starting", "Awake") for device in "35"]
    assert model.spans == [("Waiting", None, 0), *held]


async def test_busy_time_outlasts_the_gateway_and_nothing_is_entered_at_rest() -> None:
    host = Host()
    model = Model(host, "one")
    await model.start()
    model.busy(0.7, at=0.5)  # the gateway found the engine ready before the run did
    model.busy(0.7, at=0.5)
    model.busy(20, at=30)
    model.busy(0.25, at=32)  # a new process
    model.busy(0.25, at=33)
    assert model.totals.accelerator_seconds.serving == 20.25
    manifest = host.recorder.manifest("one")
    model.busy(0.25, at=9000)
    model.look()
    assert host.recorder.manifest("one") is manifest
    await model.replicas.close()


async def test_residents_of_one_accelerator_sum_to_one_as_they_come_and_go() -> None:
    host = Host()
    one, two = (Model(host, name, resident=True) for name in ("one", "two"))
    await one.start()
    one.supervisor_says("awake")
    host.seconds = 10
    await two.start()
    two.supervisor_says("waiting")
    host.seconds = 14
    one.supervisor_says("standby")
    two.supervisor_says("awake")
    host.seconds = 20
    one.supervisor_says("unknown")  # the gateway restarts
    host.seconds = 30
    await two.replicas.close()
    host.seconds = 40
    assert one.totals.accelerator_seconds == UsageAmounts(idle=12, standby=18, saved=10)
    assert two.totals.accelerator_seconds == UsageAmounts(idle=8, standby=2, saved=30)
    assert one.spans == [("Awake", "0", 1), ("Awake", "0", 0.5), ("Standby", "0", 0.5), ("Standby", "0", 1)]
    assert (two.totals.waits, two.totals.wait_seconds) == (1, 4)
    await one.replicas.close()


@pytest.mark.parametrize(("vendor", "amount", "device"), [("cpu", 1, "cpu"), ("nvidia", 0, None)])
async def test_without_a_counted_accelerator_there_are_only_replica_hours(
    vendor: str, amount: int, device: str | None
) -> None:
    host = Host()
    model = Model(host, "one", amount=amount, vendor=vendor)
    await model.start(takes=3)
    host.seconds = 10
    assert model.totals.accelerator_seconds == UsageAmounts()
    assert model.totals.replica_seconds == UsageAmounts(starting=3, idle=7)
    assert model.spans == [("Starting", device, 0), ("Awake", device, 0)]
    await model.replicas.close()


async def test_an_engine_that_was_ended_after_a_failed_sleep_is_not_starting() -> None:
    host = Host()
    model = Model(host, "one", resident=True)
    await model.start()
    for second, state in ((0, "awake"), (10, "sleeping"), (12, "down"), (3600, "starting")):
        host.seconds = second
        model.supervisor_says(state)
    assert model.totals.accelerator_seconds == UsageAmounts(idle=10, standby=3590)
    await model.replicas.close()


@pytest.mark.parametrize("hours", [-8, 8], ids=["the clock is set back", "a laptop is suspended"])
async def test_a_jump_of_the_clock_counts_as_no_time(hours: int) -> None:
    host = Host()
    awake, asleep = Model(host, "awake"), Model(host, "asleep")
    await awake.start(takes=5)
    awake.busy(2, at=8)
    host.seconds, host.clock_error = 20, timedelta(hours=hours)
    awake.look()
    host.seconds = 30
    assert awake.totals.accelerator_seconds == UsageAmounts(starting=5, serving=2, idle=23)
    assert asleep.totals.accelerator_seconds == UsageAmounts(saved=30)
    await awake.replicas.close()


async def test_the_ledger_ends_with_the_service() -> None:
    host = Host()
    assert Model(host, "one").usage
    host.recorder.forget("one")
    assert host.recorder.manifest("one") is None
