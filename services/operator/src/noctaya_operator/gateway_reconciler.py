"""One pass over one LLMGateway: write its services' documents and its objects, deliver, and report."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.v1alpha1 import LLMGateway
from noctaya_api.v1alpha1.llmgateway import LLMGatewayStatus
from noctaya_core.cluster.limit_ranges import Bounds
from noctaya_core.remote_models import remote_problems

from noctaya_operator.apply.admission import Admission
from noctaya_operator.apply.courier import Courier
from noctaya_operator.apply.orphans import adopt_for_gateway
from noctaya_operator.apply.publish import StatusWriter
from noctaya_operator.apply.writer import ObjectWriter
from noctaya_operator.cluster.conditions import stalls_in
from noctaya_operator.cluster.model_names import shown
from noctaya_operator.decide.decision import FOREIGN_RETRY, SECRET_RECHECK
from noctaya_operator.decide.gateway_owners import (
    check_gateway_ownership,
    is_co_owned,
    owner_references,
    owning_services,
)
from noctaya_operator.decide.writes import Verb, Write, apply_if_drifted, delete_if_ours, needs_dry_run, owned
from noctaya_operator.defaults import Defaults
from noctaya_operator.judge.admission import PodRefusal
from noctaya_operator.judge.protection import FORMER_KEYS_GRACE
from noctaya_operator.kube.cache import Cache
from noctaya_operator.kube.controller import DONE, Result
from noctaya_operator.kube.errors import AlreadyExists, NotFound
from noctaya_operator.kube.objects import Key, Object, deleting, key_of, metadata_of
from noctaya_operator.object_names import GatewayNames, deployment_ref, shared_labels
from noctaya_operator.observe.documents import Documents, loop_time
from noctaya_operator.observe.live_objects import LiveObjects
from noctaya_operator.observe.shared_gateways import SharedGateways
from noctaya_operator.plan.allowed_metadata import with_allowed_metadata
from noctaya_operator.plan.error import PlanError, StepFailed
from noctaya_operator.plan.frontend import Obsolete
from noctaya_operator.render.common_metadata import with_common_metadata
from noctaya_operator.render.demand_auth import demand_secret, new_demand_token
from noctaya_operator.render.document import render_remote_files
from noctaya_operator.render.shards import REMOTE
from noctaya_operator.render.shared_gateway import has_keys, keys_to_mount, render_gateway
from noctaya_operator.report.gateway_status import gateway_status, refused_status
from noctaya_operator.report.ignored_settings import ignored_metadata
from noctaya_operator.watched import soonest


@dataclass(frozen=True, kw_only=True)
class GatewayReconciler:
    """Reconciles LLMGateways."""

    live: LiveObjects
    services: Cache
    objects: ObjectWriter
    writer: StatusWriter
    gateways: SharedGateways
    courier: Courier
    admission: Admission
    defaults: Defaults
    bounds: Callable[[str], tuple[Bounds, ...]]
    now: Callable[[], datetime]
    _secret_checks: dict[Key, float] = field(default_factory=dict)
    """When a Pending Pod may next cause an attempt to create the Secret, by LLMGateway."""
    _keys_asked_at: dict[Key, float] = field(default_factory=dict)
    """Since when an LLMGateway's Pods lack the keys that its spec names."""

    async def reconcile(self, key: Key) -> Result:
        """One pass. Raises `ApiError` when the API server is to be asked again."""
        stored = self.writer.newest(key)
        if stored is None:
            self._secret_checks.pop(key, None)
            self._keys_asked_at.pop(key, None)
            self.gateways.forget_gateway(key)
            self.admission.forget_gateway(key)
            await self._delete_leftover(key)
            return DONE
        gateway, documents = self.gateways.catalog.get(key), self.gateways.documents(key)
        if gateway is None:
            why = self.gateways.catalog.broken.get(key, "it can't be read")
            # The edit may have been meant to stop the prompts to a provider.
            for name in documents.remote_models() | documents.unwritten_remote_models():
                documents.put(name + REMOTE, {}, urgent=True)
            await documents.flush(partial(self.courier.write, stored))
            return await self._refused(stored, StepReason.INVALID_SPEC, why)
        gateway = with_allowed_metadata(gateway, self.defaults.allowed_metadata_keys)
        grace_left = self._grace_left(key, gateway)
        try:
            if not self._may_be_deleted(stored):
                stored = await self._set_finalizer(stored, wanted=True)
                documents.open(self.services)
                self._put_remote_models(key, gateway, revoke_former=grace_left == 0)
                await documents.flush(partial(self.courier.write, stored))
            if self._may_be_deleted(stored):
                await self._delete_deployment(key)
                await self._set_finalizer(stored, wanted=False)
                return DONE
            await adopt_for_gateway(stored, GatewayNames(gateway), self.live, self.objects)
            await self._ensure(stored, gateway)
            await self.courier.update_metadata(stored)
        except PlanError as error:
            return await self._refused(stored, error.reason, error.message)
        except StepFailed as error:
            if not error.error.transient:
                await self._refused(stored, error.reason, str(error))
            raise error.error from error
        next_delivery = soonest(await self.courier.deliver(key), await self.courier.check_keys(key))
        pods = [*self.gateways.pods(key), *self.gateways.pods(key, label=names.LABEL_SCALER)]
        refusal, due = await self.admission.of_gateway(key, GatewayNames(gateway), pods, self.now())
        status = self._status(stored, gateway, refusal)
        await self.writer.publish(stored, status.manifest())
        stall = stalls_in(status.conditions, self.now())
        secret = FOREIGN_RETRY if self._starting(key) else SECRET_RECHECK
        write = soonest(documents.seconds_until_write() or None, grace_left or None)
        return Result(requeue_after=soonest(next_delivery, write, secret, stall, due))

    def _put_remote_models(self, key: Key, gateway: LLMGateway, *, revoke_former: bool) -> None:
        """Give each remote model that may be served its document, and take those of all others away."""
        documents = self.gateways.documents(key)
        is_mounted = partial(
            has_keys, key.name, self.live.cached(deployment_ref(key)), self.gateways.pods(key)
        )
        served = gateway.spec.remote_models.keys() - _refused_remote_models(gateway, documents)
        for name in (documents.remote_models() | documents.unwritten_remote_models()) - served:
            documents.put(name + REMOTE, {}, urgent=True)
        for name in served:
            former = documents.files(name + REMOTE)
            files = render_remote_files(
                name, gateway, former=former, is_mounted=is_mounted, revoke_former=revoke_former
            )
            documents.put(name + REMOTE, files, urgent=True)

    def _grace_left(self, key: Key, gateway: LLMGateway) -> float | None:
        """Count the seconds for which remote models accept the former keys; None if the Pods have the new."""
        clients = gateway.spec.authentication
        needed = [f"{clients.secret_ref.name}/{clients.secret_ref.key}"] if clients else []
        if has_keys(key.name, self.live.cached(deployment_ref(key)), self.gateways.pods(key), needed):
            self._keys_asked_at.pop(key, None)
            return None
        return max(0.0, self._keys_asked_at.setdefault(key, loop_time()) + FORMER_KEYS_GRACE - loop_time())

    async def _ensure(self, stored: Object, gateway: LLMGateway) -> None:
        key, refs = key_of(stored), GatewayNames(gateway)
        needed = {path for summary in self.gateways.documents(key).summaries() for path in summary.keys}
        keys = keys_to_mount(gateway, self.live.cached(refs.gateway), needed)
        templates = replace(self.defaults.pod_templates, bounds=self.bounds(key.namespace))
        objects = render_gateway(gateway, replace(self.defaults, pod_templates=templates), keys)
        services = owning_services(
            self.live.cached(refs.gateway),
            self.gateways.documents(key).services(),
            lambda name: self.services.get(Key(key.namespace, name)),
        )
        writes: list[Write] = []
        for rendered in objects:
            live = self.live.cached(rendered.ref) or await self.live.fetch(rendered.ref, rendered.step)
            check_gateway_ownership(live, stored, ref=rendered.ref)
            if needs_dry_run(rendered, live):
                await self.objects.dry_run.check([rendered])
            co_owners = services if rendered.ref == refs.gateway else self.gateways.deployment_owner(key)
            references = owner_references(stored, co_owners, live)
            writes += apply_if_drifted(rendered, stored, live, references=references)
        if all(rendered.ref != refs.gateway_pdb for rendered in objects):
            budget = Obsolete(ref=refs.gateway_pdb, step=StepReason.DELETE_GATEWAY_PDB)
            writes += delete_if_ours([budget], stored, {budget.ref: self.live.cached(budget.ref)})
        # The Secret is never read, so that LLMGateways need no right to read Secrets. It comes after the
        # other objects: one that exists before them is not ours, whenever the operator was stopped.
        ref = refs.demand_secret
        secret = owned(demand_secret(ref, labels=shared_labels(key.name), token=new_demand_token()), stored)
        secret = with_common_metadata(secret, gateway.spec.common_metadata)
        new = not any(self.live.cached(rendered.ref) for rendered in objects)
        if new and await self.objects.dry_run.exists(secret):
            message = f"{ref} exists already; delete it, or give the LLMGateway another name"
            raise PlanError(StepReason.NAME_CONFLICT, message)
        await self.objects.write(writes)
        clock = loop_time()
        if new or (self._starting(key) and clock >= self._secret_checks.get(key, 0.0)):
            secret = owned(
                secret, stored, owner_references(stored, self.gateways.deployment_owner(key), None)
            )
            try:
                await self.objects.write(
                    [Write(Verb.CREATE, ref, StepReason.APPLY_DEMAND_AUTHENTICATION, secret)]
                )
            except StepFailed as failure:
                if not isinstance(failure.error, AlreadyExists):
                    raise
            self._secret_checks[key] = clock + FOREIGN_RETRY

    async def _delete_deployment(self, gateway: Key) -> None:
        """Delete the Deployment if services keep it from the garbage collector, which then takes the rest."""
        ref = deployment_ref(gateway)
        live = self.live.cached(ref)
        if live is not None and not deleting(live) and is_co_owned(live, gateway):
            await self.objects.write([Write(Verb.DELETE, ref, StepReason.DELETE_GATEWAY, live)])

    async def _delete_leftover(self, gateway: Key) -> None:
        """Clean up after an LLMGateway whose finalizer somebody else has removed."""
        try:
            await self._delete_deployment(gateway)
        except StepFailed as failure:
            raise failure.error from failure

    def _starting(self, gateway: Key) -> bool:
        """Whether a Pod of gateway or scaler is Pending, as one is that can't mount its Secret."""
        gateways = self.gateways
        pods = [*gateways.pods(gateway), *gateways.pods(gateway, label=names.LABEL_SCALER)]
        return any(pod["status"].get("phase") == "Pending" for pod in pods)

    def _may_be_deleted(self, stored: Object) -> bool:
        """Whether the LLMGateway is terminating and all its services have left."""
        key = key_of(stored)
        members = (Key(key.namespace, name) for name in self.gateways.documents(key).services())
        return deleting(stored) and not any(map(self.services.get, members))

    async def _set_finalizer(self, stored: Object, *, wanted: bool) -> Object:
        """Add or remove the finalizer; returns the LLMGateway as stored afterwards."""
        found = list(metadata_of(stored).get("finalizers") or ())
        if (names.FINALIZER_LLMGATEWAY in found) == wanted or (wanted and deleting(stored)):
            return stored
        others = [name for name in found if name != names.FINALIZER_LLMGATEWAY]
        finalizers = [*others, names.FINALIZER_LLMGATEWAY] if wanted else others
        try:
            return await self.writer.patch(stored, {"finalizers": finalizers})
        except NotFound:
            return stored

    async def _refused(self, stored: Object, reason: StepReason, message: str) -> Result:
        await self.writer.publish(stored, refused_status(stored, reason, message, now=self.now()).manifest())
        return Result(requeue_after=FOREIGN_RETRY)

    def _status(self, stored: Object, gateway: LLMGateway, refusal: PodRefusal | None) -> LLMGatewayStatus:
        key = key_of(stored)
        documents = self.gateways.documents(key)
        failure = documents.failure
        if failure and (isinstance(failure, PlanError) or not failure.error.transient):
            message = f"{failure}; until it is written, its models keep their former keys and settings"
            return refused_status(stored, failure.reason, message, now=self.now())
        served = sum(len(summary.services) for summary in documents.summaries())
        remote = len(documents.remote_models())
        refused = {shown(name): why for name, why in _refused_remote_models(gateway, documents).items()}
        note = [f"status.unreachableNames says why these remote models are not served: {', '.join(refused)}"]
        return gateway_status(
            stored,
            gateway,
            pods=self.gateways.pods(key),
            scalers=self.gateways.pods(key, label=names.LABEL_SCALER),
            services=served - remote,
            remote_models=remote,
            refusal=refusal,
            ignored=ignored_metadata(stored, self.defaults.allowed_metadata_keys),
            notes=[*self.gateways.catalog.overlaps(gateway), *(note if refused else ())],
            unreachable={**documents.unreachable_names(gateway.spec.aliases), **refused},
            now=self.now(),
        )


def _refused_remote_models(gateway: LLMGateway, documents: Documents) -> dict[str, str]:
    services = {name for name in gateway.spec.remote_models if documents.files(name)}
    return remote_problems(gateway.spec, services)
