"""The engine's side of a request that is written anew for its replica, by the table of that moment.

Replicas of two revisions have different adapters, or even engines, so each is first asked for a list. That
happens once on each connection, since an address may lead to another process a moment later. llama-server
lists its adapters, because it takes any number for one. vLLM and SGLang refuse an adapter that they lack, so
their list of models only has to show that they are the table's engine.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final, NamedTuple
from urllib.parse import urlsplit

import msgspec

from noctaya_gateway.backends.json_client import LARGEST_RESPONSE
from noctaya_gateway.bodies.remote_request import rewrite_form
from noctaya_gateway.client.wire import without
from noctaya_gateway.errors import BadRequest, GatewayError
from noctaya_gateway.exchange.tokens.request import engine_path
from noctaya_gateway.exchange.upstream import Owner, Upstream
from noctaya_gateway.exchange.variant_choice import current_variant, missing_adapter, only_counts
from noctaya_gateway.keys.authenticator import CREDENTIAL_HEADERS
from noctaya_gateway.services.adapter_verdicts import refusal_words
from noctaya_gateway.variants import adapters
from noctaya_gateway.variants.adapters import LLAMACPP, SGLANG, ListedAdapter
from noctaya_gateway.variants.parameters import add_end_tokens, put

if TYPE_CHECKING:
    from noctaya_gateway.backends.balancer import Address
    from noctaya_gateway.backends.connection import UpstreamConnection
    from noctaya_gateway.backends.response_head import FilteredHead
    from noctaya_gateway.client.conversation import Header
    from noctaya_gateway.exchange.transaction import Transaction
    from noctaya_gateway.services.service import Service

_MOST_LISTS: Final = 3
"""A server that closes the connection after each list is not asked for ever."""
_FRAMING: Final = (b"content-length", b"transfer-encoding")


class _Held(NamedTuple):
    """A response that the gateway reads before the client may get it."""

    status: int
    reason: bytes
    headers: list[Header]
    body: bytearray


class VariantUpstream(Upstream):
    """One request to a variant, or to any name of a service with adapters."""

    __slots__ = ("_choice", "_folders", "_held", "_is_listing", "_lists_left", "_path")

    def __init__(self, owner: Owner, transaction: Transaction, service: Service) -> None:
        super().__init__(owner, transaction, service)
        assert transaction.choice is not None
        self._choice = transaction.choice
        self._path = engine_path(transaction.request.target)
        self._folders: Sequence[str] = ()
        """The versions of its adapter that this replica may have; empty if it needs no adapter."""
        self._held: _Held | None = None
        self._is_listing = False
        self._lists_left = 0

    # The request

    def forward(self, address: Address) -> None:
        """Send the request to `address`, unless it is clear that its adapter is not there."""
        try:
            variant = current_variant(self._choice, self._service, self._path)
        except GatewayError as error:
            self._owner.failed(error)
            return
        adapter = None if variant is None or only_counts(self._path) else variant.adapter
        self._folders = () if adapter is None else adapter.folders
        self._lists_left = _MOST_LISTS
        if adapter is not None and not adapter.folders:
            self._look_elsewhere(address)
        else:
            super().forward(address)

    @property
    def _sets_scales(self) -> bool:
        names = self._service.names
        return names.engine == LLAMACPP and names.has_adapters

    def reached(self, connection: UpstreamConnection, parts: list[bytes] | None = None) -> None:
        """Send the request as this replica needs it."""
        if self._transaction.request.safe or not self._transaction.body.received:
            super().reached(connection)
            return
        if self._lists_left and self._needs_list(connection):
            self._ask_for_list(connection)
            return
        listed = connection.adapters or ()
        chosen = adapters.find_listed(listed, self._folders) if listed else None
        engine = self._service.names.engine
        is_suited = chosen is not None if engine == LLAMACPP else connection.engine == engine
        if self._folders and not (engine and is_suited):
            connection.close()
            self._look_elsewhere(connection.address)
            return
        while chosen is not None and not chosen.is_in(self._folders[:1]):
            self._folders = self._folders[1:]
        try:
            parts = [self._write_form() if self._choice.boundary else self._write(listed, chosen)]
        except GatewayError as error:
            connection.close()
            self._owner.failed(error)
            return
        super().reached(connection, parts)

    def _needs_list(self, connection: UpstreamConnection) -> bool:
        if self._sets_scales:
            return connection.adapters is None
        return bool(self._folders) and not connection.engine

    @property
    def _keys(self) -> list[bytes]:
        passing = self._transaction.request.passing
        return [line for line in passing if line.partition(b":")[0].lower() in CREDENTIAL_HEADERS]

    def _ask_for_list(self, connection: UpstreamConnection) -> None:
        host = urlsplit(self._service.settings.backend_url).netloc.encode()
        path = b"/lora-adapters" if self._sets_scales else b"/v1/models"
        lines = (b"GET %b HTTP/1.1" % path, b"Host: " + host, b"User-Agent: noctaya-gateway", *self._keys)
        self._lists_left -= 1
        self._is_listing = True
        self.connection = connection
        connection.attach(self, False)
        connection.send(b"\r\n".join((*lines, b"\r\n")), last=True)

    @property
    def _engine_name(self) -> str:
        names = self._service.names
        if self._choice.variant is None:
            return names.for_engine(self._choice.asked)
        if not self._folders or names.engine == LLAMACPP:
            return names.main
        return f"{names.main}:{self._folders[0]}" if names.engine == SGLANG else self._folders[0]

    def _write(self, listed: Sequence[ListedAdapter], chosen: ListedAdapter | None) -> bytes:
        """Write each member once and without escapes in its name, so that the engine reads what we read."""
        choice, names = self._choice, self._service.names
        members = choice.members_of(self._transaction.body.parts)
        if names.has_adapters:
            members = {name: value for name, value in members.items() if adapters.passes_member(name, value)}
            self._set_content_type(b"application/json")
        if choice.variant is not None and choice.path == self._path:  # else a translation has applied them
            choice.variant.apply(members, self._path, names.engine)
        if self._folders and choice.variant and (tokens := choice.variant.end_tokens(self._folders[0])):
            add_end_tokens(members, self._path, tokens)
        if choice.asked:
            put(members, "model", self._engine_name)
        if self._sets_scales:
            adapters.set_scales(members, listed, chosen, names.folders)
        return msgspec.json.encode(members)

    def _write_form(self) -> bytes:
        if self._folders and b"/audio/" not in self._path:
            raise BadRequest("A request to an adapter must be JSON on this path.")
        form = b"".join(self._transaction.body.parts)
        media, body = rewrite_form(form, self._choice.boundary, self._engine_name, adapters.passes_member)
        self._set_content_type(media)
        return body

    def _set_content_type(self, media: bytes) -> None:
        request = self._transaction.request
        request.passing = [*without(request.passing, (b"content-type",)), b"Content-Type: " + media]

    def _look_elsewhere(self, address: Address) -> None:
        """Leave a replica that lacks the adapter. The request's wait decides how it goes on."""
        self.leave()
        if (work := self._transaction.work) is None:
            assert self._choice.variant is not None
            self._owner.failed(missing_adapter(self._choice.variant, self._choice))
        else:
            work.avoided |= {address}
            self._owner.admit()

    # The response

    def upstream_head(
        self, status: int, reason: bytes, headers: list[Header], filtered: FilteredHead | None = None
    ) -> None:
        """Hold a list, and each response that may name an adapter's folder."""
        is_refusal = bool(self._folders) and status in (400, 404)
        is_stored = not self._transaction.body.received and status == 200 and _is_json(headers)
        if self._is_listing or is_refusal or is_stored:
            self._held = _Held(status, reason, headers, bytearray())
        else:
            super().upstream_head(status, reason, headers, filtered)

    def upstream_data(self, data: bytes) -> None:
        """See Receiver."""
        if (held := self._held) is None:
            super().upstream_data(data)
            return
        held.body.extend(data)
        if self._is_listing:
            del held.body[LARGEST_RESPONSE:]  # vLLM lists every version that it has ever loaded
        elif len(held.body) > LARGEST_RESPONSE:
            self._held = None
            self._pass_on(held)

    def upstream_end(self, trailers: Sequence[Header], by_closing: bool = False) -> None:
        """See Receiver."""
        if (held := self._held) is None:
            super().upstream_end(trailers, by_closing)
            return
        connection = self.connection
        assert connection is not None
        self._held = self.connection = None
        if self._is_listing:
            self._take_list(held, connection)
        elif self._folders and adapters.says_it_lacks(bytes(held.body), self._folders[0]):
            self._note_refusal(bytes(held.body))
            self._try_older_version(connection.address)
        elif self._pass_on(self._without_folders(held)):
            super().upstream_end(trailers, by_closing)

    def upstream_lost(self, reason: str, *, arrived: bool) -> None:
        """See Receiver. While the list is awaited, the request itself has not been sent."""
        was_listing, self._is_listing = self._is_listing, False
        self._held = None
        super().upstream_lost(reason, arrived=arrived and not was_listing)

    def close(self, client_left: bool = False) -> None:
        """Also note that the adapter's version has answered, if it has."""
        super().close(client_left)
        watch = self._service.watch
        if self._folders and self._choice.has_output and watch is not None:
            watch.adapters.answered.add(self._folders[0])

    def _note_refusal(self, error: bytes) -> None:
        """Have a version tested that the engine has found and could not load."""
        watch = self._service.watch
        folder = self._folders[0]
        words = refusal_words(error, folder, self._choice.asked)
        if watch is None or not words:
            return
        self._choice.refusal = words
        watch.adapters.suspect(folder, self._keys)
        if folder in watch.adapters.answered:  # the table may still have the version before it
            self._folders = (folder,)

    def _take_list(self, held: _Held, connection: UpstreamConnection) -> None:
        self._is_listing = False
        if held.status == 401:  # the engine checks the client's own key
            if self._pass_on(held):
                super().upstream_end(())
            return
        connection.adapters = adapters.read_listed(bytes(held.body))
        connection.engine = adapters.engine_of(bytes(held.body))
        if self._needs_list(connection):
            self._lists_left = 0
        self._connect(connection.address)  # the pool hands out the connection that it got last

    def _try_older_version(self, address: Address) -> None:
        if len(self._folders) == 1:
            self._look_elsewhere(address)
        else:
            self._folders = self._folders[1:]
            self._connect(address)

    def _without_folders(self, held: _Held) -> _Held:
        """Put the variants' names in place of the engine's."""
        names, body = self._service.names, bytes(held.body)
        for folder in self._folders or names.folders:
            if folder.encode() in body and folder in names.folders:
                name = json.dumps(names.folders[folder])[1:-1].encode()
                body = body.replace(f"{names.main}:{folder}".encode(), name).replace(folder.encode(), name)
        if body == held.body:
            return held
        headers = [header for header in held.headers if header[0].lower() not in _FRAMING]
        headers.append((b"Content-Length", b"%d" % len(body)))
        return held._replace(headers=headers, body=bytearray(body))

    def _pass_on(self, held: _Held) -> bool:
        """Give the client what was held. Return False if the request has ended or was sent again instead."""
        super().upstream_head(held.status, held.reason, held.headers)
        if self._answer.begun and not self._transaction.done and held.body:
            super().upstream_data(bytes(held.body))
        return self._answer.begun and not self._transaction.done


def _is_json(headers: Sequence[Header]) -> bool:
    return any(name.lower() == b"content-type" and b"/json" in value for name, value in headers)
