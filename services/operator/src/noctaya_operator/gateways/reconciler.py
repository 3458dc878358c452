"""One pass over one LLMGateway: write what its services have to say, keep its objects, deliver, report."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.v1alpha1 import LLMGateway

from noctaya_operator.apply.publish import StatusWriter
from noctaya_operator.apply.writer import ObjectWriter
from noctaya_operator.decide.decision import FOREIGN_RETRY, SECRET_RECHECK
from noctaya_operator.decide.writes import Verb, Write, apply_if_drifted, delete_if_ours, needs_dry_run, owned
from noctaya_operator.defaults import Defaults
from noctaya_operator.gateways import status
from noctaya_operator.gateways.archive import Archive
from noctaya_operator.gateways.catalog import GatewayCatalog
from noctaya_operator.gateways.courier import Courier
from noctaya_operator.gateways.documents import Documents
from noctaya_operator.gateways.names import GatewayNames, shared_labels
from noctaya_operator.gateways.objects import mounted_keys, render_gateway
from noctaya_operator.gateways.placements import Placements
from noctaya_operator.kube.controller import DONE, Result
from noctaya_operator.kube.errors import AlreadyExists, NotFound
from noctaya_operator.kube.objects import Key, Object, deleting, key_of, metadata_of
from noctaya_operator.kube.pods import is_ready
from noctaya_operator.observe.live_objects import LiveObjects
from noctaya_operator.ownership import check_ownership
from noctaya_operator.plan.error import PlanError, StepFailed
from noctaya_operator.plan.service import Obsolete
from noctaya_operator.render.demand_auth import demand_secret, new_demand_token
from noctaya_operator.snapshot import soonest


@dataclass(frozen=True, kw_only=True)
class Parts:
    """What the reconciler works with."""

    live: LiveObjects
    objects: ObjectWriter
    writer: StatusWriter
    catalog: GatewayCatalog
    documents: Documents
    placements: Placements
    archive: Archive
    courier: Courier
    defaults: Defaults
    now: Callable[[], datetime]


class GatewayReconciler:
    """Brings LLMGateways in order."""

    def __init__(self, parts: Parts) -> None:
        self._parts = parts
        self._secret_checks: dict[Key, float] = {}
        """From when a Pending Pod of a gateway is a reason to create its Secret again."""

    async def reconcile(self, key: Key) -> Result:
        """One pass. Raises `ApiError` when the API server is to be asked again."""
        parts = self._parts
        stored = parts.writer.newest(key)
        if stored is None:
            return self._forget(key)
        gateway = parts.catalog.get(key)
        if gateway is None:
            why = parts.catalog.broken.get(key, "it can't be read")
            return await self._refused(stored, StepReason.INVALID_SPEC, why)
        if self._may_go(stored):
            await self._held(stored, wanted=False)
            return DONE
        try:
            stored = await self._held(stored, wanted=True)
            await parts.archive.write(stored, parts.placements.delivery(key))
            if self._may_go(stored):
                await self._held(stored, wanted=False)
                return DONE
            await self._ensure(stored, gateway)
        except PlanError as error:
            return await self._refused(stored, error.reason, error.message)
        except StepFailed as error:
            if not error.error.transient:
                await self._refused(stored, error.reason, str(error))
            raise error.error from error
        wait = await parts.courier.deliver(key)
        state = self._observe(gateway)
        await parts.writer.publish(stored, status.gateway_status(stored, state, now=parts.now()).manifest())
        secret = FOREIGN_RETRY if self._starting(key) else SECRET_RECHECK
        return Result(requeue_after=soonest(wait, parts.documents.wait(key) or None, secret))

    async def _ensure(self, stored: Object, gateway: LLMGateway) -> None:
        parts, key, refs = self._parts, key_of(stored), GatewayNames(gateway)
        needed = frozenset(path for summary in parts.archive.summaries(key) for path in summary.keys)
        mounted = mounted_keys(parts.live.cached(refs.gateway))
        # Only a new Secret is worth a rollout; one that nobody names any more goes with the next.
        objects = render_gateway(gateway, parts.defaults, mounted if needed <= mounted else needed)
        writes: list[Write] = []
        for rendered in objects:
            live = parts.live.cached(rendered.ref) or await parts.live.fetch(rendered.ref, rendered.step)
            check_ownership(live, stored, ref=rendered.ref)
            if needs_dry_run(rendered, live):
                await parts.objects.dry_run.check([rendered])
            writes += apply_if_drifted(rendered, stored, live)
        if all(rendered.ref != refs.gateway_pdb for rendered in objects):
            budget = Obsolete(ref=refs.gateway_pdb, step=StepReason.DELETE_GATEWAY_PDB)
            writes += delete_if_ours([budget], stored, {budget.ref: parts.live.cached(budget.ref)})
        # The Secret is never read, so that LLMGateways need no right to read Secrets. It comes after the
        # other objects: one that exists before them is not ours, whenever the operator was stopped.
        ref = refs.demand_secret
        secret = owned(demand_secret(ref, labels=shared_labels(key.name), token=new_demand_token()), stored)
        new = not any(parts.live.cached(rendered.ref) for rendered in objects)
        if new and await parts.objects.dry_run.exists(secret):
            message = f"{ref} exists already; delete it, or give the LLMGateway another name"
            raise PlanError(StepReason.NAME_CONFLICT, message)
        await parts.objects.write(writes)
        clock = asyncio.get_running_loop().time()
        if new or (self._starting(key) and clock >= self._secret_checks.get(key, 0.0)):
            await self._create(Write(Verb.CREATE, ref, StepReason.APPLY_DEMAND_AUTHENTICATION, secret))
            self._secret_checks[key] = clock + FOREIGN_RETRY

    async def _create(self, write: Write) -> None:
        try:
            await self._parts.objects.write([write])
        except StepFailed as failure:
            if not isinstance(failure.error, AlreadyExists):
                raise

    def _starting(self, gateway: Key) -> bool:
        """Whether a Pod of gateway or scaler is Pending, as one is that can't mount its Secret."""
        placements = self._parts.placements
        pods = [*placements.pods(gateway), *placements.pods(gateway, label=names.LABEL_SCALER)]
        return any(pod["status"].get("phase") == "Pending" for pod in pods)

    def _observe(self, gateway: LLMGateway) -> status.GatewayState:
        parts, key = self._parts, Key(gateway.namespace, gateway.name)
        summaries, pods = parts.archive.summaries(key), parts.placements.pods(key)
        return status.GatewayState(
            services=sum(len(summary.services) for summary in summaries),
            pods=pods,
            ready=sum(map(is_ready, pods)),
            scaler_answers=any(map(is_ready, parts.placements.pods(key, label=names.LABEL_SCALER))),
            unreachable=parts.archive.unreachable_names(key, gateway.spec.aliases),
            notes=parts.placements.overlaps(gateway),
        )

    def _may_go(self, stored: Object) -> bool:
        """Whether it is to be deleted, and its services have gateways of their own again."""
        return deleting(stored) and not self._parts.archive.members(key_of(stored))

    async def _held(self, stored: Object, *, wanted: bool) -> Object:
        """The LLMGateway with its finalizer or without."""
        found = list(metadata_of(stored).get("finalizers") or ())
        if (names.FINALIZER_LLMGATEWAY in found) == wanted or (wanted and deleting(stored)):
            return stored
        others = [name for name in found if name != names.FINALIZER_LLMGATEWAY]
        finalizers = [*others, names.FINALIZER_LLMGATEWAY] if wanted else others
        try:
            return await self._parts.writer.patch(stored, {"finalizers": finalizers})
        except NotFound:
            return stored

    async def _refused(self, stored: Object, reason: StepReason, message: str) -> Result:
        failed = status.failed(stored, reason, message, now=self._parts.now())
        await self._parts.writer.publish(stored, failed.manifest())
        return Result(requeue_after=FOREIGN_RETRY)

    def _forget(self, key: Key) -> Result:
        self._secret_checks.pop(key, None)
        self._parts.archive.forget(key)
        self._parts.courier.forget(key)
        self._parts.placements.forget_gateway(key)
        return DONE
