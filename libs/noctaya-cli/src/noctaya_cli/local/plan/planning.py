"""From manifests to what will be run on this machine. Reads the file system to check paths and programs,
starts nothing.

Everything that a cluster would provide and this machine doesn't has to be given (`--volume`, `--secret`) or
is refused with a message that says how; what is merely different becomes a note.
"""

import hashlib
import math
import os
import shutil
from collections import ChainMap
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

from noctaya_api.duration import format_duration
from noctaya_api.model_source import Scheme
from noctaya_api.turn_limits import YIELD_TIMEOUT
from noctaya_api.v1alpha1 import InferenceRuntime, LLMGateway, LLMService
from noctaya_api.v1alpha1.core import Probe as ApiProbe
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmgateway import CaRef
from noctaya_api.v1alpha1.llmservice_scaling import EngineKeyRef, SecretKeyRef
from noctaya_api.v1alpha1.llmservice_update import UpdatePolicy
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.described import (
    describe_model,
    idle_seconds,
)
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.options import options
from noctaya_core.engine.plan import EnginePlan
from noctaya_core.engine.priorities import follows_priorities
from noctaya_core.engine.probes import engine_probes, health_path
from noctaya_core.engine.room import stated_room
from noctaya_core.engine.settings import CommandLine
from noctaya_core.engine.storage import Storage
from noctaya_core.engine.tasks import command_line, served_tasks
from noctaya_core.gateway_environment import (
    EndpointOptions,
    Fallback,
)
from noctaya_core.scaling.keep_warm import warm_stay
from noctaya_core.scaling.schedules import parse_schedules
from noctaya_core.standby.plan import (
    beyond_share,
    has_default_slice,
    memory_flag,
    sleeper_remains,
    standby_problems,
)
from noctaya_service.demand.need import scale_out_of

from noctaya_cli.fit.size import Capacity, Size
from noctaya_cli.local.plan.loopback import on_loopback
from noctaya_cli.local.plan.own_files import with_own_files
from noctaya_cli.local.plan.probes import Exec, GrpcHealth, HttpGet, LazyModel, Probe, Probes, TcpSocket
from noctaya_cli.local.plan.provisions import Provisions
from noctaya_cli.local.plan.scaling_policy import ScalingPolicy
from noctaya_cli.local.plan.service_plan import (
    PORT_VARIABLE,
    ContainerPlan,
    EndpointPlan,
    LinePlan,
    ServedModel,
    ServicePlan,
    StandbyPlan,
    TurnPolicy,
)
from noctaya_cli.local.plan.storage import (
    for_engine,
    locate_model,
    ollama_store,
    plan_download,
    storage_at,
    with_local_folders,
    with_offline_mode,
)
from noctaya_cli.local.plan.variants import with_variants
from noctaya_cli.machine.builds import find_command, installed_build
from noctaya_cli.manifests.mistakes import likely_mistakes
from noctaya_cli.manifests.pod_template import apply_templates
from noctaya_cli.manifests.rendering import (
    PlanError,
    namespace_of,
    resolve_engine,
    resolve_keep,
    resolve_source,
    subject_of,
)
from noctaya_cli.text.notes import DRY_RUN_ONLY, Note, note, warning
from noctaya_cli.text.sizes import size_text

DEFAULT_GRACE = 30.0
UNUSED_SIZE = (
    "resources.fraction is not used. Models share memory by size only if a manifest has a size when the run "
    "starts, --accelerators is not given, and the devices' memory is known"
)


def _cluster_only_notes(service: LLMService) -> Iterator[Note]:
    scaler = service.spec.scaling.external_scaler
    if scaler is not None and scaler.tls is not None:
        yield note("local", "scaling.externalScaler.tls does nothing on one machine")
    if service.spec.endpoint.isolate_engine:
        yield note(
            "local", "endpoint.isolateEngine does nothing here: programs on this machine can reach the engine"
        )
    if service.spec.update_policy is UpdatePolicy.VERIFY:
        yield note(DRY_RUN_ONLY, "updatePolicy: Verify acts as Rollback on one machine")


def plan_service(
    service: LLMService, runtime: InferenceRuntime, provisions: Provisions, *, only_cpus: bool = True
) -> ServicePlan:
    """Plan one service on its runtime; raises PlanError. `only_cpus`: the run names no accelerator."""
    source = resolve_source(service)
    check_standby(service, runtime)
    notes: list[Note] = []

    def differs(text: str) -> None:
        notes.append(note("local", text))

    volumes, secrets = provisions.volumes, provisions.secrets
    if (weights := plan_download(service, source, secrets, note=differs)) is not None:
        storage = storage_at(weights.directory)
    else:
        storage = locate_model(service, source, volumes=volumes, secrets=secrets, note=differs)
    engine = with_entrypoint(resolve_engine(service, runtime, storage, local=True), runtime, provisions.path)
    engine = apply_templates(service, runtime, engine, secrets=secrets, note=differs)
    if service.spec.runtime.files:
        notes.append(warning("files", "runtime.files is ignored here; name local files in the arguments"))
    mistakes = likely_mistakes(service, runtime, engine, local=True)
    store = ollama_store(runtime, engine, storage, name=service.metadata.name)
    engine = with_offline_mode(with_local_folders(engine, runtime, store), runtime)
    standby = plan_standby(service, runtime, engine, weights=storage.directory)
    if standby is not None and provisions.expose_engines:
        text = "--expose-engines is ignored, since an engine with standby has routes that could stop it"
        notes.append(warning("standby", text))
    if standby is not None or not provisions.expose_engines:
        engine = on_loopback(engine, runtime, note=differs)
    notes += (note("engine", text) for text in (*engine.notes, engine.models_warning) if text)
    notes += (warning("mistake", mistake) for mistake in mistakes)
    container = plan_container(service, runtime, engine, note=differs)
    # A given model whose program has gone since, as during a rebuild, must not hold up the others' edits.
    if provisions.build is None:
        check_program(runtime, container, provisions)
    if container.fixed_port:
        differs(f"argument {container.fixed_port} is replaced by a free port at each start")
    elif not container.refers_to_port:
        differs(f"no argument names the port: the program has to read the variable {PORT_VARIABLE}")
    turns = plan_turns(service, runtime, provisions, only_cpus=only_cpus)
    if standby is not None and standby.share and turns.size is None:
        turns = replace(turns, share=standby.share + beyond_share(standby.family))
    if (fraction := service.spec.resources.fraction) is not None and (turns.size is None or fraction.cores):
        differs(UNUSED_SIZE if turns.size is None else "resources.fraction.cores is not limited here")
    if runtime.spec.vendor != "cpu" and provisions.accelerators is None:
        device = runtime.spec.accelerator.resource_name or runtime.spec.accelerator.device_class_name
        differs(f"accelerators ({device}) are not reserved or limited here")
        if standby is not None:
            text = "without --accelerators, models without standby can start beside this one"
            notes.append(warning("standby", text))
    notes += _cluster_only_notes(service)
    scaling = service.spec.scaling
    line = command_line(engine)
    plan = ServicePlan(
        name=service.metadata.name,
        namespace=namespace_of(service),
        runtime=runtime.name,
        model=source.uri,
        container=container,
        endpoint=plan_endpoint(service, runtime, provisions, engine=engine, line=line),
        scaling=ScalingPolicy(
            minimum=scaling.min,
            maximum=scaling.max,
            target=scaling.target,
            stabilization=scaling.scale_down_stabilization.seconds,
            standby=None if scaling.standby is None else scaling.standby.seconds,
            keep_warm=warm_stay(scaling),
            scale_out=scale_out_of(scaling),
        ),
        notes=tuple(notes),
        turns=turns,
        weights=weights and for_engine(weights, engine, service, runtime),
        engine_store=store,
        family=runtime.spec.family,
        context=FAMILIES[runtime.spec.family].settings(line).context or None,
        schedules=parse_schedules(scaling.schedules),
        written_schedules=tuple(schedule.manifest() for schedule in scaling.schedules),
        keep=resolve_keep(service),
        standby=standby,
        reads_ahead=service.spec.cache.read_ahead is not False,
        rolls_back=service.spec.update_policy in {UpdatePolicy.ROLLBACK, UpdatePolicy.VERIFY},
    )
    plan = with_variants(plan, service, engine.adapter_support, provisions)
    in_volume = volumes[source.claim] / source.subpath if source.scheme is Scheme.PVC else None
    return with_own_files(plan, provisions.source or in_volume)


def plan_turns(
    service: LLMService, runtime: InferenceRuntime, provisions: Provisions, *, only_cpus: bool
) -> TurnPolicy:
    """How the service shares accelerators; raises PlanError when there are fewer than it takes.

    A replica on a CPU takes none, as in a cluster. But if `only_cpus`, `--accelerators` can only be meant to
    limit how many models are in memory, so it takes one unless it has a size.
    """
    amount, scaling = max(1, service.spec.resources.accelerators), service.spec.scaling
    yield_timeout = YIELD_TIMEOUT if scaling.yield_timeout is None else scaling.yield_timeout.seconds
    if provisions.accelerators is None:
        return TurnPolicy(vendor=runtime.spec.vendor, yield_timeout=yield_timeout)  # `noctaya stop` needs it
    size = plan_size(service, runtime, provisions.capacity)
    if runtime.spec.vendor == "cpu":
        amount = 1 if only_cpus and size is None else 0
    if amount > provisions.accelerators:
        counted = "--accelerators is" if provisions.capacity is None else "this machine has"
        raise PlanError(
            subject_of(service),
            "spec.resources.accelerators",
            f"the model needs {amount}, and {counted} {provisions.accelerators}",
        )
    return TurnPolicy(
        accelerators=amount,
        vendor=runtime.spec.vendor,
        takes_turns=scaling.turns,
        priority=scaling.priority,
        min_run=scaling.min_run_time.seconds,
        max_wait=scaling.max_wait.seconds,
        has_default_slice=has_default_slice(service),
        yield_after_idle=None if scaling.yield_after_idle is None else scaling.yield_after_idle.seconds,
        yield_timeout=yield_timeout,
        start_limit=scaling.activation_timeout.seconds,
        resident=scaling.standby is not None,
        size=size,
        memory=int(host.amount) if (host := service.spec.resources.memory) else 0,
        share=share_of(size, provisions.capacity),
    )


def plan_container(
    service: LLMService,
    runtime: InferenceRuntime,
    engine: EnginePlan,
    *,
    note: Callable[[str], None],
) -> ContainerPlan:
    """The container as a local process; raises PlanError."""
    subject, container = subject_of(runtime), runtime.spec.container
    if not engine.command:
        raise PlanError(
            subject,
            "spec.container.command",
            f"is needed without a cluster: what the image {container.image} would start is not known here",
        )
    for entry in container.env:
        if entry.value_from is not None:
            place = f"spec.container.env[{entry.name}].valueFrom"
            raise PlanError(subject, place, "can't be resolved without a cluster; give a value")
    environment = tuple((entry["name"], entry.get("value", "")) for entry in engine.env)
    if PORT_VARIABLE in dict(environment):
        note(f"variable {PORT_VARIABLE} is set to a free port at each start")
    drain, grace = 0.0, float(engine.grace or DEFAULT_GRACE)
    if engine.drain is not None:
        # Here the gateway reports when the last answer has ended, whatever the engine does at SIGTERM.
        drain = float(math.ceil(service.spec.scaling.drain_timeout.seconds))
        grace = max(grace, drain + engine.drain.margin)
    paths = FAMILIES[runtime.spec.family].load_paths
    name = next(iter(engine.models), service.metadata.name)
    lazy_model = LazyModel(name, paths, service.spec.scaling.activation_timeout.seconds) if paths else None
    return ContainerPlan(
        command=engine.command,
        arguments=engine.args,
        environment=environment,
        container_port=container.port.container_port,
        probes=replace(plan_probes(runtime), lazy_model=lazy_model),
        drain=drain,
        grace=grace,
    )


def plan_probes(runtime: InferenceRuntime) -> Probes:
    """The runtime's probes, with the operator's defaults."""
    probes = engine_probes(runtime)
    return Probes(
        startup=plan_probe(runtime, probes.startup),
        readiness=plan_probe(runtime, probes.readiness),
        liveness=plan_probe(runtime, probes.liveness),
    )


def plan_probe(runtime: InferenceRuntime, probe: ApiProbe | None) -> Probe | None:
    """One probe with Kubernetes' defaults for what is absent."""
    if probe is None:
        return None
    action: HttpGet | TcpSocket | Exec | GrpcHealth
    if probe.http_get is not None:
        get = probe.http_get
        action = HttpGet(
            path=get.path or "/",
            port=local_port(runtime, get.port),
            host=get.host or "",
            scheme=get.scheme or "HTTP",
            headers=tuple((header.name, header.value) for header in get.http_headers),
        )
    elif probe.tcp_socket is not None:
        action = TcpSocket(port=local_port(runtime, probe.tcp_socket.port), host=probe.tcp_socket.host or "")
    elif probe.grpc is not None:
        action = GrpcHealth(port=local_port(runtime, probe.grpc.port), service=probe.grpc.service)
    else:
        action = Exec(tuple(probe.exec.command) if probe.exec is not None else ())
    return Probe(
        action,
        initial_delay=float(probe.initial_delay_seconds or 0),
        period=float(probe.period_seconds or 10),
        timeout=float(probe.timeout_seconds or 1),
        success_threshold=probe.success_threshold or 1,
        failure_threshold=probe.failure_threshold or 3,
        grace=probe.termination_grace_period_seconds or None,
    )


def local_port(runtime: InferenceRuntime, port: int | str) -> int | None:
    """None (the replica's own port) for the container's port by number or name, else the number."""
    own = runtime.spec.container.port
    if port in {own.container_port, own.name, str(own.container_port)}:
        return None
    try:
        return int(port)
    except ValueError:
        raise PlanError(
            subject_of(runtime), "spec.health", f"a probe uses the unknown port {port!r}"
        ) from None


def plan_endpoint(
    service: LLMService,
    runtime: InferenceRuntime,
    provisions: Provisions,
    *,
    engine: EnginePlan,
    line: CommandLine,
) -> EndpointPlan:
    """What the gateway of the service is told; raises PlanError."""
    endpoint, scaling = service.spec.endpoint, service.spec.scaling
    client_keys = endpoint.authentication.secret_ref if endpoint.authentication is not None else None
    return EndpointPlan(
        max_queue=endpoint.max_queue,
        cold_start_mode=endpoint.cold_start.mode,
        allowed_admin_paths=tuple(runtime.spec.allowed_admin_paths or ()),
        options=EndpointOptions.of(endpoint),
        fallback=Fallback.of(endpoint),
        served=_plan_served_model(service, runtime, engine, line),
        line=_plan_line(service, runtime.spec.family, provisions, line),
        heartbeat_interval=endpoint.cold_start.heartbeat_interval.seconds,
        activation_timeout=scaling.activation_timeout.seconds,
        drain_timeout=scaling.drain_timeout.seconds,
        health_path=health_path(runtime),
        public=bool(endpoint.public),
        api_key_file=locate_key(
            service, client_keys, provisions, place="spec.endpoint.authentication.secretRef"
        ),
        engine_key_file=locate_key(
            service, endpoint.engine_key_ref, provisions, place="spec.endpoint.engineKeyRef"
        ),
    )


def _plan_served_model(
    service: LLMService, runtime: InferenceRuntime, engine: EnginePlan, line: CommandLine
) -> ServedModel:
    family = runtime.spec.family
    name, *others = engine.models or [""]
    description = describe_model(service, family, line)
    if description.digest:
        description = description.model_copy(update={"launch": _launch_hash(service, engine)})
    return ServedModel(
        name=name,
        other_names=tuple(each for each in others if "," not in each),  # a gateway splits the list at commas
        adapter_separator=engine.adapter_separator,
        wake_paths=tuple(runtime.spec.wake_paths or ()),
        tasks=served_tasks(service.spec.model.task, family, line),
        description=description.model_copy(update={"sleep_after": idle_seconds(service.spec.scaling)}),
    )


def _launch_hash(service: LLMService, engine: EnginePlan) -> str:
    """Hash what decides a model's answers beside its weights. Its names don't."""
    own_names = {service.name, *engine.models}
    words = [word for word in (*engine.command, *engine.args) if word not in own_names]
    return hashlib.sha256(repr((words, engine.env, service.spec.runtime.files)).encode()).hexdigest()


def _plan_line(service: LLMService, family: Family, provisions: Provisions, line: CommandLine) -> LinePlan:
    def read_version() -> tuple[int, ...]:
        return (provisions.build or installed_build(family, os.environ)).version

    has_priorities = follows_priorities(service.spec.model.task, family, line, read_version)
    return LinePlan(
        concurrency=service.spec.scaling.concurrency or 0,
        room=stated_room(family, replace(line, env=ChainMap(dict(line.env), os.environ))),
        priorities=family if has_priorities else None,
    )


def locate_key(
    owner: LLMService | LLMGateway,
    ref: SecretKeyRef | EngineKeyRef | CaRef | None,
    provisions: Provisions,
    *,
    place: str,
) -> Path | None:
    """The file that stands for a key of a Secret, None without one; raises PlanError."""
    if ref is None:
        return None
    directory = provisions.secrets.get(ref.name)
    if directory is None:
        raise PlanError(
            subject_of(owner),
            place,
            f"say where the Secret {ref.name} is: --secret {ref.name}=DIR (one file a key)",
        )
    file = directory / ref.key
    if not file.is_file():
        raise PlanError(subject_of(owner), place, f"{file} does not exist (--secret {ref.name}={directory})")
    return file


def check_program(runtime: InferenceRuntime, container: ContainerPlan, provisions: Provisions) -> None:
    """Raise PlanError when the command isn't a program of this machine."""
    program = container.command_line(port=container.container_port)[0]
    family = runtime.spec.family
    own = FAMILIES[family].command[:1]
    # The script of such an example runs the program that is on the PATH.
    in_script = FAMILIES[family].imports_gguf and any(
        f"exec {name} " in word for name in own for word in container.command
    )
    for needed in (program, *(own if in_script else ())):
        if shutil.which(needed, path=provisions.path) is None:
            hint = f"; install it: {FAMILIES[family].install_hint}" if needed in own else ""
            message = f"{needed} is not a program on this machine (PATH){hint}"
            raise PlanError(subject_of(runtime), "spec.container.command", message)


def plan_size(service: LLMService, runtime: InferenceRuntime, capacity: Capacity | None) -> Size | None:
    """None for a replica that takes whole accelerators. Raises PlanError if no device is large enough."""
    resources = service.spec.resources
    if capacity is None or resources.fraction is None or resources.fraction.memory is None:
        return None
    size, host = (
        int(resources.fraction.memory.amount),
        int(resources.memory.amount if resources.memory else 0),
    )
    if runtime.spec.vendor is Vendor.CPU:
        # Not refused if it is larger than the host's memory: an engine can read its weights from the disk.
        return Size(host=max(size, host)) if capacity.host.total else None
    totals = sorted((device.total for device in capacity.devices), reverse=True)
    if not totals or not all(totals):
        return None
    amount = min(max(1, resources.accelerators), len(totals))
    usable = sorted((device.usable for device in capacity.devices), reverse=True)
    is_split = amount > 1 and runtime.spec.family is Family.LLAMACPP
    is_uneven = is_split and usable[amount - 1] < size <= totals[0]
    if size > (most := totals[amount - 1]) and not is_uneven:
        which = "the largest accelerator has" if amount == 1 else f"each of {amount} accelerators has"
        message = f"{size_text(size)} is more than {which} ({size_text(most)})"
        raise PlanError(subject_of(service), "spec.resources.fraction.memory", message)
    remains = sleeper_remains(size) if service.spec.scaling.standby else 0
    return Size(device=size, host=host, remains=remains, is_uneven=is_uneven)


def share_of(size: Size | None, capacity: Capacity | None) -> float:
    """The part of the largest accelerator's memory that a size is; 0 without one."""
    if size is None or capacity is None or not size.device:
        return 0.0
    return size.device / max(device.total for device in capacity.devices)


def with_entrypoint(engine: EnginePlan, runtime: InferenceRuntime, path: str | None = None) -> EnginePlan:
    """The engine with its family's command where the runtime has none and the family is certain.

    If the folders of `path` have only the family's other program, the engine runs that.
    """
    spec = runtime.spec
    traits = FAMILIES[spec.family]
    if engine.command or not traits.command:
        return engine
    start = engine.args[:3]
    if start and not start[0].startswith("-") and traits.program and traits.program.search(" ".join(start)):
        return replace(engine, command=engine.args[:1], args=engine.args[1:])  # the image runs its arguments
    # vLLM is the default family, so a runtime without one may run anything.
    if "family" not in spec.model_fields_set and "vllm" not in spec.container.image:
        return engine
    command = traits.command
    if path and traits.other_command and find_command(spec.family, path)[1:] == traits.other_command[1:]:
        command = traits.other_command
    return replace(engine, command=command, args=engine.args or traits.default_args)


def with_standby(service: LLMService, seconds: float) -> LLMService:
    """The service with this standby period, unless it has one."""
    scaling = service.spec.scaling
    if scaling.standby is not None:
        return service
    # Without the defaults, because a time slice that was not written follows the swap.
    written = scaling.model_dump(mode="json", exclude_none=True, exclude_unset=True)
    scaling = type(scaling).model_validate(written | {"standby": format_duration(seconds)})
    return service.model_copy(update={"spec": service.spec.model_copy(update={"scaling": scaling})})


def standby_obstacle(service: LLMService, runtime: InferenceRuntime) -> str:
    """Why the service's standby can't work here, with the remedy; empty if it can."""
    return "; ".join(
        f"{each.field}: {each.message}" for each in standby_problems(service, runtime, local=True)
    )


def check_standby(service: LLMService, runtime: InferenceRuntime) -> None:
    """Raise PlanError if the service asks for a standby that can't work here."""
    for problem in standby_problems(service, runtime, local=True):
        owner = runtime if problem.of_runtime else service
        raise PlanError(subject_of(owner), problem.field, problem.message)


def plan_standby(
    service: LLMService, runtime: InferenceRuntime, engine: EnginePlan, *, weights: str
) -> StandbyPlan | None:
    """None for a service without standby. `weights` is their folder, empty if the engine fetches them."""
    if engine.standby is None:
        return None
    family, memory, share = runtime.spec.family, service.spec.resources.memory, 0.0
    if runtime.spec.vendor is not Vendor.CPU:
        for flag, value in options((*engine.command, *engine.args)):
            if flag == memory_flag(family) and value.replace(".", "", 1).isdecimal():
                share = float(value)
    return StandbyPlan(
        settings=engine.standby,
        service=service,
        family=family,
        vendor=runtime.spec.vendor,
        share=share,
        memory=0 if memory is None else int(memory.amount),
        weights=Path(weights) if weights else None,
    )


def local_command(service: LLMService, runtime: InferenceRuntime) -> tuple[str, ...]:
    """Command and arguments, with the manifest's port; empty if the service can't run here.

    A claim's directory is shown as `<CLAIM>`, because only `--volume` gives it. Raises PlanError.
    """
    source, storage = resolve_source(service), Storage()
    if source.scheme is Scheme.OCI:
        return ()
    if source.scheme is Scheme.PVC:
        storage = storage_at(Path(f"<{source.claim}>", source.subpath))
    elif (download := plan_download(service, source, {}, note=_ignore)) is not None:
        storage = storage_at(download.directory)
    engine = with_entrypoint(resolve_engine(service, runtime, storage, local=True), runtime)
    if not engine.command:
        return ()
    engine = on_loopback(engine, runtime, note=_ignore)
    return (*engine.command, *engine.args)


def _ignore(_note: str) -> None:
    """`noctaya run` shows these notes."""
