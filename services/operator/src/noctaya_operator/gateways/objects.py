"""The objects of one LLMGateway: gateway Pods, aggregate scaler, their Services. Pure."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.duration import format_duration_ns
from noctaya_api.v1alpha1 import LLMGateway

from noctaya_operator.defaults import Defaults
from noctaya_operator.gateways.names import GatewayNames
from noctaya_operator.gateways.shards import SHARDS
from noctaya_operator.kube.objects import Object
from noctaya_operator.render import Rendered, WriteMode, mounts, security
from noctaya_operator.render.deployment import deployment_spec, literal_env
from noctaya_operator.render.gateway import budget, gateway_container, grace_seconds
from noctaya_operator.render.metadata import manifest
from noctaya_operator.render.platform_users import with_platform_users
from noctaya_operator.render.pod_templates import with_pod_templates
from noctaya_operator.render.scaler import scaler_spec
from noctaya_operator.render.services import service_port
from noctaya_operator.render.tracing import with_attributes

MOST_DEMAND: Final = 100_000
"""Demand of a service that the scaler believes of a gateway Pod: each has a queue of its own length."""


def render_gateway(gateway: LLMGateway, defaults: Defaults, keys: Iterable[str]) -> tuple[Rendered, ...]:
    """All objects but the Secret and the documents, in apply order.

    `keys` are the keys of Secrets, as SECRET/KEY, that the Pods mount.
    """
    named = GatewayNames(gateway=gateway.name, namespace=gateway.namespace)
    pods, scaler = _pods(gateway, named, defaults, keys), _scaler(gateway, named, defaults)
    public = {
        "selector": named.gateway_selector,
        "ports": [service_port(names.HTTP_PORT_NAME, names.SERVICE_PORT, names.GATEWAY_PORT)],
    }
    asked = {
        "type": "ClusterIP",
        "selector": named.scaler_selector,
        "ports": [
            service_port(names.GRPC_PORT_NAME, names.SCALER_GRPC_PORT, names.SCALER_GRPC_PORT),
            service_port(names.HTTP_PORT_NAME, names.AGGREGATOR_PORT, names.AGGREGATOR_PORT),
        ],
    }
    objects = [
        (named.scaler, named.scaler_selector, scaler, StepReason.APPLY_GATEWAY_SCALER),
        (named.deployment, named.gateway_selector, pods, StepReason.APPLY_GATEWAY),
        (named.scaler_service, named.labels, asked, StepReason.APPLY_GATEWAY_SCALER_SERVICE),
        (named.public_service, named.labels, public, StepReason.APPLY_GATEWAY_SERVICE),
    ]
    if gateway.spec.replicas > 1:
        objects.append(
            (named.budget, named.labels, budget(named.gateway_selector), StepReason.APPLY_GATEWAY_PDB)
        )
    rendered = []
    for ref, labels, spec, step in objects:
        obj = manifest(ref, labels=labels, spec=spec)
        if defaults.platform_users:
            obj = with_platform_users(obj)
        obj = with_pod_templates(obj, defaults.pod_templates)
        rendered.append(Rendered(ref=ref, object=obj, mode=WriteMode.APPLY, step=step))
    return tuple(rendered)


def keys_digest(keys: Iterable[str]) -> str:
    """What Pods say of the Secrets that they mount."""
    return hashlib.sha256("\n".join(sorted(keys)).encode()).hexdigest()[:16]


def mounted_keys(deployment: Object | None) -> frozenset[str]:
    """The keys of Secrets that a gateway's Deployment has its Pods mount."""
    spec = (((deployment or {}).get("spec") or {}).get("template") or {}).get("spec") or {}
    sources = [
        source
        for volume in spec.get("volumes") or ()
        if volume.get("name") == _KEYS
        for source in (volume.get("projected") or {}).get("sources") or ()
    ]
    return frozenset(
        item["path"] for source in sources for item in (source.get("secret") or {}).get("items") or ()
    )


_DOCUMENTS: Final = "services"
_KEYS: Final = "keys"


def _pods(gateway: LLMGateway, named: GatewayNames, defaults: Defaults, keys: Iterable[str]) -> Object:
    spec, keys = gateway.spec, sorted(keys)
    mounted = [_documents(named), mounts.demand_token(named.demand_secret.key.name)]
    if keys:
        mounted.append(_key_files(keys))
    if defaults.traces_headers_secret:
        mounted.append(mounts.trace_headers(defaults.traces_headers_secret))
    report = f"http://{named.host(named.scaler_service)}:{names.AGGREGATOR_PORT}{names.PATH_DEMAND}"
    env = {
        names.ENV_LISTEN_ADDR: f":{names.GATEWAY_PORT}",
        names.ENV_DEMAND_AGGREGATOR_URL: report,
        names.ENV_DRAIN_TIMEOUT: format_duration_ns(spec.drain_timeout.nanoseconds),
        names.ENV_ACCESS_LOG: str(spec.access_log),
    }
    uid = {"fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.uid"}}
    variables = [*literal_env(env, mounted), *literal_env(_tracing(defaults, named))]
    variables.append({"name": names.ENV_GATEWAY_ID, "valueFrom": uid})
    deployment = deployment_spec(
        named.gateway_selector,
        gateway_container(defaults.images.gateway, variables, spec.resources, answers_keda=False),
        mounted,
        pull_secrets=_pull_secrets(gateway, defaults),
        grace=grace_seconds(spec.drain_timeout),
        replicas=spec.replicas,
    )
    deployment["template"]["metadata"]["annotations"] = {names.ANNOTATION_KEY_FILES: keys_digest(keys)}
    return deployment


def _scaler(gateway: LLMGateway, named: GatewayNames, defaults: Defaults) -> Object:
    replicas, tls = gateway.spec.replicas, None
    if gateway.spec.external_scaler is not None:
        tls = gateway.spec.external_scaler.tls
    mounted = [mounts.demand_token(named.demand_secret.key.name)]
    if tls is not None:
        mounted.append(mounts.scaler_tls(tls.server_secret_name))
    if defaults.traces_headers_secret:
        mounted.append(mounts.trace_headers(defaults.traces_headers_secret))
    return scaler_spec(
        named.scaler_selector,
        image=defaults.images.aggregate_scaler,
        gateways=replicas,
        max_demand=MOST_DEMAND,
        mounted=mounted,
        tracing=_tracing(defaults, named),
        pull_secrets=_pull_secrets(gateway, defaults),
    )


def _pull_secrets(gateway: LLMGateway, defaults: Defaults) -> Object:
    own = (reference.name for reference in gateway.spec.image_pull_secrets if reference.name)
    secrets = dict.fromkeys((*own, *defaults.pull_secrets))
    return {"imagePullSecrets": [{"name": name} for name in secrets]} if secrets else {}


def _documents(named: GatewayNames) -> mounts.Mounted:
    """The documents of all services in one folder; a ConfigMap that is not there yet has none."""
    sources = [
        {"configMap": {"name": named.documents(shard).key.name, "optional": True}} for shard in range(SHARDS)
    ]
    path = names.SERVICE_DOCUMENTS_DIR
    return mounts.Mounted(
        name=_DOCUMENTS,
        path=path,
        source={"projected": {"sources": sources}},
        env={names.ENV_SERVICES_DIR: path},
    )


def _key_files(keys: Iterable[str]) -> mounts.Mounted:
    """API keys as files SECRET/KEY. One that is missing refuses the requests of its service only."""
    sources = []
    for path in keys:
        secret, _, key = path.partition("/")
        sources.append({"secret": {"name": secret, "items": [{"key": key, "path": path}], "optional": True}})
    return mounts.Mounted(
        name=_KEYS,
        path=names.SERVICE_KEYS_DIR,
        source={"projected": {"defaultMode": security.SECRET_MODE, "sources": sources}},
    )


def _tracing(defaults: Defaults, named: GatewayNames) -> dict[str, str]:
    attributes = f"k8s.namespace.name={named.namespace},noctaya.llmgateway={named.gateway}"
    return with_attributes(defaults.tracing, attributes)
