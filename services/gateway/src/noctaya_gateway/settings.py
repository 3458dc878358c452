"""Settings of the gateway, all from the environment (the table in this service's README).

A bad value stops the start with a line that names the variable, the value and what is allowed; the
alpha replaced it by the default without a word. Durations are Go durations (`300ms`, `10s`, `1h30m`).
"""

from __future__ import annotations

import contextlib
import ipaddress
import os
import re
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Annotated, Any, Literal

from noctaya_api import names
from noctaya_service.keys.key_file import parse_keys
from noctaya_service.process.listen import parse_listen
from noctaya_service.process.secret_file import WatchedFile
from noctaya_service.process.settings import SETTINGS_CONFIG, ListenAddress, load_settings
from noctaya_service.process.token_file import TokenFile
from pydantic import AfterValidator, Field, field_validator, model_validator
from pydantic_settings import BaseSettings

from noctaya_gateway.catalogue.model_names import ModelNames
from noctaya_gateway.keys.shared_file import EngineKeyFile
from noctaya_gateway.services.settings import (
    Listed,
    NotNegative,
    Positive,
    ServiceSettings,
    readable,
    require_usable,
    split_url,
)

DEMAND_TOKEN_LENGTH = 32
"""Shortest demand token accepted, in bytes."""
GATEWAY_ID_BYTES = 512 - 25
"""A member id is `<gateway id>/<24 hex digits>` and at most 512 bytes."""


def _report_url(value: str) -> str:
    if not value:
        return value
    parts = split_url(value)
    return value if parts.path not in ("", "/") else f"{parts.scheme}://{parts.netloc}{names.PATH_DEMAND}"


def _folder(path: Path) -> Path:
    if not path.is_dir():
        raise ValueError(f"{str(path)!r} is not a folder")
    return path


@contextlib.contextmanager
def _named(variable: str) -> Iterator[None]:
    """Names the variable in front of what is wrong with its value."""
    try:
        yield
    except ValueError as error:
        raise ValueError(f"{variable}: {error}") from error


def _service_host(value: str) -> str:
    if value and not re.fullmatch(r"(\*|[a-z0-9-]+)\.[a-z0-9-]+\.svc", value):
        raise ValueError(f"{value!r} is not NAME.NAMESPACE.svc or *.NAMESPACE.svc")
    return value


def _member(value: str) -> str:
    if not value or len(value.encode()) > GATEWAY_ID_BYTES:
        raise ValueError(f"must be 1 to {GATEWAY_ID_BYTES} bytes long")
    return value


class GatewaySettings(BaseSettings, ServiceSettings):
    """What one gateway process does, and what it does for its service; immutable."""

    model_config = SETTINGS_CONFIG

    listen_addr: ListenAddress = Field(":8080", description="client and operational HTTP")
    operations_listen_addr: ListenAddress | None = Field(
        None, description="serve /metrics and /noctaya/* here, and not to clients"
    )
    wait_for_keys: bool = Field(
        False,
        description="true starts without a usable file of client keys, and answers 503 until it is there",
    )
    refuse_web_pages: bool = Field(
        False,
        description="true answers 403 to web pages other than loopback's and the CORS origins, wherever no "
        "API key is needed",
    )
    service_name: str = Field("", description="main model id; default from the backend's host")
    model_ids: Listed = Field((), description="further model ids, comma separated")
    engine_file: Path | None = Field(
        None, description="file with the names and settings of the engine that runs now; for one service"
    )
    variants_file: Path | None = Field(None, description="file with the table of variants; for one service")
    services_dir: Annotated[Path, AfterValidator(_folder)] | None = Field(
        None,
        description="folder with a document for each of many services; the settings of one service are then "
        "defaults, and the backend URL need not be set",
    )

    max_body_bytes: int = Field(268435456, ge=1, description="largest request body")
    max_buffered_bytes: int | None = Field(
        None,
        ge=1,
        description="request bytes buffered at any time, in all; unset: half of what the container's memory "
        "limit leaves, 256 MiB without one",
    )
    body_timeout: Positive = Field(30.0, description="time for the first MiB of a body, then for each MiB")

    idle_timeout: Positive = Field(
        3900.0,
        description="how long a client's connection may lie idle; longer than load balancers keep theirs",
    )

    lame_duck: NotNegative = Field(5.0, description="after SIGTERM: unready but still accepting")
    backlog_timeout: NotNegative = Field(0.0, description="then: time for waiting requests to get a replica")
    drain_timeout: NotNegative = Field(20.0, description="then: time for requests in flight")
    public_service: Annotated[str, AfterValidator(_service_host)] = Field(
        "",
        description="NAME.NAMESPACE.svc, which a stopping gateway asks whether its requests wait in vain; "
        "* stands for each service's name",
    )

    scaler_listen_addr: ListenAddress = Field(":9090", description="ExternalScaler gRPC, without aggregator")
    scaler_tls_cert_file: Path | None = Field(None, description="server certificate chain of the scaler")
    scaler_tls_key_file: Path | None = Field(None, description="its key")
    scaler_tls_client_ca_file: Path | None = Field(
        None, description="CA bundle that client certificates need"
    )

    demand_aggregator_url: Annotated[str, AfterValidator(_report_url)] = Field(
        "", description="report demand there instead of serving the ExternalScaler"
    )
    gateway_id: Annotated[str, AfterValidator(_member)] = Field(
        default_factory=lambda: f"{socket.gethostname()}-{os.getpid()}",
        description="member id in reports; default host name and process id",
    )
    demand_auth_token_file: Path | None = Field(None, description="token for reports, at least 32 characters")

    http_engine: Literal["protocol", "asgi"] = Field("protocol", description="without effect")
    access_log: Literal["all", "cold", "errors", "none"] = Field(
        "cold", description="requests that get a line on standard output: all, waited or failed, failed, none"
    )
    usage_database: Path | None = Field(
        None, description="SQLite file to which requests and tokens are added; `noctaya run` sets it"
    )
    log_level: Literal["debug", "info", "warning", "error", "critical"] = Field(
        "info", description="log level"
    )

    @model_validator(mode="before")
    @classmethod
    def _many_backends(cls, values: dict[str, Any]) -> dict[str, Any]:
        """With a folder of documents each service has a backend of its own."""
        return {"backend_url": "", **values} if values.get("services_dir") else values

    @field_validator("demand_auth_token_file")
    @classmethod
    def _token_usable(cls, path: Path | None) -> Path | None:
        if path is not None:
            readable(TokenFile(path, min_length=DEMAND_TOKEN_LENGTH))
        return path

    @model_validator(mode="after")
    def _keys_usable(self) -> GatewaySettings:
        """Of many services one whose keys can't be read refuses its requests, and the others don't notice."""
        if self.services_dir is None:
            with _named(names.ENV_CLIENT_API_KEY_FILE):
                if self.client_api_key_file is not None and not self.wait_for_keys:
                    require_usable(WatchedFile(self.client_api_key_file, parse_keys, None))
            with _named(names.ENV_ENGINE_API_KEY_FILE):
                if self.engine_api_key_file is not None:
                    require_usable(EngineKeyFile(self.engine_api_key_file))
        return self

    @model_validator(mode="after")
    def _consistent(self) -> GatewaySettings:
        tls = {
            names.ENV_SCALER_TLS_CERT_FILE: self.scaler_tls_cert_file,
            names.ENV_SCALER_TLS_KEY_FILE: self.scaler_tls_key_file,
            names.ENV_SCALER_TLS_CLIENT_CA_FILE: self.scaler_tls_client_ca_file,
        }
        missing = [name for name, path in tls.items() if path is None]
        if 0 < len(missing) < len(tls):
            raise ValueError(f"{', '.join(missing)}: required, because scaler TLS needs all three files")
        # As a default for all documents, either would send prompts where their own document doesn't say.
        for name, value in ((names.ENV_REMOTE_URL, self.remote_url), (names.ENV_FALLBACK, self.fallback)):
            if value:
                raise ValueError(f"{name}: set it in a document of {names.ENV_SERVICES_DIR} instead")
        if self.demand_aggregator_url and self.demand_auth_token_file is None:
            raise ValueError(
                f"{names.ENV_DEMAND_AUTH_TOKEN_FILE}: required when {names.ENV_DEMAND_AGGREGATOR_URL} is set"
            )
        return self

    @model_validator(mode="after")
    def _operations_apart(self) -> GatewaySettings:
        others = {names.ENV_LISTEN_ADDR: self.listen_addr}
        if not self.demand_aggregator_url:
            others[names.ENV_SCALER_LISTEN_ADDR] = self.scaler_listen_addr
        for name, address in others.items():
            if self.operations_listen_addr and addresses_overlap(self.operations_listen_addr, address):
                raise ValueError(f"{names.ENV_OPERATIONS_LISTEN_ADDR}: needs another port than {name}")
        return self

    @property
    def _backend_label(self) -> str:
        """The service's name, as the host of its backend has it."""
        host = self.backend_address.host
        return host if _is_address(host) else host.split(".")[0].removesuffix("-backend")

    @property
    def listed_models(self) -> tuple[str, ...]:
        """The configured ids in the list of models."""
        return (self.service_name or self._backend_label, *self.model_ids)

    @property
    def model_names(self) -> ModelNames:
        """The names of the only service."""
        # One name alone may be the service's, which stands in where the engine's names are unknown.
        served = self.listed_models if self.model_ids else ()
        return ModelNames(self.listed_models, served, own=(self._backend_label,))

    def warnings(self) -> list[str]:
        """What is allowed but most likely not meant."""
        found = []
        if self.http_engine != "protocol":
            found.append(f"{names.ENV_HTTP_ENGINE}={self.http_engine} has no effect: there is one engine")
        if self.services_dir is not None and (self.service_name or self.model_ids):
            found.append(
                f"{names.ENV_SERVICE_NAME} and {names.ENV_MODEL_IDS} have no effect with "
                f"{names.ENV_SERVICES_DIR}: documents name the models"
            )
        if self.heartbeats and self.heartbeat_interval >= self.activation_timeout:
            found.append(
                f"{names.ENV_HEARTBEAT_INTERVAL} is not below {names.ENV_ACTIVATION_TIMEOUT}: "
                "no heartbeat is sent"
            )
        return found


def load() -> GatewaySettings:
    """Settings from the environment; on a bad one prints which and exits with code 1."""
    return load_settings(GatewaySettings)


def addresses_overlap(one: str, other: str) -> bool:
    """Whether two listen addresses ask for the same port of the same interface."""
    (host, port), (other_host, other_port) = parse_listen(one), parse_listen(other)
    return port == other_port != 0 and (host == other_host or not host or not other_host)


def _is_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True
