"""Reads what the gateways report about the probe of a revision."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Final

from noctaya_api import names
from noctaya_api.messages.probe import Finding, Outcome
from noctaya_api.v1alpha1.llmservice_update import UpdateState
from noctaya_core.update.failure import PROBE_FAILED, describe_finding

from noctaya_operator.kube.objects import Object, labels_of, metadata_of, uid_of
from noctaya_operator.kube.pods import active, ip_of
from noctaya_operator.plan.probe import ProbeResult, Proof, Purpose
from noctaya_operator.plan.revision import stamp_of
from noctaya_operator.snapshot import ProbeFacts, Snapshot, engines

RECHECK: Final = 30.0
REPEAT_AFTER: Final = timedelta(minutes=15)
_PRECEDENCE: Final = (
    Outcome.ANSWERED,  # one answer proves the revision
    Outcome.REFUSED,  # that gateway has let clients in, whose requests may have failed another's probe
    Outcome.FAILED,
    Outcome.PENDING,  # a probe that is under way will say more than one that was not sent
    Outcome.SKIPPED,
)


def probe_result(snapshot: Snapshot) -> ProbeResult:
    """Combine the gateways' reports on `snapshot.probe`."""
    result = _reported(snapshot)
    update = snapshot.update
    has_failed_before = update is not None and update.runs_successor and update.status.reason == PROBE_FAILED
    if has_failed_before and result.proof is Proof.SKIPPED and result.is_possible:
        # A missing report doesn't undo a failed probe.
        return ProbeResult(message=result.message, is_under_way=True)
    return result


def _reported(snapshot: Snapshot) -> ProbeResult:
    facts = snapshot.probe_facts
    if snapshot.probe is None:
        return ProbeResult()
    if not _has_gateways(snapshot):
        return ProbeResult(Proof.SKIPPED, "no gateway can send a test request", is_possible=False)
    if facts.question != question_of(snapshot):
        return ProbeResult()
    if findings := list(_findings(snapshot)):
        return _result_of(min(findings, key=lambda finding: _PRECEDENCE.index(finding.outcome)))
    return _without_findings(facts)


def _without_findings(facts: ProbeFacts) -> ProbeResult:
    if facts.too_old:
        return ProbeResult(
            Proof.SKIPPED, "the gateway's image is too old to send a test request", is_possible=False
        )
    if facts.silent:
        return ProbeResult(Proof.SKIPPED, "no gateway has reported on a test request")
    return ProbeResult()


def question_of(snapshot: Snapshot) -> str:
    """Name what `snapshot.probe` asks, so that no reply to another question is taken for it."""
    order, update = snapshot.probe, snapshot.update
    if order is None or update is None:
        return ""
    # Losing the way back changes who may be served, and not what the probe has found.
    purpose = Purpose.PROVE if order.purpose is Purpose.PROVE_OR_SERVE else order.purpose
    status = update.status
    question = f"{purpose.name.lower()}/{order.stamp}/{status.revision}/{status.attempt}"
    # Without a way back the failed Pod stays, so its further tries are further probes.
    repeats = (snapshot.now - datetime.fromisoformat(status.since)) // REPEAT_AFTER
    return f"{question}/{repeats}" if status.state is UpdateState.FAILED and repeats > 0 else question


def probe_recheck(snapshot: Snapshot) -> float | None:
    """Count the seconds until the next look at a probe, which time alone can end or repeat."""
    if snapshot.probe is None or snapshot.probe.purpose is Purpose.WATCH:
        return None
    return RECHECK if probed_pods(snapshot) else None


def probed_pods(snapshot: Snapshot) -> list[Object]:
    """Select the Pods that have the stamp of the order and an address, the oldest first."""
    stamp = None if snapshot.probe is None else snapshot.probe.stamp
    pods = (pod for pod in filter(ip_of, engines(snapshot.pods)) if stamp_of(pod) == stamp)
    return sorted(pods, key=lambda pod: (metadata_of(pod).get("creationTimestamp") or "", uid_of(pod)))


def _has_gateways(snapshot: Snapshot) -> bool:
    """Tell whether a gateway Pod exists. One that ends is about to get a successor."""
    if snapshot.plan.placement.step.document and snapshot.membership.pods:
        return True
    return any(names.LABEL_GATEWAY in labels_of(pod) for pod in snapshot.pods)


def _findings(snapshot: Snapshot) -> Iterator[Finding]:
    """Yield the findings about Pods that still have their address. A Pod that is stopped may fail a probe."""
    for pod in probed_pods(snapshot):
        for report in snapshot.probe_facts.reports:
            finding = report.findings.get(uid_of(pod))
            if finding is not None and (active(pod) or finding.outcome is Outcome.ANSWERED):
                yield finding


def _result_of(finding: Finding) -> ProbeResult:
    if finding.outcome is Outcome.PENDING:
        return ProbeResult(is_under_way=True)
    return ProbeResult(Proof[finding.outcome.name], describe_finding(finding))
