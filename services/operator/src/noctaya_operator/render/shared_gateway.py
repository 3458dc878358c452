"""The objects of one LLMGateway: gateway Pods, aggregate scaler, their Services."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping, Set
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.duration import format_duration_ns
from noctaya_api.v1alpha1 import LLMGateway
from noctaya_core.manifests.preflight import secret_reference_problem

from noctaya_operator.defaults import Defaults
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.pods import is_ready, template_of
from noctaya_operator.object_names import GatewayNames, ObjectRef, shared_labels, shared_selector
from noctaya_operator.render import Rendered, security
from noctaya_operator.render.common_metadata import with_common_metadata
from noctaya_operator.render.frontend import POD_UID, Frontend, Mounted, demand_token, trace_headers
from noctaya_operator.render.metadata import manifest
from noctaya_operator.render.order import customized
from noctaya_operator.render.pod_parts import secret_volume
from noctaya_operator.render.shards import SHARDS

MAX_DEMAND: Final = 100_000
"""The highest demand that the scaler accepts from a Pod; the services' queues differ in length."""
_KEYS: Final = "keys"


def render_gateway(gateway: LLMGateway, defaults: Defaults, keys: Iterable[str]) -> tuple[Rendered, ...]:
    """All objects but the Secret and the documents, in apply order.

    `keys` are the keys of Secrets, as SECRET/KEY, that the Pods mount.
    """
    refs, labels = GatewayNames(gateway), shared_labels(gateway.name)
    frontend = Frontend(
        owner=gateway,
        refs=refs,
        defaults=defaults,
        labels=labels,
        gateway_selector=shared_selector(gateway.name),
        scaler_selector={**labels, names.LABEL_NAME: refs.scaler.key.name, names.LABEL_SCALER: ""},
        replicas=gateway.spec.replicas,
        aggregated=True,
        operations_port=gateway.spec.operations_port or defaults.gateway_operations_port,
    )
    scaler = frontend.scaler(gateway.spec.external_scaler, max_demand=MAX_DEMAND)
    objects = [
        (refs.scaler, scaler, StepReason.APPLY_GATEWAY_SCALER),
        (refs.gateway, _pods(gateway, frontend, sorted(keys)), StepReason.APPLY_GATEWAY),
        (refs.scaler_service, frontend.scaler_service(), StepReason.APPLY_GATEWAY_SCALER_SERVICE),
        (refs.public_service, frontend.public_service(), StepReason.APPLY_GATEWAY_SERVICE),
    ]
    if gateway.spec.replicas > 1:
        objects.append((refs.gateway_pdb, frontend.budget(), StepReason.APPLY_GATEWAY_PDB))
    common = gateway.spec.common_metadata
    return tuple(
        Rendered(
            ref=ref,
            object=with_common_metadata(customized(obj, defaults, defaults.pod_templates), common),
            step=step,
        )
        for ref, obj, step in objects
    )


def render_shard(ref: ObjectRef, gateway: str, data: Mapping[str, str]) -> Object:
    """One ConfigMap with the files of services."""
    return manifest(ref, labels=shared_labels(gateway)) | {"data": dict(data)}


def keys_digest(keys: Iterable[str]) -> str:
    """The value of the Pod annotation that identifies the mounted keys to earlier releases."""
    return hashlib.sha256("\n".join(sorted(keys)).encode()).hexdigest()[:16]


def mounted_keys(deployment: Object | None) -> frozenset[str]:
    """The keys of Secrets that a gateway's Deployment has its Pods mount."""
    return keys_in(template_of(deployment).get("spec") or {})


def keys_in(spec: Object) -> frozenset[str]:
    """The keys of Secrets that a shared gateway's Pod with this spec mounts."""
    sources = [
        source
        for volume in spec.get("volumes") or ()
        if volume.get("name") == _KEYS
        for source in (volume.get("projected") or {}).get("sources") or ()
    ]
    return frozenset(
        item["path"] for source in sources for item in (source.get("secret") or {}).get("items") or ()
    )


def has_keys(gateway: str, deployment: Object | None, pods: Iterable[Object], keys: Iterable[str]) -> bool:
    """Tell whether every ready Pod of an LLMGateway mounts these keys of Secrets."""
    needed = _mounted_singly(gateway, keys)
    in_pods = (needed.issubset(pod["spec"].get("keyFiles", ())) for pod in filter(is_ready, pods))
    return not needed or (needed <= mounted_keys(deployment) and all(in_pods))


def keys_to_mount(gateway: LLMGateway, deployment: Object | None, needed: Set[str]) -> Set[str]:
    """The keys of Secrets for a gateway's Pods, given those that its services need.

    Only a missing one is worth a rollout; one that is no longer named goes with the next. New Pods also get
    the gateway's own, so that the first service that inherits it doesn't replace them.
    """
    own = gateway.spec.authentication.secret_ref if gateway.spec.authentication else None
    mounted = mounted_keys(deployment)
    if deployment is not None and _mounted_singly(gateway.name, needed) <= mounted:
        keys: Set[str] = mounted
    elif own is None or secret_reference_problem(own.name, own.key):
        keys = needed
    else:
        keys = needed | {f"{own.name}/{own.key}"}
    return _mounted_singly(gateway.name, keys)


def _mounted_singly(gateway: str, keys: Iterable[str]) -> set[str]:
    """Leave out the keys of the Secret that every Pod mounts whole."""
    return {key for key in keys if key.partition("/")[0] != names.remote_keys_name(gateway)}


def _pods(gateway: LLMGateway, frontend: Frontend, keys: list[str]) -> Object:
    spec = gateway.spec
    shards = [names.service_documents_name(gateway.name, shard) for shard in range(SHARDS)]
    documents = {"sources": [{"configMap": {"name": name, "optional": True}} for name in shards]}
    mounted = [
        Mounted({"name": "services", "projected": documents}, names.SERVICE_DOCUMENTS_DIR, {}),
        demand_token(frontend.refs.demand_secret),
        *([_key_files(keys)] if keys else []),
        _remote_keys(gateway.name),
        *trace_headers(frontend.defaults),
    ]
    env = {
        names.ENV_LISTEN_ADDR: f":{names.GATEWAY_PORT}",
        names.ENV_DEMAND_AGGREGATOR_URL: frontend.report_url,
        names.ENV_DRAIN_TIMEOUT: format_duration_ns(spec.drain_timeout.nanoseconds),
        names.ENV_PUBLIC_SERVICE: f"*.{gateway.namespace}.svc",
        names.ENV_ACCESS_LOG: str(spec.access_log),
        names.ENV_SERVICES_DIR: names.SERVICE_DOCUMENTS_DIR,
        **frontend.common_env(mounted),
        names.ENV_GATEWAY_ID: POD_UID,
    }
    deployment = frontend.gateway(env, mounted, spec.resources, spec.drain_timeout)
    metadata = deployment["spec"]["template"]["metadata"]
    metadata.setdefault("annotations", {})[names.ANNOTATION_KEY_FILES] = keys_digest(keys)
    return deployment


def _key_files(keys: Iterable[str]) -> Mounted:
    """API keys as files SECRET/KEY. A missing one affects only the requests of its service."""
    sources = []
    for path in keys:
        secret, _, key = path.partition("/")
        sources.append({"secret": {"name": secret, "items": [{"key": key, "path": path}], "optional": True}})
    volume = {"name": _KEYS, "projected": {"defaultMode": security.SECRET_MODE, "sources": sources}}
    return Mounted(volume, names.SERVICE_KEYS_DIR, {})


def _remote_keys(gateway: str) -> Mounted:
    """Mount the Secret for the keys of remote models, which need not exist yet, among the other keys."""
    secret = names.remote_keys_name(gateway)
    volume = secret_volume("remote-keys", secret, optional=True)
    return Mounted(volume, f"{names.SERVICE_KEYS_DIR}/{secret}", {})
