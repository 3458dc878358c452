from __future__ import annotations

from pathlib import Path

import pytest
from noctaya_gateway.catalogue.model_names import ModelNames, State
from noctaya_gateway.client.request import Request
from noctaya_gateway.errors import ActivationFailed, ActivationTimeout, ColdStart, Prewarming
from noctaya_gateway.services.cold_answers import answer_unwoken, cold_error
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.settings import ServiceSettings

from .clock import ManualTimers
from .notices import notice
from .waiters import A, Held, LineRig

TIMEOUT = 100.0


class Rig(LineRig):
    def __init__(self, *, reject: bool = False, prewarming: Path | None = None) -> None:
        self.timers = ManualTimers()
        settings = ServiceSettings(
            backend_url="http://h",
            activation_timeout=TIMEOUT,
            ready_grace=15.0,
            max_queue=10,
            release_rate=0,
            coldstart_mode="reject" if reject else "keepalive",
            prewarming_file=prewarming,
            cors_origins=("https://app",),
        )
        self.service = Service(settings, timers=self.timers, models=ModelNames(("qwen",)), jitter=lambda: 0.0)
        self.balancer, self.line = self.service.balancer, self.service.line
        self.balancer.set_addresses([A])
        self.admission, self.activation = self.service.admission, self.service.activation
        self.prewarming = self.service.prewarming

    def hold(self) -> Held:
        waiter = Held()
        self.activation.begin()
        self.line.hold(waiter)
        return waiter


def test_readiness_ends_the_activation_and_releases_the_line() -> None:
    rig = Rig()
    waiters = [rig.hold() for _ in range(3)]
    assert (rig.service.state, rig.service.is_free) == (State.ACTIVATING, False)
    rig.timers.advance(5)
    rig.up()
    assert [waiter.address for waiter in waiters] == [A] * 3
    assert not rig.activation.pending
    assert not rig.activation.in_grace
    assert rig.service.counts.activations == {"ready": 1}
    assert (rig.service.state, rig.service.is_free) == (State.READY, True)


def test_g8_an_ending_gateway_is_stranded_once_keda_has_left_it() -> None:
    rig = Rig()
    rig.hold()
    for streams, stranded in ((None, False), (1, False), (0, True), (1, False)):
        if streams is not None:  # before that, KEDA may not be installed at all
            rig.service.delivery.streams(streams)
        assert not rig.service.is_stranded()
        rig.timers.advance(10)
        assert rig.service.is_stranded() is stranded


def test_g8_an_ending_gateway_is_stranded_in_the_pause_after_a_failed_start() -> None:
    rig = Rig()
    rig.hold()
    rig.timers.advance(TIMEOUT + 1)
    assert rig.service.is_stranded()
    rig.up()
    assert not rig.service.is_stranded()


def test_a_warm_service_with_a_line_is_not_open() -> None:
    rig = Rig()
    rig.up()
    assert rig.service.is_free
    rig.line.hold(Held())
    assert rig.service.ready
    assert not rig.service.is_free


def test_a_lone_request_gets_activation_timeout_not_activation_failed() -> None:
    rig = Rig()
    waiter = rig.hold()
    rig.timers.advance(TIMEOUT)
    assert isinstance(waiter.error, ActivationTimeout)
    assert rig.activation.failures == 1
    assert rig.service.counts.activations == {"expired": 1}


def test_g9_those_who_came_late_are_told_when_the_lease_can_be_renewed_no_more() -> None:
    rig = Rig()
    waiters = []
    for _ in range(20):
        waiters.append(rig.hold())
        rig.timers.advance(10)
    errors = [type(waiter.error) for waiter in waiters]
    assert errors[:11] == [ActivationTimeout] * 11
    assert set(errors[11:]) == {ActivationFailed}
    assert len(rig.line) == 0
    assert rig.service.demand.effective == 0


def test_g9_after_a_start_that_ran_out_of_time_requests_are_held_and_wake_the_model_after_the_pause() -> None:
    rig = Rig()
    rig.hold()
    rig.timers.advance(TIMEOUT)
    assert rig.activation.paused

    slot, waiter = rig.admission.admit(), Held()
    rig.service.begin_activation()
    rig.line.hold(waiter)
    rig.timers.advance(14)
    assert waiter.calls == []
    assert rig.service.demand.effective == 0, "the pause is there so that nothing is started in it"
    assert not rig.activation.pending
    rig.timers.advance(1)
    assert rig.activation.pending
    assert rig.service.demand.effective == 1
    rig.balancer.mark(A, ready=True)
    assert waiter.calls == ["released"]
    slot.release()
    rig.service.close()


@pytest.mark.parametrize("held", [False, True])
@pytest.mark.parametrize("before", ["", '{"message": "", "generation": "a"}'])
def test_g9_a_new_generation_ends_the_pause_and_starts_only_for_a_held_request(
    tmp_path: Path, held: bool, before: str
) -> None:
    rig = Rig()
    file = rig.service.failures.path = tmp_path / "failure"
    file.write_text(before)
    rig.hold()
    rig.timers.advance(TIMEOUT)
    if held:
        rig.service.begin_activation()
        rig.line.hold(Held())
    rig.timers.advance(1)
    assert rig.activation.paused
    file.write_text('{"message": "", "generation": "b"}')
    rig.timers.advance(1)
    assert (rig.activation.paused, rig.activation.pending, rig.activation.failures) == (False, held, 0)
    rig.service.close()
    assert rig.timers.armed == 0


def test_g9_a_pause_that_nobody_waits_for_any_more_ends_without_a_start() -> None:
    rig = Rig()
    rig.hold()
    rig.timers.advance(TIMEOUT)
    rig.service.begin_activation()
    ticket = rig.line.hold(Held())
    rig.line.remove(ticket)
    rig.timers.advance(60)
    assert not rig.activation.pending
    assert rig.service.demand.effective == 0


def test_g9_who_can_not_wait_for_the_end_of_the_pause_is_refused() -> None:
    rig, rejecting = Rig(), Rig(reject=True)
    for each in (rig, rejecting):
        each.hold()
        each.timers.advance(TIMEOUT)
    with pytest.raises(ActivationFailed):
        rejecting.service.begin_activation()
    for _ in range(3):  # the pauses are 15, 30, 60 and 120 s
        rig.timers.advance(rig.activation.backoff_remaining)
        rig.hold()
        rig.timers.advance(TIMEOUT)
    with pytest.raises(ActivationFailed):
        rig.service.begin_activation()


def test_g9_after_a_start_that_was_doomed_requests_are_told_why_at_once() -> None:
    rig = Rig()
    rig.hold()
    rig.activation.fail_pending("no such image")
    with pytest.raises(ActivationFailed, match="no such image"):
        rig.service.begin_activation()


def test_g9_a_doomed_activation_is_told_to_everyone_held_with_its_reason() -> None:
    rig = Rig()
    waiters = [rig.hold() for _ in range(3)]
    rig.activation.fail_pending("CrashLoopBackOff")
    for waiter in waiters:
        assert isinstance(waiter.error, ActivationFailed)
        assert "CrashLoopBackOff" in waiter.error.message
        assert waiter.error.headers == ((b"retry-after", b"15"),)
    assert rig.service.counts.activations == {"failed": 1}
    with pytest.raises(ActivationFailed):
        rig.activation.begin()


def test_a_client_that_leaves_ends_neither_the_lease_nor_counts_as_a_timeout() -> None:
    rig = Rig()
    rig.activation.begin()
    waiter = Held()
    rig.line.remove(rig.line.hold(waiter))
    rig.timers.advance(TIMEOUT - 1)
    assert rig.activation.pending
    assert rig.service.demand.effective == 1
    assert waiter.calls == []
    assert rig.service.counts.rejections == {}


def test_a_backend_lost_while_requests_wait_begins_a_new_activation() -> None:
    rig = Rig()
    rig.up()
    rig.balancer.report_unreachable(A)
    rig.line.hold(Held())
    rig.down()
    assert rig.activation.pending
    assert rig.service.demand.effective == 1


def test_a_backend_lost_while_nobody_waits_begins_nothing() -> None:
    rig = Rig()
    rig.up()
    rig.down()
    assert not rig.activation.pending
    assert rig.service.state is State.COLD


def test_g3_safe_requests_on_a_cold_service_are_answered_without_demand() -> None:
    rig = Rig()
    assert answer_unwoken(rig.service, Request(b"GET", b"/health", [], notable=())).status == 200
    with pytest.raises(ColdStart) as refusal:
        answer_unwoken(rig.service, Request(b"GET", b"/favicon.ico", [], notable=()))
    ((name, seconds),) = refusal.value.headers
    assert (name, int(seconds) in range(9, 12)) == (b"retry-after", True)
    assert rig.service.demand.effective == 0
    assert not rig.activation.pending


def test_the_refusal_says_whether_the_model_is_being_started() -> None:
    rig = Rig(reject=True)
    assert "POST" in str(cold_error(rig.service))
    rig.activation.begin()
    assert "being started" in str(cold_error(rig.service))


def test_cors_is_asked_through_the_gate() -> None:
    rig = Rig()
    headers = [(b"origin", b"https://app"), (b"access-control-request-method", b"POST")]
    assert rig.service.cors_enabled
    reply = rig.service.cors.preflight(b"OPTIONS", headers)
    assert reply is not None
    assert reply.status == 204
    assert rig.service.cors.headers(headers)[0] == (b"access-control-allow-origin", b"https://app")


def test_closing_leaves_no_timer() -> None:
    rig = Rig()
    rig.hold()
    rig.service.close()
    assert rig.timers.armed == 0


def weights(left: float | None) -> str:
    return notice("weights are on their way", left=left)


def test_who_can_not_wait_for_the_weights_is_refused_without_demand(tmp_path: Path) -> None:
    file = tmp_path / "prewarming"
    file.write_text(weights(TIMEOUT * 3))
    rig = Rig(prewarming=file)
    with pytest.raises(Prewarming):
        rig.service.begin_activation()
    assert not rig.activation.pending
    assert rig.service.demand.effective == 0
    assert rig.service.state is State.PREWARMING
    assert isinstance(cold_error(rig.service), Prewarming)


@pytest.mark.parametrize(
    ("state", "left"),
    [(None, None), (None, TIMEOUT / 2), ("asleep", TIMEOUT / 2), ("failed", TIMEOUT / 2)],
)
def test_who_can_wait_for_the_end_of_a_notice_is_held_and_the_model_starts_right_after(
    tmp_path: Path, state: str | None, left: float | None
) -> None:
    file = tmp_path / "prewarming"
    file.write_text(notice("not now", state=state, left=left))
    rig = Rig(prewarming=file)
    rig.service.begin_activation()
    waiter = rig.hold()
    assert rig.service.demand.effective == 1
    rig.timers.advance(TIMEOUT / 2)
    file.write_text("")
    rig.up()
    assert waiter.address == A
    assert rig.service.state is State.READY


def test_a_wait_that_the_weights_outlast_is_no_failed_activation(tmp_path: Path) -> None:
    file = tmp_path / "prewarming"
    file.write_text(weights(None))
    rig = Rig(prewarming=file)
    rig.hold()
    rig.timers.advance(TIMEOUT / 2)
    late = rig.hold()
    rig.activation.begin()
    rig.timers.advance(TIMEOUT * 2)
    assert late.error is not None
    assert not rig.activation.pending
    assert (rig.activation.failures, rig.activation.backoff_remaining) == (0, 0.0)
    rig.activation.begin()
    file.write_text("")
    rig.timers.advance(TIMEOUT + 1)
    assert rig.activation.failures == 1


def test_who_still_waits_when_the_activation_ends_hears_of_the_weights(tmp_path: Path) -> None:
    file = tmp_path / "prewarming"
    file.write_text(weights(None))
    rig = Rig(prewarming=file)
    waiter = Held()
    rig.activation.begin()
    rig.timers.advance(TIMEOUT / 2)
    rig.line.hold(waiter)
    rig.timers.advance(TIMEOUT / 2)
    assert isinstance(waiter.error, Prewarming)
