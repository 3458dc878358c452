"""All objects of one service in the order they are applied, each with its way of being written."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum

from noctaya_api.conditions import StepReason

from noctaya_operator.defaults import Defaults, PodTemplates
from noctaya_operator.kube.objects import Object, labels_of
from noctaya_operator.kube.pods import template_of
from noctaya_operator.kube.resources import CLAIM_TEMPLATES
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.plan.autoscaling import Autoscaling, usual_autoscaling
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.adapters import render_adapter_record
from noctaya_operator.render.affinity import off_node
from noctaya_operator.render.autoscaling import render_scaled_object
from noctaya_operator.render.backend import (
    on_node,
    render_backend,
    render_backend_pods_service,
    render_backend_service,
    render_claim,
    render_claim_template,
)
from noctaya_operator.render.common_metadata import with_common_metadata
from noctaya_operator.render.demand_auth import demand_secret
from noctaya_operator.render.gateway import frontend_of, render_engine_policy, render_gateway
from noctaya_operator.render.metadata import backend_selector
from noctaya_operator.render.pod_templates import with_pod_templates
from noctaya_operator.render.prewarm import render_prewarm_job
from noctaya_operator.render.security import with_platform_users
from noctaya_operator.render.standby import render_standby_files


class WriteMode(StrEnum):
    """How an object gets into the cluster and what happens when it is already there."""

    APPLY = "Apply"
    """Server-side apply whenever a field we set differs."""
    CREATE_AT_ZERO = "CreateAtZero"
    """Created once with `spec.replicas: 0` under the field manager `names.CREATE_FIELD_MANAGER`, then like
    APPLY. The object never has the field: whatever we apply, KEDA keeps it."""
    CREATE_ONCE = "CreateOnce"
    """Created; an existing one is judged by `create_once.adoption_patch` and never changed in its spec."""


@dataclass(frozen=True, kw_only=True)
class Rendered:
    """One object and how it is written."""

    ref: ObjectRef
    object: Object
    bare: Object | None = None
    """A service's object before it got `spec.commonMetadata`."""
    mode: WriteMode = WriteMode.APPLY
    step: StepReason
    """Step reason of a failure to write it."""
    controlled: bool = True
    """Whether it gets a controller reference to the service, and so goes with it."""
    awaits_scaler: bool = False
    """Created only once the scaler answers; an existing one is applied in its place in the order."""


def render_all(
    plan: FrontendPlan,
    *,
    demand_token: str,
    autoscaling: Autoscaling | None = None,
    prune: bool = False,
    stop_open_gateways: bool = False,
    engine_labels: Mapping[str, str] | None = None,
) -> tuple[Rendered, ...]:
    """Every object of the plan, in apply order.

    `demand_token` is used only if the Secret doesn't exist yet. `autoscaling` defaults to what the plan alone
    says. `prune` makes a new download remove former weights. `stop_open_gateways` ends gateway Pods that lack
    the keys, though no other is ready.
    `engine_labels` go on the engine's Deployment and on its Pods.
    """
    names, wanted, frontend = plan.names, plan.wanted(), frontend_of(plan)
    objects = {
        names.scaled_object: render_scaled_object(plan, autoscaling or usual_autoscaling(plan)),
        names.public_service: frontend.public_service(plan.placement.name),
        names.scaler_service: frontend.scaler_service(),
    }
    if names.gateway in wanted:
        objects[names.gateway] = render_gateway(plan, frontend, stop_old_pods=stop_open_gateways)
    if names.engine_policy in wanted:
        objects[names.engine_policy] = render_engine_policy(plan, frontend)
    if names.standby_files in wanted:
        objects[names.standby_files] = render_standby_files(plan)
    if plan.aggregated:
        labels, queue = backend_selector(plan), plan.service.spec.endpoint.max_queue
        objects[names.demand_secret] = demand_secret(names.demand_secret, labels=labels, token=demand_token)
        objects[names.gateway_pdb] = frontend.budget()
        objects[names.scaler] = frontend.scaler(plan.scaling.external_scaler, max_demand=queue)
    if isinstance(plan, ServicePlan):
        objects |= _engine_objects(plan, prune=prune)
    objects = {
        ref: customized(obj, plan.defaults, plan.pod_templates)
        for ref, obj in objects.items()
        if ref in wanted
    }
    modes = dict.fromkeys((names.demand_secret, names.cache_claim, names.prewarm_job), WriteMode.CREATE_ONCE)
    modes |= {ref: WriteMode.CREATE_ONCE for ref in wanted if ref.resource == CLAIM_TEMPLATES}
    rendered = {
        ref: Rendered(
            ref=ref,
            object=with_common_metadata(obj, plan.service.spec.common_metadata),
            bare=obj,
            mode=modes.get(ref, WriteMode.APPLY),
            step=wanted[ref],
            controlled=not (ref == names.cache_claim and plan.service.spec.cache.retain),
            awaits_scaler=ref == names.scaled_object,
        )
        for ref, obj in objects.items()
    }
    if isinstance(plan, ServicePlan):
        rendered[names.backend] = render_deployment(plan, engine_labels or {})
    return tuple(rendered[ref] for ref in wanted)


def render_deployment(plan: ServicePlan, labels: Mapping[str, str]) -> Rendered:
    """Render the engine's Deployment. The `labels` go on it and on its Pods."""
    bare = customized(render_backend(plan), plan.defaults, plan.pod_templates)
    if plan.avoided_node:
        bare = off_node(bare, plan.avoided_node, plan.avoided_labels)
    if labels:
        bare = _labelled(bare, labels)
    return Rendered(
        ref=plan.names.backend,
        object=with_common_metadata(bare, plan.service.spec.common_metadata),
        bare=bare,
        mode=WriteMode.CREATE_AT_ZERO,
        step=StepReason.APPLY_DEPLOYMENT,
    )


def _engine_objects(plan: ServicePlan, *, prune: bool) -> dict[ObjectRef, Object]:
    names = plan.names
    objects = {
        names.backend_service: render_backend_service(plan),
        names.backend_pods: render_backend_pods_service(plan),
    }
    if plan.cache is not None and plan.cache.access_mode is not None:
        objects[names.cache_claim] = render_claim(plan, plan.cache)
    if plan.adapters is not None:
        objects[names.adapter_record] = render_adapter_record(plan, plan.adapters.record)
    if plan.device_claim is not None:
        objects[plan.device_claim.template] = render_claim_template(plan, plan.device_claim)
    if plan.prewarm is not None:
        objects[names.prewarm_job] = render_prewarm_job(plan, plan.prewarm, prune=prune)
    return objects


def _labelled(deployment: Object, labels: Mapping[str, str]) -> Object:
    """Add labels to a Deployment and to its Pods. They win over a Pod template's, as in Kueue's webhook."""

    def add(obj: Object) -> Object:
        return {**obj, "metadata": {**obj["metadata"], "labels": {**labels_of(obj), **labels}}}

    spec = deployment["spec"]
    return {**add(deployment), "spec": {**spec, "template": add(spec["template"])}}


def customized(obj: Object, defaults: Defaults, templates: PodTemplates) -> Object:
    """The object with the cluster's choice of users, and with its Pod templates."""
    return with_pod_templates(with_platform_users(obj) if defaults.platform_users else obj, templates)


def customized_job(job: Object, plan: FrontendPlan, *, node: str | None = None) -> Object:
    """The same for a Job outside `render_all`, with `spec.commonMetadata`. `node` has its cache."""
    job = customized(job, plan.defaults, plan.pod_templates)
    if node:
        # A template's affinity must not lead it to another node's empty directory.
        template_of(job)["spec"]["affinity"] = on_node(node)
    return with_common_metadata(job, plan.service.spec.common_metadata)
