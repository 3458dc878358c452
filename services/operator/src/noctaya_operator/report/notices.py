"""Notices to the gateways of a service, which read them from annotations of their Pods or from a document.

* An activation can't succeed. This is sent after a minute, so a quick repair loses no request, but at
  once if the engine's error is known to be permanent, or admission has refused a Pod for good. A gateway
  believes only a failure that was written after its activation began, so each activation gets it again.
* The spec has changed since a start failed, which ends the pause after failed starts.
* The weights are being downloaded. The estimate is updated only when it changes by much.
* The service is asleep.
* Nothing is under way for the model, while one of its gateways stops.
* The service yields its accelerators, or waits for some.
* A new revision is being tried or rolled back, and which revision runs.
* What answers under the name of each variant.
* Which replicas get a test request before any client's.
* The addresses of running and terminating replicas, which DNS shows seconds later.

A changed policy has to reach the supervisor of a running replica within seconds. A kubelet refreshes a
ConfigMap volume about once a minute, but at once when the Pod changes. So the Pod is annotated with a digest
of the ConfigMap, and again later in case the kubelet had not seen the change yet.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Final

from noctaya_api import names
from noctaya_api.conditions import ObservationReason, WaitCause
from noctaya_api.keep import time_text
from noctaya_api.messages.probe import ProbeNotice
from noctaya_api.messages.turns import TurnNotice
from noctaya_api.turn_limits import RENEW_SECONDS, STUCK_RENEW_SECONDS
from noctaya_api.v1alpha1.llmservice_repair import RepairState
from noctaya_api.v1alpha1.llmservice_status import LLMServiceStatus
from noctaya_api.v1alpha1.llmservice_update import UpdateState
from noctaya_core.cluster.waits import WAITS, Outlook

from noctaya_operator.cluster.conditions import FAILURE_DELAY, failure_of
from noctaya_operator.decide.outcome import Outcome
from noctaya_operator.decide.repair.retry import is_retrying
from noctaya_operator.facts.facts import Facts, FrontendFacts
from noctaya_operator.facts.pod_wait import SENTENCES
from noctaya_operator.judge.copies.judgment import AWAITS_COPY
from noctaya_operator.judge.outage import OF_REQUESTS
from noctaya_operator.judge.prewarm import prewarm_failure, size_text
from noctaya_operator.judge.standby import residents
from noctaya_operator.judge.verdict import Failed, Progressing
from noctaya_operator.kube.objects import (
    Key,
    Object,
    annotations_of,
    created_at,
    deleted_at,
    deleting,
    key_of,
)
from noctaya_operator.kube.pods import address_of, finished, ip_of
from noctaya_operator.plan.download import JobState
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.render.document import render_failure
from noctaya_operator.render.gateway import has_outdated_variables, render_engine_file
from noctaya_operator.report.deletion_costs import deletion_costs
from noctaya_operator.report.probe_notice import probe_notice
from noctaya_operator.report.stuck import is_stuck, marked_as_stuck
from noctaya_operator.report.turns import download_notice, node_notice, renewal_at, turn_notice
from noctaya_operator.watched import operations_addresses, soonest

LIMIT: Final = 512
"""Characters of a text: it is shown to clients."""
_OF_A_FAILURE: Final = (names.ANNOTATION_ACTIVATION_FAILURE, names.ANNOTATION_ACTIVATION_FAILURE_OF)
_EXACT: Final = ("message", "state", names.NOTICE_STUCK)
"""The members of a notice whose every change is sent."""
TOLERANCE: Final = (15.0, 0.2)
"""Seconds, and part of what is left, by which an estimate may be wrong without a new notice."""
NODE_GRACE: Final = timedelta(minutes=2)
"""How long requests wait for a download that no node suits, and for which no node is coming."""

REPEAT_AFTER: Final = (1.0, 4.0)
"""Seconds between one annotation and the next."""
TIME_TO_JUDGE: Final = 75.0
"""Seconds within which a revision is rolled back if its Pod is refused or fits no node."""
TIME_TO_GO_BACK: Final = 15.0
"""Seconds after a rollback in which the failed Pod goes, and its Deployment stops reporting it."""
STUCK_AFTER: Final = timedelta(seconds=30)
"""A Pod that outlasts its grace period by this much may never go, as on a lost node."""
_WITHDRAWN: Final = "the model is stopped until its owner corrects an edit that is refused"
_TRYING: Final = "a new revision of the model is starting"
_REPAIRING: Final = "the model has failed to start, and is being repaired"
_REPLACING: Final = "the model has stopped answering, and its engine is being replaced"
_GOING_BACK: Final = "the new revision of the model has failed, and the last good one is starting"


@dataclass(frozen=True, kw_only=True)
class Notices:
    """The notices that a service's gateways should have."""

    gateways: Sequence[tuple[str, int]]
    """Addresses and operations ports of its own gateway Pods."""
    failure: str | None
    """Why its activations can't succeed."""
    notice: str | None
    """The notice of a download, a sleep or a turn."""
    leaving: str
    """Addresses of replicas that go away."""
    running: str
    """Addresses of the others."""
    resident: bool = False
    """Whether the gateways are to be asked for the state of a resident replica."""
    generation: str | None = None
    """The revision of the spec that has superseded a failed start."""
    awaits_update: bool = False
    """Whether requests wait for the outcome of an update."""
    probe: ProbeNotice | None = None


def notices_of(
    facts: FrontendFacts, outcome: Outcome, status: LLMServiceStatus
) -> tuple[Notices, float | None]:
    """Make the notices for the new `status`, and count the seconds until time alone changes one."""
    engine = outcome.orders.plan.engine
    hold = copy_hold(outcome) or update_hold(facts, outcome) or repair_hold(facts, outcome)
    why, wait = next(_failures(facts, outcome, status), (None, 0.0))
    is_withheld = wait > 0 or (hold is not None and hold.hides_failures)
    failure = None if why is None or is_withheld else why[:LIMIT].strip()
    notice = next(_reasons_to_wait(facts, outcome, failure, hold), None)
    stuck = facts.has_stopping_gateway and hold is None and is_stuck(facts, outcome)
    notices = Notices(
        gateways=operations_addresses(facts.gateway_pods),
        failure=failure,
        notice=marked_as_stuck(notice, facts.now) if notice and stuck else notice,
        leaving=_addresses(filter(deleting, facts.engines)),
        running=_addresses(outcome.backend.pods) if engine.ready_by_probe or engine.supervised else "",
        resident=bool(residents(facts)),
        generation=failed.revision if (failed := status.failed_start) and failed.superseded else None,
        awaits_update=hold is not None,
        probe=probe_notice(facts, outcome.judgment),
    )
    return notices, soonest(
        wait if wait > 0 else None,
        hold.requeue_after if hold else None,
        STUCK_RENEW_SECONDS if stuck else None,
        policy_nudges(facts)[1],
    )


def _failures(
    facts: FrontendFacts, outcome: Outcome, status: LLMServiceStatus
) -> Iterator[tuple[str, float]]:
    """List why no activation can succeed, with the seconds until gateways hear it. The upper one wins."""
    if outcome.backend.ready:
        return
    override = facts.plan.override
    found = outcome.finding
    degraded = failure_of(status)
    lasted = facts.age(degraded.last_transition_time) if degraded else 0.0
    delay = 0.0 if outcome.hopeless else FAILURE_DELAY - lasted

    if facts.plan.withdrawn:
        yield _WITHDRAWN, 0.0
    elif override.asleep:
        # Requests wait for the end of a sleep if that comes before their timeout.
        timeout = timedelta(seconds=facts.plan.scaling.activation_timeout.seconds)
        if override.asleep_until is None or override.asleep_until - facts.now > timeout:
            yield override.asleep_message, 0.0
    elif outcome.refusal and outcome.refusal.fails_requests:
        yield outcome.refusal.message, 0.0
    elif found.reason is ObservationReason.NODE_LOST:
        # A replica that can move to another node will answer.
        if outcome.judgment.stranded:
            yield found.for_clients, delay
    elif found.hard and found.reason not in OF_REQUESTS:
        # An engine that runs again may load this time. Nobody waits for the retries of a failed repair.
        may_load = outcome.backend.trying or outcome.judgment.downloading
        if outcome.hopeless or is_retrying(outcome.orders.repair) or not may_load:
            yield found.for_clients, delay
    elif outcome.held and outcome.job is JobState.FAILED:
        yield prewarm_failure(outcome.prewarm), delay
    if outcome.held and (unplaced := _unplaced_download(facts)):
        yield unplaced, 0.0


def _reasons_to_wait(
    facts: FrontendFacts, outcome: Outcome, failure: str | None, hold: UpdateHold | None
) -> Iterator[str]:
    """List the notices that tell clients why they wait. The upper one wins."""
    override = facts.plan.override
    turns = outcome.judgment.turns
    if facts.plan.withdrawn and outcome.scaled_object is not None:
        yield _notice(_WITHDRAWN, None, state=names.NOTICE_FAILED)
    if override.asleep:
        yield _notice(override.asleep_message, override.asleep_until, state=names.NOTICE_ASLEEP)
    if outcome.held:
        yield from _of_download(facts, outcome, failure)
    if outcome.judgment.downloading and not outcome.backend.ready and turns.draining is None:
        # Unlike the notice of a Job, this one keeps the demand, without which the download would be stopped.
        yield download_notice(facts.now).text()
    of_turn = turn_notice(facts, turns)
    if hold is not None:
        yield hold.notice(of_turn, facts.now).text()
    if of_turn is not None:
        yield of_turn.text()


def _of_download(facts: FrontendFacts, outcome: Outcome, failure: str | None) -> Iterator[str]:
    """List the notices about the Job for which a service is held."""
    now = facts.now
    if not outcome.backend.ready:
        if outcome.refusal and outcome.refusal.fails_requests:
            yield _notice(outcome.refusal.message[:LIMIT], None, state=names.NOTICE_FAILED)
        if unplaced := _unplaced_download(facts):
            yield _notice(unplaced, None, state=names.NOTICE_FAILED)
    if (wait := facts.pod_wait) is not None and wait.download:
        message = f"the download of the model waits for room: {SENTENCES[wait.cause]}"
        is_coming = wait.cause == WaitCause.NODE_COMING
        yield node_notice(message, now).text() if is_coming else _notice(message, None)
    if outcome.job is not JobState.FAILED:
        size = outcome.prewarm.bytes_total if outcome.prewarm else None
        eta = outcome.prewarm.eta_seconds if outcome.prewarm else None
        message = "the weights of the model are being downloaded" + (f" ({size_text(size)})" if size else "")
        yield _notice(message, None if eta is None else now + timedelta(seconds=eta))
    if failure is not None:
        retry_at = None if outcome.retry_after is None else now + timedelta(seconds=outcome.retry_after)
        yield _notice(failure, retry_at, state=names.NOTICE_FAILED)


def _unplaced_download(facts: FrontendFacts) -> str | None:
    """Say why the download gets no node, once an autoscaler has had its time; None if it may get a node."""
    wait, now = facts.pod_wait, facts.now
    if wait is None or not wait.download or WAITS[wait.cause].outlook is not Outlook.NO_NODE_SUITS:
        return None
    ages = (now - created_at(pod, now) for pod in facts.pods if key_of(pod).name == wait.pod)
    overdue = any(age >= NODE_GRACE for age in ages)
    return f"the download of the model gets no node: {SENTENCES[wait.cause]}" if overdue else None


@dataclass(frozen=True, kw_only=True)
class UpdateHold:
    """Keeps requests waiting while a new revision is tried, so that the last good one can still answer them.

    The operator times such a start itself. The gateways' timeouts stand still meanwhile, which leaves the
    whole `activationTimeout` for the start after a rollback. They also stand still for the steps of a repair.
    """

    message: str
    hides_failures: bool
    """Whether a failure may be that of a revision which is about to be replaced."""
    requeue_after: float

    def notice(self, turn: TurnNotice | None, now: datetime) -> TurnNotice:
        """Make the notice, unless that of a `turn` drains replicas or stops the timeouts already."""
        if turn is not None and (turn.queued or turn.drain):
            return turn
        return TurnNotice(message=self.message, update=True, renewal=renewal_at(now))


def copy_hold(outcome: Outcome) -> UpdateHold | None:
    """Let requests wait while the weights are copied to where an accelerator is."""
    if not outcome.judgment.copies.is_awaited or outcome.orders.plan.override.asleep:
        return None
    return UpdateHold(message=AWAITS_COPY, hides_failures=True, requeue_after=RENEW_SECONDS)


def update_hold(facts: FrontendFacts, outcome: Outcome) -> UpdateHold | None:
    """Decide whether requests wait for the outcome of an update; None if they wait as for any start."""
    update = facts.update
    if update is None or update.good_plan is None:
        return None
    backend = outcome.backend
    if backend.ready or not backend.desired or outcome.held or facts.plan.override.asleep:
        return None
    age = facts.age(update.status.since)
    match update.status.state:
        case UpdateState.ROLLED_BACK if age < TIME_TO_GO_BACK:
            return UpdateHold(message=_GOING_BACK, hides_failures=True, requeue_after=TIME_TO_GO_BACK - age)
        case UpdateState.UNTRIED | UpdateState.TRYING:
            may_go_back = update.status.state is UpdateState.UNTRIED or age < TIME_TO_JUDGE
            may_go_back |= update.status.blocked_since is not None
            # A longer wait for capacity ends in no rollback, so it must not keep requests for ever.
            if may_go_back or _is_start_under_way(facts, outcome):
                return UpdateHold(message=_TRYING, hides_failures=may_go_back, requeue_after=RENEW_SECONDS)
    return None


def repair_hold(facts: FrontendFacts, outcome: Outcome) -> UpdateHold | None:
    """Let requests wait for the check of the cache, and give the start after a step its whole time."""
    repair = outcome.orders.repair
    if repair is None or outcome.backend.ready or not outcome.backend.desired:
        return None
    age = facts.age(repair.since)
    left = facts.plan.scaling.activation_timeout.seconds - age
    match repair.state:
        case RepairState.REPAIRING:
            again = float(RENEW_SECONDS)
        case RepairState.STARTING if left > 0:
            again = min(left, RENEW_SECONDS)
        case _:
            return None
    message = _REPLACING if repair.replaced else _REPAIRING
    return UpdateHold(message=message, hides_failures=False, requeue_after=again)


def _is_start_under_way(facts: FrontendFacts, outcome: Outcome) -> bool:
    """Tell whether a replica has its capacity, or a former one is about to free it."""
    if isinstance(outcome.verdict, Progressing | Failed):
        return True
    ends = (deleted_at(pod) for pod in facts.engines)
    return any(end is not None and facts.now < end + STUCK_AFTER for end in ends)


def annotation_changes(
    facts: FrontendFacts, plan: FrontendPlan, notices: Notices
) -> dict[Key, dict[str, str | None]]:
    """The annotations to change on gateway Pods that lack a notice, and on replicas; None removes one."""
    replicas = {
        names.ANNOTATION_LEAVING_REPLICAS: notices.leaving or None,
        names.ANNOTATION_RUNNING_REPLICAS: notices.running or None,
        names.ANNOTATION_PROBE: notices.probe.text() if notices.probe else None,
    }
    if _tells_the_engine(facts, plan):
        replicas[names.ANNOTATION_RUNNING_ENGINE] = render_engine_file(plan.engine)
    changes = deletion_costs(facts)
    for replica, nudge in policy_nudges(facts)[0].items():
        changes[replica] = changes.get(replica, {}) | nudge
    for pod in facts.gateway_pods:
        present = annotations_of(pod)
        if notices.failure is None:
            change = failure_change(present, render_failure(None, (), notices.generation) or None, of=None)
        else:
            change = failure_change(present, notices.failure, of=facts.open_activations.get(address_of(pod)))
        change |= {name: text for name, text in replicas.items() if present.get(name) != text}
        if not says_the_same(present.get(names.ANNOTATION_PREWARMING), notices.notice, now=facts.now):
            change[names.ANNOTATION_PREWARMING] = notices.notice
        if change:
            changes[key_of(pod)] = change
    for key, text in _outdated_tables(facts, plan):
        changes.setdefault(key, {})[names.ANNOTATION_VARIANTS] = text
    return changes


def _tells_the_engine(facts: FrontendFacts, plan: FrontendPlan) -> bool:
    """Tell whether own gateways need the engine file. One that has had it never returns to its variables."""
    if not isinstance(facts, Facts) or plan.initial_engine is None:
        return False  # the pass of a refused service doesn't know which revision runs
    has_told = any(names.ANNOTATION_RUNNING_ENGINE in annotations_of(pod) for pod in facts.gateway_pods)
    return has_told or facts.update is not None or has_outdated_variables(plan)


def _outdated_tables(facts: FrontendFacts, plan: FrontendPlan) -> Iterator[tuple[Key, str]]:
    """Yield the gateways that lack the table of variants. One that terminates may still hold requests."""
    readers = [pod for pod in facts.pods if names.ANNOTATION_READS_VARIANTS in annotations_of(pod)]
    text = plan.variants.text() if plan.variants else "{}"
    for pod in readers:
        if not finished(pod) and annotations_of(pod).get(names.ANNOTATION_VARIANTS) != text:
            yield key_of(pod), text


def _addresses(pods: Iterable[Object]) -> str:
    return " ".join(sorted(set(map(ip_of, pods)) - {""}))


def failure_change(
    present: Mapping[str, str], failure: str | None, *, of: str | None
) -> dict[str, str | None]:
    """The change of a gateway's annotations that sets or clears the failure `of` its open activation."""
    if failure is None:
        return {name: None for name in _OF_A_FAILURE if name in present}
    current, current_id = map(present.get, _OF_A_FAILURE)
    same = current is not None and current.rstrip() == failure
    if same and of in {None, current_id}:
        return {}
    # Toggle a trailing space so that the kubelet rewrites the file.
    text = f"{failure} " if current == failure else failure
    change: dict[str, str | None] = {names.ANNOTATION_ACTIVATION_FAILURE: text}
    return change if of in {None, current_id} else change | {names.ANNOTATION_ACTIVATION_FAILURE_OF: of}


def _notice(message: str, ready_at: datetime | None, **fields: str) -> str:
    fields["message"] = message
    if ready_at is not None:
        fields["readyAt"] = time_text(ready_at)
    return json.dumps(fields, ensure_ascii=False)


def says_the_same(current: str | None, wanted: str | None, *, now: datetime) -> bool:
    """Whether the current notice is close enough to the wanted one to stay."""
    if current == wanted or current is None or wanted is None:
        return current == wanted
    before, after = _parsed(current), _parsed(wanted)
    if before is None or after is None or any(before[name] != after[name] for name in _EXACT):
        return False
    if after["state"] == names.NOTICE_TURN:
        return False
    if after["state"] == names.NOTICE_ASLEEP:
        # No estimate: a user has set this time.
        return before == after
    if before["readyAt"] is None or after["readyAt"] is None:
        # Once sent, an estimate is better than none: it is not taken back while the agent is silent.
        return before["readyAt"] is not None or after["readyAt"] is None
    least, part = TOLERANCE
    left = max(0.0, (after["readyAt"] - now).total_seconds())
    return bool(abs((after["readyAt"] - before["readyAt"]).total_seconds()) <= max(least, part * left))


def _parsed(notice: str) -> dict[str, Any] | None:
    try:
        values = json.loads(notice)
        ready = values.get("readyAt") and datetime.fromisoformat(values["readyAt"])
        return {name: values.get(name) for name in _EXACT} | {"message": values["message"], "readyAt": ready}
    except (ValueError, KeyError, AttributeError, TypeError):
        return None


def policy_nudges(facts: FrontendFacts) -> tuple[dict[Key, dict[str, str | None]], float | None]:
    """The annotations to change on running replicas, and the seconds until the next is due."""
    if (files := facts.objects.get(facts.plan.names.standby_files)) is None:
        return {}, None
    digest = hashlib.sha256(json.dumps(files.get("data"), sort_keys=True).encode()).hexdigest()[:16]
    now, requeue_after = facts.now.timestamp(), None
    changes: dict[Key, dict[str, str | None]] = {}
    for pod in residents(facts):
        sent, last = _sent(annotations_of(pod).get(names.ANNOTATION_STANDBY_POLICY, ""), digest)
        if sent > len(REPEAT_AFTER):
            continue
        if sent and 0 <= now - last < REPEAT_AFTER[sent - 1]:
            requeue_after = soonest(requeue_after, last + REPEAT_AFTER[sent - 1] - now)
        else:
            changes[key_of(pod)] = {names.ANNOTATION_STANDBY_POLICY: f"{digest} {sent + 1} {int(now * 1000)}"}
    return changes, requeue_after


def _sent(annotation: str, digest: str) -> tuple[int, float]:
    """How often a Pod was annotated with this digest, and when last."""
    try:
        known, count, milliseconds = annotation.split()
        return (max(0, int(count)), float(milliseconds) / 1000) if known == digest else (0, 0.0)
    except ValueError:
        return 0, 0.0
