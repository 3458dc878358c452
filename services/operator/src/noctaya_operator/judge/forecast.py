"""Turns the dry runs of a workload's Pod into a forecast, and weighs that against the real Pods. Pure.

The operator makes the dry run, and a rule may treat Kubernetes' controllers differently. So the real Pods
have the last word, and requests fail only once a real Pod has been refused.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import Enum, auto
from typing import Final, NamedTuple

from noctaya_core.cluster.quotas import is_quota_full

from noctaya_operator.judge.admission import DOWNLOAD, ENGINE, PodRefusal, describe_refusal

FIRST_RECHECK: Final = timedelta(seconds=10)

_POLICY: Final = re.compile(r"ValidatingAdmissionPolicy '([^']+)'")
_WEBHOOK: Final = re.compile(r'admission webhook "[^"]*"')
_NO_RIGHT: Final = 'cannot create resource "pods"'
_NO_VERDICT: Final = re.compile(
    'status unknown for quota|serviceaccount "default" not found|not yet ready to handle request'
    "|is being terminated|does not support dry run"
)


class Verdict(Enum):
    """What a dry run says about the real Pods."""

    ADMITTED = auto()
    QUOTA_FULL = auto()
    """A Pod has to wait for its turn, which is no refusal."""
    NOT_ASKED = auto()
    """The operator has no right to make dry runs."""
    UNKNOWN = auto()
    """Admission gave no answer this time."""
    REFUSED = auto()
    """A rule refuses the Pod, and treats all users alike."""
    DOUBTFUL = auto()
    """A rule that we can't read refuses the Pod, perhaps only to the operator."""
    DRY_RUN_ONLY = auto()
    """A rule refuses the dry run, and is known to judge real Pods differently."""


@dataclass(frozen=True)
class Answer:
    """A verdict, with the API server's message if a rule has refused the dry run."""

    verdict: Verdict
    cause: str = ""

    @property
    def warns(self) -> bool:
        """Whether real Pods may be refused too."""
        return self.verdict in {Verdict.REFUSED, Verdict.DOUBTFUL}


class Question(NamedTuple):
    """What an answer depends on."""

    template: int
    """A hash of the Pod template."""
    rules: int
    """How often the watched rules have changed."""
    is_failing: bool
    """Whether a real Pod was refused."""


@dataclass(frozen=True, kw_only=True)
class Workload:
    """What has really happened to a Deployment or a Job."""

    question: Question
    created: datetime
    newest_pod: datetime | None
    """When its youngest active Pod was created; None without one."""
    failure: str
    """Why its controller can't create a Pod; empty if it can."""

    def was_admitted_since(self, time: datetime) -> bool:
        """Tell whether a Pod has passed since then. Beside a failure, it may be one of a former template."""
        return not self.failure and self.newest_pod is not None and self.newest_pod >= time


@dataclass(frozen=True, kw_only=True)
class Forecast:
    """What admission is expected to say about a workload's next Pod."""

    question: Question
    answer: Answer
    since: datetime
    due: datetime | None
    """When to ask again although nothing has changed; None for never."""
    former_failure: str
    """The refusal of an earlier template, which a Deployment still reports for a while."""


def policy_named(message: str) -> str:
    """Read which ValidatingAdmissionPolicy a message comes from; empty for none."""
    found = _POLICY.search(message)
    return found[1] if found else ""


def read_denial(message: str, *, policy_judges_user: bool | None) -> Answer:
    """Classify the error of a dry run. `policy_judges_user` is None unless it names a policy that we know."""
    if _NO_RIGHT in message:
        return Answer(Verdict.NOT_ASKED)
    if is_quota_full(message):
        return Answer(Verdict.QUOTA_FULL)
    if _NO_VERDICT.search(message):
        return Answer(Verdict.UNKNOWN)
    if policy_judges_user:
        return Answer(Verdict.DRY_RUN_ONLY, message)
    if policy_judges_user is None and _rule_of(message):
        return Answer(Verdict.DOUBTFUL, message)
    return Answer(Verdict.REFUSED, message)


def is_current(forecast: Forecast, workload: Workload, now: datetime) -> bool:
    """Tell whether a forecast holds without another dry run."""
    if forecast.question != workload.question:
        return False
    if forecast.answer.warns and workload.was_admitted_since(forecast.since):
        return False  # either the rule has gone, or the forecast was wrong
    return forecast.due is None or now < forecast.due


def next_forecast(
    known: Forecast | None, answer: Answer, workload: Workload, *, now: datetime, longest_pause: timedelta
) -> Forecast:
    """Make the forecast that follows from a new dry run."""
    former_failure = ""
    if known is not None:
        has_same_template = known.question.template == workload.question.template
        former_failure = known.former_failure if has_same_template else workload.failure
        may_still_hold = has_same_template and not workload.was_admitted_since(known.since)
        if answer.verdict is Verdict.UNKNOWN and known.answer.warns and may_still_hold:
            answer = known.answer

    since = _answered_since(known, answer, workload, now)
    pause = max(FIRST_RECHECK, now - since)
    if answer.verdict is Verdict.DOUBTFUL:
        pause = min(pause, longest_pause)  # no watch tells us when such a rule is lifted
    forecast = Forecast(
        question=workload.question,
        answer=answer,
        since=since,
        due=now + pause if answer.warns or answer.verdict is Verdict.UNKNOWN else None,
        former_failure=former_failure,
    )
    return disproved(forecast) if answer.warns and workload.was_admitted_since(since) else forecast


def disproved(forecast: Forecast) -> Forecast:
    """Withdraw a forecast because a real Pod has passed its rule."""
    return replace(forecast, answer=Answer(Verdict.DRY_RUN_ONLY, forecast.answer.cause), due=None)


def pod_refusal(part: str, forecast: Forecast, workload: Workload) -> PodRefusal | None:
    """Decide what the status says about the admission of one workload's Pods."""
    answer = forecast.answer
    is_certain = answer.verdict is Verdict.REFUSED
    has_pods = workload.newest_pod is not None
    is_awaited = part in {ENGINE, DOWNLOAD}
    failure = "" if workload.failure == forecast.former_failure else workload.failure
    if is_quota_full(failure) and (has_pods or is_awaited):
        failure = ""

    if failure:
        is_confirmed = is_certain or (bool(answer.cause) and _rule_of(answer.cause) == _rule_of(failure))
        if part == ENGINE and not is_confirmed:
            return None  # it may pass, so `backend_symptom` reports it, and requests get their minute
        # A ReplicaSet keeps the message of its first failure, even when another rule refuses by now.
        cause = answer.cause if is_certain else failure
    elif is_certain or (answer.verdict is Verdict.DOUBTFUL and not has_pods):
        cause = answer.cause
    else:
        return None

    reason, message = describe_refusal(part, cause, is_real=bool(failure))
    return PodRefusal(
        part=part,
        reason=reason,
        message=message,
        is_real=bool(failure),
        blocks=not has_pods and (is_certain or bool(failure)),
        fails_requests=not has_pods and bool(failure) and is_awaited,
    )


def gravest(refusals: Iterable[PodRefusal | None]) -> PodRefusal | None:
    """Pick the refusal to report; of equal refusals, the first."""
    return max(filter(None, refusals), key=lambda each: (each.fails_requests, each.blocks), default=None)


def _answered_since(known: Forecast | None, answer: Answer, workload: Workload, now: datetime) -> datetime:
    """Find since when admission has given this answer, in whole seconds like a Pod's creation time."""
    if known is None:
        # The first Pod of a new workload may be quicker than the first dry run.
        if now - FIRST_RECHECK <= workload.created <= now:
            return workload.created
    elif (
        known.question == workload.question
        and known.answer.verdict is answer.verdict
        and _rule_of(known.answer.cause) == _rule_of(answer.cause)
    ):
        return known.since
    return now.replace(microsecond=0)


def _rule_of(message: str) -> str:
    """Name the policy or the webhook that a message comes from; empty for Kubernetes' own plugins."""
    found = _POLICY.search(message) or _WEBHOOK.search(message)
    return found[0] if found else ""
