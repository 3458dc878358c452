"""The pure rules for a replica that may have stopped answering."""

import pytest
from noctaya_gateway.backends.streaks import Streaks
from noctaya_gateway.backends.suspicions import UNSEEN_SECONDS, Activity, Sign, Suspicions


class Trial:
    """A replica that has just given three errors."""

    def __init__(self, stall_timeout=120):
        self.rules = Suspicions()
        self.now = 0
        self.attempts = []
        self._stall_timeout = stall_timeout
        self.give_errors()

    def give_errors(self):
        for _ in range(3):
            self.rules.note_error("a", 500, self.now)

    def close(self, case_id="case"):
        self.rules.follow({"a": case_id}, self.now)

    def after(self, seconds, doing=Activity.IDLE, status=None):
        """Pass the time, in which probes get `status` or nothing. Return the stage and the symptom."""
        for _ in range(int(seconds)):
            self.now += 1
            for attempt in self.rules.due(lambda _: doing, self.now, stall_timeout=self._stall_timeout):
                self.attempts.append(attempt)
                if status is not None:
                    self.rules.record(attempt, status, self.now)
        return " ".join(word for each in self.rules.suspects() for word in (each.stage, each.symptom) if word)


def test_old_errors_are_not_listed_and_still_count():
    streaks = Streaks[str]()
    for now in (0, 10, 20):
        streaks.note_error("a", 500, now)
    assert streaks.recent(319)["a"].count == 3
    assert streaks.recent(320) == {}
    streaks.note_error("a", 500, 1000)
    assert streaks.recent(1000)["a"].count == 4


def test_only_a_replica_that_answers_the_same_requests_and_fails_none_is_a_comparison():
    streaks = Streaks[str]()
    for checksum in (0, 1, 2):
        streaks.note_error("a", 500, 0, "team", checksum)
    for checksum in (0, 7, 8, 1, 1, 2):
        assert not streaks.open["a"].answered_elsewhere
        streaks.note_output("b", "team", checksum)
    assert streaks.open["a"].answered_elsewhere
    streaks.note_error("b", 500, 0, "team")
    streaks.note_output("b", "team")
    assert not streaks.open["a"].answered_elsewhere


def test_excused_errors_steer_only_their_own_client():
    trial = Trial()
    trial.after(1, status=200)
    both = ["a", "b"]
    assert trial.rules.streaks.divide(both, both, trial.now, "another") == (both, [])
    assert trial.rules.streaks.divide(both, both, trial.now) == (["b"], ["a"])
    assert not trial.rules.failing(trial.now)
    trial.give_errors()
    assert trial.after(10, status=500) == "failedBeside errors"
    assert trial.rules.failing(trial.now)


@pytest.mark.parametrize(("status", "symptom"), [(503, "errors"), (504, "errors"), (429, "silence")])
def test_an_engine_without_requests_may_not_be_full_for_good(status, symptom):
    trial = Trial()
    assert trial.after(60, status=status) == ""
    assert trial.after(1, status=status) == f"failedBeside {symptom}"
    trial.close()
    assert trial.after(120, status=status) == f"closed {symptom}"
    assert trial.after(1, status=status) == f"failedAlone {symptom}"
    assert len(trial.attempts) < 30


@pytest.mark.parametrize("status", [None, 503, 429])
def test_a_full_queue_counts_only_once_clients_give_up_and_never_as_a_verdict(status):
    trial = Trial()
    assert trial.after(200, Activity.BUSY, status) == ""
    trial.rules.note_wait("a", 0, trial.now)
    assert trial.after(61, Activity.BUSY, status) == "failedBeside silence"
    trial.close()
    assert trial.after(3600, Activity.BUSY, status) == "closed silence"


def test_a_probe_that_fails_beside_a_request_is_tried_again():
    trial = Trial()
    assert trial.after(3, Activity.BUSY, 500) == ""
    assert trial.after(1, Activity.BUSY, 500) == "failedBeside errors"


def test_a_silent_probe_keeps_its_place_behind_work_whose_clients_have_left():
    trial = Trial()
    trial.after(61)
    trial.close()
    assert trial.after(100) == "closed silence"
    first, second = trial.attempts
    trial.rules.record(first, 200, trial.now)
    assert trial.after(0) == "cleared"
    assert not trial.rules.awaits(second)


def test_a_websocket_delays_the_verdict_but_not_for_ever():
    trial = Trial()
    trial.close()
    assert trial.after(UNSEEN_SECONDS - 1, Activity.CONNECTED, 500) == "closed errors"
    assert trial.after(1, Activity.CONNECTED, 500) == "failedAlone errors"


def stands_still(trial, seconds, doing):
    for _ in range(int(seconds)):
        trial.rules.record_sign("a", Sign.STILL, trial.now)
        trial.after(1, doing)
    return trial.rules.suspects()[0].stuck


def test_a_websocket_beside_a_request_delays_the_verdict_on_a_stuck_engine():
    trial = Trial()
    trial.close()
    assert not stands_still(trial, UNSEEN_SECONDS - 1, Activity.MIXED)
    assert stands_still(trial, 1, Activity.MIXED)


def test_background_work_delays_the_verdict_on_a_stuck_engine():
    trial = Trial()
    trial.rules.note_background("a", trial.now)
    trial.close()
    assert not stands_still(trial, UNSEEN_SECONDS - 1, Activity.BUSY)
    assert stands_still(trial, 1, Activity.BUSY)


@pytest.mark.parametrize("ends_with_output", [False, True])
def test_a_slow_step_is_remembered_in_the_next_suspicion(ends_with_output):
    trial = Trial()
    trial.close()
    assert not stands_still(trial, 100, Activity.BUSY)
    if not ends_with_output:
        trial.rules.record_sign("a", Sign.MOVED, trial.now)
    trial.rules.note_output("a", trial.now)
    trial.after(30)
    trial.close("next")
    assert not stands_still(trial, 300, Activity.BUSY)
    assert stands_still(trial, 1, Activity.BUSY)


def test_idle_time_is_no_slow_step():
    trial = Trial()
    trial.after(1, status=500)
    stands_still(trial, 200, Activity.IDLE)
    trial.rules.record_sign("a", Sign.MOVED, trial.now)
    trial.close()
    assert stands_still(trial, 121, Activity.BUSY)


def test_an_engine_that_saves_is_not_stuck():
    trial = Trial()
    trial.close()
    assert not stands_still(trial, 500, Activity.SAVING)
    assert not stands_still(trial, 120, Activity.BUSY)
    assert stands_still(trial, 1, Activity.BUSY)


def test_the_time_of_a_save_is_no_silence():
    trial = Trial()
    trial.after(30)
    assert trial.after(100, Activity.SAVING) == ""
    assert trial.after(30) == ""
    assert trial.after(1) == "failedBeside silence"


def test_without_a_stall_timeout_silence_keeps_no_replica_closed():
    trial = Trial(stall_timeout=0)
    trial.close()
    assert trial.after(61) == "cleared"


def test_a_new_engine_at_a_closed_address_does_not_inherit_the_verdict():
    trial = Trial()
    trial.close()
    assert trial.after(1, status=500) == "failedAlone errors"
    trial.rules.forget("a")
    assert trial.after(500, Activity.AWAY) == "closed"
    assert trial.after(1, status=400) == "cleared"


@pytest.mark.parametrize("status", [None, 200, 401])
def test_an_engine_that_has_died_before_its_first_answer_is_probed_once_when_it_is_back(status):
    dies_again = status is None
    trial = Trial()
    rules = trial.rules
    rules.has_control_plane = True
    rules.note_error("a", 502, trial.now)
    rules.forget("a")
    rules.note_ready("a", trial.now)
    assert not rules.failing(trial.now)

    trial.after(1, status=status)
    rules.forget("a")
    rules.note_ready("a", trial.now)
    trial.after(20)
    assert len(trial.attempts) == 1
    assert [each.lasting for each in rules.failing(trial.now)] == [True] * dies_again


def test_a_long_wait_is_reported_until_its_probe_has_a_result():
    trial = Trial()
    trial.rules.note_wait("a", -400, trial.now)
    assert trial.rules.longest_wait() == 400
    trial.after(1, status=200)
    assert trial.rules.longest_wait() == 0


def test_stale_evidence_ends_the_case_and_the_next_has_another_id():
    trial = Trial()
    trial.after(1, status=500)
    (first,) = trial.rules.suspects()
    trial.after(300, status=500)
    assert (trial.rules.cases, len(trial.attempts)) == ({}, 1)
    trial.give_errors()
    trial.after(1, status=500)
    assert trial.rules.suspects()[0].id != first.id


def test_a_late_notice_closes_no_replica_that_has_answered_since():
    trial = Trial()
    trial.after(1, status=500)
    (suspect,) = trial.rules.suspects()
    trial.rules.note_output("a", trial.now)
    trial.after(30)
    trial.close(suspect.id)
    assert not trial.rules.closed
