"""What the responses to a test request prove, and where clients may go meanwhile."""

import io
import wave
from email import message_from_bytes
from typing import Any

import pytest
from noctaya_api.messages.probe import BROKEN, Finding, Mode, Outcome, ProbeNotice, Replica
from noctaya_api.messages.turns import STALE_SECONDS
from noctaya_api.v1alpha1.task import Task
from noctaya_gateway.backends.balancer import Access, Address, Balancer
from noctaya_gateway.proof.forms import effective_status, forms_of, probe_path_of
from noctaya_gateway.proof.rules import BAR_SECONDS, SKIP_SECONDS, Condition, Probe, ProofRules

OLD, NEW, UNNAMED = (Address(f"10.0.0.{number}", 8000) for number in (1, 2, 3))
HOLD = 600
CHAT = "/v1/chat/completions"


class Trial:
    """The rules with a clock, an old replica and a new one."""

    def __init__(self, **fields: Any) -> None:
        self.rules = ProofRules()
        self.now = 0.0
        self.notify(**fields)

    def notify(self, pod: str = "pod", **fields: Any) -> None:
        replica = Replica(id=pod, host=NEW.host, port=NEW.port)
        notice = ProbeNotice(id="1", mode=Mode.PROVE, model="new", task=Task.GENERATE, hold_seconds=HOLD)
        fields = {"replicas": (replica,), "proven": (OLD.host,), **fields}
        self.rules.follow(notice.model_copy(update=fields), self.now)

    def due(self, condition: Condition = Condition.IDLE, *, after: float = 1) -> list[Probe]:
        self.now += after
        return self.rules.due([OLD, NEW], lambda _: condition, self.now)

    def respond(self, *statuses: int | None) -> None:
        for status in statuses:
            (probe,) = self.due()
            probe.record(status, self.now)

    def access(self, address: Address = NEW, *, after: float = 0) -> Access:
        return self.rules.access(address, self.now + after)

    @property
    def findings(self) -> dict[str, Finding]:
        report = self.rules.report(self.now)
        assert report is not None
        return report.findings

    @property
    def outcome(self) -> Outcome:
        (finding,) = self.findings.values()
        return finding.outcome


@pytest.mark.parametrize(
    ("task", "statuses", "outcome", "status"),
    [
        pytest.param(Task.GENERATE, [200], Outcome.ANSWERED, 200, id="chat"),
        pytest.param(Task.GENERATE, [400, 200], Outcome.ANSWERED, 200, id="no chat template"),
        pytest.param(Task.GENERATE, [500, 503, 200], Outcome.ANSWERED, 200, id="500 for the template"),
        pytest.param(Task.GENERATE, [None, 503, 429, 504, 200], Outcome.ANSWERED, 200, id="loading"),
        pytest.param(None, [500, 500, 501, 404, BROKEN, 200], Outcome.ANSWERED, 200, id="unknown task"),
        pytest.param(Task.GENERATE, [404, 401], Outcome.REFUSED, 401, id="own key"),
        pytest.param(Task.EMBED, [501], Outcome.REFUSED, 501, id="route is off"),
        pytest.param(Task.GENERATE, [500, 404], Outcome.FAILED, 500, id="server error"),
        pytest.param(Task.GENERATE, [500, None], Outcome.FAILED, 500, id="error, then death"),
        pytest.param(None, [BROKEN, None], Outcome.FAILED, BROKEN, id="crash"),
        pytest.param(None, [BROKEN, 503], Outcome.FAILED, BROKEN, id="crash and restart"),
    ],
)
def test_g24_outcomes(task: Task | None, statuses: list[int | None], outcome: Outcome, status: int) -> None:
    trial = Trial(task=task)
    for each in statuses:
        assert (trial.access(), trial.access(OLD)) == (Access.CLOSED, Access.OPEN)
        trial.respond(each)
    assert (trial.outcome, trial.findings["pod"].status) == (outcome, status)
    assert trial.access() is (Access.CLOSED if outcome is Outcome.FAILED else Access.OPEN)
    assert not trial.due()


@pytest.mark.parametrize(
    ("task", "baseline", "statuses", "missed"),
    [
        pytest.param(Task.GENERATE, [CHAT], [500, 200], CHAT, id="broken template"),
        pytest.param(Task.GENERATE, [CHAT], [404, 404], CHAT, id="lost route"),
        pytest.param(None, [CHAT, "/v1/completions"], [400, 200], CHAT, id="one of two"),
        pytest.param(Task.EMBED, ["/v1/embeddings"], [400], "/v1/embeddings", id="lost pooling"),
        pytest.param(Task.EMBED, [], [400], "", id="never had pooling"),
        pytest.param(Task.GENERATE, ["/v1/completions"], [400, 200], "", id="never had a template"),
        pytest.param(Task.GENERATE, [CHAT], [401, 401], "", id="new key"),
        pytest.param(None, [CHAT], [500, 500, 200], "", id="new task"),
    ],
)
def test_g24_a_replica_must_answer_what_the_last_good_revision_answers(
    task: Task | None, baseline: list[str], statuses: list[int], missed: str
) -> None:
    trial = Trial(task=task, baseline=baseline)
    trial.respond(*statuses)
    assert trial.findings["pod"].missed == missed
    assert (trial.outcome is Outcome.FAILED) == bool(missed)
    assert trial.access() is (Access.CLOSED if missed else Access.OPEN)


@pytest.mark.parametrize(
    ("target", "path"),
    [
        (b"/v1/messages?beta=true", CHAT),
        (b"/v1/responses", CHAT),
        (b"/v1/embeddings", "/v1/embeddings"),
        (b"/embeddings", None),
        (b"/v1/messages/count_tokens", None),
    ],
)
def test_g24_a_clients_answer_counts_for_the_form_that_needs_the_same(
    target: bytes, path: str | None
) -> None:
    assert probe_path_of(target) == path


def test_g24_an_engine_that_stays_down_after_an_error_has_failed() -> None:
    trial = Trial()
    trial.respond(BROKEN)
    trial.due(Condition.DOWN)
    assert trial.outcome is Outcome.FAILED


def test_g24_a_first_answer_may_take_minutes() -> None:
    trial = Trial()
    (probe,) = trial.due()
    assert not trial.due(after=HOLD - 1)
    assert (trial.outcome, trial.access()) == (Outcome.PENDING, Access.CLOSED)
    probe.record(200, trial.now)
    assert trial.access() is Access.OPEN


def test_g24_nothing_stays_closed_for_ever_without_the_operator() -> None:
    silent, failed, barred = Trial(), Trial(), Trial(barred={"gone": UNNAMED.host})
    silent.due()
    failed.respond(500, 500)
    for trial, address, seconds in (
        (silent, NEW, HOLD),
        (failed, NEW, STALE_SECONDS),
        (barred, UNNAMED, BAR_SECONDS),
    ):
        assert trial.access(address, after=seconds - 1) is Access.CLOSED
        assert trial.access(address, after=seconds) is Access.LAST_RESORT


def test_g24_a_replica_that_is_not_named_is_probed_and_not_reported() -> None:
    trial = Trial(replicas=())
    assert trial.access() is Access.CLOSED
    trial.respond(200)
    assert (trial.access(), trial.findings) == (Access.OPEN, {})


@pytest.mark.parametrize("change", [{"pod": "another at that address"}, {"id": "another edit"}])
def test_g24_a_finding_holds_for_one_pod_and_one_question(change: dict[str, Any]) -> None:
    trial = Trial()
    trial.respond(200)
    trial.notify(proven=(OLD.host, UNNAMED.host))
    assert trial.outcome is Outcome.ANSWERED
    trial.notify(**change)
    assert (trial.outcome, trial.access()) == (Outcome.PENDING, Access.CLOSED)


@pytest.mark.parametrize("disturbance", [Condition.BUSY, Condition.RESTING])
def test_g24_a_clients_request_or_a_sleep_condemns_nothing(disturbance: Condition) -> None:
    trial = Trial(task=Task.EMBED)
    (probe,) = trial.due()
    trial.due(disturbance)
    probe.record(BROKEN, trial.now)
    trial.due(Condition.DOWN)
    trial.respond(200)
    assert trial.outcome is Outcome.ANSWERED


def test_g24_without_a_way_back_a_client_may_still_prove_the_revision() -> None:
    trial = Trial(mode=Mode.PROVE_OR_SERVE)
    trial.respond(500, 500)
    assert (trial.outcome, trial.access()) == (Outcome.FAILED, Access.LAST_RESORT)
    trial.rules.note_answer(NEW, trial.now)
    assert (trial.outcome, trial.access()) == (Outcome.ANSWERED, Access.OPEN)


def test_g24_a_comparison_spares_running_requests_and_holds_others_briefly() -> None:
    trial = Trial(mode=Mode.COMPARE, hold_seconds=2)
    assert not trial.due(Condition.BUSY)
    trial.rules.note_answer(NEW, trial.now)
    assert (trial.outcome, trial.access()) == (Outcome.PENDING, Access.OPEN)
    trial.due(Condition.BUSY, after=SKIP_SECONDS)
    assert trial.findings["pod"].outcome is Outcome.SKIPPED
    trial.respond(500)
    assert (trial.access(), trial.access(after=2)) == (Access.CLOSED, Access.OPEN)
    trial.respond(500)
    assert (trial.outcome, trial.access()) == (Outcome.FAILED, Access.OPEN)


def test_g24_a_proven_replica_is_not_asked_for_the_former_name() -> None:
    trial = Trial()
    trial.respond(200)
    assert trial.rules.access(NEW, trial.now, served=["old"]) is Access.CLOSED
    assert trial.rules.access(NEW, trial.now, served=["new"]) is Access.OPEN


def test_g24_a_last_resort_serves_only_alone() -> None:
    balancer = Balancer()
    access = {OLD: Access.OPEN, NEW: Access.LAST_RESORT, UNNAMED: Access.CLOSED}
    balancer.restrict(lambda address, _: access[address])
    balancer.set_addresses(list(access))
    for address in access:
        balancer.mark(address, ready=True)
    for address in (OLD, NEW):
        assert balancer.ready_addresses == (address,)
        balancer.mark(address, ready=False)
    assert not balancer.ready


@pytest.mark.parametrize(
    ("body", "is_complete", "status"),
    [
        (b'{"choices":[],"error":null}', False, 200),
        (b"a transcript", True, 200),
        (b'{"choices":', False, BROKEN),
        (b'{"error":{"code":500}}', True, 500),
        (b'{"error":"no file"}', True, 400),
    ],
)
def test_g24_not_every_200_is_an_answer(body: bytes, is_complete: bool, status: int) -> None:
    assert effective_status(200, body, is_complete=is_complete) == status


def test_g24_a_speech_model_gets_a_second_of_audio() -> None:
    media, body = forms_of(Task.TRANSCRIBE)[0].content("whisper")
    _, model, file = message_from_bytes(b"Content-Type: %b\r\n\r\n%b" % (media, body)).walk()
    content = file.get_payload(decode=True)
    assert isinstance(content, bytes)
    assert model.get_payload() == "whisper"
    with wave.open(io.BytesIO(content)) as audio:
        assert audio.getnframes() == audio.getframerate()


def test_g24_each_task_has_a_form() -> None:
    assert all(map(forms_of, Task))
