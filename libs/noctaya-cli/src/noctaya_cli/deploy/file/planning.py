"""Makes specs of a models file, and plans what only a file has: renamed and removed models."""

import os
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import Final

from noctaya_api.model_source import ModelSourceError, parse_model_source
from noctaya_core.source_server import server_of

from noctaya_cli.cluster.objects import condition
from noctaya_cli.deploy.adapters import adapter_notes
from noctaya_cli.deploy.changes import DeployPlan, Wanted, compare, plan_changes
from noctaya_cli.deploy.local_copy import copy_problem
from noctaya_cli.deploy.ownership import has_new_source, record_of
from noctaya_cli.deploy.run import Run
from noctaya_cli.deploy.target import with_sharing_right
from noctaya_cli.deploy.updates import served_source, serves_former
from noctaya_cli.deploy.variants import TOO_OLD
from noctaya_cli.errors import OptionError
from noctaya_cli.manifests.templates import literal
from noctaya_cli.manifests.variants import size_warnings
from noctaya_cli.models.file.key_file import read_key_file
from noctaya_cli.models.file.reading import Entry, ModelsFile
from noctaya_cli.models.file.remote import RemoteEntry, read_remote_key
from noctaya_cli.models.settings.declared import CLUSTER_SETTINGS
from noctaya_cli.models.settings.selector import merged_labels
from noctaya_cli.planner.engines import named_engine, require_runtimes
from noctaya_cli.planner.manifests import check_labels, shared_storage_class, storage_class
from noctaya_cli.planner.spec import AdapterAccess, ModelSpec, entry_spec
from noctaya_cli.planner.target import Target, value_at
from noctaya_cli.text.words import listed
from noctaya_cli.views.objects import Object

DEFAULT_GATEWAY: Final = "models"
_ALSO_FROM_ELSEWHERE: Final = CLUSTER_SETTINGS | {"sleep_after"}
"""The settings that an option or a default fills if the file leaves them out."""


@dataclass(frozen=True, kw_only=True)
class FileRequest:
    """A models file with the options of the command line."""

    file: ModelsFile
    options: ModelSpec
    """What holds for all models. Its gateway is empty unless the user named one."""
    models: tuple[ModelSpec, ...]
    keys: bytes | None = field(repr=False)
    """The content of the key file."""
    remote_keys: Mapping[str, bytes] = field(default_factory=dict, repr=False)
    """The keys for those of `remotes` that have one."""

    @cached_property
    def remotes(self) -> Mapping[str, RemoteEntry]:
        """The remote models, by the names that they get on the cluster."""
        return {each.service: each for each in self.file.remotes}

    @property
    def gateway(self) -> str:
        """The name of the LLMGateway."""
        return self.options.gateway or DEFAULT_GATEWAY

    @property
    def file_labels(self) -> dict[str, str]:
        """The file's labels for the LLMGateway: those under `defaults`, and those that all models have."""
        each = [set(merged_labels(model.labels).items()) for model in self.models]
        shared = set.intersection(*each) if each else set()
        return dict(sorted(shared)) | merged_labels(self.file.labels)

    @property
    def labels(self) -> dict[str, str]:
        """All labels for the LLMGateway and its Secrets."""
        return self.options.common_labels | self.file_labels


def file_request(file: ModelsFile, options: ModelSpec, endpoint_of: Callable[[str], str]) -> FileRequest:
    """Raises OptionError with a line for each entry that no cluster can serve, and OptionError for keys."""
    shared = replace(options, gateway=options.gateway or DEFAULT_GATEWAY, folder=file.path.parent)
    problems = [
        f"{entry.place}: {entry.name}: {problem}"
        for entry in file.entries
        if (problem := _problem(entry, shared.gateway, file.path.parent))
    ]
    problems += (
        f"{entry.place}: {entry.name}: `command` is for one machine; on a cluster, put the server's image "
        "in an InferenceRuntime, and use `noctaya deploy SOURCE --runtime NAME`"
        for entry in file.commands
    )
    remote_keys: dict[str, bytes] = {}
    for remote in file.remotes:
        try:
            if key := read_remote_key(remote):
                remote_keys[remote.service] = key
        except OptionError as error:
            problems.append(f"{remote.place}: {remote.name}: {error}")
    if problems:
        raise OptionError("\n".join((*problems, "nothing was changed")))
    return FileRequest(
        file=file,
        options=options,
        models=tuple(_spec(entry, shared, endpoint_of) for entry in file.entries),
        keys=read_key_file(file.keys) if file.keys else None,
        remote_keys=remote_keys,
    )


def source_problem(source: str, folder: Path = Path(), local_copy: str = "") -> str:
    """Why `deploy` can't take a model from there, and what to do; empty if it can."""
    is_path = (
        source.startswith(("/", ".", "~"))
        or source.lower().endswith(".gguf")
        or os.path.lexists(folder / source)
    )
    if (is_path and "://" not in source) or source.lower().startswith(("ollama://", "file://")):
        return (
            f"a cluster can't read {source} from this machine; name the model on a hub, as in "
            "hf://ORG/NAME or hf://ORG/NAME-GGUF:Q4_K_M, or upload it and give s3://BUCKET/PATH. "
            "A models file also takes pvc://CLAIM/PATH with `localCopy`, and `noctaya run` serves local files"
        )
    try:
        return copy_problem(parse_model_source(source, allow_tags=True), local_copy)
    except ModelSourceError as error:
        return str(error)


def _problem(entry: Entry, gateway: str, folder: Path) -> str:
    if entry.service == gateway:
        return "the LLMGateway has this name; rename the model, or give another --gateway"
    if entry.settings.program:
        return (
            "`program` is for one machine; on a cluster, name the build's image in an InferenceRuntime, "
            "and choose that with --runtime"
        )
    if local := [each.name for each in entry.settings.variants if each.is_local]:
        return (
            f"a cluster can't read the adapter of {listed(local)} from this machine; upload it, and give "
            "its URI, such as hf://ORG/NAME, s3://BUCKET/PATH or pvc://CLAIM/PATH"
        )
    return source_problem(entry.source, folder, entry.settings.local_copy)


def _adapters(entry: Entry, endpoint_of: Callable[[str], str]) -> dict[str, AdapterAccess]:
    """Give each adapter its endpoint. `endpoint_of` may warn, so it is asked once for each server."""
    servers = {each.adapter: server_of(each.adapter, "") for each in entry.settings.variants if each.adapter}
    examples = {server: uri for uri, server in servers.items()}
    endpoints = {server: endpoint_of(uri) for server, uri in examples.items()}
    return {uri: AdapterAccess(endpoint=endpoints[server]) for uri, server in servers.items()}


def _spec(entry: Entry, options: ModelSpec, endpoint_of: Callable[[str], str]) -> ModelSpec:
    settings = entry.settings
    spec = entry_spec(options, settings, uri=entry.source, name=entry.service)
    # The stored digests are of the words as the manifests have them.
    env = {name: literal(value) for name, value in spec.env.items()}
    return replace(
        spec.taking(settings, settings.given & CLUSTER_SETTINGS),
        endpoint=endpoint_of(entry.source),
        adapters=_adapters(entry, endpoint_of),
        engine_args=tuple(map(literal, spec.engine_args)),
        env=env,
        prompt_cache_disk=0,
        is_fallback=entry.stays_loaded,
        stated=tuple(sorted(settings.given & _ALSO_FROM_ELSEWHERE)),
    )


@dataclass(frozen=True, kw_only=True)
class FilePlan(DeployPlan):
    """Also has the services whose models have another name now, or have left the file."""

    waiting: dict[str, str] = field(default_factory=dict)
    """The services that are not replaced yet, each with the new name under which its model is not ready."""
    ready: frozenset[str] = frozenset()
    """The services that are ready with the source that the file gives them."""
    leftovers: list[str]
    """The services that this gateway's file made and no longer has."""


def plan_file(run: Run, asked: FileRequest, target: Target, services: Mapping[str, Object]) -> FilePlan:
    """Plan the file, and have the server check the outcome. A dry run plans unchanged models too.

    `services` are those of the namespace. Raises OptionError and ClusterError for what concerns all models.
    """
    _check_options(asked.options, target, dry_run=run.is_dry)
    _check_release(asked, target)
    server = None if run.is_dry else run.cluster
    if server:
        target = with_sharing_right(target, server)
    models = [compare(run, each, services.get(each.name), target) for each in asked.models]
    planned = plan_changes(run, models, target, server=server)
    result = FilePlan(**vars(planned), leftovers=_leftovers(asked, services), ready=_ready(asked, services))
    result.notes[:0] = (line for each in models for line in _variant_notes(each, services, asked.gateway))
    if server:
        uris = {each.name: each.uri for each in asked.models}
        served = {name: served_source(services[name]) for name in result.replaced}
        old = {name: uri for name, uri in served.items() if uri != uris[name]}  # an undo gives up nothing
        _spare_sources(result, uris, old)
        _await_successors(result, uris, old)
    return result


def _check_release(asked: FileRequest, target: Target) -> None:
    """Raise OptionError if the cluster's CRDs would drop a part of the file."""
    check_labels(asked.labels, target)
    if (asked.remotes or any(each.fallback for each in asked.models)) and not target.has_remote_models:
        raise OptionError(
            "this cluster's Noctaya is too old for remote models and fallbacks; upgrade the operator's chart "
            "and its CRDs, or take them out of the file"
        )
    if asked.file.bases and not target.has_variants:
        raise OptionError(TOO_OLD)


def _variant_notes(model: Wanted, services: Mapping[str, Object], gateway: str) -> Iterator[str]:
    spec = model.spec
    yield from adapter_notes(spec, model.live)
    yield from size_warnings(spec.name, spec.variants)
    for name in (each.name for each in spec.variants if each.name in services):
        if value_at(services[name], "status.gateway", "") == gateway:
            yield f"warning: the LLMService {name} has the name of a variant of {spec.name}; remove one"


def _spare_sources(result: FilePlan, uris: Mapping[str, str], old: Mapping[str, str]) -> None:
    """Replace no service whose model has failed under its new name.

    `uris` are the file's sources, and `old` those of the services that are to be replaced.
    """
    failed, serving = list(result.failed), defaultdict[str, list[str]](list)
    for name, uri in old.items():
        serving[uri].append(name)
    while failed:
        successor = failed.pop()
        for name in serving.pop(uris[successor], ()):
            result.replaced.remove(name)
            del result.changes[name]
            result.failed[name] = f"it keeps {uris[successor]} until {successor} can be deployed"
            failed.append(name)


def _await_successors(result: FilePlan, uris: Mapping[str, str], old: Mapping[str, str]) -> None:
    """Replace no service before its model is ready under its new name, since a download may fail."""
    names = {uri: name for name, uri in uris.items()} | {uris[name]: name for name in result.ready}
    successors = {name: names[old[name]] for name in result.replaced if old.get(name) in names}
    for name, successor in successors.items():
        if successor not in result.ready and not _is_in_circle(name, successors):
            result.replaced.remove(name)
            del result.changes[name]
            result.waiting[name] = successor


def _is_in_circle(name: str, successors: Mapping[str, str]) -> bool:
    """Tell whether a service trades its model with others, which would then wait for each other."""
    current, seen = name, set[str]()
    while current in successors and current not in seen:
        seen.add(current)
        current = successors[current]
    return current == name


def _ready(asked: FileRequest, services: Mapping[str, Object]) -> frozenset[str]:
    return frozenset(
        each.name
        for each in asked.models
        if (live := services.get(each.name))
        and condition(live, "Ready") == "True"
        and not has_new_source(each, live)
        and not serves_former(live)
    )


def _check_options(options: ModelSpec, target: Target, *, dry_run: bool) -> None:
    if not dry_run:
        require_runtimes(target)
    if options.runtime:
        named_engine(options.runtime, target)
    if options.storage_class:
        storage_class(options, target)
    shared_storage_class(options, target)


def _leftovers(asked: FileRequest, services: Mapping[str, Object]) -> list[str]:
    return [
        name
        for name in sorted(services.keys() - {each.name for each in asked.models})
        if (record := record_of(services[name]))
        and record.file_gateway == asked.gateway
        and not services[name]["metadata"].get("deletionTimestamp")
    ]
