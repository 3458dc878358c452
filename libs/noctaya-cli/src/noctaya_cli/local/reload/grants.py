"""What the files of a refused edit still grant: where prompts may go, and who may send them.

The files have mistakes, so each value is read by itself. A value that is wrong grants nothing.
"""

import os
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from noctaya_api import names
from noctaya_api.aliases import Targets, parse_aliases
from noctaya_api.v1alpha1 import LLMGateway, LLMService
from noctaya_api.v1alpha1.base import ObjectMeta
from noctaya_api.v1alpha1.llmgateway import LLMGatewaySpec, RemoteModel
from noctaya_api.v1alpha1.llmservice import LLMServiceSpec
from noctaya_api.v1alpha1.llmservice_scaling import Endpoint, EngineKeyRef, SecretKeyRef
from noctaya_core.gateway_environment import EndpointOptions
from noctaya_core.manifests.files import STANDARD_INPUT, UnusableFile, read_text
from noctaya_core.manifests.readable import mapping, readable
from noctaya_service.text.yaml_documents import YamlError, read_documents
from pydantic import ValidationError

from noctaya_cli.errors import OptionError
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.inputs.snapshot import Snapshot
from noctaya_cli.local.reload.stated_access import (
    StatedAccess,
    access_of_entries,
    access_of_manifests,
    words_of,
)
from noctaya_cli.manifests.shared_gateway import behind_gateways, served_by
from noctaya_cli.models.file.fields import RemoteFields
from noctaya_cli.models.file.reading import NO_KEYS, path_in, read_file_text, read_parts, typed_value
from noctaya_cli.models.naming import services_meant, services_of

_LOCKED: Final = Path(os.devnull, "locked")
"""Stands for the keys in a Secret that the run has no folder for. It can't exist, so no key is accepted."""
_KINDS: Final = (names.LLMSERVICE_KIND, names.LLMGATEWAY_KIND, names.INFERENCE_RUNTIME_KIND)


@dataclass(frozen=True, slots=True, kw_only=True)
class Grant:
    """What the files say of one model."""

    fallback: str = ""
    server: tuple[str, str, Path | None] | None = None
    """The URL of a remote model, its name there, and the file with its key."""
    keys: Path | None = None
    """The keys that clients need, if a manifest names them."""
    options: EndpointOptions = field(default_factory=EndpointOptions)
    """Those of its endpoint, with the limits on keys and the origins."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Grants:
    """What the models file, or the manifests, say."""

    models: Mapping[str, Grant] = field(default_factory=dict)
    aliases: Targets = field(default_factory=dict)
    mentioned: frozenset[str] = frozenset()
    """The names in a models file, also those in a wrong place or with a wrong value."""
    words: frozenset[str] = frozenset()
    """All names and values in the files. A variant whose name is not among them has been deleted."""
    keys: Path | None = None
    """The key file that a models file names."""
    access: StatedAccess = field(default_factory=StatedAccess)
    is_whole: bool = False
    """Whether all could be read, so that what is missing has been deleted."""


def read_file_grants(path: Path) -> Grants:
    """Read what a models file grants."""
    try:
        (document,) = read_parts(read_file_text(path))
        sections = mapping(typed_value(document))
    except (OptionError, YamlError, ValueError):
        return Grants()
    keys, entries = sections.get("keys"), mapping(sections.get("models"))
    key_file = path_in(path, keys) if keys and isinstance(keys, str) and keys.lower() != NO_KEYS else None
    if not entries:
        return Grants(keys=key_file)
    aliases = parse_aliases(mapping(sections.get("aliases"))).targets
    fallbacks = {name: str(mapping(entry).get("fallback") or "") for name, entry in entries.items()}
    meant = services_meant(
        [*fallbacks.values(), *(each for one in aliases.values() for each in one)], entries
    )
    # A model or alias whose line is indented wrongly has not been deleted.
    parts = (sections, *sections.values(), *entries.values())
    mentioned = frozenset(name for part in parts for name in mapping(part))
    models = {service: Grant() for service in services_meant(mentioned, entries).values()}
    found = {alias: tuple(dict.fromkeys(meant[each] for each in one)) for alias, one in aliases.items()}
    for name, service in services_of(entries).items():
        fallback = fallbacks[name] and meant[fallbacks[name]]
        models[service] = Grant(fallback=fallback, server=_server_of_entry(path, name, entries[name]))
        if name != service:
            found.setdefault(name, (service,))
    return Grants(
        models=models,
        aliases=found,
        mentioned=mentioned,
        words=words_of(sections),
        keys=key_file,
        access=access_of_entries(
            {service: entries[name] for name, service in services_of(entries).items()},
            sections,
        ),
        is_whole=True,
    )


def _server_of_entry(path: Path, name: str, entry: object) -> tuple[str, str, Path | None] | None:
    given = {each: value for each, value in mapping(entry).items() if each in {"url", "model", "keyFile"}}
    try:
        remote = RemoteFields.model_validate(given)
    except ValidationError:
        return None
    return remote.url, remote.model or name, path_in(path, remote.key_file) if remote.key_file else None


def read_manifest_grants(snapshot: Snapshot, options: RunOptions) -> Grants:
    """Read what the manifests among the files of a snapshot grant."""
    services, gateways = list[LLMService](), list[LLMGateway]()
    words = frozenset[str]()
    all_objects: list[Mapping[str, Any]] = []
    is_whole = STANDARD_INPUT not in options.files
    for path in (each for each in snapshot.files if each != options.models_file):
        try:
            objects = list(_objects_in(path))
            words |= words_of(objects)
            all_objects += objects
            services += (_service(each) for each in objects if each["kind"] == names.LLMSERVICE_KIND)
            gateways += (_gateway(each) for each in objects if each["kind"] == names.LLMGATEWAY_KIND)
        except (OSError, UnusableFile, YamlError, ValueError):
            is_whole = False
    models, aliases = dict[str, Grant](), dict[str, tuple[str, ...]]()
    given = [model.service for model in options.given]
    for service in behind_gateways([*given, *services], gateways):
        models[service.name] = _grant_of(service.spec.endpoint, options.secrets)
    for gateway in gateways:
        spec = gateway.spec
        shared = _grant_of(Endpoint(authentication=spec.authentication, cors=spec.cors), options.secrets)
        for name, remote in spec.remote_models.items():
            key = _file_of(remote.key_ref, options.secrets)
            models.setdefault(name, replace(shared, server=(remote.url, remote.model or name, key)))
        # A model behind another LLMGateway is no target, but one that can't be served keeps its aliases.
        others = {each.name for each in services} - {each.name for each in served_by(gateway, services)}
        for alias, targets in parse_aliases(spec.aliases).targets.items():
            aliases.setdefault(alias, tuple(name for name in targets if name not in others))
    return Grants(
        models=models,
        aliases=aliases,
        words=words,
        access=access_of_manifests(all_objects),
        is_whole=is_whole and bool(services or gateways),
    )


def _objects_in(path: Path) -> Iterator[Mapping[str, Any]]:
    """Yield Noctaya's objects. Raises ValueError unless it is certain which objects the file has."""
    if not (text := read_text(path)[0]):
        raise ValueError("the file may be half saved")
    for document in read_documents(text):
        items = mapping(document.value).get("items")
        for each in map(mapping, items if isinstance(items, list) else filter(None, [document.value])):
            if each.get("kind") in _KINDS:
                yield each
            elif not each.get("kind") or str(each.get("apiVersion")).startswith(names.GROUP):
                raise ValueError("an object has no known kind")


def _metadata(manifest: Mapping[str, Any]) -> ObjectMeta:
    metadata = ObjectMeta.model_validate(manifest.get("metadata"))
    if not metadata.name:
        raise ValueError("an object has no name")
    return metadata


def _service(manifest: Mapping[str, Any]) -> LLMService:
    endpoint = readable(Endpoint, mapping(mapping(manifest.get("spec")).get("endpoint")))
    fields: dict[str, Any] = {"endpoint": endpoint}
    return LLMService.model_construct(
        metadata=_metadata(manifest), spec=LLMServiceSpec.model_construct(**fields)
    )


def _gateway(manifest: Mapping[str, Any]) -> LLMGateway:
    spec, remotes = mapping(manifest.get("spec")), dict[str, RemoteModel]()
    for name, entry in mapping(spec.get("remoteModels")).items():
        with suppress(ValidationError):
            remotes[name] = RemoteModel.model_validate(entry)
    usable = readable(LLMGatewaySpec, spec).model_copy(update={"remote_models": remotes})
    return LLMGateway.model_construct(metadata=_metadata(manifest), spec=usable)


def _file_of(ref: SecretKeyRef | EngineKeyRef | None, secrets: Mapping[str, Path]) -> Path | None:
    return None if ref is None else secrets.get(ref.name, _LOCKED) / ref.key


def _grant_of(endpoint: Endpoint, secrets: Mapping[str, Path]) -> Grant:
    keys = endpoint.authentication.secret_ref if endpoint.authentication else None
    return Grant(
        fallback=endpoint.fallback or "",
        keys=_file_of(keys, secrets),
        options=EndpointOptions.of(endpoint),
    )
