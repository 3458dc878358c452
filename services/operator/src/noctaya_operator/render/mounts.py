"""The files that gateways and scalers read."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from noctaya_api import names
from noctaya_api.v1alpha1.llmservice_scaling import EngineKeyRef, ExternalScaler, SecretKeyRef

from noctaya_operator.defaults import Defaults
from noctaya_operator.kube.objects import Object
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.render.pod_parts import secret_volume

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


class Mounted(NamedTuple):
    """One read-only volume of a container."""

    volume: Object
    path: str
    files: Mapping[str, str]
    """File names, by the variable that points the container to each."""


def api_key(
    volume: str, path: str, variable: str, ref: SecretKeyRef | EngineKeyRef, *, optional: bool = False
) -> Mounted:
    """The API keys of clients, or the engine's. A Pod starts without a Secret that is `optional`."""
    file = names.CLIENT_API_KEY_FILE_NAME
    return Mounted(
        secret_volume(volume, ref.name, {ref.key: file}, optional=optional), path, {variable: file}
    )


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


def notices() -> Mounted:
    """The annotations by which the operator notifies a gateway Pod, as files."""
    items = [
        {"path": file, "fieldRef": {"apiVersion": "v1", "fieldPath": f"metadata.annotations['{annotation}']"}}
        for annotation, file, _ in _NOTICES
    ]
    volume = {"name": "activation-failure", "downwardAPI": {"items": items}}
    return Mounted(volume, names.ACTIVATION_FAILURE_DIR, {variable: file for _, file, variable in _NOTICES})
