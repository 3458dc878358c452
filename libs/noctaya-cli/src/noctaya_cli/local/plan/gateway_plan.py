"""The gateway of a run as a process: its command, its environment, and the documents of its services.
Pure but for finding a port.

The gateway is run like any replica (replica.py), from a plan that says how.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from noctaya_api import names
from noctaya_api.aliases import Targets, alias_fields
from noctaya_api.duration import format_duration, parse_duration
from noctaya_api.keep import Keep
from noctaya_api.messages.model_description import NO_DESCRIPTION
from noctaya_api.messages.prompt_cache import SAVE_SECONDS
from noctaya_api.messages.variants import DOCUMENT_FIELD, VariantTable
from noctaya_api.v1alpha1.llmservice_scaling import AccessLog
from noctaya_core.engine.described import with_pin
from noctaya_core.gateway_environment import document_settings
from noctaya_core.remote_models import remote_document
from noctaya_service.process.listen import parse_listen

from noctaya_cli.errors import OptionError
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.plan.engine_environment import engine_key_file
from noctaya_cli.local.plan.ports import LOOPBACK, PortPool, check_free
from noctaya_cli.local.plan.probes import HttpGet, Probe, Probes
from noctaya_cli.local.plan.scaling_policy import ScalingPolicy
from noctaya_cli.local.plan.service_plan import (
    ContainerPlan,
    EndpointPlan,
    ServedModel,
    ServicePlan,
)

EXIT_ALLOWANCE = 10.0
"""Seconds the gateway gets beyond its own drain budget before it is killed."""
BACKEND = "http://localhost"
"""The required backend URL: scheme and Host header of probes. The addresses come from the endpoints file."""
LEFT_OUT_MESSAGE = "the model is left out for now; `noctaya status` says why"


def endpoints_file(directory: Path, service: str) -> Path:
    """Where a gateway reads the addresses of a service's replicas."""
    return directory / f"{service}.endpoints"


def failure_file(directory: Path, service: str) -> Path:
    """Where a gateway reads why the current start of a service can't succeed."""
    return directory / f"{service}.failure"


def notice_file(directory: Path, service: str) -> Path:
    """Where a gateway reads that a service is downloading, kept asleep, or in a turn."""
    return directory / f"{service}.notice"


def running_file(directory: Path, service: str) -> Path:
    """Name the file beside which a gateway reads the notice of a probe. A run doesn't write this one."""
    return directory / f"{service}.running"


def stop_file(directory: Path, service: str) -> Path:
    """Name the file of `noctaya stop` (see `RequestFiles`), which a gateway creates to unload a model."""
    return directory / f"{service}.stop"


def exchange_folder(directory: Path, service: str) -> Path:
    """Name the folder in which a gateway reads where a service's engines save their conversations."""
    return directory / f"{service}.prompt-cache"


def token_file(directory: Path) -> Path:
    """Where a gateway reads the token that the run's supervisors ask for."""
    return directory / "standby-token"


def removed_notice_file(directory: Path) -> Path:
    """Where a gateway reads why a service that was removed, and still drains, takes no requests."""
    return directory / "removed-service"


def left_out_notice_file(directory: Path) -> Path:
    """Where a gateway reads why a model that is left out takes no requests."""
    return directory / "left-out-model"


@dataclass(frozen=True, slots=True, kw_only=True)
class Route:
    """One service as the gateway is to serve it."""

    plan: ServicePlan
    listen: tuple[str, int] | None = None
    """An address for this service alone."""
    removed: bool = False
    """Whether it is kept only for the answers that still run."""
    left_out: bool = False
    """Whether its model can't be had. Unless it is also `removed`, it only holds that model's names."""
    by_name: bool = False
    """Whether requests must name it even while it is the only service."""
    supervisor_port: int | None = None
    """Of the engine that runs now, if that has standby."""
    keep: Keep | None = None
    """The pin or sleep that is in force."""
    variants: VariantTable | None = None


def left_out_route(
    name: str, aliases: Targets, *, keys: Path | None, listed_as: tuple[str, ...] = ()
) -> Route:
    """The route that refuses the requests for a model that is left out, which a pattern might else get."""
    plan = ServicePlan(
        name=name,
        namespace="default",
        runtime="",
        model="",
        container=ContainerPlan(command=()),
        endpoint=EndpointPlan(api_key_file=keys),
        scaling=ScalingPolicy(minimum=0, maximum=1, target=1, stabilization=0),
        aliases={alias: targets for alias, targets in aliases.items() if name in targets},
        listed_as=listed_as,
    )
    return Route(plan=plan, left_out=True, by_name=True)


def plan_gateway(
    services: Sequence[ServicePlan],
    *,
    program: Path,
    listen: tuple[str, int],
    scaler_port: int,
    folder: Path,
    overrides: Mapping[str, str],
) -> ContainerPlan:
    """Plan the process of a gateway whose services are documents in `folder`.

    It gets all `overrides` (`--gateway-env`): one that can't be used then ends its start with the reason.
    """
    (host, port), drain = listen, longest_drain(services)
    environment = {
        names.ENV_LISTEN_ADDR: address(host, port),
        names.ENV_SCALER_LISTEN_ADDR: address(LOOPBACK, scaler_port),
        names.ENV_DRAIN_TIMEOUT: format_duration(drain),
        names.ENV_LAME_DUCK: "0s",  # no load balancer in front that would have to notice first
        names.ENV_REFUSE_WEB_PAGES: "true",
        names.ENV_SERVICES_DIR: str(folder),
    }
    if (fullest := access_log(services)) is not AccessLog.COLD:
        environment[names.ENV_ACCESS_LOG] = fullest
    named = {names.ENV_SERVICE_NAME, names.ENV_MODEL_IDS}  # each document has its own
    environment |= {name: value for name, value in overrides.items() if name not in named}
    alive = HttpGet(path=names.PATH_HEALTHZ, port=port, host="" if host in {"", "0.0.0.0", "::"} else host)  # noqa: S104
    return ContainerPlan(
        command=(str(program),),
        environment=tuple((name, value.replace("$", "$$")) for name, value in environment.items()),
        container_port=port,
        probes=Probes(
            startup=Probe(alive, period=1.0, failure_threshold=60),
            liveness=Probe(alive, timeout=10.0, failure_threshold=6, grace=2.0),
        ),
        grace=drain + SAVE_SECONDS + EXIT_ALLOWANCE,  # an edit may add a prompt cache on disk
    )


def access_log(services: Sequence[ServicePlan]) -> AccessLog:
    """The fullest access log that one of the services asks for."""
    logs = {service.endpoint.options.access_log for service in services}
    return next((choice for choice in AccessLog if choice in logs), AccessLog.COLD)


def longest_drain(services: Sequence[ServicePlan]) -> float:
    """Seconds that requests in flight get when the gateway stops."""
    return max((service.endpoint.drain_timeout for service in services), default=EndpointPlan().drain_timeout)


def drain_seconds(services: Sequence[ServicePlan], overrides: Mapping[str, str]) -> float:
    """Return the same for a gateway that has `overrides`. It does not start with one that is invalid."""
    with suppress(KeyError, ValueError):
        return parse_duration(overrides[names.ENV_DRAIN_TIMEOUT])
    return longest_drain(services)


def service_document(
    route: Route, *, directory: Path, created: datetime, overrides: Mapping[str, str]
) -> dict[str, object]:
    """What the gateway reads of one service. `overrides` win over the manifest."""
    service = route.plan
    document: dict[str, object] = {"created": created.isoformat()}
    if service.listed_as:
        document["listedAs"] = list(service.listed_as)
    if service.remote is not None:
        environment = _remote_settings(service.endpoint, overrides)
        return document | remote_document(
            service.name,
            service.remote,
            namespace=service.namespace,
            aliases=service.aliases,
            environment=environment,
        )
    settings = service_settings(service, directory, keep=route.keep) | dict(overrides)
    if route.supervisor_port is not None:
        settings[names.ENV_STANDBY_PORT] = str(route.supervisor_port)
        settings[names.ENV_STANDBY_TOKEN_FILE] = str(token_file(directory))
    document |= {"name": service.name, "namespace": service.namespace}
    if route.left_out:
        settings[names.ENV_PREWARMING_FILE] = str(left_out_notice_file(directory))
    elif route.removed:
        settings[names.ENV_PREWARMING_FILE] = str(removed_notice_file(directory))
    else:
        settings[names.ENV_STOP_FILE] = str(stop_file(directory, service.name))
    if route.removed:
        # Its names are free for others at once. Its port stays, since closing that would cut streams.
        document["leaving"] = True
    else:
        document |= {
            "models": _model_names(service.endpoint.served, overrides),
            **alias_fields(service.aliases, service.name),
            "hosts": [f"{service.name}.localhost"],
            "catchAll": not (service.aliases or route.by_name),
        }
    if route.variants is not None:
        document[DOCUMENT_FIELD] = route.variants.document()
    if route.listen is not None:
        document["listenAddr"] = address(*route.listen)
    return document | document_settings(settings)


def _model_names(served: ServedModel, overrides: Mapping[str, str]) -> list[str]:
    """List the names that the engine serves, unless `--gateway-env` gives others."""
    first = overrides.get(names.ENV_SERVICE_NAME, served.name)
    given = overrides.get(names.ENV_MODEL_IDS)
    others = served.other_names if given is None else given.split(",")
    return [name for name in (first, *others) if name]


def _remote_settings(endpoint: EndpointPlan, overrides: Mapping[str, str]) -> dict[str, str]:
    """Return a remote model's variables. The overrides describe engines, whose key must not leave."""
    files = {
        names.ENV_CLIENT_API_KEY_FILE: overrides.get(names.ENV_CLIENT_API_KEY_FILE) or endpoint.api_key_file,
        names.ENV_ENGINE_API_KEY_FILE: endpoint.engine_key_file,
    }
    settings = {name: str(path) for name, path in files.items() if path} | endpoint.options.environment()
    if endpoint.remote_ca_file is not None:
        settings[names.ENV_REMOTE_CA_FILE] = str(endpoint.remote_ca_file)
    return settings


def service_settings(service: ServicePlan, directory: Path, *, keep: Keep | None = None) -> dict[str, str]:
    """What the manifest says of one service, as variables of the gateway. `keep` is the pin in force."""
    endpoint = service.endpoint
    settings = {
        names.ENV_BACKEND_URL: BACKEND,
        names.ENV_BACKEND_ENDPOINTS: endpoints_file(directory, service.name).as_uri(),
        names.ENV_HEALTH_PATH: endpoint.health_path,
        names.ENV_MAX_QUEUE: str(endpoint.max_queue),
        names.ENV_ACTIVATION_TIMEOUT: format_duration(endpoint.activation_timeout),
        names.ENV_COLDSTART_MODE: endpoint.cold_start_mode,
        names.ENV_HEARTBEAT_INTERVAL: format_duration(endpoint.heartbeat_interval),
        names.ENV_ACTIVATION_FAILURE_FILE: str(failure_file(directory, service.name)),
        names.ENV_PREWARMING_FILE: str(notice_file(directory, service.name)),
        names.ENV_RUNNING_REPLICAS_FILE: str(running_file(directory, service.name)),
    }
    if endpoint.api_key_file is not None:
        settings[names.ENV_CLIENT_API_KEY_FILE] = str(endpoint.api_key_file)
    if endpoint.engine_key_file is not None:
        settings[names.ENV_ENGINE_API_KEY_FILE] = str(endpoint.engine_key_file)
    elif endpoint.sends_run_key:
        settings[names.ENV_ENGINE_API_KEY_FILE] = str(engine_key_file(directory))
    # These differ during an edit. Clients must not reach the files of the former or the next engine.
    if service.container.saves_slots or service.prompt_cache.is_used:
        settings[names.ENV_PROMPT_CACHE_DIR] = str(exchange_folder(directory, service.name))
    return settings | optional_settings(endpoint, keep=keep)


def optional_settings(endpoint: EndpointPlan, *, keep: Keep | None = None) -> dict[str, str]:
    """Return the variables that are set only where a plan departs from the gateway's own defaults."""
    served, line = endpoint.served, endpoint.line
    description = with_pin(served.description, keep)
    settings = {
        names.ENV_WAKE_PATHS: ",".join(served.wake_paths),
        names.ENV_ALLOWED_ADMIN_PATHS: ",".join(endpoint.allowed_admin_paths),
        **endpoint.fallback.environment(),
        names.ENV_CONCURRENCY: line.concurrency,
        names.ENV_ENGINE_ROOM: line.room,
        names.ENV_ENGINE_PRIORITIES: line.priorities,
        names.ENV_SERVICE_NAME: served.name,
        names.ENV_MODEL_IDS: ",".join(served.other_names),
        names.ENV_ADAPTER_SEPARATOR: served.adapter_separator,
        names.ENV_MODEL_DESCRIPTION: "" if description == NO_DESCRIPTION else description.text(),
        names.ENV_TASKS: ",".join(served.tasks),
        names.ENV_FIXED_MODEL: "true" if endpoint.has_fixed_model else "",
    }
    return endpoint.options.environment() | {name: str(value) for name, value in settings.items() if value}


def address(host: str, port: int) -> str:
    """A listen address as settings have it."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def operations_address(
    options: RunOptions, plans: Sequence[ServicePlan], pool: PortPool
) -> tuple[str, int] | None:
    """Host and port of the operations listener; None leaves the pages on the client ports.

    `--gateway-env` wins over `--operations-port`, and that over an LLMGateway's `operationsPort`, which gets
    a free port here like every port of a Pod. Raises OptionError and PortUnavailable.
    """
    if setting := options.gateway_settings.get(names.ENV_OPERATIONS_LISTEN_ADDR):
        try:
            host, port = parse_listen(setting)
        except ValueError as error:
            raise OptionError(f"--gateway-env {names.ENV_OPERATIONS_LISTEN_ADDR}: {error}") from error
    elif options.operations_port is not None or any(plan.operations_apart for plan in plans):
        host, port = LOOPBACK, options.operations_port or 0
    else:
        return None
    if port == 0:
        return host, pool.take()
    if port == options.port:
        raise OptionError(f"the operations port must differ from --port {port}")
    check_free(host, port)
    pool.reserve(port)
    return host, port
