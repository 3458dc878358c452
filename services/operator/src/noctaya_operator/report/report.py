"""The rest of a decision: what the status, the gateways and Events say about it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from noctaya_api.v1alpha1.llmservice_status import LLMServiceStatus

from noctaya_operator.decide.decision import Decision
from noctaya_operator.facts.facts import Facts, FrontendFacts
from noctaya_operator.facts.usage import UsageFacts
from noctaya_operator.kube.objects import Key, Object
from noctaya_operator.plan.error import PlanError, StepFailed
from noctaya_operator.plan.refused import UNKNOWN_ENGINE
from noctaya_operator.report.document import DocumentUpdate, document_update
from noctaya_operator.report.events import Event, cache_events
from noctaya_operator.report.last_failure import unstable_for
from noctaya_operator.report.notices import Notices, annotation_changes, notices_of
from noctaya_operator.report.status import refused, succeeded
from noctaya_operator.report.update import rolled_back, with_update
from noctaya_operator.report.usage import with_usage
from noctaya_operator.watched import soonest


@dataclass(frozen=True, kw_only=True)
class PassReport:
    """What a pass publishes once its writes have succeeded."""

    service: Object
    """The LLMService as it was observed."""
    status: LLMServiceStatus
    counted: UsageFacts | None = None
    """The facts behind `status.usage`; None if the pass left it as it was."""
    notices: Notices | None = None
    """For the gateways; None leaves them as they are."""
    pod_annotations: Mapping[Key, Mapping[str, str | None]] = field(default_factory=dict)
    """The changes that bring the notices to the service's own gateway Pods."""
    document: DocumentUpdate | None = None
    """The change that brings the service and its notices to its LLMGateway."""
    events: Sequence[Event] = ()
    """About writes that the status doesn't show."""
    requeue_after: float | None = None


def report_decision(facts: Facts, decision: Decision) -> PassReport:
    """Report a whole pass."""
    stable_in = unstable_for(facts.status.last_failure, facts.backend_pods, facts.now)
    return _report(facts, decision, succeeded(facts, decision.outcome), list(cache_events(facts)), stable_in)


def report_refusal(facts: FrontendFacts, decision: Decision, error: PlanError | StepFailed) -> PassReport:
    """Report a step that can't be done, and the frontend. A service without objects has no gateway."""
    report = _report(facts, decision, refused(facts, decision.outcome, error))
    if facts.plan.engine != UNKNOWN_ENGINE or decision.update.rolls_back:
        return report
    status = report.status.model_copy(update={"gateway": None})
    return replace(report, status=status, notices=None, pod_annotations={}, document=None)


def _report(
    facts: FrontendFacts,
    decision: Decision,
    status: LLMServiceStatus,
    events: Sequence[Event] = (),
    changes_in: float | None = None,
) -> PassReport:
    service = facts.service
    update = decision.update
    if update.status and update.rolls_back:
        # Gateways must not hear of this failure: their requests wait for the last good revision.
        status = rolled_back(update.status, service, facts.now)
        return PassReport(service=service, status=status, requeue_after=0)
    plan = decision.outcome.orders.plan
    notices, notices_change_in = notices_of(facts, decision.outcome, status)
    delays = (each.requeue_after for each in (facts, decision, update))
    return PassReport(
        service=service,
        status=with_update(with_usage(status, facts), update.status, service, facts.now),
        counted=facts.usage,
        notices=notices,
        pod_annotations=annotation_changes(facts, plan, notices),
        document=document_update(facts, plan, notices),
        events=events,
        requeue_after=soonest(*delays, changes_in, notices_change_in, plan.override.wait(facts.now)),
    )
