"""The checks and the lists of models for a key that is limited to some models (see `services.key_scope`)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final
from urllib.parse import parse_qs

from noctaya_gateway.catalogue import ollama
from noctaya_gateway.catalogue.entries import Entry
from noctaya_gateway.catalogue.model_list import describe_model, list_reply, model_in_path
from noctaya_gateway.catalogue.model_names import answer_check, is_check, is_list_path, text_reply
from noctaya_gateway.client.request import Request
from noctaya_gateway.client.responses import Reply
from noctaya_gateway.errors import (
    GatewayError,
    LimitedKey,
    ModelRequired,
    RequestTooLarge,
    UnknownModel,
    UseHttp,
)
from noctaya_gateway.exchange.own_answers import is_show, ollama_request
from noctaya_gateway.exchange.preparation import Prepared
from noctaya_gateway.exchange.transaction import Transaction
from noctaya_gateway.keys.admin_routes import admin_routes
from noctaya_gateway.services.inference import APIS, VERSION, is_responses_socket
from noctaya_gateway.services.key_scope import granted_names, may_use, only_model
from noctaya_gateway.services.service import Service

_PATHS: Final = frozenset(
    spelling.encode()
    for api in ("OpenAI", "Anthropic", "Ollama", "Rerankers, classifiers", "Tokenizers")
    for path in APIS[api]
    for spelling in (path, path.removeprefix(VERSION))
) | {ollama.SHOW_PATH}
"""On engines' own routes, such as /generate, the base model answers whatever `model` says."""


def check_limited_head(transaction: Transaction, service: Service) -> Reply | None:
    """Answer a read, or return None for a request whose body decides. Raises the refusal of all others."""
    request = transaction.request
    if is_responses_socket(request.target, request.upgrade):
        raise UseHttp("An API key that is limited to some models can't use a WebSocket.")
    if request.upgrade:
        raise LimitedKey("a WebSocket")  # each of its messages may name another model
    if request.safe:
        return _answer_read(transaction, service)
    if request.method != b"POST" or request.path not in _PATHS:
        raise _closed(request)
    admin_routes().check(request)  # a head may hide a second request, whatever paths the owner allows
    if not granted_names(transaction.key, service.names):
        raise UnknownModel("There is no model here that this API key may use.")
    query = parse_qs(request.target.partition(b"?")[2].decode("utf-8", "replace"))
    renamed = transaction.answer.client_model
    for name in [renamed] if renamed else query.get("model", ()):
        _require(name, transaction, service)
    return None


def passes_limited_body(exchange: Prepared) -> bool:
    """Tell whether the request may go on. If not, it has ended, or more of its body must come."""
    transaction, service = exchange.transaction, exchange.service
    request, body = transaction.request, transaction.body
    if max(request.content_length, body.received) > body.largest_read:
        exchange.failed(RequestTooLarge(body.largest_read))
        return False
    if not body.whole:
        return False
    try:
        if not is_show(request):
            _require(only_model(request, body.parts), transaction, service)
            return True
        name = ollama.requested_model(ollama_request(body))
        _require(name, transaction, service)
        exchange.reply(service.models.show(name))
    except GatewayError as error:
        exchange.failed(error)
    return False


def describe_granted(path: bytes, service: Service, names: Sequence[str]) -> list[str]:
    """Return the entries for the list at `path`, without the members that name a base or a service."""
    models, entries = service.models, []
    for name in names:
        entry, about = Entry(context=models.entry(name).context), models.about_listed(name)
        if path == ollama.TAGS_PATH:
            entries.append(ollama.describe_tag(name, entry, about, models.created))
        elif path != ollama.RUNNING_PATH:
            entries.append(describe_model(name, entry, models.created, service.state, models.task_of(name)))
        elif _is_loaded(service, name):
            entries.append(ollama.describe_running(name, entry, about, models.created, service.idle))
    return entries


def _is_loaded(service: Service, name: str) -> bool:
    if not service.ready or service.remote is not None:
        return False
    return bool(service.names.variant(name) or service.models.running([name]))


def _answer_read(transaction: Transaction, service: Service) -> Reply:
    request, path = transaction.request, transaction.request.path
    granted = granted_names(transaction.key, service.names) or ()
    if is_list_path(path):
        return list_reply(describe_granted(path, service, granted))
    if path in (ollama.TAGS_PATH, ollama.RUNNING_PATH):
        return ollama.list_reply(describe_granted(path, service, granted))
    if name := model_in_path(path):
        _require(name, transaction, service)
        return text_reply(describe_granted(path, service, [name])[0])
    if path == ollama.VERSION_PATH:
        catalogue = service.models.catalogue
        return ollama.version_reply(catalogue.ollama_version if catalogue else "")
    if is_check(request.method, path):
        return answer_check(request, service.state)
    raise _closed(request)


def _require(name: str, transaction: Transaction, service: Service) -> None:
    if not name:
        granted = granted_names(transaction.key, service.names) or ()
        raise ModelRequired("This API key is limited to some models.", granted, in_body=True)
    if not may_use(transaction.key, name, service.names):
        raise UnknownModel(
            f"The model {name[:200]!r} does not exist, or needs another API key. "
            "GET /v1/models lists the models of this key."
        )


def _closed(request: Request) -> LimitedKey:
    return LimitedKey((b"%b %b" % (request.method, request.path[:200])).decode("utf-8", "replace"))
