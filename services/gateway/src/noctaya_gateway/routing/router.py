"""Finds the service of a request at a shared address, and hands the request to an `Exchange`.

The first of these that names a service decides: the Host header, `?model=`, the path `/v1/models/{id}`, the
body's `model`, the id of a stored object. Safe requests that name no service, such as the one for the list of
models, are answered here.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine, Sequence
from contextlib import suppress
from typing import Any

from noctaya_gateway.bodies.body import MEBIBYTE
from noctaya_gateway.bodies.conversation import carries_conversation, read_conversation
from noctaya_gateway.bodies.members import CompressedReader, is_coded
from noctaya_gateway.bodies.model_name import (
    find_model,
    locate_model,
    plain_model,
    query_model,
    with_query_model,
)
from noctaya_gateway.catalogue.model_list import model_in_path
from noctaya_gateway.catalogue.model_names import LIST_PATH, answer_check, is_check
from noctaya_gateway.catalogue.ollama import MANAGEMENT_PATHS, older_name
from noctaya_gateway.client.conversation import Client, ModelConversation
from noctaya_gateway.client.request import NOTABLE, Request
from noctaya_gateway.client.responses import Reply
from noctaya_gateway.client.wire import lines_of, without
from noctaya_gateway.errors import (
    STORE_ADVICE,
    AuthenticationUnavailable,
    Draining,
    FixedModel,
    GatewayError,
    ModelRequired,
    ObjectNotFound,
    RequestTooLarge,
    UnknownModel,
    UseHttp,
)
from noctaya_gateway.exchange.context import ProxyContext
from noctaya_gateway.exchange.exchange import Exchange, open_exchange
from noctaya_gateway.exchange.own_answers import is_show, ollama_request
from noctaya_gateway.exchange.preparation import Preparation, may_read_whole
from noctaya_gateway.exchange.stored import Candidate, may_return, response_path, stored_path
from noctaya_gateway.exchange.transaction import Transaction
from noctaya_gateway.keys.authenticator import CREDENTIAL_HEADERS
from noctaya_gateway.keys.web_guard import WebGuard
from noctaya_gateway.reports.time_slice import TimeSlice
from noctaya_gateway.routing.table import ServiceTable
from noctaya_gateway.services.inference import MAIN_PATHS, is_responses_socket
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.target_choice import suited_targets


class Router:
    """The conversation of one request at a shared address; after routing it passes events on."""

    __slots__ = ("_exchange", "_guard", "_keyless", "_table", "_transaction", "request")

    def __init__(self, transaction: Transaction, table: ServiceTable, guard: WebGuard | None = None) -> None:
        self.request = transaction.request
        self._transaction = transaction
        self._table = table
        self._guard = guard
        self._exchange: Exchange | None = None
        self._keyless = False
        """True without a valid key at a gateway where only some services ask for one."""

    # By the head

    def begin(self) -> None:
        """The head is complete: it may name the service already."""
        request, table = self.request, self._table
        self._transaction.start()
        try:
            if request.fault is not None:
                raise request.fault
            service = table.by_host(request.host)
            if service is None and self._guard is not None:
                self._check_page(self._guard)
            if service is not None:
                name = query_model(request.target) if service.names.differ else ""
                self._open_by_head(service, name if name and service.names.knows(name) else "")
            elif request.target in MAIN_PATHS or not self._route_by_target():
                if request.safe:
                    self._answer_here()
                    return
                if table.access.has_keys and request.credentials not in table.access.known:
                    self._keyless = not table.access.require_key(request.credentials)
                if request.expects_continue:
                    self._await_body()
        except GatewayError as error:
            self.failed(error)

    def _check_page(self, guard: WebGuard) -> None:
        """Refuse a web page that no service allows, unless keys decide: lists and errors name models."""
        request, table = self.request, self._table
        if not guard.is_foreign(request.headers):
            self._guard = None  # the service need not look again
        elif table.access.is_keyless(request.credentials) and (
            error := guard.refusal(request.headers, (table.cors,))
        ):
            raise error

    def _route_by_target(self) -> bool:
        """Go to the service that the target names, or begin to search for it; False if it names none."""
        request, table = self.request, self._table
        path = request.target.partition(b"?")[0]
        if name := query_model(request.target):
            if request.credentials not in table.access.known:
                table.access.require_key(request.credentials)
            targets = table.targets(name, request.credentials, request)
            self._transaction.chosen = bool(targets)
            if targets and (stored := stored_path(request)):
                self._wait_for(self._route_by_id(stored, targets, name))
            else:
                self._open_by_head(table.by_name(name, request.credentials, request), name)
        elif path.startswith(LIST_PATH + b"/") and not request.safe:
            self._open(table.by_name(model_in_path(path), request.credentials))
        else:
            # A body is read first: the path may be an engine's own for inference, such as /v1/videos/edits.
            return (request.safe or not request.has_body) and self._search_everywhere(stored_path(request))
        return True

    def _search_everywhere(self, path: str) -> bool:
        """Begin to search for the stored object at `path`; False if that is empty."""
        if path:
            services = self._table.access.whole_services(self.request.credentials)
            self._wait_for(self._route_by_id(path, services))
        return bool(path)

    def _open_by_head(self, service: Service, name: str) -> None:
        """Open the exchange of a request whose head named `service`, in the query as `name` if it has one."""
        request = self.request
        if name and (served := service.names.for_engine(name)) != name:
            request.target = with_query_model(request.target, served)
            request.passing = without(request.passing, (b"accept-encoding",))
            self._transaction.answer.rename(name)
        renames = request.has_body and (name or service.names.differ)
        self._open(service, Preparation(renames=True, routed_as=name) if renames else None)

    # By the body

    def body_arrived(self, data: bytes, whole: bool) -> None:
        """Body bytes; nearly every body comes in one piece that says plainly which model it is for."""
        transaction, table = self._transaction, self._table
        if self._exchange is None and not transaction.done:
            try:
                if (
                    whole
                    and not transaction.body.received
                    and transaction.task is None
                    and (name := plain_model(data))
                    and not (table.has_lists and table.targets(name, self.request.credentials))
                    # Requests to /v1 are spared the call.
                    and (self.request.target[:5] != b"/api/" or table.spelled(name, self.request) == name)
                ):
                    service, transaction.key = table.resolve(name, self.request.credentials, self.request)
                    same = service.names.for_engine(name) == name
                    self._open(service, None if same else Preparation(renames=True, routed_by_body=True))
                else:
                    self._hold(data, whole)
                    return
            except GatewayError as error:
                self.failed(error)
        if self._exchange is not None:
            self._exchange.body_arrived(data, whole)

    def _await_body(self) -> None:
        """Prepare to hold a body until it names its model."""
        transaction, request, table = self._transaction, self.request, self._table
        context = transaction.context
        if not self._keyless:  # its key may have been revoked since it became known
            table.access.require_key(request.credentials)
        if not request.has_body:
            raise ModelRequired("The request has no body.", table.access.models(request.credentials))
        if request.content_length > context.max_body:
            raise RequestTooLarge(context.max_body)
        if self._keyless and isinstance(reader := transaction.body.members(), CompressedReader):
            reader.limit_ratio()
        self._enlist()
        transaction.invite_body()

    def _hold(self, data: bytes, whole: bool) -> None:
        """Hold body bytes until the service is known."""
        transaction, body = self._transaction, self._transaction.body
        if self not in transaction.context.routers:
            self._await_body()
        body.arrived(data, whole, True)
        transaction.check_body(self.failed)
        context = transaction.context
        if context.uploads.defers(transaction, context.unrouted_budgets.of(self.request.content_length)):
            return
        limit = context.budget.limit
        if transaction.task is not None:
            if not whole:
                body.pause(transaction.client)
        # The room is a little less than one body may ever take of the budget.
        elif whole or body.names_model(within=max(limit // 2 - MEBIBYTE, limit * 3 // 8)):
            self._route_by_body()

    def _route_by_body(self) -> None:
        transaction, table, request = self._transaction, self._table, self.request
        body, credentials = transaction.body, request.credentials
        if request.target.startswith(b"/api/") and (name := older_name(ollama_request(body))):
            # `ollama run` tries to pull an unknown name, and shows the error of that request.
            service = table.by_name(table.spelled(name, request), credentials)
            if is_show(request) or request.target in MANAGEMENT_PATHS:
                self._open(service).body_arrived(b"", body.whole)
                return
        if locate_model(body) is None and self._search_everywhere(stored_path(request) or self._previous()):
            return
        named = find_model(body, lambda: table.access.models(credentials))
        if named is None:
            read = f"The first {body.held / MEBIBYTE:.0f} MiB of the body name no model; put `model` first."
            raise ModelRequired(read, table.access.models(credentials))
        name = table.spelled(named.name, request)
        targets = table.targets(name, credentials, request)
        transaction.chosen = bool(targets)
        if targets:
            continues = carries_conversation(request)
            if continues and not body.whole and may_read_whole(transaction):
                return
            if stored := self._previous() if continues else stored_path(request):
                self._wait_for(self._route_follow_up(stored, targets, name))
                return
        self._open_by_body(table.by_name(name, credentials, request))

    def _open_by_body(self, service: Service) -> None:
        exchange = self._open(service, Preparation(renames=True, routed_by_body=True))
        exchange.body_arrived(b"", self._transaction.body.whole)

    # By what an engine has stored

    def _previous(self) -> str:
        """The path of the response that the body continues; empty if there is none."""
        if self._keyless and is_coded(self.request.headers):
            return ""  # little is inflated without a key
        return response_path(read_conversation(self.request, self._transaction.body).previous_response)

    async def _route_by_id(self, path: str, services: Sequence[Service], name: str = "") -> None:
        """Go to the one of `services` that holds the object at `path`."""
        transaction = self._transaction
        if (service := await self._holder(path, services)) is None:
            raise ObjectNotFound(path)
        self._open_by_head(service, name)
        if not transaction.done:
            if not transaction.body.whole:
                transaction.body.resume(transaction.client)
            self.body_arrived(b"", transaction.body.whole)

    async def _route_follow_up(self, path: str, targets: Sequence[Service], alias: str) -> None:
        """Go to the target of a list alias that holds the object at `path`. If none that is awake does,
        to the first on standby, which has kept what it stored; else to the alias's usual choice."""
        request = self.request
        targets = suited_targets(targets, request.target)
        service = await self._holder(path, targets) or next((each for each in targets if each.can_wake), None)
        self._open_by_body(service or self._table.by_name(alias, request.credentials, request))

    async def _holder(self, path: str, services: Sequence[Service]) -> Service | None:
        transaction = self._transaction
        stored = transaction.context.stored
        location = stored.remembered(path, services) or await stored.search(path, _candidates(services))
        transaction.task = None
        return None if location is None or location.service.removed else location.service

    def _open(self, service: Service, preparation: Preparation | None = None) -> Exchange:
        """Begin the exchange; from here on it is as if the request had come to this service alone."""
        transaction = self._transaction
        transaction.context.routers.discard(self)
        transaction.client.belongs_to(service.key, service.leaving)
        if self._guard is not None:
            self._guard.check_service(self.request, service)
        if not service.auth.credential_headers:
            self.request.pass_credentials()
        exchange = self._exchange = Exchange(transaction, service, preparation)
        exchange.enter()
        return exchange

    def _enlist(self) -> None:
        """Count as a request that waits without a service."""
        transaction, context = self._transaction, self._transaction.context
        if self not in context.routers:
            context.routers.add(self)
            transaction.body.charge(context.unrouted_budgets.of(self.request.content_length))

    def _wait_for(self, work: Coroutine[Any, Any, None]) -> None:
        """Run `work` in a task, which ends with the request."""

        def ended(task: asyncio.Task[None]) -> None:
            if not task.cancelled() and (error := task.exception()) is not None:
                if not isinstance(error, GatewayError):
                    raise error
                self.failed(error)

        self._enlist()
        self._transaction.task = self._transaction.context.loop.create_task(work)
        self._transaction.task.add_done_callback(ended)

    # Requests for no service

    def _answer_here(self) -> None:
        request, table, context = self.request, self._table, self._transaction.context
        if (preflight := table.cors.preflight(request.method, request.headers)) is not None:
            self._transaction.reply(preflight, [b"x-request-id: " + request.request_id])
        elif is_check(request.method, request.target) and not request.upgrade:
            self._reply(answer_check(request, None, draining=context.draining))
        elif is_responses_socket(request.target, request.upgrade):
            table.access.require_key(request.credentials)
            raise UseHttp("A WebSocket needs ?model=NAME in its URL to choose a model.")
        elif table.is_list(request):
            self._wait_for(self._list())
        else:
            self._reply(table.answer(request))

    async def _list(self) -> None:
        """Answer with the list of models; of thousands it takes a while, in which other requests go on."""
        time_slice, listed = TimeSlice(), []
        for entries in self._table.list_entries(self.request):
            listed += entries
            await time_slice.pause()
        self._reply(self._table.render_list(self.request, listed))

    def _reply(self, reply: Reply) -> None:
        self._transaction.context.routers.discard(self)
        self._transaction.reply(reply, self._extra_lines())

    def _extra_lines(self) -> list[bytes]:
        request = self.request
        return [b"x-request-id: " + request.request_id, *lines_of(self._table.cors.headers(request.headers))]

    # Events of the connection and the process

    def failed(self, error: GatewayError) -> None:
        """End with an error."""
        if self._exchange is not None:
            self._exchange.failed(error)
        elif not self._transaction.done:
            self._transaction.context.routers.discard(self)
            self._transaction.fail(_with_store_advice(self.request, error), self._extra_lines())

    def client_gone(self) -> None:
        """End because the client left."""
        if self._exchange is not None:
            self._exchange.client_gone()
        elif not self._transaction.done:
            self._transaction.context.routers.discard(self)
            self._transaction.abandon("body" if self._transaction.task is None else "held")

    def client_blocked(self) -> None:
        """The client reads slowly."""
        self._transaction.answer.blocked = True
        if self._exchange is not None:
            self._exchange.client_blocked()

    def client_drained(self) -> None:
        """The client caught up."""
        if self._exchange is not None:
            self._exchange.client_drained()
        else:
            self._transaction.answer.blocked = False

    def tunnelled(self, data: bytes) -> None:
        """Bytes of the client after the backend switched protocols."""
        if self._exchange is not None:
            self._exchange.tunnelled(data)

    def part(self) -> None:
        """The process stops."""
        self.failed(Draining())


class RoutingDispatcher:
    """The dispatcher of a shared address: each request goes to the service of `table` that it names."""

    def __init__(self, context: ProxyContext, table: ServiceTable, guard: WebGuard | None = None) -> None:
        self.loop = context.loop
        self.outbox = context.outbox
        self.hides_metrics = context.hides_metrics
        self.notable = NOTABLE | CREDENTIAL_HEADERS
        self._context = context
        self._table = table
        self._guard = guard

    def is_draining(self) -> bool:
        """Whether connections end after the response under way."""
        return self._context.draining

    def open(self, client: Client, request: Request) -> ModelConversation:
        """The router for `request`, or its exchange where one service gets every request."""
        if (service := self._table.catch_all) is not None:
            if self._guard is not None:
                self._guard.check_service(request, service)
            if not service.auth.credential_headers:
                request.pass_credentials()
            return open_exchange(Transaction(self._context, client, request), service)
        return Router(Transaction(self._context, client, request), self._table, self._guard)


def _with_store_advice(request: Request, error: GatewayError) -> GatewayError:
    """Name the command that adds a model, if a request would add it to Ollama's store."""
    # `ollama push` begins with /api/me, and `ollama create` with a blob.
    path = request.target.partition(b"?")[0]
    if not request.safe and (
        path in MANAGEMENT_PATHS or path == b"/api/me" or path.startswith(b"/api/blobs/")
    ):
        if isinstance(error, UnknownModel) and request.target != b"/api/create":
            return UnknownModel(f"{error.message} {STORE_ADVICE}")
        # A copy has a source and a destination instead of a model, and the model to create is always unknown.
        if isinstance(error, ModelRequired | UnknownModel):
            return FixedModel("The request")
    return error


def _candidates(services: Sequence[Service]) -> list[Candidate]:
    """The services that have a replica. None gets the client's key, which may be meant for another."""
    found: list[Candidate] = []
    for service in services:
        if service.ready or may_return(service):
            with suppress(AuthenticationUnavailable):
                found.append((service, service.auth.engine_lines()))
    return found
