"""Sends writes to the API server, counts them, and keeps their answers for the next pass.

The API server validates changed Pod and claim templates in a dry run, before a pass writes anything.
"""

from __future__ import annotations

import json
import logging
import re
from collections import deque
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any, Final

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_core.cluster.quotas import exceeded_quota

from noctaya_operator.cluster.drift import (
    drifted,
    managers,
    only_replicas,
    owned_by_creation,
    pod_hash,
    template_sources,
    with_pod_hash,
)
from noctaya_operator.decide.writes import SHORTEST_GRACE, Verb, Write
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.errors import AlreadyExists, ApiError, BadRequest, Forbidden, Invalid, NotFound
from noctaya_operator.kube.objects import Key, Object, uid_of
from noctaya_operator.kube.resources import CLAIM_TEMPLATES, PODS
from noctaya_operator.metrics import OperatorMetrics
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.observe.documents import loop_time
from noctaya_operator.observe.live_objects import LiveObjects
from noctaya_operator.ownership import merge_patch
from noctaya_operator.plan.error import PlanError, StepFailed
from noctaya_operator.render import Rendered, WriteMode
from noctaya_operator.render.standby import has_standby_label

log = logging.getLogger(__name__)

REMEMBERED: Final = 256
"""Accepted Pods that are not sent again. A backend that waits for new weights is applied much later."""
LONGEST_MESSAGE: Final = 800
_DENIAL: Final = re.compile("denied (the )?request")
REFUSAL_PAUSE: Final = 300.0
"""Seconds for which an optional write is not sent again after a quota or a policy has refused it."""


class ObjectWriter:
    """Writes the objects of LLMServices and LLMGateways."""

    def __init__(self, client: KubeClient, live: LiveObjects, *, metrics: OperatorMetrics) -> None:
        self._client = client
        self._live = live
        self._metrics = metrics
        self.dry_run = DryRun(client)
        self._settled: dict[ObjectRef, tuple[str, str]] = {}
        """What was applied and what was stored, where a mutating webhook makes them differ."""
        self._refused: dict[tuple[Verb, ObjectRef], float] = {}
        """When each refused optional write may be sent again."""

    async def write(self, writes: Iterable[Write]) -> None:
        """Send writes in their order. Raises StepFailed at the first required one that fails."""
        for write in writes:
            if write.optional and self._is_paused(write):
                continue
            try:
                await self._send(write)
            except ApiError as error:
                self._live.forget(write.ref)
                if not write.optional:
                    raise StepFailed(write.step, write.ref, error) from error
                if not (error.transient or isinstance(error, AlreadyExists)):
                    self._refused[write.verb, write.ref] = loop_time() + REFUSAL_PAUSE
                log.info("could not %s %s: %s", write.verb, write.ref, error)

    def _is_paused(self, write: Write) -> bool:
        """Tell whether a write was refused a short while ago, and forget older refusals."""
        now = loop_time()
        self._refused = {key: until for key, until in self._refused.items() if until > now}
        return (write.verb, write.ref) in self._refused

    async def annotate_pod(self, pod: Key, annotations: Mapping[str, str | None]) -> None:
        """Change annotations of a Pod, unless it is gone. Raises `ApiError`."""
        with suppress(NotFound):
            body = {"metadata": {"annotations": dict(annotations)}}
            await self._patch(ObjectRef(resource=PODS, key=pod), body)

    async def _send(self, write: Write) -> None:
        ref, body = write.ref, write.body
        match write.verb:
            case Verb.APPLY:
                await self._apply(write, write.live)
            case Verb.CREATE:
                await self._create(ref, body, names.FIELD_MANAGER)
            case Verb.CREATE_AT_ZERO:
                at_zero = {**body, "spec": {**body["spec"], "replicas": 0}}
                await self._apply(write, await self._create(ref, at_zero, names.CREATE_FIELD_MANAGER))
            case Verb.UPDATE:
                answer = await self._client.replace(body, field_manager=names.FIELD_MANAGER)
                self._wrote(ref, "update", answer)
            case Verb.PATCH:
                await self._patch(ref, body)
            case Verb.DELETE:
                await self._delete(ref, body, "Background")
            case Verb.DELETE_NOW:
                await self._delete(ref, body, "Background", grace=SHORTEST_GRACE)
            case Verb.REPLACE:
                await self._delete(ref, body, "Foreground")

    async def _apply(self, write: Write, live: Object | None) -> None:
        ref, desired = write.ref, write.body
        if live is not None:
            # The uid keeps the apply off an object that has taken this one's place.
            desired = {**desired, "metadata": {**desired["metadata"], "uid": uid_of(live)}}
            if ref in self._settled and self._settled[ref] == (_digest(write.body), _digest(live)):
                return
        if write.live is not None and owned_by_creation(write.live):
            await self._give_up_creation(write)
        if live is not None and _strategy(desired) == "Recreate" != _strategy(live):
            # An apply can't remove a `rollingUpdate` that another manager owns too, and would be invalid.
            await self._patch(ref, {"spec": {"strategy": {"type": "Recreate", "rollingUpdate": None}}})
        apply = self._client.apply_new if live is None else self._client.apply
        answer = await apply(with_pod_hash(desired), field_manager=names.FIELD_MANAGER)
        stored = self._wrote(ref, "apply", answer)
        if not drifted(desired, stored):
            self._settled.pop(ref, None)
            return
        if ref not in self._settled:
            log.warning("%s is not stored as applied, which is left so", ref)
        self._settled[ref] = (_digest(write.body), _digest(stored))

    async def _give_up_creation(self, write: Write) -> None:
        """Take all fields but the replicas from the creating manager, or no apply could remove them."""
        fresh = await self._live.fetch(write.ref, write.step)
        if fresh is not None and owned_by_creation(fresh):
            entries = [only_replicas(entry) for entry in managers(fresh)]
            await self._patch(write.ref, merge_patch(fresh, {"managedFields": entries}))

    async def _create(self, ref: ObjectRef, obj: Object, manager: str) -> Object:
        return self._wrote(
            ref, "create", await self._client.create(with_pod_hash(obj), field_manager=manager)
        )

    async def _patch(self, ref: ObjectRef, body: Object) -> None:
        answer = await self._client.patch_merge(
            ref.resource, *ref.key, body, field_manager=names.FIELD_MANAGER
        )
        self._wrote(ref, "patch", answer)

    async def _delete(
        self, ref: ObjectRef, live: Object, propagation: str, *, grace: int | None = None
    ) -> None:
        with suppress(NotFound):
            await self._client.delete(
                ref.resource, *ref.key, uid=uid_of(live), propagation=propagation, grace=grace
            )
            self._metrics.wrote(ref.resource, "delete")
        self._live.forget(ref)

    def _wrote(self, ref: ObjectRef, verb: str, answer: Object) -> Object:
        self._metrics.wrote(ref.resource, verb)
        return self._live.wrote(ref, answer)


def _strategy(obj: Object) -> str:
    return str(((obj.get("spec") or {}).get("strategy") or {}).get("type", ""))


def _digest(obj: Mapping[str, Any]) -> str:
    metadata = {
        name: value
        for name, value in obj["metadata"].items()
        if name in {"labels", "annotations", "ownerReferences", "uid"}
    }
    content = {name: value for name, value in obj.items() if name not in {"metadata", "status"}}
    return json.dumps([metadata, content], sort_keys=True)


class DryRun:
    """Creates objects as a dry run, which names all unknown and invalid fields and stores nothing."""

    def __init__(self, client: KubeClient) -> None:
        self._client = client
        self._accepted: deque[tuple[ObjectRef, str]] = deque(maxlen=REMEMBERED)

    async def check(self, objects: Iterable[Rendered]) -> None:
        """Raise PlanError for a Pod template that the API server refuses, ApiError when it doesn't answer."""
        for rendered in objects:
            if rendered.ref.resource == CLAIM_TEMPLATES:
                await self._check_capacity(rendered)
            elif (rendered.ref, pod_hash(rendered.object)) not in self._accepted:
                await self._validate(rendered)

    async def exists(self, obj: Object) -> bool:
        """Whether the object's name is taken; needs no right to read it. Raises a transient ApiError."""
        try:
            await self._client.create(obj, field_manager=names.FIELD_MANAGER, dry_run=True)
        except AlreadyExists:
            return True
        except ApiError as error:
            if error.transient:
                raise
        return False

    async def _check_capacity(self, template: Rendered) -> None:
        """Raise PlanError if the API server drops a fraction, so that its claim would take whole devices."""
        if not _has_capacity(template.object):
            return
        try:
            stored = await self._client.create(
                template.object, field_manager=names.FIELD_MANAGER, dry_run=True
            )
        except ApiError as error:
            raise StepFailed(template.step, template.ref, error) from error
        if not _has_capacity(stored):
            raise PlanError(
                template.step,
                "the API server drops a claim's request for memory; turn on the feature gate "
                "DRAConsumableCapacity, or remove resources.fraction",
            )

    async def _validate(self, rendered: Rendered) -> None:
        try:
            await self._client.create(rendered.object, field_manager=names.FIELD_MANAGER, dry_run=True)
        except (BadRequest, Invalid) as error:
            cause = error.message.rpartition("strict decoding error: ")[2].replace("spec.template.", "")
            if _is_supervised(rendered) and not template_sources(rendered.object):
                raise _standby_refusal(cause) from error
            if _DENIAL.search(error.message):  # a policy judges the whole object, such as its labels
                raise StepFailed(rendered.step, rendered.ref, error) from error
            message = f"the API server refuses the Pod template from {template_sources(rendered.object)}"
            raise PlanError(StepReason.POD_TEMPLATE, f"{message}: {cause[:LONGEST_MESSAGE]}") from error
        except ApiError as error:
            # Gateways switch to the supervisor before the backend is written, which must not fail then.
            if (
                isinstance(error, Forbidden)
                and _is_supervised(rendered)
                and not exceeded_quota(error.message)
            ):
                raise _standby_refusal(error.message) from error
            # A valid object that exists gives AlreadyExists. The real write reports rights and quotas.
            if error.transient:
                raise
        if rendered.mode is WriteMode.CREATE_AT_ZERO:
            self._accepted.append((rendered.ref, pod_hash(rendered.object)))


def _has_capacity(template: Object) -> bool:
    return any(
        "capacity" in each.get("exactly", ()) for each in template["spec"]["spec"]["devices"]["requests"]
    )


def _is_supervised(rendered: Rendered) -> bool:
    return rendered.mode is WriteMode.CREATE_AT_ZERO and has_standby_label(rendered.object)


def _standby_refusal(cause: str) -> PlanError:
    message = f"the API server refuses the engine's Pod with standby: {cause[:LONGEST_MESSAGE]}"
    return PlanError(StepReason.STANDBY, f"{message}; allow it, or remove scaling.standby")
