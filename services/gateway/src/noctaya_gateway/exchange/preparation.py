"""What some requests need between their body and their admission: the model renamed for the engine, a broken
body refused, the right replica found. A warm request for one replica under the engine's own name skips it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from noctaya_gateway.bodies.conversation import LARGEST_BODY, carries_conversation, read_conversation
from noctaya_gateway.bodies.members import is_coded, reader_for
from noctaya_gateway.bodies.model_name import body_fault, place_model, whole_model
from noctaya_gateway.bodies.refusals import has_sealed_thoughts
from noctaya_gateway.bodies.renamed_request import PLAIN_LIMIT, rename_request
from noctaya_gateway.catalogue.ollama import DELETE_PATH, MANAGEMENT_PATHS
from noctaya_gateway.client.subprotocols import HEADER as SUBPROTOCOLS
from noctaya_gateway.client.wire import without
from noctaya_gateway.errors import BadRequest, GatewayError, LookupUnavailable
from noctaya_gateway.exchange.own_answers import is_show
from noctaya_gateway.exchange.stored import response_path
from noctaya_gateway.exchange.variant_choice import choose_variant
from noctaya_gateway.keys.authenticator import CREDENTIAL_HEADERS
from noctaya_gateway.line.replica_choice import Preference

if TYPE_CHECKING:
    from noctaya_gateway.bodies.members import NamedModel
    from noctaya_gateway.catalogue.model_names import ModelNames
    from noctaya_gateway.client.responses import Reply
    from noctaya_gateway.exchange.transaction import Transaction
    from noctaya_gateway.services.service import Service


class Prepared(Protocol):
    """The exchange, as its preparation sees it."""

    transaction: Transaction
    service: Service

    def has_enough(self) -> bool:
        """Whether it could go on with what there is of its body."""

    def admit(self) -> None:
        """Go on."""

    def reply(self, reply: Reply) -> None:
        """End with a response of the gateway's own."""

    def failed(self, error: GatewayError) -> None:
        """End with an error."""


class Preparation:
    """The steps for one request; `advance` takes as many as its body allows.

    Args:
        renames: whether the body's `model` may need another name.
        routed_as: the name in the URL that chose the service, if one did.
        routed_by_body: whether the body's `model` chose it.
    """

    __slots__ = ("_has_chosen", "_is_sealed", "_renames", "_routed_as", "_routed_by_body")

    def __init__(self, *, renames: bool = False, routed_as: str = "", routed_by_body: bool = False) -> None:
        self._has_chosen = False
        self._is_sealed = False
        self._renames = renames
        self._routed_as = routed_as
        self._routed_by_body = routed_by_body

    def advance(self, exchange: Prepared) -> None:
        """More of the body has come: rename, check, find the replica, and have the request admitted."""
        transaction, service = exchange.transaction, exchange.service
        request, body = transaction.request, transaction.body
        if transaction.task is not None:
            if not body.whole:
                body.pause(transaction.client)
            return
        places = service.balancer.has_choice and not request.safe and carries_conversation(request)
        try:
            if not self._settle_name(transaction, service):
                return
            if not body.whole:
                if self._routed_by_body:
                    body.members()  # part by part, so that the check below need not read megabytes at once
                if not exchange.has_enough() or self._needs_whole(transaction, places=places):
                    return
            # An engine that runs refuses a broken body itself; none is started for that.
            if self._routed_by_body and not service.ready and (fault := body_fault(body)):
                raise BadRequest(fault)
        except GatewayError as error:
            exchange.failed(error)
            return
        if places:
            conversation = read_conversation(request, body)
            transaction.preference = Preference(
                conversation=conversation.key,
                history=conversation.history,
                system=conversation.system,
                system_size=conversation.system_size,
            )
            transaction.stored = response_path(conversation.previous_response) or transaction.stored
        if transaction.stored and service.ready and not _use_remembered(transaction, service):
            transaction.task = transaction.context.loop.create_task(_search(exchange))
        else:
            exchange.admit()

    def _settle_name(self, transaction: Transaction, service: Service) -> bool:
        """Choose the variant or rename the model, once. Return False while more of the body must come."""
        body = transaction.body
        if service.names.table is not None and not self._has_chosen:
            if not choose_variant(transaction, service):
                return False
            self._has_chosen = True
        if self._renames and transaction.choice is None:
            if not (body.whole or self._routed_by_body or body.names_model(within=body.largest_read)):
                return False
            self._renames = False
            self._rename(transaction, service)
        return True

    def _needs_whole(self, transaction: Transaction, *, places: bool) -> bool:
        """Tell whether to await the rest of a body, to place it or to mend it after a refusal."""
        if not may_read_whole(transaction):
            return False
        # A search that finds nothing lets the request go on, so no body is searched twice.
        self._is_sealed = self._is_sealed or (not places and has_sealed_thoughts(transaction.body.parts))
        return places or self._is_sealed

    def _rename(self, transaction: Transaction, service: Service) -> None:
        """Give the engine its own name for the model. The answer is never labelled with a name that the
        service does not have, since that may be the name of other weights."""
        name, names = whole_model(transaction.body), service.names
        if name and not self._routed_as and names.for_engine(name) == name:
            return  # most requests, which are spared the search for the name's place
        if (named := place_model(transaction.body, name)) is None:
            return
        request = transaction.request
        path = request.target.partition(b"?")[0]
        uses_model = service.inference.ask(request.method, request.target) or is_show(request)
        if uses_model or (self._routed_by_body and path not in MANAGEMENT_PATHS):
            is_loose = path.startswith(b"/api/") or service.models.engine == "ollama"
            knows = names.knows_loosely if is_loose else names.knows
            is_known = self._routed_by_body or knows(named.name)
        else:  # no pattern may choose a model to pull, and no alias one to delete
            is_known = named.name in names.ids and path != DELETE_PATH
        if is_known:
            asked = named.name
        elif self._routed_as and names.served and uses_model:
            asked = self._routed_as
        else:  # the engine decides, and its answer says which model that was
            transaction.answer.rename("")
            return
        served = names.for_engine(asked)
        transaction.answer.rename("" if served == asked else asked)
        if served != named.name:
            rename_request(request, transaction.body, named, served)


def correct_held_name(transaction: Transaction, names: ModelNames, *, at_arrival: ModelNames) -> None:
    """Correct the model of a held request when the engine's names were unknown or have changed (rule G14).

    A small, plain body gets the name that the engine knows now. A name that the service has lost stays.

    Raises:
        BufferFull: the longer body has no room.
    """
    if transaction.choice is not None:  # it gets its name when it is sent
        return
    changed = (names.served, names.separator) != (at_arrival.served, at_arrival.separator)
    changed |= names.variant(transaction.answer.client_model) is not None
    guess = names.listed[0] if names.listed and not names.served else names.main
    if not (changed or guess != names.main) or (model := _named_model(transaction)) is None:
        return
    asked = transaction.answer.client_model or model.name
    if changed and names.knows(asked):
        served = names.for_engine(asked)
    else:
        served = names.main if model.name == guess else model.name
    if served != model.name:
        rename_request(transaction.request, transaction.body, model, served)
        transaction.answer.rename(asked)


def correct_held_key(transaction: Transaction, service: Service) -> None:
    """Replace the key of a request that arrived for another engine. Raises AuthenticationUnavailable."""
    request = transaction.request
    request.passing = without(request.passing, CREDENTIAL_HEADERS - {SUBPROTOCOLS})
    request.passing += service.auth.engine_lines()


def _named_model(transaction: Transaction) -> NamedModel | None:
    request, body = transaction.request, transaction.body
    if not (body.whole and body.kept) or body.received > PLAIN_LIMIT or is_coded(request.headers):
        return None
    reader = reader_for(request.headers)  # the body's own has the places from before an earlier rename
    for part in body.parts:
        reader.feed(part)
    return reader.model


def may_read_whole(transaction: Transaction) -> bool:
    """Whether the rest of a body may be awaited only to place its request or to ask for usage. When memory
    is short, only if it may continue a stored response, which no other replica could answer."""
    request, body, budget = transaction.request, transaction.body, transaction.context.budget
    if max(request.content_length, body.held) >= min(LARGEST_BODY, body.largest_read):
        return False
    return budget.used < budget.limit // 4 or b"/responses" in request.target.partition(b"?")[0]


def _use_remembered(transaction: Transaction, service: Service) -> bool:
    location = transaction.context.stored.remembered(transaction.stored, (service,))
    if location is not None:
        transaction.preference = Preference(holder=location.address)
    return location is not None


async def _search(exchange: Prepared) -> None:
    """Ask the service's replicas for the stored object. If none has it, the engine's own answer says so."""
    transaction, service = exchange.transaction, exchange.service
    keys = [
        line for line in transaction.request.passing if line.partition(b":")[0].lower() in CREDENTIAL_HEADERS
    ]
    try:
        location = await transaction.context.stored.search(transaction.stored, [(service, keys)])
    except LookupUnavailable as error:
        transaction.task = None
        if service.balancer.has_choice or service.balancer.suspicions.closed:
            exchange.failed(error)
            return
    else:
        transaction.task = None
        if location is not None:
            transaction.preference = Preference(holder=location.address)
    exchange.admit()
