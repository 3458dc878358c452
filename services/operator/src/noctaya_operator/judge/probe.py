"""What a revision has yet to prove to the gateways, and what they have found."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ObservationReason
from noctaya_api.messages.probe import Finding, Mode, Outcome
from noctaya_api.v1alpha1.llmservice_update import UpdateState, UpdateStatus
from noctaya_core.update.failure import PROBE_FAILED, SILENT, describe_finding

from noctaya_operator.facts.facts import Facts
from noctaya_operator.kube.objects import Object, labels_of, metadata_of, uid_of
from noctaya_operator.kube.pods import active, ip_of, is_ready
from noctaya_operator.plan.revision import Record, Update, stamp_of

RECHECK: Final = 30.0
REPEAT_AFTER: Final = timedelta(minutes=15)
_PRECEDENCE: Final = (
    Outcome.ANSWERED,  # one answer proves the revision
    Outcome.REFUSED,  # that gateway has let clients in, whose requests may have failed another's probe
    Outcome.FAILED,
    Outcome.PENDING,  # a probe that is under way will say more than one that was not sent
    Outcome.SKIPPED,
)
_MAYBE_BY_PROBE: Final = frozenset(
    {PROBE_FAILED, ObservationReason.CRASH_LOOP_BACK_OFF, ObservationReason.OOM_KILLED}
)
"""A crash that the probe has caused may show before the gateway reports it."""


class Proof(StrEnum):
    """What is known of a revision's answers."""

    PENDING = "Pending"
    ANSWERED = "Answered"
    """It has answered the probe, or a client."""
    FAILED = "Failed"
    """The probe got a server error, or its engine broke the connection."""
    REFUSED = "Refused"
    """The engine has refused the probe as a bad request."""
    SKIPPED = "Skipped"
    """No probe can be formed for the model, or no gateway can send one."""


@dataclass(frozen=True)
class ProbeResult:
    """What the gateways have found together."""

    proof: Proof = Proof.PENDING
    message: str = ""
    """A clause in our own words, such as "the engine answered a test request with status 500"."""
    is_under_way: bool = False
    """Whether a gateway says that it waits for the answer. A new operator has no report at first."""
    is_possible: bool = True
    """False if no gateway can send a probe, or report a client's answer."""
    status: int | None = SILENT
    """The HTTP status behind the proof, or BROKEN."""
    finding: Finding = field(default_factory=Finding)
    """The report behind the proof."""


@dataclass(frozen=True)
class Probe:
    """The probe of the intended revision. The defaults describe a revision that needs none."""

    purpose: Mode | None = None
    question: str = ""
    """Names what is asked, so that no reply to another question is taken for it."""
    pods: Sequence[Object] = ()
    """The revision's Pods that have an address, the oldest first."""
    result: ProbeResult = field(default_factory=ProbeResult)

    @property
    def deciding(self) -> ProbeResult:
        """The result if a new revision has to pass the probe; SKIPPED if none has to."""
        must_pass = self.purpose in {Mode.PROVE, Mode.PROVE_OR_SERVE}
        return self.result if must_pass else ProbeResult(Proof.SKIPPED)

    @property
    def withholds(self) -> bool:
        """Whether the revision's Pods get no client's request, even if they are ready."""
        return self.purpose is Mode.PROVE and self.result.proof in {Proof.PENDING, Proof.FAILED}

    @property
    def requeue_after(self) -> float | None:
        """Seconds until the next look, since time alone can end or repeat a probe."""
        return RECHECK if self.pods and self.purpose is not Mode.WATCH else None


def judge_probe(facts: Facts, stamp: str) -> Probe:
    """Combine the gateways' reports on the revision whose Pods have this stamp."""
    update = facts.update
    if update is None or update.good is None or not (purpose := _purpose(facts, update, update.good, stamp)):
        return Probe()
    pods = [pod for pod in filter(ip_of, facts.engines) if stamp_of(pod) == stamp]
    pods.sort(key=lambda pod: (metadata_of(pod).get("creationTimestamp") or "", uid_of(pod)))
    question = _question(purpose, stamp, update.status, facts.now)
    result = _reported(facts, question, pods)
    has_failed_before = update.runs_successor and update.status.reason == PROBE_FAILED
    if has_failed_before and result.proof is Proof.SKIPPED and result.is_possible:
        # A missing report doesn't undo a failed probe.
        result = ProbeResult(message=result.message, is_under_way=True)
    return Probe(purpose, question, pods, result)


def _purpose(facts: Facts, update: Update, good: Record, stamp: str) -> Mode | None:
    status = update.status
    if stamp == good.stamp:
        is_suspect = status.reason in _MAYBE_BY_PROBE and status.retry_at is not None
        if is_suspect and good.compared != status.since:
            return Mode.COMPARE  # the last good revision may fail the probe that the update has failed
        return Mode.WATCH if good.awaits_answer else None
    if update.is_excused:
        return Mode.WATCH
    old = (pod for pod in facts.engines if active(pod) and stamp_of(pod) == good.stamp)
    has_alternative = update.good_plan is not None or any(map(is_ready, old))
    return Mode.PROVE if has_alternative else Mode.PROVE_OR_SERVE


def _question(purpose: Mode, stamp: str, status: UpdateStatus, now: datetime) -> str:
    # Losing the way back changes who may be served, and not what the probe has found.
    asked = Mode.PROVE if purpose is Mode.PROVE_OR_SERVE else purpose
    question = f"{asked.name.lower()}/{stamp}/{status.revision}/{status.attempt}"
    # Without a way back the failed Pod stays, so its further tries are further probes.
    repeats = (now - datetime.fromisoformat(status.since)) // REPEAT_AFTER
    return f"{question}/{repeats}" if status.state is UpdateState.FAILED and repeats > 0 else question


def _reported(facts: Facts, question: str, pods: Sequence[Object]) -> ProbeResult:
    if not _has_gateways(facts):
        return ProbeResult(Proof.SKIPPED, "no gateway can send a test request", is_possible=False)
    if facts.probe.question != question:
        return ProbeResult()
    if findings := list(_findings(facts, pods)):
        return _result_of(min(findings, key=lambda finding: _PRECEDENCE.index(finding.outcome)))
    if facts.probe.too_old:
        why = "the gateway's image is too old to send a test request"
        return ProbeResult(Proof.SKIPPED, why, is_possible=False)
    if facts.probe.silent:
        return ProbeResult(Proof.SKIPPED, "no gateway has reported on a test request")
    return ProbeResult()


def _has_gateways(facts: Facts) -> bool:
    """Tell whether a gateway Pod exists. One that ends is about to get a successor."""
    if facts.plan.placement.step.document and facts.membership.pods:
        return True
    return any(names.LABEL_GATEWAY in labels_of(pod) for pod in facts.pods)


def _findings(facts: Facts, pods: Sequence[Object]) -> Iterator[Finding]:
    """Yield the findings about Pods that still have their address. A Pod that is stopped may fail a probe."""
    for pod in pods:
        for report in facts.probe.reports:
            finding = report.findings.get(uid_of(pod))
            if finding is not None and (active(pod) or finding.outcome is Outcome.ANSWERED):
                yield finding


def _result_of(finding: Finding) -> ProbeResult:
    if finding.outcome is Outcome.PENDING:
        return ProbeResult(is_under_way=True)
    return ProbeResult(
        Proof[finding.outcome.name], describe_finding(finding), status=finding.status, finding=finding
    )
