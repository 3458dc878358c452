"""An engine's command, arguments, environment and drain, with every template rendered."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from noctaya_api import names
from noctaya_api.aliases import is_model_name
from noctaya_api.hub_address import address_advice
from noctaya_api.messages.standby import EngineSettings
from noctaya_api.model_source import FileFilter, ModelSource, Scheme
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy

from noctaya_core.engine._adapter_flags import adapter_launch, adapter_support
from noctaya_core.engine._command_line import container_commands, engine_line, with_arguments
from noctaya_core.engine._environment import (
    compile_directory,
    family_env,
    generic_env,
    kernel_env,
)
from noctaya_core.engine._model_files import Container, model_file
from noctaya_core.engine._served_names import ServedNames, read_names
from noctaya_core.engine._shell import Command
from noctaya_core.engine.adapter_limits import unmet_needs
from noctaya_core.engine.adapters import AdapterSupport, EngineAdapters
from noctaya_core.engine.downloads import download_args
from noctaya_core.engine.drain import Drain, plan_drain
from noctaya_core.engine.families import FAMILIES, NAME_FLAG, REVISION_FLAG
from noctaya_core.engine.ipv6 import missing_host, with_ipv6_host
from noctaya_core.engine.options import names_repository, options
from noctaya_core.engine.read_ahead import ReadAhead, plan_read_ahead
from noctaya_core.engine.storage import Storage, token_secret
from noctaya_core.engine.template import TemplateContext, TemplateError, render
from noctaya_core.pod_template.merge import container_of, merge_templates
from noctaya_core.pod_template.refusals import template_problems
from noctaya_core.standby.plan import plan_standby, standby_notes

EnvEntry = Mapping[str, Any]
USER_ENV: Final = {"HOME": "/tmp", "USER": "engine"}  # noqa: S108  in the engine's own file system
"""For a user that the image doesn't know: it has no home, and Python's `getpass` fails without a name."""
_ANY_ADAPTER: Final = AdapterSupport()


class EnginePlanError(ValueError):
    """A template in `field` of `owner` can't be rendered. Its text is left out: it may hold a secret."""

    def __init__(self, owner: LLMService | InferenceRuntime, field: str, cause: TemplateError) -> None:
        self.owner = owner
        self.field = field
        self.message = f"character {cause.column}: {cause.message}"
        super().__init__(f"template in {owner.kind} {owner.name}, {field}, {self.message}")


@dataclass(frozen=True, kw_only=True)
class EnginePlan:
    """What runs in the serving container."""

    command: tuple[str, ...]
    args: tuple[str, ...]
    env: tuple[EnvEntry, ...]
    """The runtime's entries, then Noctaya's; no name appears twice."""
    generic_env: tuple[EnvEntry, ...]
    """What `env` would be without the family's table."""
    models: tuple[str, ...]
    """Names under which the engine serves, the main one first; empty where the manifests don't say."""
    drain: Drain | None
    """How a replica that is stopped finishes its running answers; None when it doesn't."""
    grace: int | None
    """Seconds between deletion and SIGKILL; None for Kubernetes' default."""
    token_secret: str
    """Secret whose token the engine needs to download its weights; empty for none."""
    keeps_compiled: bool
    """Whether the engine writes compiled code to the cache volume."""
    notes: tuple[str, ...]
    """What the manifests ask for and the engine may not do."""
    adapter_separator: str = ""
    """What stands between the main name and an adapter's in a request, for an engine that needs both."""
    models_warning: str = ""
    """Why `models` may lack names, and the remedy; empty if they are certain or the engine takes any."""
    download_args: tuple[str, ...] = ()
    """Arguments for the prewarm agent's `download` that keep the files which this engine may load."""
    standby: EngineSettings | None = None
    """For the supervisor that has to start the engine; None without standby."""
    adapter_support: AdapterSupport = _ANY_ADAPTER
    """What the engine can do with the adapters of variants."""
    read_ahead: ReadAhead | None = None
    """None unless the engine runs in a Pod, and its service has `cache.readAhead`."""


def plan_engine(
    service: LLMService,
    runtime: InferenceRuntime,
    source: ModelSource,
    storage: Storage,
    *,
    local: bool = False,
    ipv6: bool = False,
    adapters: EngineAdapters | None = None,
) -> EnginePlan:
    """Plan the engine of a service. Raises EnginePlanError.

    `local` plans a process on this machine: it listens on loopback at `$(PORT)`, runs as the current user,
    and gets no flag that depends on the image's version. `ipv6` plans a Pod that is reached over IPv6.
    `adapters` are those of the variants. A local run adds its own later, by `late_adapters`.
    """
    spec, traits = runtime.spec, FAMILIES[runtime.spec.family]
    path = storage.directory or source.path
    context = TemplateContext(
        model_path=path,
        model_file=model_file(source, storage.directory),
        service_name=service.name,
        service_namespace=service.namespace,
    )
    command = _render_list(spec.container.command, context, runtime, "spec.container.command")
    args = _render_list(spec.container.args, context, runtime, "spec.container.args")
    override = _render_list(service.spec.runtime.args_override, context, service, "spec.runtime.argsOverride")
    own_env = _own_env(runtime, context)
    values = [entry["value"] for entry in own_env.values() if "value" in entry]
    templates = str([spec.pod_template, service.spec.pod_template])
    model_env: Mapping[str, str] = {}
    if traits.point_to_model:
        container = Container(
            command=tuple(command),
            args=tuple(args),
            override=tuple(override),
            settings=f"{list(own_env)} {templates}",
            values=tuple(values),
        )
        model = traits.point_to_model(source, storage.directory, container)
        args, override, model_env = list(model.args), list(model.override), model.env
    words = (*command, *args, *override)

    missing = _missing_flags(words, source, storage, has_revision=traits.revision_variable in own_env)
    args += [word for flag in traits.flags if flag in missing for word in (flag, missing[flag])]
    drain = plan_drain(service, runtime, words)
    if drain is not None and not local:
        args += drain.args

    env = generic = generic_env(source, storage)
    if spec.family is not Family.CUSTOM:
        offline = own_env.get(names.ENV_HF_OFFLINE, {}).get("value", "").lower()
        online = offline in {"0", "false"} or names_repository(words, traits.repository_flags)
        address = "127.0.0.1:$(PORT)" if local else f"0.0.0.0:{spec.container.port.container_port}"
        env = family_env(runtime, source, storage, address=address, online=online) | dict(model_env)
    compiled = _compile_env(service, runtime, storage, own_env, local=local)
    env = env | compiled
    user = USER_ENV if not local and spec.pod_security and spec.pod_security.run_as_user else {}

    standby = plan_standby(service, runtime, words)
    if standby is not None:
        override, env = [*override, *standby.args], {**env, **standby.env}

    if ipv6:
        command, args, override = (with_ipv6_host(each, traits) for each in (command, args, override))
        override += missing_host(command, [*args, *override], traits, f"{list(own_env)} {templates}")
    host = dict(options([*command, *args, *override])).get(traits.host_flag)
    if standby and not local and spec.family is Family.SGLANG and host == "::":
        # Unlike vLLM, SGLang then refuses 127.0.0.1.
        standby = replace(standby, settings=standby.settings.model_copy(update={"host": "::1"}))

    args += override
    commands = _read_container(service, runtime, command, args, _entries(own_env, env | user))
    # The names are read first, since no client may ask for an adapter's folder.
    served = _served_names(service, runtime, commands, model_path=path)
    line = engine_line(commands)
    version = traits.version_of(spec.container.image)
    support = replace(adapter_support(spec.family, line, path), lacks=unmet_needs(spec.family, line, version))
    if adapters and not support.obstacle:
        launch = adapter_launch(spec.family, adapters, line, version)
        command, args = with_arguments(command, args, launch.args)
        env, generic = {**env, **launch.env}, {**generic, **launch.env}
    read_ahead = None if local else plan_read_ahead(service, runtime, line, path)
    return EnginePlan(
        command=tuple(command),
        args=tuple(args),
        env=_entries(own_env, env | user),
        generic_env=_entries(own_env, generic | user),
        models=served.names,
        drain=drain,
        grace=_grace(runtime, drain),
        token_secret=token_secret(service, source) if storage.token_file else "",
        keeps_compiled=bool(compiled),
        notes=_notes(spec.family, source, storage, missing, has_token="HF_TOKEN" in own_env)
        + _gguf_notes(spec.family, source, storage, " ".join((*words, *values)))
        + (() if local else _kernel_notes(service, storage))
        + _read_ahead_notes(read_ahead)
        + standby_notes(service, runtime, local=local, downloads=source.is_hub and not storage.directory),
        adapter_separator=served.adapter_separator,
        models_warning=_models_warning(served, service),
        download_args=download_args(runtime, path, (*words, *values, templates))
        if _agent_chooses(service, source, storage)
        else (),
        standby=standby.settings if standby else None,
        adapter_support=support,
        read_ahead=read_ahead,
    )


def _grace(runtime: InferenceRuntime, drain: Drain | None) -> int | None:
    lifecycle = runtime.spec.lifecycle
    stated = lifecycle.termination_grace_period_seconds if lifecycle else None
    return stated if drain is None else max(stated or 0, drain.grace)


def _agent_chooses(service: LLMService, source: ModelSource, storage: Storage) -> bool:
    """Whether the weights are downloaded ahead, and neither the URI nor a pattern says which files."""
    spec = service.spec.model.source
    # In a bucket, a key that ends in .gguf may also be a folder.
    is_folder = source.scheme is Scheme.S3 or (source.is_hub and not source.names_gguf)
    return bool(storage.directory) and is_folder and (spec is None or spec.file_filter == FileFilter())


def _read_container(
    service: LLMService,
    runtime: InferenceRuntime,
    command: Sequence[str],
    args: Sequence[str],
    env: Sequence[EnvEntry],
) -> list[Command]:
    """The commands that the container runs with the Pod's variables."""
    container: Mapping[str, Any] = {"name": names.CONTAINER_SERVING, "env": [dict(entry) for entry in env]}
    templates = (owner.spec.pod_template for owner in (runtime, service))
    if valid := [template for template in templates if template and not template_problems(template)]:
        merged = merge_templates({"spec": {"containers": [container]}}, valid)
        container = container_of(merged, names.CONTAINER_SERVING)
    return container_commands(
        command, args, container.get("env", ()), env_from=bool(container.get("envFrom"))
    )


def _served_names(
    service: LLMService, runtime: InferenceRuntime, commands: Sequence[Command], *, model_path: str
) -> ServedNames:
    """The names that the service states, else those of the command line."""
    read = read_names(commands, runtime.spec.family, model_path=model_path, service=service.name)
    if stated := service.spec.model.served_names:
        usable = tuple(dict.fromkeys(stated)) if all(map(is_model_name, stated)) else ()
        doubt = "" if usable else "a stated name has invisible characters"
        return replace(read, names=usable, doubt=doubt)
    return read


def _models_warning(served: ServedNames, service: LLMService) -> str:
    doubt = served.doubt
    if not doubt and not served.names and FAMILIES[served.family].naming.refuses_others:
        doubt = "the command line names no model"
    if not doubt:
        return ""
    effect = "" if served.names else f", so the engine is asked for {service.name}"
    return f"{doubt}{effect}; state the engine's names in spec.model.servedNames"


def _missing_flags(
    words: Sequence[str], source: ModelSource, storage: Storage, *, has_revision: bool
) -> dict[str, str]:
    """Flags that the model URI calls for and the manifests don't pass."""
    flags = {flag for flag, _ in options(words)}
    if not storage.directory:
        needed = source.revision and not has_revision and REVISION_FLAG not in flags
        return {REVISION_FLAG: source.revision} if needed else {}
    # Clients name a prewarmed model as its hub does. A --config file may hold another name.
    return {NAME_FLAG: source.path} if source.is_hub and flags.isdisjoint({NAME_FLAG, "--config"}) else {}


def _compile_env(
    service: LLMService,
    runtime: InferenceRuntime,
    storage: Storage,
    own: Mapping[str, EnvEntry],
    *,
    local: bool,
) -> dict[str, str]:
    """The variables that put compiled code on the cache volume, without the runtime's `own`."""
    cache, directory = service.spec.cache, compile_directory(runtime)
    # A file server may let nobody but the Job's user write, so there the service has to ask for it.
    only_job_writes = storage.read_only and cache.strategy is CacheStrategy.SHARED_PVC and not cache.kernels
    if not storage.permitted or only_job_writes:
        return {}
    traits = FAMILIES[runtime.spec.family]
    env = {traits.compile_cache_variable: directory}
    if cache.kernels:
        env |= kernel_env(runtime, directory)
        # The variable hides an image's own bytecode, and pays only on a disk that outlasts the Pod.
        lasts = cache.strategy in {CacheStrategy.NODE_LOCAL_PVC, CacheStrategy.HOST_PATH}
        if lasts and not local and traits.may_lack_bytecode(runtime.spec.container.image):
            env[names.ENV_PYTHON_CACHE] = bytecode_directory(runtime)
    return {name: value for name, value in env.items() if name and name not in own}


def _kernel_notes(service: LLMService, storage: Storage) -> tuple[str, ...]:
    if not service.spec.cache.kernels or storage.permitted:
        return ()
    if not storage.cached:
        return ("cache.kernels has no effect with cache.strategy None",)
    return (
        "cache.kernels has no effect, because the engine's user may be unable to write to the cache; use a "
        "PVC, and set podSecurity in the runtime",
    )


def _read_ahead_notes(read_ahead: ReadAhead | None) -> tuple[str, ...]:
    if read_ahead is None or not read_ahead.obstacle:
        return ()
    return (f"cache.readAhead has no effect, because {read_ahead.obstacle}",)


def _notes(
    family: Family, source: ModelSource, storage: Storage, missing: Mapping[str, str], *, has_token: bool
) -> tuple[str, ...]:
    traits, notes = FAMILIES[family], []
    if REVISION_FLAG in missing and REVISION_FLAG not in traits.flags:
        notes.append(
            f"nothing tells an engine of the family {family} the revision {source.revision!r}; pass it in "
            "runtime.argsOverride"
        )
    if storage.token_file and not traits.reads_token_file and not has_token:
        notes.append(
            f"an engine of the family {family} does not read the token of model.source.secretRef; give it "
            "the variable HF_TOKEN, or set cache.prewarm"
        )
    may_download = family is Family.CUSTOM or traits.modelscope_variable
    if source.scheme is Scheme.MODELSCOPE and not storage.directory and not may_download:
        notes.append(f"nothing points an engine of the family {family} to ModelScope; set cache.prewarm")
    if source.is_hub and (advice := address_advice(source.path)):
        notes.append(f"the model URI holds a web address, which few engines accept; {advice}")
    return tuple(notes)


def _gguf_notes(family: Family, source: ModelSource, storage: Storage, text: str) -> tuple[str, ...]:
    """Why a hub URI's GGUF model may not reach the engine; `text` has its arguments and variables."""
    if not source.is_hub or not source.names_gguf:
        return ()
    if not storage.directory:
        if not FAMILIES[family].downloads_gguf(source, text):
            return (f"an engine of the family {family} does not download {source.uri}; set cache.prewarm",)
    elif not FAMILIES[family].point_to_model and f"{storage.directory}/" not in text:
        return ("the model URI names a GGUF file, but the engine is given its folder; use {{ .Model.File }}",)
    return ()


def _render(text: str, context: TemplateContext, owner: LLMService | InferenceRuntime, field: str) -> str:
    try:
        return render(text, context)
    except TemplateError as error:
        raise EnginePlanError(owner, field, error) from None


def _render_list(
    texts: Sequence[str], context: TemplateContext, owner: LLMService | InferenceRuntime, field: str
) -> list[str]:
    return [_render(text, context, owner, f"{field}[{index}]") for index, text in enumerate(texts)]


def _own_env(runtime: InferenceRuntime, context: TemplateContext) -> dict[str, EnvEntry]:
    entries: dict[str, EnvEntry] = {}
    for variable in runtime.spec.container.env:
        entry = variable.manifest()
        if variable.value is not None:
            field = f"spec.container.env[{variable.name}].value"
            entry["value"] = _render(variable.value, context, runtime, field)
        # The later of two entries counts, as in a container. Server-side apply refuses duplicates.
        entries.pop(variable.name, None)
        entries[variable.name] = entry
    return entries


def _entries(own: Mapping[str, EnvEntry], defaults: Mapping[str, str]) -> tuple[EnvEntry, ...]:
    added = ({"name": name, "value": value} for name, value in defaults.items() if name not in own)
    return (*own.values(), *added)


def bytecode_directory(runtime: InferenceRuntime) -> str:
    """Where Python's bytecode is kept."""
    return f"{compile_directory(runtime)}/python"
