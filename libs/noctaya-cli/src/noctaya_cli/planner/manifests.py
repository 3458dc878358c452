"""The LLMService and the InferenceRuntime of a placed model, and the names that lead to it."""

import shlex
from collections.abc import Container, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

from noctaya_api import names
from noctaya_api.aliases import Targets, is_model_name
from noctaya_api.duration import parse_duration
from noctaya_api.messages.model_description import ModelDescription, parse_description
from noctaya_api.model_source import ModelSourceError, Scheme, parse_model_source
from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy
from noctaya_api.v1alpha1.llmservice_scaling import Endpoint, Scaling, ScalingMetric
from noctaya_api.v1alpha1.llmservice_update import UpdatePolicy
from noctaya_core.engine.described import idle_seconds
from noctaya_core.engine.description import Launch, Model
from noctaya_core.engine.families import NAME_FLAG
from noctaya_core.engine.settings import CommandLine
from noctaya_core.remote_models import fallback_problem
from pydantic import ValidationError

from noctaya_cli.errors import OptionError
from noctaya_cli.manifests.runtimes import STALL_TIMEOUT
from noctaya_cli.manifests.templates import in_weights, literal
from noctaya_cli.models.on_disk.ollama_store import SCHEME
from noctaya_cli.nodes.autoscaling import NODE_MINUTES
from noctaya_cli.nodes.offers import Pool, amount_of
from noctaya_cli.planner.arguments import flags_of
from noctaya_cli.planner.cache_copies import copy_fields
from noctaya_cli.planner.description import describe_placement, with_prompts
from noctaya_cli.planner.downloads import cache_size
from noctaya_cli.planner.engines import with_variables
from noctaya_cli.planner.placement import Placement
from noctaya_cli.planner.requests import machine_resources, pod_resources
from noctaya_cli.planner.sizing import as_stored
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import START_SECONDS, Object, StoredModel, Target, engine_args_of, value_at
from noctaya_cli.planner.variants import is_isolated, variant_fields
from noctaya_cli.text.amounts import MAX_CONCURRENCY
from noctaya_cli.text.notes import SHORTAGE_ANNOTATION, shortage_annotation
from noctaya_cli.text.sizes import GIB
from noctaya_cli.weights.ollama_engines import linking_container

DRAIN: Final = "5m"
_LONGEST_STABILIZATION: Final = "1h"
_RENTED_SCALE_UP: Final = "1m"
"""How long the load must last before another node is rented, which takes minutes and costs money."""
_SCALE_DOWN: Final = "10m"
"""The longest time for which a further replica stays although the load doesn't need it."""
_LONGEST_QUEUE: Final = 8192
"""As many waiting requests as a gateway holds with its default memory, and a run with its open files."""
_LOAD_BYTES_PER_MINUTE: Final = 6 * GIB
"""About 100 MB/s: a slow network volume."""


def runtime_manifest_for(placement: Placement, launch: Launch) -> Object | None:
    """Give a new runtime the model's variables, since a service can't set any; None if it exists."""
    if (manifest := placement.engine.manifest) is None:
        return None
    spec, fields, stored = placement.spec, manifest["spec"], placement.spec.files.ollama
    if placement.engine.build.command and placement.traits.imports_gguf:
        # An installed engine is given the folder of the weights, which may hold other models too.
        weights = {"name": "WEIGHTS", "value": in_weights(placement.model.model_file)}
        env = [weights if each["name"] == weights["name"] else each for each in fields["container"]["env"]]
        fields = fields | {"container": fields["container"] | {"env": env}}
    own = {name: _escaped(spec, value) for name, value in spec.env.items()}
    fields = with_variables(fields, {**launch.env, **own})
    if stored and placement.model.is_imported:
        fields = fields | {"container": linking_container(stored, fields["container"])}
    if placement.engine.build.is_own:
        command = _own_command(placement, fields["container"].get("command", []))
        fields = fields | {"container": fields["container"] | {"command": command}}
    return manifest | {"spec": fields}


def _own_command(placement: Placement, usual: list[str]) -> list[str]:
    """Make the command that starts a model's own build, in place of the `usual` one."""
    command = placement.engine.build.command
    if not placement.traits.imports_gguf:
        return list(map(literal, command))
    name = placement.traits.command[0]
    program = literal(shlex.quote(command[0]))
    shell, flags, script, *arguments = usual
    # The model's store and names are read from the script's calls, so a function keeps their usual name.
    function = f'{name}() {{ {program} "$@"; }}\n'
    # A server must get its signals itself, without a function's shell in between.
    script = script.replace(f" {name} serve", f" {program} serve")
    return [shell, flags, function + script, *arguments]


def service_manifest(
    spec: ModelSpec,
    placement: Placement,
    launch: Launch,
    target: Target,
    *,
    runtime: str,
    stored: StoredModel | None,
    scales: bool,
) -> Object:
    """Make the LLMService. Raises OptionError.

    `stored` is the service that it will update, and `scales` says whether an autoscaler adds its nodes.
    """
    model, arguments = placement.model, [_escaped(spec, word) for word in placement.arguments]
    # The model's files, the engine's flags or a wrapper may leave room for another task.
    tasks = placement.traits.settings(placement.line).tasks
    is_certain = model.task_is_certain and placement.engine.takes_flags and tasks <= {model.task}
    task = model.task if is_certain or (spec.task and model.task_is_certain) else None
    idle = idle_times(spec, target, scales=scales)
    scaling: Object = {"activationTimeout": f"{START_SECONDS}s", **idle}
    cache: Object = {"prewarm": spec.files.source is not None}
    if target.is_machine:
        resources = machine_resources(spec, placement)
    else:
        cache = _cluster_cache(spec, placement, target, stored)
        cache |= copy_fields(spec, cache, target)
        minutes = _start_minutes(model, placement.count) + (NODE_MINUTES if scales else 0)
        # Only a fallback on CPUs stays awake unasked, since an accelerator may be rented.
        least = int(spec.is_fallback and not placement.count)
        scaling = {
            "min": least,
            "max": 1,
            **scaling,
            "activationTimeout": f"{minutes}m",
            "drainTimeout": DRAIN,
        }
        resources = pod_resources(placement, target)
        arguments = [*_name_args(spec, placement, stored), *arguments]
    if (spec.concurrency or spec.overflow_after) and not target.has_concurrency:
        field = spec.option("concurrency") if spec.concurrency else "`overflowAfter`"
        raise OptionError(f"this cluster's Noctaya is too old for {field}; upgrade its chart and CRDs")
    scaling |= replica_fields(spec, target, scales=scales)
    line = CommandLine([*launch.args, *arguments])
    is_guarded = target.knows_spare_slots and placement.engine.traits.stated_room(line)
    concurrency = spec.concurrency or (0 if is_guarded else launch.concurrency)
    isolation = _given(isolateEngine=is_isolated(spec, stored) and not target.is_machine)
    fields = _given(
        model=_given(source=_source(spec), task=str(task or "")),
        runtime=_given(name=runtime, argsOverride=[*launch.args, *arguments], files=dict(spec.engine_files)),
        variants=variant_fields(spec),
        resources=resources,
        scaling=scaling | _given(standby=spec.standby, priority=spec.priority, concurrency=concurrency),
        cache=cache,
        endpoint=_endpoint(spec, target, stored) | _fallback(spec, model.task or "") | isolation,
        updatePolicy=spec.update_policy if target.is_machine else _update_policy(spec, target, stored),
    )
    description = ModelDescription(engine=placement.family)
    with suppress(ValidationError):  # a model runs without a description, and its scaling is checked later
        description = describe_placement(placement, launch, hub_names(spec.uri))
        if target.is_machine:  # an older operator would report these members as unknown
            description = with_prompts(description, placement)
        # A gateway that the service has to itself learns the idle time only from here.
        stays = idle_seconds(Scaling.model_validate(fields["scaling"]))
        description = description.model_copy(update={"sleep_after": stays})
    metadata = {
        "labels": dict(target.labels),
        "annotations": {
            names.ANNOTATION_DESCRIPTION: description.text(),
            **shortage_annotation(placement.notes),
        },
    }
    check_labels(spec.common_labels, target)
    manifest = object_manifest("LLMService", spec.name, spec.namespace, fields, **metadata)
    return with_labels(manifest, spec.common_labels)


def command_fields(spec: ModelSpec) -> Object:
    """Return `scaling`, `endpoint` and `variants` of a model with a `command`. Raises OptionError."""
    machine = Target(is_machine=True)
    scaling = {
        "activationTimeout": f"{START_SECONDS}s",
        **idle_times(spec, machine),
        **replica_fields(spec, machine, scales=False),
        **_given(priority=spec.priority, concurrency=spec.concurrency),
    }
    endpoint = _endpoint(spec, machine, None) | _fallback(spec, spec.task or "")
    return _given(scaling=scaling, endpoint=endpoint, variants=variant_fields(spec))


def _update_policy(spec: ModelSpec, target: Target, stored: StoredModel | None) -> str:
    """Choose the policy of a service on a cluster; empty for none. Raises OptionError."""
    if not target.has_update_policy:
        if spec.update_policy in {"", UpdatePolicy.REPLACE}:
            return ""
        field = spec.option("updatePolicy")
        raise OptionError(f"this cluster's Noctaya is too old for {field}; upgrade its chart and CRDs")
    if spec.update_policy or stored is None:
        return spec.update_policy or UpdatePolicy.ROLLBACK.value
    written = value_at(stored.written, "spec.updatePolicy", "")
    if value_at(stored.service, "spec.updatePolicy", "") != written:
        return written  # which leaves the owner's value alone
    # A service of an earlier release behaves as before, until its weights are at stake.
    return UpdatePolicy.ROLLBACK.value if written or stored.has_new_source else ""


def check_labels(labels: Mapping[str, str], target: Target) -> None:
    """Raise OptionError if the cluster would drop a user's labels."""
    if labels and not target.has_common_metadata:
        raise OptionError("this cluster's Noctaya is too old for labels; upgrade its chart and CRDs")


def with_labels(obj: Object, labels: Mapping[str, str]) -> Object:
    """Add a user's labels to an object, and to what the operator makes for it. Its own labels win."""
    if not labels:
        return obj
    obj = obj | {"metadata": obj["metadata"] | {"labels": {**labels, **obj["metadata"].get("labels", {})}}}
    if obj["kind"] in {"LLMService", "LLMGateway"}:
        common = obj["spec"].get("commonMetadata", {})
        common = common | {"labels": {**common.get("labels", {}), **labels}}
        obj["spec"] = obj["spec"] | {"commonMetadata": common}
    return obj


def with_former_engine(manifest: Object, placement: Placement, stored: StoredModel | None) -> Object:
    """Keep a service's arguments and resources, unless its settings or its neighbours need others.

    A new plan also differs by which nodes are up and by the release, which is no reason for a restart.
    """
    if stored is None:
        return manifest
    if placement.count and _only_requests_less(manifest, stored, placement.pool):
        return manifest | {"spec": manifest["spec"] | {"resources": stored.written["spec"]["resources"]}}
    if not (stored.has_same_engine and as_stored(placement, stored.service).size == placement.size):
        return manifest
    fixed = ("spec.runtime.name", ""), ("spec.resources.accelerators", 0)
    if any(value_at(manifest, *each) != value_at(stored.written, *each) for each in fixed):
        return manifest
    fields = manifest["spec"] | {name: stored.written["spec"][name] for name in ("runtime", "resources")}
    if fields["runtime"] == manifest["spec"]["runtime"]:
        return manifest | {"spec": fields}
    # The new description is of other arguments.
    description = _description(stored.service) or ModelDescription(engine=placement.family)
    planned = _description(manifest) or description
    text = description.model_copy(update={"sleep_after": planned.sleep_after}).text()
    annotations = {names.ANNOTATION_DESCRIPTION: text}
    if shortage := value_at(stored.service, "metadata.annotations", Object()).get(SHORTAGE_ANNOTATION):
        annotations[SHORTAGE_ANNOTATION] = shortage
    metadata = manifest["metadata"] | {"annotations": annotations}
    # The former slots may share a context, although the planned slots don't.
    if placement.fit.choice.slots:
        fields["scaling"] = fields["scaling"] | _given(
            concurrency=value_at(stored.written, "spec.scaling.concurrency", 0)
        )
    return manifest | {"metadata": metadata, "spec": fields}


def _only_requests_less(manifest: Object, stored: StoredModel, pool: Pool) -> bool:
    """Tell whether a plan differs from a Pod that its node can hold only by requesting less."""
    new, old = (value_at(each, "spec", Object()) for each in (manifest, stored.written))
    if stored.has_new_source or new["runtime"] != old.get("runtime"):
        return False
    planned, present = new["resources"], old.get("resources", {})
    has_same_devices = all(planned.get(name) == present.get(name) for name in ("accelerators", "fraction"))
    is_enough = all(amount_of(planned[name]) <= amount_of(present.get(name)) for name in ("cpu", "memory"))
    has_cores = not 0 < pool.cpu < amount_of(present.get("cpu"))
    has_ram = not 0 < pool.memory < amount_of(present.get("memory"))
    return has_same_devices and is_enough and has_cores and has_ram


def _description(service: Object) -> ModelDescription | None:
    annotations = value_at(service, "metadata.annotations", dict[str, str]())
    with suppress(KeyError, ValueError):
        return parse_description(annotations[names.ANNOTATION_DESCRIPTION])
    return None


def idle_times(spec: ModelSpec, target: Target, *, scales: bool = False) -> dict[str, str]:
    """Return the fields of `scaling` that say how long an idle model stays."""
    if scales and spec.from_file and "sleep_after" not in spec.stated:
        spec = replace(spec, sleep_after=target.defaults.idle_time)  # an idle hour would be paid for
    defaults, can_keep_warm = target.defaults, not target.has_old_crds
    is_warm = can_keep_warm and not spec.standby
    is_pinned = spec.preload and is_warm and bool(defaults.preloaded_idle_time)
    if not (idle := spec.sleep_after or (defaults.preloaded_idle_time if is_pinned else defaults.idle_time)):
        return {}
    # With standby, the stabilization is the time until the model leaves the device.
    window = min(idle, defaults.yield_time if is_warm else _LONGEST_STABILIZATION, key=parse_duration)
    if spec.max_replicas > 1 and is_warm:
        window = min(window, _SCALE_DOWN, key=parse_duration)  # keepWarm holds only the last replica
    if is_pinned and window == idle:
        # Only a model that is kept warm beyond its stabilization outlasts the pin of its preload.
        window = f"{int(parse_duration(idle)) // 2}s"
    return _given(scaleDownStabilization=window, keepWarm=idle if can_keep_warm and window != idle else "")


def storage_class(spec: ModelSpec, target: Target) -> str:
    """Choose the class that the service has to name; empty for the default. Raises OptionError."""
    classes, wanted = target.storage_classes, spec.storage_class
    if "storage classes" in target.unreadable or wanted in classes or (not wanted and any(classes.values())):
        return wanted
    if not wanted and len(classes) == 1:
        return next(iter(classes))
    if not classes:
        raise OptionError("the cluster has no StorageClass, so the weights can't be cached; install one")
    problem = f"there is no StorageClass {wanted}" if wanted else "the cluster has no default StorageClass"
    raise OptionError(f"{problem}; give --storage-class one of {', '.join(sorted(classes))}")


def shared_storage_class(spec: ModelSpec, target: Target) -> str:
    """Return the class for a cache that replicas share; empty if none is named. Raises OptionError."""
    classes, wanted = target.storage_classes, spec.shared_storage_class
    if not wanted or wanted in classes or "storage classes" in target.unreadable:
        return wanted
    known = f"; give --shared-storage-class one of {', '.join(sorted(classes))}" if classes else ""
    raise OptionError(f"there is no StorageClass {wanted}{known}")


def cache_strategy(service: Object) -> str:
    """Return the strategy of a service's cache, also if that is the default."""
    return value_at(service, "spec.cache.strategy", CacheStrategy.NODE_LOCAL_PVC.value)


def hub_names(uri: str) -> tuple[str, ...]:
    """List a model's URI without its scheme, and its repository alone; or its name in Ollama's store."""
    scheme, separator, whole = uri.partition("://")
    found = [whole] if scheme + separator == SCHEME else []
    with suppress(ModelSourceError):
        if separator and not found and (source := parse_model_source(uri, allow_tags=True)).is_hub:
            found = [whole, source.repository]
    return tuple(filter(is_model_name, dict.fromkeys(found)))


def hub_aliases(uris: Mapping[str, str]) -> dict[str, tuple[str, ...]]:
    """Make aliases of the hubs' names, given each service's URI. A full name wins, then the first model."""
    found, aliases = {service: hub_names(uri) for service, uri in uris.items()}, dict[str, tuple[str, ...]]()
    for rank in (slice(1), slice(1, None)):
        for service, own in found.items():
            aliases |= {
                alias: (service,) for alias in own[rank] if alias not in uris and alias not in aliases
            }
    return aliases


def without_services(aliases: Targets, services: Container[str]) -> dict[str, tuple[str, ...]]:
    """Take these services out of the aliases, and drop each alias that leads to no other."""
    rest = {alias: tuple(each for each in old if each not in services) for alias, old in aliases.items()}
    return {alias: targets for alias, targets in rest.items() if targets}


def without_absent(
    aliases: Targets, absent: Container[str], *, remotes: Iterable[str]
) -> dict[str, tuple[str, ...]]:
    """Take the `absent` models out of the aliases, but keep a list whole if only `remotes` would remain.

    A list of only remote models would also get the requests that decline the fallback.
    """
    remote = set(remotes)
    served = without_services(aliases, absent).items()
    return {alias: aliases[alias] if remote.issuperset(targets) else targets for alias, targets in served}


def token_secret_name(service: str) -> str:
    """Name the Secret in which `deploy` stores the user's token."""
    return f"{service}-hub-token"


def load_minutes(model: Model) -> int:
    """Estimate how long the weights take to read from a slow volume."""
    return model.weights // _LOAD_BYTES_PER_MINUTE


def object_manifest(kind: str, name: str, namespace: str, fields: Object, **metadata: Any) -> Object:
    """Make an object of Noctaya's API with these fields as its spec."""
    return {
        "apiVersion": names.API_VERSION,
        "kind": kind,
        "metadata": _given(name=name, namespace=namespace, **metadata),
        "spec": fields,
    }


def _source(spec: ModelSpec) -> Object:
    """A claim stands for the folder of weights that are on this machine already."""
    if (source := spec.files.source) is None:
        return {"uri": f"pvc://{spec.name}"}
    if source.scheme is Scheme.PVC:
        return {"uri": spec.uri}
    return _given(
        uri=spec.uri,
        allowTags=bool(source.tag),
        endpoint=spec.endpoint or source.endpoint,
        secretRef=_given(name=spec.secret or (token_secret_name(spec.name) if spec.token else "")),
        files=_given(include=list(spec.files.include)),
    )


def replica_fields(spec: ModelSpec, target: Target, *, scales: bool) -> Object:
    """Return the fields of `scaling` for the replicas that a model asks for. Raises OptionError."""
    if spec.max_replicas < 2:
        return _given(min=spec.min_replicas)
    if not target.has_replicas:
        field = spec.option("maxReplicas")
        raise OptionError(f"this cluster's Noctaya is too old for {field}; upgrade its chart and CRDs")
    return _given(
        min=spec.min_replicas,
        max=spec.max_replicas,
        metric=ScalingMetric.LOAD.value,
        scaleUpStabilization=_RENTED_SCALE_UP if scales else "",
    )


def _cluster_cache(
    spec: ModelSpec, placement: Placement, target: Target, stored: StoredModel | None
) -> Object:
    """Return the fields of `cache` on a cluster. Raises OptionError."""
    source = spec.files.source
    if source and source.scheme is Scheme.PVC:
        return {"strategy": CacheStrategy.NONE.value}
    return _given(
        size=cache_size(spec, placement.traits),
        **_cache_place(spec, target, stored),
        prewarm=source is not None,
        replaceStranded=target.can_replace_caches,
    )


def _cache_place(spec: ModelSpec, target: Target, stored: StoredModel | None) -> Object:
    """Choose the strategy and the class of a cache on a cluster. Raises OptionError."""
    shared, present = shared_storage_class(spec, target), cache_strategy(stored.service) if stored else ""
    # A shared claim suits any number of replicas, and a strategy that the owner has set is not ours.
    if stored and (present == CacheStrategy.SHARED_PVC or present != cache_strategy(stored.written)):
        return _given(
            strategy=present, storageClassName=shared if present == CacheStrategy.SHARED_PVC else ""
        )
    if spec.max_replicas < 2:
        return _given(storageClassName=storage_class(spec, target))
    if not shared:
        named = spec.storage_class and storage_class(spec, target)
        return _given(strategy=CacheStrategy.PER_REPLICA.value, storageClassName=named)
    if present == CacheStrategy.NODE_LOCAL_PVC:
        raise OptionError(
            f"the cache of {spec.name} is a claim for one node, which can't become shared; deploy it once "
            f"without --shared-storage-class, delete the PVC {spec.name}-cache, and then add that option"
        )
    return {"strategy": CacheStrategy.SHARED_PVC.value, "storageClassName": shared}


def _start_minutes(model: Model, accelerators: int) -> int:
    """Estimate the slowest start on a node that is there."""
    # Pulling the image of an engine for accelerators takes most of a first start.
    return (20 if accelerators else 10) + load_minutes(model)


def _endpoint(spec: ModelSpec, target: Target, stored: StoredModel | None) -> Object:
    """Choose a stall timeout and a long queue, except where the stored service has a value of its own."""
    queue = max(target.defaults.max_queue, min(MAX_CONCURRENCY * spec.max_replicas, _LONGEST_QUEUE))
    limits: Object = {"stallTimeout": STALL_TIMEOUT, "maxQueue": queue}
    if stored is None:
        return limits
    written, present = (
        value_at(each, "spec.endpoint", Object()) for each in (stored.written, stored.service)
    )
    if "maxQueue" in written and present.get("maxQueue") != written["maxQueue"]:
        limits["maxQueue"] = written["maxQueue"]  # which leaves the owner's value alone
    elif spec.max_replicas > 1 and present.get("maxQueue") == Endpoint().max_queue:
        written = written | {"maxQueue": queue}  # an earlier release left the API's default
    return {name: value for name, value in limits.items() if name in written or name not in present}


def _fallback(spec: ModelSpec, task: str) -> Object:
    """Return the endpoint's fields for a fallback. Raises OptionError if the model's files rule that out."""
    if not spec.fallback:
        return {}
    if problem := fallback_problem(spec.name, spec.fallback, [task], [spec.fallback]):
        raise OptionError(f"{problem}; remove `fallback`")
    return _given(
        fallback=spec.fallback,
        fallbackAfter=spec.fallback_after,
        overflowAfter=spec.overflow_after,
        requestsToWake=spec.requests_to_wake,
    )


def _name_args(spec: ModelSpec, placement: Placement, stored: StoredModel | None) -> list[str]:
    """Make the flag that adds the hub's names, for an engine that would answer only to the service's."""
    own = hub_aliases({spec.name: spec.uri})
    # A file's models get them as aliases, and further names are no reason to restart an engine.
    if spec.from_file:
        return []
    if stored and not stored.has_new_source and own.keys().isdisjoint(engine_args_of(stored.service)):
        return []
    if not (own and placement.traits.naming.refuses_others and placement.engine.takes_flags):
        return []
    flags = flags_of((*placement.engine.words, *spec.engine_args))
    stated = [
        "".join(each.words).replace(" ", "").replace("=", "") for each in flags if each.name == NAME_FLAG
    ]
    is_usual = stated == [NAME_FLAG + "{{.Service.Name}}"]
    return [NAME_FLAG, spec.name, *map(literal, own)] if is_usual else []


def _escaped(spec: ModelSpec, text: str) -> str:
    return text if spec.has_templates else literal(text)


def _given(**fields: Any) -> Object:
    return {name: value for name, value in fields.items() if value}
