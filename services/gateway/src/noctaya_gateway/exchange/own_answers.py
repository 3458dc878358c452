"""Which requests for a service the gateway answers in place of the engine (rules G3, G15, G16 and G21)."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from noctaya_service.keys.key_file import ClientKey

from noctaya_gateway.bodies.body import RequestBody
from noctaya_gateway.bodies.model_name import syntax_error
from noctaya_gateway.catalogue import ollama
from noctaya_gateway.catalogue.model_names import SHORT_LIST_PATH, State, answer_check, is_check
from noctaya_gateway.client.request import Request
from noctaya_gateway.client.responses import Reply
from noctaya_gateway.errors import BadRequest, GatewayError, ObjectNotFound, PageNotFound, StaysLoaded
from noctaya_gateway.exchange.stored import may_return, stored_path
from noctaya_gateway.services.inference import MAIN_PATHS, wrong_task
from noctaya_gateway.services.service import Service

_READS: Final = (b"GET", b"HEAD")
_COHERE_EMBED: Final = b"/v2/embed"
_KNOWN_ENGINES: Final = ("llamacpp", "vllm", "sglang", "ollama")


def is_show(request: Request) -> bool:
    """Whether this is Ollama's `POST /api/show`, which only reads."""
    return request.method == b"POST" and request.target.partition(b"?")[0] == ollama.SHOW_PATH


def ollama_request(body: RequestBody) -> dict[str, Any]:
    """The members of a small body that has all come; empty for any other."""
    small = body.whole and body.received <= ollama.LARGEST_BODY
    return ollama.parse_request(b"".join(body.parts)) if small else {}


def answer_open(service: Service, request: Request, *, draining: bool) -> Reply | None:
    """The answer to a safe request that needs no key: a CORS preflight, or a load balancer's check."""
    if service.cors_enabled and (preflight := service.cors.preflight(request.method, request.headers)):
        return preflight
    keyless = service.auth.enabled and not request.credentials
    if (keyless or draining) and not request.upgrade and is_check(request.method, request.target):
        return answer_check(request, service.state, draining=draining)
    return None


def own_answer(
    service: Service, request: Request, body: RequestBody, key: ClientKey | None, alias: str
) -> Reply | None:
    """The answer to a request about models that is not for the engine; None for any other request.

    `alias` is the client's name for the model, if the body has been given another name; else empty.

    Raises:
        GatewayError: the request names no model or object of this service, is for another task, would
            wake it in vain, or may not unload it.
    """
    path, models = request.target.partition(b"?")[0], service.models
    # `ollama stop` unloads every kind of model by a request to generate.
    if path in ollama.GENERATE_PATHS and ollama.asks_to_unload(members := ollama_request(body)):
        name = ollama.requested_model(members)
        return ollama.done_reply(path, alias or name, "unload") if _unload(service, name, key) else None
    if models.task and request.method == b"POST" and service.refuses(path):
        raise wrong_task(service.name, models.task, path)
    if not service.ready:
        if not (request.wakes or may_return(service)) and (stored := stored_path(request)):
            raise ObjectNotFound(stored, on_standby=service.state is State.STANDBY)
        if path == _COHERE_EMBED and _lacks_cohere_embed(service):
            raise PageNotFound("This model's engine has no /v2/embed. Use POST /v1/embeddings.")
        # An engine that runs refuses a broken body itself; none is started for that.
        if body.whole and body.received and _declares_json(request, path) and (fault := syntax_error(body)):
            raise BadRequest(fault)
    elif is_show(request):
        name = ollama.requested_model(ollama_request(body))
        is_renamed = service.names.knows(name) and service.names.for_engine(name) != name
        if may_run_ollama(service) and not (is_renamed or service.names.variant(name)):
            return None
    elif _is_live(service, path) or _has_unknown_names(service):
        return None
    return _about_models(service, request, body)


def stand_in(service: Service, request: Request, body: RequestBody, status: int) -> Reply | None:
    """What a sleeping service would answer, if `status` says that the engine lacks the path; else None."""
    if status in (404, 405) and not request.upgrade:
        if is_check(request.method, request.target):
            return answer_check(request, service.state)
        if request.target == ollama.PULL_PATH:
            return answer_pull(service, body)
        with suppress(GatewayError):
            return _about_models(service, request, body)
    return None


def answer_pull(service: Service, body: RequestBody) -> Reply | None:
    """Report the success of a pull if its model is served already; None for any other model."""
    request = ollama_request(body)
    is_served = service.names.knows_loosely(ollama.requested_model(request))
    return ollama.pulled_reply(request) if is_served else None


def may_run_ollama(service: Service) -> bool:
    """Tell whether the service may have an engine that answers Ollama's routes itself."""
    return service.remote is None and service.standby is None and service.models.may_be_ollama


def _lacks_cohere_embed(service: Service) -> bool:
    """Tell whether a start would only end in 404. The owner knows better, and a fallback may have it."""
    if service.fallback is not None or _COHERE_EMBED.decode() in service.settings.wake_paths:
        return False
    return service.models.engine in ("llamacpp", "ollama")


def _has_unknown_names(service: Service) -> bool:
    """Tell whether only the engine's own list is complete. Without a document it may be any program."""
    if service.namespace or service.names.table is not None:
        return False
    return service.models.catalogue is None or service.models.outdated


def _is_live(service: Service, path: bytes) -> bool:
    """Tell whether a running engine answers this path best. It does not know when its model sleeps."""
    if path.startswith(SHORT_LIST_PATH):
        # An unknown program, or llama-server as a router, may mean something else by this path.
        is_unknown = service.models.engine not in _KNOWN_ENGINES
        return service.remote is None and (is_unknown or service.models.has_several)
    is_undescribed = service.models.description.sleep_after is None
    asks_engine = path == ollama.VERSION_PATH or (path == ollama.RUNNING_PATH and is_undescribed)
    return asks_engine and may_run_ollama(service)


def permitted_stop_file(service: Service, key: ClientKey | None) -> Path | None:
    """Return the file that stops the service, if a client of Ollama with this key may have it stopped."""
    if service.ready and may_run_ollama(service) and service.models.has_several:
        return None  # a stop would also unload Ollama's other models
    return service.settings.stop_file if key is None or key.admin else None


def _unload(service: Service, name: str, key: ClientKey | None) -> bool:
    """Have the model stopped, or return False to leave the request to Ollama. Raises if neither can be."""
    is_loaded = service.ready and service.remote is None
    if (file := permitted_stop_file(service, key)) is not None:
        service.models.require(name)
        if service.state is not State.COLD:  # else the stop might meet the next start
            service.unloading.ask(file)
    elif is_loaded and may_run_ollama(service):
        return False
    elif is_loaded:
        raise StaysLoaded(service.name, needs_admin=service.settings.stop_file is not None)
    return True


def _declares_json(request: Request, path: bytes) -> bool:
    types = (value.lower() for name, value in request.headers if name.lower() == b"content-type")
    return request.wakes and path in MAIN_PATHS and next(types, b"").startswith(b"application/json")


def _about_models(service: Service, request: Request, body: RequestBody) -> Reply | None:
    if is_show(request):
        return service.models.show(ollama.requested_model(ollama_request(body)))
    if request.method in _READS and not request.upgrade:
        return service.models.answer(request.target, state=service.state, idle=service.idle)
    return None
