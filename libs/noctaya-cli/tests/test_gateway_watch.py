"""Each moment that the gateway lists is reported once, and for the start to which it belongs."""

from datetime import UTC, datetime
from typing import cast

import pytest
from noctaya_api.gateway_activations import ListedActivation, ListedSwap
from noctaya_api.gateway_services import ListedService, RequestNote, ServiceState
from noctaya_cli.local.gateway.process import Gateway, Listing
from noctaya_cli.local.journal.events import Event, EventKind, EventLog
from noctaya_cli.local.journal.timeline import Mark, TimelineRecorder
from noctaya_cli.local.observe.gateway_watch import GatewayWatch


class Watched:
    """A gateway with the service chat, at the Unix time 1000."""

    def __init__(self) -> None:
        self.moments: dict[str, float] = {}
        self.demand = 0
        self.notes: tuple[RequestNote, ...] = ()
        self.listed: list[ListedActivation] | None = []
        self.seen: list[Event] = []
        self.timelines = TimelineRecorder()
        self.events = EventLog(clock=lambda: 1000, wall=lambda: 1000)
        self.events.subscribe(self.timelines)
        self.events.subscribe(self.seen.append)

    async def stats(self, _service: str) -> Listing:
        chat = ListedService(
            namespace="default",
            name="chat",
            state=ServiceState.COLD,
            demand=self.demand,
            moments=self.moments,
            notes=self.notes,
        )
        return Listing({"chat": chat}, 0)

    async def activations(self, _service: str) -> list[ListedActivation] | None:
        return self.listed

    def new_watch(self, standby_key: str = "") -> GatewayWatch:
        return GatewayWatch(
            cast("Gateway", self),
            "chat",
            events=self.events,
            timelines=self.timelines,
            standby_key=standby_key,
        )


async def test_a_note_on_requests_is_one_warning_however_many_follow_and_also_after_an_edit() -> None:
    gateway = Watched()
    for requests in (1, 2):
        gateway.notes = (RequestNote(reason="InputCut", message=f"cut {requests}", requests=requests),)
        await gateway.new_watch().look()
    assert [each.details["text"] for each in gateway.seen if each.kind is EventKind.WARNING] == ["cut 1"]


async def test_a_start_after_an_edit_does_not_begin_with_the_request_of_the_one_before() -> None:
    gateway = Watched()
    gateway.moments = {"requested": 10, "first_byte": 12}
    for _ in range(2):
        watch = gateway.new_watch()
        watch.activated()
        gateway.events.emit(EventKind.ACTIVATED, service="chat")
        await watch.look()
    gateway.moments = {"requested": 999}
    await watch.look()
    last = gateway.timelines.last("chat")
    assert last is not None
    assert last.marks == {Mark.REQUESTED: 999, Mark.ACTIVATED: 1000}


@pytest.mark.parametrize(("demand", "requested"), [(1, 999), (0, None)], ids=["waits", "has left"])
async def test_a_request_that_is_listed_before_its_push_begins_the_next_start(
    demand: int, requested: float | None
) -> None:
    gateway = Watched()
    watch = gateway.new_watch()
    watch.activated()
    gateway.events.emit(EventKind.ACTIVATED, service="chat")
    gateway.timelines.end("chat", 990)
    gateway.moments, gateway.demand = {"requested": 999}, demand
    await watch.look()
    gateway.events.emit(EventKind.ACTIVATED, service="chat")
    await watch.look()
    last = gateway.timelines.last("chat")
    assert last is not None
    assert last.marks.get(Mark.REQUESTED) == requested


async def test_a_wake_is_not_reported_again_after_an_edit() -> None:
    gateway, then = Watched(), datetime.fromtimestamp(10, UTC)
    gateway.listed = [
        ListedActivation(id="a" * 32, requested=then, ready=then, resident=True, swap=ListedSwap())
    ]
    for _ in range(2):
        await gateway.new_watch("default/chat").look()
    assert [each.kind for each in gateway.seen].count(EventKind.WOKE) == 1


async def test_a_wake_is_reported_although_the_gateway_once_gave_no_answer() -> None:
    gateway, then = Watched(), datetime.fromtimestamp(10, UTC)
    watch, gateway.listed = gateway.new_watch("default/chat"), None
    await watch.look()
    gateway.listed = [
        ListedActivation(id="a" * 32, requested=then, ready=then, resident=True, swap=ListedSwap())
    ]
    await watch.look()
    assert [each.kind for each in gateway.seen].count(EventKind.WOKE) == 1
