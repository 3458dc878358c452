"""A service that was put to sleep: nobody wakes it, nobody waits in vain, and it is nobody's failure."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from noctaya_gateway.activation.lease import Outcome
from noctaya_gateway.activation.prewarming_file import DEFAULT_ASLEEP, RETRY_UNKNOWN, parse_notice
from noctaya_gateway.catalogue.model_names import State
from noctaya_gateway.errors import ActivationFailed, Asleep
from noctaya_gateway.services.cold_answers import cold_error

from .notices import notice
from .test_service import TIMEOUT, Rig
from .waiters import Held


def asleep(left: float | None = None) -> str:
    return notice("the service is put to sleep", state="asleep", left=left)


def put(file: Path, text: str) -> None:
    file.write_text(text)


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "prewarming"


@pytest.mark.parametrize("left", [None, TIMEOUT * 3])
def test_a_cold_request_is_refused_at_once_and_makes_no_demand(file: Path, left: float | None) -> None:
    file.write_text(asleep(left))
    rig = Rig(prewarming=file)
    with pytest.raises(Asleep) as refused:
        rig.service.begin_activation()
    assert (refused.value.status, refused.value.code) == (503, "asleep")
    assert not rig.activation.pending
    assert rig.service.demand.effective == 0
    assert rig.service.state is State.ASLEEP
    assert isinstance(cold_error(rig.service), Asleep)


def test_without_an_end_the_advice_is_half_a_minute(file: Path) -> None:
    file.write_text(asleep())
    rig = Rig(prewarming=file)
    assert cold_error(rig.service).headers == ((b"retry-after", b"%d" % RETRY_UNKNOWN),)


def test_who_waits_already_is_told_when_the_activation_is_called_off(file: Path) -> None:
    rig = Rig(prewarming=file)
    waiter = rig.hold()
    file.write_text(asleep())
    rig.activation.fail_pending("the service is put to sleep")
    assert isinstance(waiter.error, Asleep)
    assert rig.service.demand.effective == 0


def test_an_activation_that_is_doomed_otherwise_is_told_as_ever(file: Path) -> None:
    rig = Rig(prewarming=file)
    waiter = rig.hold()
    file.write_text(json.dumps({"message": "weights"}))
    rig.activation.fail_pending("no such image")
    assert isinstance(waiter.error, ActivationFailed)


def test_who_is_held_when_the_last_backend_goes_is_told_and_wakes_nobody(file: Path) -> None:
    rig = Rig(prewarming=file)
    rig.up()
    file.write_text(asleep())
    waiter = Held()
    rig.line.hold(waiter)
    assert waiter.address is None
    rig.down()
    assert isinstance(waiter.error, Asleep)
    assert not rig.activation.pending


def test_what_was_called_off_is_no_failure_to_wait_for(file: Path) -> None:
    activation = Rig(prewarming=file).activation
    ended: list[Outcome] = []
    activation.subscribe(end=lambda outcome, why: ended.append(outcome))
    activation.begin()
    put(file, asleep())
    activation.fail_pending("the service is put to sleep")
    assert ended == [Outcome.FAILED]
    assert (activation.failures, activation.backoff_remaining) == (0, 0.0)
    put(file, "")
    activation.begin()
    activation.fail_pending("no such image")
    assert activation.failures == 1
    activation.close()


def test_a_notice_without_words_has_its_own() -> None:
    assert parse_notice('{"state": "asleep"}') == (DEFAULT_ASLEEP, None, "asleep")
    assert parse_notice('{"state": "awake", "message": "m"}') == ("m", None, "")
    assert parse_notice('{"state": ["asleep"], "message": "m"}') == ("m", None, "")
