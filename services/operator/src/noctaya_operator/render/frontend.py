"""Gateways, their aggregate scaler and their Services: the same for an LLMService and an LLMGateway."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from noctaya_api import names
from noctaya_api.messages.probe import FILE_SUFFIX
from noctaya_api.quantity import canonical_quantity
from noctaya_api.v1alpha1 import LLMGateway, LLMService
from noctaya_api.v1alpha1.llmservice_scaling import (
    EngineKeyRef,
    ExternalScaler,
    GatewayResources,
    SecretKeyRef,
)
from noctaya_api.v1alpha1.scalars import GoDuration

from noctaya_operator.defaults import Defaults
from noctaya_operator.kube.objects import Object
from noctaya_operator.object_names import GatewayNames, ObjectNames, ObjectRef, shared_selector
from noctaya_operator.render import security
from noctaya_operator.render.metadata import Labels, manifest, service_port
from noctaya_operator.render.pod_parts import (
    container_port,
    env_list,
    own_resources,
    pull_secrets,
    secret_volume,
    volume_mount,
)

LAME_DUCK: Final = 5
"""Seconds a gateway goes on accepting after SIGTERM, its own default."""
EXIT_MARGIN: Final = 5
"""Seconds between the end of its drain budget and SIGKILL."""
MIN_GRACE: Final = 30
MIN_MEMBERS: Final = 16
MEMBERS_PER_GATEWAY: Final = 4
"""Rollouts and restarts leave former members behind until they expire."""
NEVER_WITHOUT: Final[Object] = {
    "type": "RollingUpdate",
    "rollingUpdate": {"maxSurge": "25%", "maxUnavailable": 0},
}
"""A new Pod is ready before an old one goes, with one replica too."""
OWN_STARTUP_FAILURES: Final = 300
"""Seconds in which a gateway or scaler has to listen; it takes two on an idle node."""
POD_UID: Final = {"fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.uid"}}
_TRACE_ATTRIBUTES: Final = "OTEL_RESOURCE_ATTRIBUTES"
_GRPC_PORT: Final = container_port(names.GRPC_PORT_NAME, names.SCALER_GRPC_PORT)
_TOLERATIONS: Final = [
    {"key": taint, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": seconds}
    for taint, seconds in (("node.kubernetes.io/unreachable", 0), ("node.kubernetes.io/not-ready", 30))
]
"""Nothing wakes a model until a Pod on a lost node is replaced, which takes five minutes by default."""
ACCELERATOR_NODE_LABELS: Final = (
    "cloud.google.com/gke-accelerator",
    "eks.amazonaws.com/instance-gpu-name",
    "feature.node.kubernetes.io/amd-gpu",
    "intel.feature.node.kubernetes.io/gpu",
    "k8s.amazonaws.com/accelerator",
    "karpenter.azure.com/sku-gpu-name",
    "karpenter.k8s.aws/instance-gpu-name",
    "node.kubernetes.io/npu.chip.name",
    "nvidia.com/gpu.present",
    "nvidia.com/gpu.product",
)
"""Labels that only nodes with accelerators have; the charts have the same list. Karpenter copies them into
its request for a node, so no provider may refuse them there, as Azure refuses `accelerator`."""

_NOTICES: Final = (
    (
        names.ANNOTATION_ACTIVATION_FAILURE,
        names.ACTIVATION_FAILURE_FILE_NAME,
        names.ENV_ACTIVATION_FAILURE_FILE,
    ),
    (names.ANNOTATION_PREWARMING, names.PREWARMING_FILE_NAME, names.ENV_PREWARMING_FILE),
    (names.ANNOTATION_LEAVING_REPLICAS, names.LEAVING_REPLICAS_FILE_NAME, names.ENV_LEAVING_REPLICAS_FILE),
    (names.ANNOTATION_RUNNING_REPLICAS, names.RUNNING_REPLICAS_FILE_NAME, names.ENV_RUNNING_REPLICAS_FILE),
)
_RUNNING_ENGINE: Final = (names.ANNOTATION_RUNNING_ENGINE, "running-engine", names.ENV_ENGINE_FILE)
_PROBE: Final = (names.ANNOTATION_PROBE, names.RUNNING_REPLICAS_FILE_NAME + FILE_SUFFIX, "")
"""No variable names this file: the gateway finds it by its name."""


@dataclass(frozen=True, kw_only=True)
class Frontend:
    """Renders the objects between clients, KEDA and the engines."""

    owner: LLMService | LLMGateway
    refs: ObjectNames | GatewayNames
    defaults: Defaults
    labels: Labels
    """Of the Services and the disruption budget."""
    gateway_selector: Labels
    scaler_selector: Labels
    replicas: int
    aggregated: bool
    """Whether KEDA asks an aggregate scaler instead of the gateway."""
    operations_port: int
    """Port of the gateways for `/metrics` and `/noctaya/*`; 0 leaves them on the client port."""

    @property
    def report_url(self) -> str:
        """Where gateways report their demand."""
        namespace, name = self.refs.scaler_service.key
        return f"http://{name}.{namespace}.svc:{names.AGGREGATOR_PORT}{names.PATH_DEMAND}"

    def common_env(self, mounted: Sequence[Mounted]) -> dict[str, str]:
        """The variables that name mounted files, and those for traces if the operator sends its own."""
        files = {name: f"{mount.path}/{file}" for mount in mounted for name, file in mount.files.items()}
        if tracing := dict(self.defaults.tracing):
            owner = self.owner
            sender = f"k8s.namespace.name={owner.namespace},noctaya.{owner.kind.lower()}={owner.name}"
            tracing[_TRACE_ATTRIBUTES] = ",".join(filter(None, (tracing.get(_TRACE_ATTRIBUTES), sender)))
        return files | tracing

    def gateway(
        self, env: Object, mounted: Sequence[Mounted], resources: GatewayResources | None, drain: GoDuration
    ) -> Object:
        """The Deployment of the gateways."""
        ports = [container_port(names.HTTP_PORT_NAME, names.GATEWAY_PORT)]
        if not self.aggregated:
            ports.append(_GRPC_PORT)
        if self.operations_port:
            ports.append(container_port(names.OPERATIONS_PORT_NAME, self.operations_port))
            env = env | {names.ENV_OPERATIONS_LISTEN_ADDR: f":{self.operations_port}"}
        container = {
            "name": names.CONTAINER_GATEWAY,
            "image": self.defaults.images.gateway,
            # So the status shows when the image is for another processor.
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "env": env_list(env),
            "ports": ports,
            "resources": _asked_resources(resources) or own_resources("gateway"),
            **_probes(names.GATEWAY_PORT),
        }
        grace = max(MIN_GRACE, LAME_DUCK + math.ceil(drain.seconds) + EXIT_MARGIN)
        spec = self._deployment(self.gateway_selector, container, mounted, grace, self.replicas)
        if self.operations_port:
            # Prometheus' relabeling sees a Pod's annotations, but only one of its ports at a time.
            annotations = {names.ANNOTATION_OPERATIONS_PORT: str(self.operations_port)}
            spec["template"]["metadata"]["annotations"] = annotations
        return manifest(self.refs.gateway, labels=self.gateway_selector, spec=spec)

    def scaler(self, settings: ExternalScaler | None, *, max_demand: int) -> Object:
        """The Deployment of the one Pod that sums the demand of the gateways."""
        mounted = [
            demand_token(self.refs.demand_secret),
            *scaler_tls(settings),
            *trace_headers(self.defaults),
        ]
        env = {
            names.ENV_AGGREGATOR_LISTEN_ADDR: f":{names.AGGREGATOR_PORT}",
            names.ENV_SCALER_LISTEN_ADDR: f":{names.SCALER_GRPC_PORT}",
            names.ENV_MAX_GATEWAY_MEMBERS: str(max(MIN_MEMBERS, MEMBERS_PER_GATEWAY * self.replicas)),
            names.ENV_MAX_GATEWAY_DEMAND: str(max_demand),
            names.ENV_EXPECTED_GATEWAY_MEMBERS: str(self.replicas),
        }
        container = {
            "name": names.CONTAINER_SCALER,
            "image": self.defaults.images.aggregate_scaler,
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "env": env_list(env | self.common_env(mounted)),
            "ports": [_GRPC_PORT, container_port(names.HTTP_PORT_NAME, names.AGGREGATOR_PORT)],
            "resources": own_resources("scaler"),
            **_probes(names.AGGREGATOR_PORT),
        }
        spec = self._deployment(self.scaler_selector, container, mounted, MIN_GRACE, replicas=1)
        return manifest(self.refs.scaler, labels=self.scaler_selector, spec=spec)

    def public_service(self, shared_gateway: str | None = None) -> Object:
        """The Service for clients. It selects these gateways, or the Pods of the LLMGateway that is named."""
        labels, selector = self.labels, self.gateway_selector
        if shared_gateway:
            labels = {**labels, names.LABEL_LLMGATEWAY: shared_gateway}
            selector = shared_selector(shared_gateway)
        ports = [service_port(names.HTTP_PORT_NAME, names.SERVICE_PORT, names.GATEWAY_PORT)]
        return manifest(self.refs.public_service, labels=labels, spec={"selector": selector, "ports": ports})

    def scaler_service(self) -> Object:
        """The Service that KEDA dials, and to which several gateways report."""
        ports = [service_port(names.GRPC_PORT_NAME, names.SCALER_GRPC_PORT, names.SCALER_GRPC_PORT)]
        if self.aggregated:
            ports.append(service_port(names.HTTP_PORT_NAME, names.AGGREGATOR_PORT, names.AGGREGATOR_PORT))
        selector = self.scaler_selector if self.aggregated else self.gateway_selector
        spec = {"type": "ClusterIP", "selector": selector, "ports": ports}
        return manifest(self.refs.scaler_service, labels=self.labels, spec=spec)

    def budget(self) -> Object:
        """Keeps one gateway through voluntary disruptions. One that is not ready blocks no drain."""
        selector = {"matchLabels": self.gateway_selector}
        spec = {"minAvailable": 1, "unhealthyPodEvictionPolicy": "AlwaysAllow", "selector": selector}
        return manifest(self.refs.gateway_pdb, labels=self.labels, spec=spec)

    def _deployment(
        self, selector: Labels, container: Object, mounted: Sequence[Mounted], grace: int, replicas: int
    ) -> Object:
        container["securityContext"] = security.RESTRICTED_CONTAINER
        container["volumeMounts"] = [volume_mount(mount.volume["name"], mount.path) for mount in mounted]
        pod = {
            **security.NOTHING_INJECTED,
            "securityContext": security.restricted_pod(),
            **pull_secrets(self.owner, self.defaults.pull_secrets),
            "tolerations": _TOLERATIONS,
            "affinity": _off_accelerators(),
            **({"topologySpreadConstraints": _spread(selector)} if replicas > 1 else {}),
            "containers": [container],
            "terminationGracePeriodSeconds": grace,
            "volumes": [mount.volume for mount in mounted],
        }
        return {
            "replicas": replicas,
            "selector": {"matchLabels": selector},
            "strategy": NEVER_WITHOUT,
            "template": {"metadata": {"labels": selector}, "spec": pod},
        }


def _off_accelerators() -> Object:
    """Prefer nodes without accelerators, in one term, since Karpenter follows only the heaviest term."""
    absent = [{"key": label, "operator": "DoesNotExist"} for label in ACCELERATOR_NODE_LABELS]
    preferred = [{"weight": 100, "preference": {"matchExpressions": absent}}]
    return {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}}


def _spread(selector: Labels) -> list[Object]:
    """Prefer different nodes, but less than nodes without accelerators.

    Karpenter keeps two Pods apart only for a skew of 1. But the scheduler scales each kind of preference to
    the same range, so that skew alone would cancel the node affinity. The second constraint counts no Pod: it
    adds the same amount to every node's score, which weakens the first constraint for the scheduler only.
    """
    no_pod = {**selector, f"{names.GROUP}/no-pod": "true"}
    return [
        {
            "maxSkew": skew,
            "topologyKey": key,
            "whenUnsatisfiable": "ScheduleAnyway",
            "labelSelector": {"matchLabels": labels},
        }
        for skew, key, labels in ((1, "kubernetes.io/hostname", selector), (2, "kubernetes.io/os", no_pod))
    ]


def _probes(port: int) -> Object:
    """Readiness is probed often, since KEDA and clients wait for it. On a busy node a process takes longer to
    listen than its liveness probe allows, hence the startup probe."""
    healthz, readyz = ({"path": path, "port": port} for path in (names.PATH_HEALTHZ, names.PATH_READYZ))
    startup = {"periodSeconds": 1, "timeoutSeconds": 5, "failureThreshold": OWN_STARTUP_FAILURES}
    return {
        "startupProbe": {"httpGet": healthz, **startup},
        "readinessProbe": {"httpGet": readyz, "periodSeconds": 2, "timeoutSeconds": 2},
        "livenessProbe": {"httpGet": healthz, "timeoutSeconds": 5},
    }


def _asked_resources(resources: GatewayResources | None) -> Object:
    asked = resources.manifest() if resources is not None else {}
    return {
        kind: {name: canonical_quantity(amount) for name, amount in asked[kind].items()}
        for kind in ("requests", "limits")
        if asked.get(kind)
    }


class Mounted(NamedTuple):
    """One read-only volume of a container."""

    volume: Object
    path: str
    files: Mapping[str, str]
    """File names, by the variable that points the container to each."""


def api_key(volume: str, path: str, variable: str, ref: SecretKeyRef | EngineKeyRef) -> Mounted:
    """The API keys of clients, or the engine's."""
    file = names.CLIENT_API_KEY_FILE_NAME
    # A required Secret that is missing leaves the former keys in force. Only those of clients must end.
    source = secret_volume(volume, ref.name, {ref.key: file}, optional=path == names.CLIENT_AUTH_DIR)
    return Mounted(source, path, {variable: file})


def demand_token(secret: ObjectRef) -> Mounted:
    """The token of demand reports."""
    files = {names.ENV_DEMAND_AUTH_TOKEN_FILE: names.DEMAND_TOKEN_KEY}
    return Mounted(secret_volume("demand-auth", secret.key.name), names.DEMAND_AUTH_DIR, files)


def scaler_tls(scaler: ExternalScaler | None) -> Iterator[Mounted]:
    """Certificate, key and client authority of the gRPC server that KEDA dials, if it uses TLS."""
    if scaler is not None and scaler.tls is not None:
        files = {
            names.ENV_SCALER_TLS_CERT_FILE: "tls.crt",
            names.ENV_SCALER_TLS_KEY_FILE: "tls.key",
            names.ENV_SCALER_TLS_CLIENT_CA_FILE: "ca.crt",
        }
        volume = secret_volume("external-scaler-tls", scaler.tls.server_secret_name)
        yield Mounted(volume, names.SCALER_TLS_DIR, files)


def trace_headers(defaults: Defaults) -> Iterator[Mounted]:
    """Headers and certificate authority for the trace collector. The Secret and both keys are optional."""
    if defaults.traces_headers_secret:
        keys = {key: key for key in (names.TRACES_HEADERS_KEY, names.TRACES_CA_KEY)}
        volume = secret_volume("traces-headers", defaults.traces_headers_secret, keys, optional=True)
        yield Mounted(volume, names.TRACES_DIR, {names.ENV_TRACES_HEADERS_FILE: names.TRACES_HEADERS_KEY})


def notices(*, with_engine: bool = False, with_variants: bool = False) -> Mounted:
    """The annotations by which the operator notifies a gateway Pod, as files."""
    wanted = [*_NOTICES, _RUNNING_ENGINE, _PROBE] if with_engine else [*_NOTICES, _PROBE]
    if with_variants:
        wanted.append((names.ANNOTATION_VARIANTS, "variants", names.ENV_VARIANTS_FILE))
    items = [
        {"path": file, "fieldRef": {"apiVersion": "v1", "fieldPath": f"metadata.annotations['{annotation}']"}}
        for annotation, file, _ in wanted
    ]
    volume = {"name": "activation-failure", "downwardAPI": {"items": items}}
    files = {variable: file for _, file, variable in wanted if variable}
    return Mounted(volume, names.ACTIVATION_FAILURE_DIR, files)
