"""The settings of an LLMService that have no effect while an LLMGateway serves it."""

from collections.abc import Iterator

from noctaya_api.v1alpha1 import LLMGateway, LLMService
from noctaya_api.v1alpha1.llmservice_scaling import AccessLog, ExternalScaler


def missing_tls(service: LLMService, gateway: LLMGateway) -> str | None:
    """Explain that the service asks for mTLS and gets none, if that is so."""
    if not _has_tls(service.spec.scaling.external_scaler) or _has_tls(gateway.spec.external_scaler):
        return None
    return (
        "KEDA's connection is not encrypted, because scaling.externalScaler.tls has no effect behind an "
        f"LLMGateway; set spec.externalScaler.tls of LLMGateway {gateway.name}"
    )


def overridden_settings(service: LLMService, gateway: LLMGateway) -> Iterator[str]:
    """Describe the settings for which the service gets the LLMGateway's value instead of its own."""
    endpoint = service.spec.endpoint
    scaling = service.spec.scaling
    shared = gateway.spec
    without_effect = {
        "endpoint.resources": endpoint.resources is not None,
        "endpoint.accessLog": endpoint.access_log not in {AccessLog.COLD, shared.access_log},
        "scaling.externalScaler": _has_tls(scaling.external_scaler) and _has_tls(shared.external_scaler),
    }
    if fields := [name for name, is_set in without_effect.items() if is_set]:
        yield f"LLMGateway {gateway.name} serves the clients, so its settings override {' and '.join(fields)}"
    if scaling.drain_timeout.nanoseconds > shared.drain_timeout.nanoseconds:
        yield (
            f"requests have {shared.drain_timeout} to finish when a Pod of {gateway.name} "
            f"is replaced, and not scaling.drainTimeout ({scaling.drain_timeout}); set its drainTimeout"
        )


def _has_tls(scaler: ExternalScaler | None) -> bool:
    return scaler is not None and scaler.tls is not None
