"""Asks the API server, by a dry run, whether it would admit the Pods of our Deployments and Jobs.

An answer holds until the Pod template or a watched rule changes. A refusal is also checked at doubling
intervals, because not every rule can be watched. No dry run shows that a Volcano queue would refuse a Pod,
so that queue is checked here too.
"""

from __future__ import annotations

import asyncio
import logging
import re
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Final

from noctaya_api import names
from noctaya_api.v1alpha1._common_metadata import RECORD
from pydantic_core import to_json

from noctaya_operator.facts.facts import Facts
from noctaya_operator.judge import admission
from noctaya_operator.judge.admission import PodRefusal, named_queue, queue_refusal
from noctaya_operator.judge.forecast import (
    Answer,
    Forecast,
    Question,
    Verdict,
    Workload,
    disproved,
    gravest,
    is_current,
    next_forecast,
    pod_refusal,
    policy_named,
    read_denial,
)
from noctaya_operator.kube import resources
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.errors import ApiError, BadRequest, Forbidden, Invalid
from noctaya_operator.kube.objects import (
    Key,
    Object,
    annotations_of,
    created_at,
    deleting,
    key_of,
    labels_of,
    uid_of,
)
from noctaya_operator.kube.pods import template_of
from noctaya_operator.object_names import GatewayNames, ObjectRef
from noctaya_operator.observe.caches import Caches
from noctaya_operator.observe.live_objects import LiveObjects
from noctaya_operator.observe.queues import QueueWatch
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.watched import soonest

log = logging.getLogger(__name__)

RULES: Final = (
    resources.NAMESPACES,
    resources.RESOURCE_QUOTAS,
    resources.LIMIT_RANGES,
    resources.ADMISSION_POLICIES,
    resources.ADMISSION_BINDINGS,
    resources.VALIDATING_WEBHOOKS,
)
RULE_DELAY: Final = 2.0
"""Seconds for a changed rule to reach the API server's admission plugins."""
TIMEOUT: Final = 3.0
"""Seconds for which a slow webhook may hold up a dry run."""
LONG_PAUSE: Final = timedelta(minutes=15)
"""The pause without the right to ask, and between two checks of a webhook's refusal in a small cluster."""

_OF_THE_CREATOR: Final = re.compile(b"userInfo|authorizer|ownerReferences|generateName|pod-template-hash")
"""What differs between the Pod of a dry run and a controller's."""

Outcome = tuple[PodRefusal | None, float | None]
"""The gravest refusal, and the seconds until a dry run is due."""


def keep_rule(obj: Object) -> Object:
    """Reduce a rule to a digest that ignores a quota's usage and a webhook's certificates."""
    hooks = [hook.get("rules") for hook in obj.get("webhooks") or ()]
    text = to_json([labels_of(obj), obj.get("spec"), (obj.get("status") or {}).get("hard"), hooks])
    return {
        "kind": obj.get("kind"),
        "metadata": {"name": key_of(obj).name, "namespace": key_of(obj).namespace},
        "spec": obj.get("spec") if obj.get("kind") == resources.LIMIT_RANGES.kind else None,
        "digest": hash(text),
        "judgesUser": bool(_OF_THE_CREATOR.search(text)),
    }


class Admission:
    """The answers of admission, by workload."""

    def __init__(self, client: KubeClient, caches: Caches, live: LiveObjects, volcano: QueueWatch) -> None:
        self._volcano = volcano
        self._client = client
        self._caches = caches
        self._live = live
        self._forecasts: dict[str, Forecast] = {}
        self._revisions: Counter[str] = Counter()
        """Counts changes of rules by namespace; the empty name stands for the cluster."""
        self._changing: dict[str, asyncio.TimerHandle] = {}
        self._paused_until: dict[str, datetime] = {}
        self._disproved: set[tuple[str, str]] = set()
        """The namespace and the wording of each doubtful refusal that a real Pod has passed."""
        self._of_gateways: dict[Key, PodRefusal] = {}
        self._queue: Callable[[str], None] = lambda _namespace: None
        self._started = False
        for kind in RULES:
            caches.reflectors[kind].subscribe(self._rule_changed)
        for kind in (resources.DEPLOYMENTS, resources.JOBS):
            caches.reflectors[kind].subscribe(self._workload_changed)
        volcano.reflector.subscribe(lambda _old, _new: self._queue(""))

    def subscribe(self, queue: Callable[[str], None]) -> None:
        """Call `queue` with each namespace whose answers may have changed; an empty name means all."""
        self._queue = queue
        self._started = True

    async def of_service(self, facts: Facts) -> Outcome:
        """Check the Pods of a service, as its workloads are stored now."""
        refs, shared = facts.plan.names, facts.plan.placement.name
        parts = {
            admission.ENGINE: refs.backend,
            admission.DOWNLOAD: refs.prewarm_job,
            admission.GATEWAY: refs.gateway,
            admission.SCALER: refs.scaler,
        }
        met = {uid_of(facts.job): facts.job_denial} if facts.job else {}
        own, due = await self._check(parts, facts.pods, facts.now, met)
        of_gateway = self._of_gateways.get(Key(refs.namespace, shared or ""))
        return gravest([own, await self._of_volcano(facts), of_gateway]), due

    async def _of_volcano(self, facts: Facts) -> PodRefusal | None:
        template = template_of(self._live.cached(facts.plan.names.backend))
        queues = await self._volcano.queues() if named_queue(template) else None
        return None if queues is None else queue_refusal(facts, template, queues)

    async def of_gateway(
        self, key: Key, refs: GatewayNames, pods: Sequence[Object], now: datetime
    ) -> Outcome:
        """Check the Pods of an LLMGateway. A refusal that stops it also shows on its services."""
        parts = {admission.GATEWAY: refs.gateway, admission.SCALER: refs.scaler}
        found, due = await self._check(parts, pods, now, {})
        before = self._of_gateways.pop(key, None)
        if found is not None and found.blocks:
            self._of_gateways[key] = found
        if before != self._of_gateways.get(key):
            self._queue(key.namespace)
        return found, due

    def forget_gateway(self, key: Key) -> None:
        """Drop the refusal of a deleted LLMGateway."""
        self._of_gateways.pop(key, None)

    async def _check(
        self, parts: Mapping[str, ObjectRef], pods: Sequence[Object], now: datetime, of_job: Mapping[str, str]
    ) -> Outcome:
        refusals = []
        due = None
        for part, ref in parts.items():
            workload = self._live.cached(ref)
            if workload is None or deleting(workload):
                continue
            own = admission.active_pods_of(workload, pods)
            if part == admission.DOWNLOAD and (own or job_state(workload) is not JobState.RUNNING):
                continue
            failure = of_job.get(uid_of(workload)) or admission.replica_failure(workload)
            history = Workload(
                question=self._question(workload, failure),
                created=created_at(workload, now),
                newest_pod=max((created_at(pod, now) for pod in own), default=None),
                failure=failure,
            )
            forecast = await self._forecast(workload, history, now)
            refusals.append(pod_refusal(part, forecast, history))
            if forecast.due is not None:
                due = soonest(due, (forecast.due - now).total_seconds())
        return gravest(refusals), due

    def _question(self, workload: Object, failure: str) -> Question:
        common_metadata = annotations_of(workload).get(RECORD)
        return Question(
            template=hash(to_json([template_of(workload), common_metadata])),
            rules=self._revisions[""] + self._revisions[key_of(workload).namespace],
            is_failing=bool(failure),
        )

    async def _forecast(self, workload: Object, history: Workload, now: datetime) -> Forecast:
        """Return the known forecast, or ask again if it may be out of date."""
        forecast = self._forecasts.get(uid_of(workload))
        if forecast is None or not is_current(forecast, history, now):
            answer = await self._ask(workload, now)
            longest_pause = max(LONG_PAUSE, timedelta(minutes=len(self._forecasts)))
            forecast = next_forecast(forecast, answer, history, now=now, longest_pause=longest_pause)
            if answer.verdict is Verdict.DOUBTFUL and forecast.answer.verdict is Verdict.DRY_RUN_ONLY:
                self._share_disproof(workload, answer)
        if _wording(workload, forecast.answer) in self._disproved:
            forecast = disproved(forecast)
        self._forecasts[uid_of(workload)] = forecast
        return forecast

    def _share_disproof(self, workload: Object, answer: Answer) -> None:
        """Clear the same refusal from the namespace's sleeping models, which have no Pod to disprove it."""
        wording = _wording(workload, answer)
        if wording not in self._disproved:
            self._disproved.add(wording)
            self._queue(key_of(workload).namespace)

    async def _ask(self, workload: Object, now: datetime) -> Answer:
        """Make one dry run."""
        key = key_of(workload)
        if now < self._paused_until.get(key.namespace, now):
            return Answer(Verdict.NOT_ASKED)
        pod = admission.trial_pod(workload)
        try:
            async with asyncio.timeout(TIMEOUT):
                await self._client.create(pod, field_manager=names.FIELD_MANAGER, dry_run=True)
        except (BadRequest, Forbidden, Invalid) as error:
            policy = self._caches.get(resources.ADMISSION_POLICIES, Key("", policy_named(error.message)))
            answer = read_denial(error.message, policy_judges_user=policy["judgesUser"] if policy else None)
            if answer.verdict is Verdict.NOT_ASKED:
                self._paused_until[key.namespace] = now + LONG_PAUSE
            return answer
        except (ApiError, TimeoutError) as error:
            log.info("the dry run of a Pod of %s has failed: %r", key, error)
            return Answer(Verdict.UNKNOWN)
        return Answer(Verdict.ADMITTED)

    def _rule_changed(self, old: Object | None, new: Object | None) -> None:
        if not self._started:
            return
        rule = new or old or {}
        scope = key_of(rule).name if rule["kind"] == "Namespace" else key_of(rule).namespace
        if scope in self._changing:
            self._changing[scope].cancel()
        self._changing[scope] = asyncio.get_running_loop().call_later(RULE_DELAY, self._rules_settled, scope)

    def _rules_settled(self, scope: str) -> None:
        del self._changing[scope]
        # Namespaces without our workloads come and go, and leave no entry.
        if not scope or self._caches.reflectors[resources.DEPLOYMENTS].cache.list(scope):
            self._revisions[scope] += 1
        self._queue(scope)

    def _workload_changed(self, old: Object | None, new: Object | None) -> None:
        if old is not None and new is None:
            self._forecasts.pop(uid_of(old), None)


def _wording(workload: Object, answer: Answer) -> tuple[str, str]:
    """Give a refusal's namespace, and its message without the Pod's name, which Kyverno includes."""
    return key_of(workload).namespace, answer.cause.replace(admission.trial_name(workload), "")
