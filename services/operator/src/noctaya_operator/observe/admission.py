"""Asks the API server, by a dry run, whether it would admit the Pods of our Deployments and Jobs.

An answer holds until the Pod template or a watched rule changes. A refusal is also checked at doubling
intervals, because not every rule can be watched.
"""

from __future__ import annotations

import asyncio
import logging
import re
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from noctaya_api import names
from noctaya_api.v1alpha1._common_metadata import RECORD
from pydantic_core import to_json

from noctaya_operator.kube import resources
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.errors import ApiError, BadRequest, Forbidden, Invalid
from noctaya_operator.kube.objects import Key, Object, annotations_of, deleting, key_of, labels_of, uid_of
from noctaya_operator.kube.pods import template_of
from noctaya_operator.object_names import GatewayNames, ObjectRef
from noctaya_operator.observe.caches import Caches
from noctaya_operator.observe.live_objects import LiveObjects
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.report import admission
from noctaya_operator.report.diagnose import refusal
from noctaya_operator.report.pod_wait import created_at
from noctaya_operator.snapshot import PodRefusal, Snapshot, soonest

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
FIRST_RECHECK: Final = timedelta(seconds=10)
LONG_PAUSE: Final = timedelta(minutes=15)
"""The pause without the right to ask, and between two checks of a webhook's refusal in a small cluster."""

_POLICY: Final = re.compile(r"ValidatingAdmissionPolicy '([^']+)'")
_OF_THE_CREATOR: Final = re.compile(b"userInfo|authorizer|ownerReferences|generateName|pod-template-hash")
"""What differs between the Pod of a dry run and a controller's."""
_NO_RIGHT: Final = 'cannot create resource "pods"'
_NO_VERDICT: Final = re.compile(
    'status unknown for quota|serviceaccount "default" not found|not yet ready to handle request'
    "|is being terminated|does not support dry run"
)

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


@dataclass(frozen=True, kw_only=True)
class _Answer:
    question: tuple[int, int, bool]
    """The hash of the template, the revision of the rules, and whether a real Pod was refused."""
    former_failure: str
    """The refusal of an earlier template, which a Deployment still reports for a while."""
    since: datetime
    cause: str
    """Empty if the Pod is admitted."""
    due: datetime | None


class Admission:
    """The answers of admission, by workload."""

    def __init__(self, client: KubeClient, caches: Caches, live: LiveObjects) -> None:
        self._client = client
        self._caches = caches
        self._live = live
        self._answers: dict[str, _Answer] = {}
        self._revisions: Counter[str] = Counter()
        """Counts changes of rules by namespace; the empty name stands for the cluster."""
        self._changing: dict[str, asyncio.TimerHandle] = {}
        self._paused_until: dict[str, datetime] = {}
        self._disproved: dict[str, str] = {}
        """By namespace: a webhook's refusal in spite of which a real Pod was created."""
        self._of_gateways: dict[Key, PodRefusal] = {}
        self._queue: Callable[[str], None] = lambda _namespace: None
        self._started = False
        for kind in RULES:
            caches.reflectors[kind].subscribe(self._rule_changed)
        for kind in (resources.DEPLOYMENTS, resources.JOBS):
            caches.reflectors[kind].subscribe(self._workload_changed)

    def subscribe(self, queue: Callable[[str], None]) -> None:
        """Call `queue` with each namespace whose answers may have changed; an empty name means all."""
        self._queue = queue
        self._started = True

    async def of_service(self, snapshot: Snapshot) -> Outcome:
        """Check the Pods of a service, as its workloads are stored now."""
        refs, shared = snapshot.plan.names, snapshot.plan.placement.name
        parts = {
            admission.ENGINE: refs.backend,
            admission.DOWNLOAD: refs.prewarm_job,
            admission.GATEWAY: refs.gateway,
            admission.SCALER: refs.scaler,
        }
        met = {uid_of(snapshot.job): snapshot.job_denial} if snapshot.job else {}
        own, due = await self._check(parts, snapshot.pods, snapshot.now, met)
        return admission.gravest([own, self._of_gateways.get(Key(refs.namespace, shared or ""))]), due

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
        refusals, due = [], None
        for part, ref in parts.items():
            workload = self._live.cached(ref)
            if workload is None or deleting(workload):
                continue
            own = admission.active_pods_of(workload, pods)
            if part == admission.DOWNLOAD and (own or job_state(workload) is not JobState.RUNNING):
                continue
            met = of_job.get(uid_of(workload)) or admission.replica_failure(workload)
            answer = await self._answer(workload, own, now, met=met)
            met = "" if met == answer.former_failure else met
            is_confirmed = met and not admission.is_only_full(met)
            is_void = not is_confirmed and self._is_about_the_operator(answer.cause, ref.key.namespace)
            cause, certain = "" if is_void else answer.cause, self._is_certain(answer.cause)
            refusals.append(
                admission.pod_refusal(part, foreseen=cause, met=met, certain=certain, has_pods=bool(own))
            )
            if answer.due is not None and not is_void:
                due = soonest(due, (answer.due - now).total_seconds())
        return admission.gravest(refusals), due

    async def _answer(self, workload: Object, pods: Sequence[Object], now: datetime, *, met: str) -> _Answer:
        """Return the known answer, or ask again if it may be out of date."""
        namespace, known = key_of(workload).namespace, self._answers.get(uid_of(workload))
        rules = self._revisions[""] + self._revisions[namespace]
        common = annotations_of(workload).get(RECORD)
        question = (hash(to_json([template_of(workload), common])), rules, bool(met))
        since, has_new_pod = now.replace(microsecond=0), False
        if known is not None and known.question == question:
            has_new_pod = bool(known.cause) and any(created_at(pod, now) >= known.since for pod in pods)
            if not has_new_pod and (known.due is None or now < known.due):
                return known
            since = now if has_new_pod else known.since
        verdict = await self._ask(workload, now)
        cause = known.cause if verdict is None and known is not None else verdict or ""
        pause = max(FIRST_RECHECK, now - since)
        if not self._is_certain(cause):
            pause = min(pause, max(LONG_PAUSE, timedelta(minutes=len(self._answers))))
            if has_new_pod and verdict and self._disproved.get(namespace) != refusal(cause)[1]:
                self._disproved[namespace] = refusal(cause)[1]
                self._queue(namespace)
        due = None if verdict == "" else now + pause
        former = ""
        if known is not None:
            former = known.former_failure if known.question[0] == question[0] else met
        answer = _Answer(question=question, former_failure=former, since=since, cause=cause, due=due)
        self._answers[uid_of(workload)] = answer
        return answer

    async def _ask(self, workload: Object, now: datetime) -> str | None:
        """Make one dry run. Return why the Pod is refused: empty if it isn't, None without a verdict."""
        key, pod = key_of(workload), admission.trial_pod(workload)
        if now < self._paused_until.get(key.namespace, now):
            return ""
        try:
            async with asyncio.timeout(TIMEOUT):
                await self._client.create(pod, field_manager=names.FIELD_MANAGER, dry_run=True)
        except (BadRequest, Forbidden, Invalid) as error:
            if _NO_RIGHT in error.message:
                self._paused_until[key.namespace] = now + LONG_PAUSE
            elif not admission.is_only_full(error.message):
                return None if _NO_VERDICT.search(error.message) else error.message
        except (ApiError, TimeoutError) as error:
            log.info("the dry run of a Pod of %s has failed: %r", key, error)
            return None
        return ""

    def _policy(self, cause: str) -> Object | None:
        named = _POLICY.search(cause)
        return self._caches.get(resources.ADMISSION_POLICIES, Key("", named[1])) if named else None

    def _is_certain(self, cause: str) -> bool:
        """Tell whether we know how the refusing rule judges. A webhook may look at the user."""
        return self._policy(cause) is not None if _POLICY.search(cause) else "admission webhook" not in cause

    def _is_about_the_operator(self, cause: str, namespace: str) -> bool:
        policy = self._policy(cause) or {}
        return bool(policy.get("judgesUser")) or self._disproved.get(namespace) == refusal(cause)[1]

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
            self._answers.pop(uid_of(old), None)
