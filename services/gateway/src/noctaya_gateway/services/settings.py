"""Settings of one service: of the only one of a gateway that the environment describes, or of one document
among many (`documents`).
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Annotated, Any, Literal
from urllib.parse import SplitResult, urlsplit

from noctaya_api import names
from noctaya_api.messages.model_description import parse_description
from noctaya_api.v1alpha1.task import Task
from noctaya_service.keys.key_file import LARGEST, KeyLimits
from noctaya_service.process.secret_file import WatchedFile
from noctaya_service.process.settings import GoDuration
from noctaya_service.process.token_file import TokenFile, TokenUnavailable
from pydantic import AfterValidator, BaseModel, BeforeValidator, ConfigDict, Field, ValidationError
from pydantic_settings import NoDecode

from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.backends.discovery import Endpoints, parse_endpoints

REMOTE_STALL_TIMEOUT = 120.0
"""Seconds. A model that reasons may send nothing for more than a minute."""

Positive = Annotated[GoDuration, Field(gt=0)]
NotNegative = Annotated[GoDuration, Field(ge=0)]


def split_url(value: str) -> SplitResult:
    """The parts of an absolute http or https URL. ValueError says why it is none."""
    try:
        parts = urlsplit(value)
        host, port = parts.hostname, parts.port
    except ValueError as error:
        raise ValueError(f"{value!r} is not a URL: {error}") from error
    if parts.scheme not in ("http", "https") or not host or port == 0:
        raise ValueError(f"{value!r} is not an absolute http:// or https:// URL with a host")
    return parts


def _backend_url(value: str) -> str:
    if not value:  # of the defaults of many services, each of which has its own
        return value
    parts = split_url(value)
    if parts.username or parts.password or parts.query or parts.fragment or parts.path not in ("", "/"):
        raise ValueError("only scheme, host and port are allowed, for example http://model-backend:80")
    return value


def _remote_url(value: str) -> str:
    # The messages leave out the value, which may hold a key.
    if re.search(r"[@?#]|[^!-~]", value):
        raise ValueError("must have no user, query, fragment or blank, as in https://api.example.com/v1")
    if value:
        (split_url(value).hostname or "").encode("idna")  # a UnicodeError says which label is wrong
    return value


def _path(value: str) -> str:
    if not re.fullmatch(r"/[!-~]*", value):
        raise ValueError(f"{value!r} is not an absolute path of visible ASCII characters")
    return value


def _separator(value: str) -> str:
    if not re.fullmatch(r"[!-~]{0,8}", value):
        raise ValueError("must be at most 8 visible ASCII characters, such as :")
    return value


def _description(value: str) -> str:
    try:
        parse_description(value)
    except ValidationError as error:
        first = error.errors()[0]
        raise ValueError(": ".join((*map(str, first["loc"]), first["msg"]))) from None
    return value


def _listed(value: object) -> object:
    if isinstance(value, str):
        return tuple(part for part in (piece.strip() for piece in value.split(",")) if part)
    return value


def _origins(origins: tuple[str, ...]) -> tuple[str, ...]:
    for origin in origins:
        if origin != "*" and not re.fullmatch(r"[a-z][a-z0-9+.-]*://[^/?#\s]+", origin):
            raise ValueError(f"{origin!r} is neither * nor an origin such as https://app.example.com")
    return origins


def _paths(paths: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(_path(path) for path in paths)


def _endpoints(value: str) -> str:
    parse_endpoints(value)
    return value


Listed = Annotated[tuple[str, ...], NoDecode, BeforeValidator(_listed)]
"""Several texts, or one with commas between them."""


class ServiceSettings(BaseModel):
    """What the gateway does for one service; immutable."""

    model_config = ConfigDict(frozen=True)

    backend_url: Annotated[str, AfterValidator(_backend_url)] = Field(
        description="URL of the backend Service, scheme, host and port only"
    )
    max_queue: int = Field(100, ge=1, description="admission slots: held requests and those in flight")
    concurrency: int = Field(
        0, ge=0, le=100_000, description="requests at once for each replica; 0 = what the engine has room for"
    )
    engine_room: int = Field(
        0, ge=0, le=100_000, description="requests at once by the engine's own flags; 0 = unknown"
    )
    engine_priorities: Literal["", "vllm", "sglang"] = Field(
        "", description="the engine, if it was started to order its queue by priority"
    )
    activation_timeout: Positive = Field(300.0, description="longest cold wait, and length of the lease")
    coldstart_mode: Literal["keepalive", "reject"] = Field(
        "keepalive", description="hold cold requests, or refuse them at once"
    )
    heartbeat_interval: Positive = Field(10.0, description="time between heartbeats of a held stream")
    heartbeats: bool = Field(True, description="false holds streams silently")
    progress: bool = Field(False, description="true says in heartbeats how far the cold start has come")
    stream_usage: Literal["auto", "always", "never"] = Field(
        "auto", description="which engines are asked for the usage of streams; auto = vLLM and Ollama"
    )
    stall_timeout: NotNegative = Field(
        0.0, description="longest pause in an answer, which has ten times as long to begin; 0 = no limit"
    )
    client_api_key_file: Path | None = Field(
        None, description="file with one API key a line; unset switches authentication off"
    )
    engine_api_key_file: Path | None = Field(
        None, description="file with the API key that the engine asks for; sent in place of the clients' own"
    )
    remote_url: Annotated[str, AfterValidator(_remote_url)] = Field(
        "", description="base URL of a remote model, such as https://api.example.com/v1; only in a document"
    )
    remote_ca_file: Path | None = Field(
        None, description="PEM file with the authorities that are trusted for a remote model"
    )
    key_requests_per_minute: int = Field(
        0, ge=0, le=LARGEST, description="requests a minute of each key without its own limit; 0 = no limit"
    )
    key_concurrent_requests: int = Field(
        0, ge=0, le=LARGEST, description="requests at a time of each key without its own limit; 0 = no limit"
    )
    cors_origins: Annotated[Listed, AfterValidator(_origins)] = Field(
        (), description="origins browsers may call from, comma separated, or *"
    )
    wake_paths: Annotated[Listed, AfterValidator(_paths)] = Field(
        (), description="further paths that wake the model, comma separated; * is any text"
    )
    allowed_admin_paths: Annotated[Listed, AfterValidator(_paths)] = Field(
        (), description="administrative paths of the engine that every key opens, comma separated; /* is all"
    )
    fixed_model: bool = Field(
        False, description="true refuses the engine's routes that change or remove a model, whatever the key"
    )
    tasks: Annotated[tuple[Task, ...], NoDecode, BeforeValidator(_listed)] = Field(
        (), description="the model's task, then others that its engine answers too; the rest are refused"
    )
    model_description: Annotated[str, AfterValidator(_description)] = Field(
        "", description="the model's size, context and capabilities for Ollama's clients, as JSON"
    )
    stop_file: Path | None = Field(
        None, description="file that is created when a client of Ollama unloads the model"
    )
    adapter_separator: Annotated[str, AfterValidator(_separator)] = Field(
        "", description="text between the main model and an adapter in the name that the engine expects"
    )
    fallback: str = Field(
        "", description="service of the same namespace that answers while this one can't; only in a document"
    )
    fallback_after: NotNegative = Field(0.0, description="wait for this service before the fallback answers")
    overflow_after: NotNegative | None = Field(
        None, description="wait for room at this service before the fallback answers; unset = no overflow"
    )
    requests_to_wake: int = Field(
        1, ge=1, le=1000, description="requests within ten minutes that start a service with a fallback"
    )

    backend_endpoints: Annotated[str, AfterValidator(_endpoints)] = Field(
        "",
        description="host:port,host:port, dns://host:port or file:///path; unset: the backend URL's own",
    )
    health_path: Annotated[str, AfterValidator(_path)] = Field(
        names.PATH_BACKEND_HEALTH, description="probe path of the backend; 200 to 299 means ready"
    )
    probe_interval: Positive = Field(0.5, description="time between probes")
    probe_fast_interval: Positive = Field(0.05, description="the same while an activation is pending")
    probe_timeout: Positive = Field(2.0, description="longest time a probe may take")
    probe_rise: int = Field(1, ge=1, description="good probes in a row that make a backend ready")
    probe_fall: int = Field(3, ge=1, description="bad probes in a row that make a ready backend unready")
    release_rate: float = Field(
        200.0, ge=0, allow_inf_nan=False, description="held requests released a second and backend; 0 = all"
    )
    ready_grace: NotNegative = Field(15.0, description="demand kept after readiness for retrying clients")
    activation_failure_file: Path | None = Field(
        None, description="file that, rewritten with text, ends a pending activation"
    )

    prewarming_file: Path | None = Field(
        None, description="file that holds text during a download, a sleep or a turn"
    )
    prompt_cache_dir: Path | None = Field(
        None, description="folder in which `noctaya run` names the engines that save conversations"
    )
    leaving_replicas_file: Path | None = Field(
        None, description="file with the addresses of backends that are going away, separated by blanks"
    )
    running_replicas_file: Path | None = Field(
        None, description="file with the addresses of backends that run, ready or not, separated by blanks"
    )
    predecessor_drain: NotNegative = Field(
        0.0, description="after the start: a backend that runs already counts as demand, without aggregator"
    )
    standby_port: int = Field(
        0, ge=0, le=65535, description="port of the standby supervisor on each backend's host; 0 = no standby"
    )
    standby_token_file: Path | None = Field(
        None, description="file with the bearer token that the standby supervisor asks for"
    )

    @property
    def backend_tls(self) -> bool:
        """True for an https backend."""
        return self.backend_url.startswith("https:")

    @property
    def backend_address(self) -> Address:
        """Host and port of the backend URL, with the scheme's default port."""
        parts = urlsplit(self.backend_url)
        return Address(parts.hostname or "", parts.port or (443 if self.backend_tls else 80))

    @property
    def key_limits(self) -> KeyLimits:
        """Limits of keys that have none of their own."""
        return KeyLimits(self.key_requests_per_minute, self.key_concurrent_requests)

    @property
    def endpoints(self) -> Endpoints:
        """How backend addresses are found."""
        return parse_endpoints(self.backend_endpoints)

    def as_remote(self) -> ServiceSettings:
        """Fit these settings to a remote model, which has one address, never sleeps and may stall."""
        parts = urlsplit(self.remote_url)
        fitted = {
            "backend_url": f"{parts.scheme}://{parts.netloc}",
            "backend_endpoints": "",
            "stall_timeout": self.stall_timeout or REMOTE_STALL_TIMEOUT,
            "adapter_separator": "",
            "prewarming_file": None,
            "standby_port": 0,
        }
        return self.model_copy(update=fitted)

    def of_one_service(self) -> ServiceSettings:
        """These alone, without what a subclass adds for the whole process."""
        return ServiceSettings.model_construct(
            **{name: getattr(self, name) for name in ServiceSettings.model_fields}
        )


def require_usable(file: WatchedFile[Any]) -> None:
    """Raises ValueError with the reason why a key file can't be used."""
    if file.read() is None:
        raise ValueError(file.problem)


def readable(file: TokenFile) -> tuple[bytes, ...]:
    """The tokens of a file; ValueError says why it can't be used."""
    try:
        return file.tokens()
    except TokenUnavailable as error:
        raise ValueError(str(error)) from error
