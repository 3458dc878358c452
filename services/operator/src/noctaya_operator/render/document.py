"""The files of one service at an LLMGateway. Its document has the settings of a gateway of its own."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping

from noctaya_api import names
from noctaya_api.aliases import Targets, alias_fields, parse_aliases
from noctaya_api.messages.variants import DOCUMENT_FIELD
from noctaya_api.v1alpha1 import LLMGateway, LLMService
from noctaya_api.v1alpha1.llmservice_scaling import Endpoint
from noctaya_core.engine.described import with_idle_time
from noctaya_core.gateway_environment import document_settings, fallback_environment, optional_environment
from noctaya_core.remote_models import remote_document

from noctaya_operator.kube.objects import Object
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.keys import CLIENT_KEYS_FIELD, ENGINE_KEY_FIELD
from noctaya_operator.render import shards
from noctaya_operator.render.gateway import frontend_of, gateway_settings

(DESCRIPTION_FIELD,) = document_settings({names.ENV_MODEL_DESCRIPTION: ""})
LINE_FIELDS = tuple(
    document_settings(
        dict.fromkeys((names.ENV_CONCURRENCY, names.ENV_ENGINE_ROOM, names.ENV_OVERFLOW_AFTER), "")
    )
)
(PRIORITIES_FIELD,) = document_settings({names.ENV_ENGINE_PRIORITIES: ""})
(_URL_FIELD,) = document_settings({names.ENV_REMOTE_URL: ""})
(_CA_FIELD,) = document_settings({names.ENV_REMOTE_CA_FILE: ""})
_KEY_FIELDS = (CLIENT_KEYS_FIELD, ENGINE_KEY_FIELD, _CA_FIELD)
_NOTICES = {
    names.ENV_ACTIVATION_FAILURE_FILE: shards.FAILURE,
    names.ENV_PREWARMING_FILE: shards.PREWARMING,
    names.ENV_LEAVING_REPLICAS_FILE: shards.LEAVING_REPLICAS,
    names.ENV_RUNNING_REPLICAS_FILE: shards.RUNNING_REPLICAS,
}


def render_files(
    plan: FrontendPlan,
    gateway: LLMGateway,
    *,
    addresses: Iterable[str],
    notices: shards.Files,
    former: shards.Files | None,
    revoke_former: bool = False,
    with_fallback: bool = False,
    with_description: bool = False,
    with_line: bool = False,
    with_priorities: bool = False,
) -> shards.Files:
    """The document, the list of its keys, and the notices that are not empty.

    `addresses` are those of the public Service. With `former` files the document keeps their key files, for
    Pods that have not mounted the new ones yet. `revoke_former` ends that for the keys of clients.
    """
    document = _document(plan, gateway, addresses)
    if with_description:
        described = with_idle_time(dict(plan.engine.variables), plan.scaling)
        document[DESCRIPTION_FIELD] = described[names.ENV_MODEL_DESCRIPTION]
    if with_fallback:
        document |= document_settings(fallback_environment(plan.endpoint))
    if not with_line:
        document = {field: value for field, value in document.items() if field not in LINE_FIELDS}
    if not with_priorities:
        document.pop(PRIORITIES_FIELD, None)
    before = json.loads((former or {}).get(shards.DOCUMENT) or "{}")
    kept = [ENGINE_KEY_FIELD] if revoke_former else [CLIENT_KEYS_FIELD, ENGINE_KEY_FIELD]
    document |= {name: before[name] for name in kept if name in before}
    return _files(document, key_files(plan.endpoint), notices)


def render_remote_files(
    name: str,
    gateway: LLMGateway,
    *,
    former: shards.Files,
    is_mounted: Callable[[Iterable[str]], bool],
    revoke_former: bool = False,
) -> shards.Files:
    """Render the document of a remote model, with the LLMGateway's keys, limits, aliases and CORS.

    Until all Pods mount its key files, it keeps those of the `former` document. A new URL applies at once,
    and never gets the former key. With `revoke_former`, the keys of clients don't wait either.
    """
    spec, remote = gateway.spec, gateway.spec.remote_models[name]
    endpoint = Endpoint(authentication=spec.authentication, cors=spec.cors, engine_key_ref=remote.key_ref)
    keys = key_files(endpoint)
    if remote.ca_ref is not None:
        keys[names.ENV_REMOTE_CA_FILE] = f"{remote.ca_ref.name}/{remote.ca_ref.key}"
    document = remote_document(
        name,
        remote,
        namespace=gateway.namespace,
        aliases=_aliases_naming(name, gateway),
        environment=optional_environment(endpoint) | _key_paths(keys),
    )
    before = json.loads(former.get(shards.DOCUMENT) or "{}")
    if before and not is_mounted(keys.values()):
        if before.get(_URL_FIELD) == remote.url:
            for field in document.keys() & {ENGINE_KEY_FIELD, _CA_FIELD}:
                document[field] = before.get(field)
        if CLIENT_KEYS_FIELD in document and CLIENT_KEYS_FIELD in before and not revoke_former:
            document[CLIENT_KEYS_FIELD] = before[CLIENT_KEYS_FIELD]
        document = {field: value for field, value in document.items() if value is not None}
    return _files(document | {"created": gateway.metadata.creation_timestamp}, keys, {})


def _files(document: Object, keys: Mapping[str, str], notices: shards.Files) -> shards.Files:
    # New Pods also need the former key files, for as long as the document names them.
    paths = (document[field] for field in _KEY_FIELDS if field in document)
    named = {path.removeprefix(f"{names.SERVICE_KEYS_DIR}/") for path in paths}
    files = {
        shards.DOCUMENT: shards.document_text(document),
        shards.KEYS: "\n".join(sorted(named.union(keys.values()))),
        **notices,
    }
    return {ending: text for ending, text in files.items() if text}


def render_failure(message: str | None, activations: Iterable[str], generation: str | None = None) -> str:
    """The file that says why these open activations can't succeed.

    Without a message it has only the generation, which ends the pause after failed starts, or is empty.
    """
    if message is None:
        return json.dumps({"message": "", "generation": generation}) if generation else ""
    return json.dumps({"message": message, "activations": sorted(activations)}, ensure_ascii=False)


def _document(plan: FrontendPlan, gateway: LLMGateway, addresses: Iterable[str]) -> Object:
    service, own = plan.service, plan.names
    host, files = own.host(own.public_service), f"{names.SERVICE_DOCUMENTS_DIR}/{own.service}"
    document: Object = {
        "name": own.service,
        "namespace": own.namespace,
        "created": service.metadata.creation_timestamp,
        "models": list(plan.engine.models),
        **alias_fields(_aliases_naming(own.service, gateway), own.service),
        # A request to one of these hosts need not name its model.
        "hosts": [own.service, f"{own.service}.{own.namespace}", host, f"{host}.cluster.local", *addresses],
        "leaving": plan.placement.step.leaving,
    }
    if plan.engine.aliases:
        document["aliases"] = sorted({*document.get("aliases", ()), *plan.engine.aliases})
    if plan.variants is not None:
        document[DOCUMENT_FIELD] = plan.variants.document()
    env, _ = gateway_settings(plan, frontend_of(plan))
    settings = {
        **{variable: value for variable, value in env.items() if isinstance(value, str)},
        **_inherited(service, gateway),
        **{variable: f"{files}.{ending}" for variable, ending in _NOTICES.items()},
    }
    settings.pop(names.ENV_PREDECESSOR_DRAIN, None)
    settings.pop(names.ENV_MODEL_DESCRIPTION, None)
    settings |= _key_paths(key_files(plan.endpoint))
    return {name: value for name, value in (document | document_settings(settings)).items() if value}


def _aliases_naming(service: str, gateway: LLMGateway) -> Targets:
    """The valid aliases with this service as a target. A pass over one service checks no others."""
    own = {
        alias: value
        for alias, value in gateway.spec.aliases.items()
        if value == service or (isinstance(value, list | tuple) and service in value)
    }
    return parse_aliases(own).targets


def _key_paths(keys: Mapping[str, str]) -> dict[str, str]:
    return {variable: f"{names.SERVICE_KEYS_DIR}/{key}" for variable, key in keys.items()}


def key_files(endpoint: Endpoint) -> dict[str, str]:
    """The keys of Secrets, as SECRET/KEY, by the variables that name their files."""
    clients = endpoint.authentication
    references = {
        names.ENV_CLIENT_API_KEY_FILE: clients.secret_ref if clients else None,
        names.ENV_ENGINE_API_KEY_FILE: endpoint.engine_key_ref,
    }
    return {variable: f"{ref.name}/{ref.key}" for variable, ref in references.items() if ref is not None}


def _inherited(service: LLMService, gateway: LLMGateway) -> dict[str, str]:
    """The LLMGateway's CORS origins, for a service without its own."""
    cors = gateway.spec.cors if service.spec.endpoint.cors is None else None
    return {names.ENV_CORS_ORIGINS: ",".join(cors.origins)} if cors is not None else {}
