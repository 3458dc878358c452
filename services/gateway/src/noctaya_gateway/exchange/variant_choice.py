"""Which variant a request is for, and which requests a service with adapters refuses (rule G25)."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from noctaya_gateway.bodies.members import TOKEN_LIMIT, is_coded
from noctaya_gateway.bodies.model_name import query_model
from noctaya_gateway.bodies.outer_members import read_object
from noctaya_gateway.bodies.remote_request import FORM_BOUNDARY
from noctaya_gateway.bodies.renamed_request import PLAIN_LIMIT, inflate, replace_body
from noctaya_gateway.catalogue.model_names import UNREAD_TABLE, ModelNames
from noctaya_gateway.client.wire import without
from noctaya_gateway.errors import (
    AdminRoute,
    BadRequest,
    RequestTooLarge,
    UnknownModel,
    UseHttp,
    VariantUnavailable,
)
from noctaya_gateway.exchange.own_answers import is_show
from noctaya_gateway.exchange.tokens.request import engine_path
from noctaya_gateway.keys.admin_routes import admin_routes
from noctaya_gateway.services.inference import MAIN_PATHS, inference_paths, runs_model
from noctaya_gateway.variants.adapters import CHOICE_HEADERS, applies_adapters, passes_member
from noctaya_gateway.variants.choice import Choice

if TYPE_CHECKING:
    from noctaya_gateway.client.request import Request
    from noctaya_gateway.exchange.transaction import Transaction
    from noctaya_gateway.services.service import Service
    from noctaya_gateway.variants.parameters import Members, Variant


def choose_variant(transaction: Transaction, service: Service) -> bool:
    """Set the `choice` of a request that must be written anew, or raise its refusal.

    Return False while more of its body must come.
    """
    request, body, names = transaction.request, transaction.body, service.names
    if names.has_adapters and transaction.key is None:
        service.admin_routes.check(request, names.ids)
    in_url = transaction.answer.client_model or query_model(request.target)
    is_rewritten = names.has_adapters or names.is_of_variant(in_url)
    if request.upgrade and is_rewritten:
        raise UseHttp("Variants and models with adapters take no WebSocket.")  # its messages are not read
    if not _may_run_model(request, service):
        if names.has_adapters and transaction.stored:
            transaction.choice = Choice("", request.path)
        return True
    if not body.whole:
        if not (is_rewritten or body.names_model(within=body.largest_read)):
            return False
        if not (is_rewritten or names.is_of_variant(_name_so_far(transaction))):
            return True
        if max(request.content_length, body.received) > body.largest_read:
            raise RequestTooLarge(body.largest_read)
        return False
    try:
        choice = _read_choice(transaction)
    except (BadRequest, RequestTooLarge):
        if is_rewritten or names.is_of_variant(_name_so_far(transaction)):
            raise
        return True  # the engine judges it, as without variants
    if in_url and not names.knows_loosely(choice.asked):
        choice.asked = in_url
    if names.has_adapters or names.is_of_variant(choice.asked):
        _adopt(choice, transaction, service)
    return True


def choose_after_wait(transaction: Transaction, service: Service) -> bool:
    """Apply a table that has come while a request waited, and tell whether it has a `choice` now."""
    if service.names.table is None or transaction.choice is not None:
        return False
    was_renamed = service.names.variant(transaction.answer.client_model) is not None
    is_settled = choose_variant(transaction, service)
    if not is_settled or (was_renamed and transaction.variant is None):  # its body is too large to correct
        raise VariantUnavailable("The model's variants have changed. Send the request again.")
    return transaction.choice is not None


def current_variant(choice: Choice, service: Service, path: bytes) -> Variant | None:
    """Look up what a name means now; None for one without a variant. Raises why it can't answer on `path`."""
    names = service.names
    if (variant := names.variant(choice.asked)) is None:
        if choice.variant is not None:
            raise UnknownModel(f"The variant {choice.variant.name!r} has been removed.")
        _require_declared(choice, names)
        return None
    choice.variant = variant
    if variant.problem:
        raise VariantUnavailable(f"The variant {variant.name!r} is not valid: {variant.problem}.")
    if variant.adapter is None or only_counts(path):
        return variant
    if not (variant.adapter.folders or variant.adapter.coming):
        raise missing_adapter(variant)
    if service.remote is not None or not applies_adapters(names.engine, path):
        raise BadRequest(
            f"The engine of {variant.name!r} can't apply an adapter on {path[:200].decode('latin-1')}. "
            "Use another API, such as POST /v1/chat/completions."
        )
    return variant


def only_counts(path: bytes) -> bool:
    """Tell whether a path needs just the tokenizer, which adapters share with their base."""
    return not runs_model(path, b"") and inference_paths().lists(path)


def missing_adapter(variant: Variant, choice: Choice | None = None) -> VariantUnavailable:
    """Return the error for a variant whose adapter no replica has."""
    message = "" if variant.adapter is None else variant.adapter.message.rstrip(".")
    refusal = "" if choice is None else choice.refusal.rstrip(".")
    cause = message or refusal or "no ready replica has loaded it"
    return VariantUnavailable(f"The adapter of {variant.name!r} can't answer: {cause}.")


def with_parameters(transaction: Transaction, service: Service, engine: str) -> list[bytes]:
    """Return the body for a translation, a fallback or a provider, with its variant's parameters."""
    choice, parts = transaction.choice, transaction.body.parts
    if choice is None or choice.boundary or choice.path != engine_path(transaction.request.target):
        return parts
    members = choice.members_of(parts)
    if choice.asked:
        members["model"] = choice.asked
    if (variant := current_variant(choice, service, choice.path)) is not None:
        variant.apply(members, choice.path, engine)
        if variant.adapter is None:
            members["model"] = service.names.main
    return [msgspec.json.encode(members)]


def _may_run_model(request: Request, service: Service) -> bool:
    """Tell whether a body may ask for inference. An engine may have routes that the gateway does not know."""
    if request.safe or not request.has_body:
        return False
    if request.target in MAIN_PATHS or inference_paths().lists(engine_path(request.target)):
        return True
    try:
        admin_routes().check(request, service.names.ids)
    except AdminRoute:  # the key or the owner has opened it
        return False
    return not is_show(request)


def _name_so_far(transaction: Transaction) -> str:
    model = transaction.body.members().model
    return "" if model is None else model.name


def _read_choice(transaction: Transaction) -> Choice:
    request, parts = transaction.request, transaction.body.parts
    path = engine_path(request.target)
    if not (parts and parts[0].startswith(b"{")):
        # `passing` describes the body as it is now: a rename may have inflated it.
        headers = [(name, value) for name, _, value in (line.partition(b":") for line in request.passing)]
        for name, value in headers:
            if name.lower() == b"content-type" and (boundary := FORM_BOUNDARY.match(value.strip())):
                if is_coded(headers):
                    raise BadRequest("This model takes no compressed form.")
                return Choice(_name_so_far(transaction), path, boundary=boundary[1])
        if is_coded(headers):
            parts = inflate(parts, PLAIN_LIMIT)
    data = b"".join(parts)
    members = read_object(data)
    return Choice(_model_of(members), path, parsed=(data, members))


def _model_of(members: Members) -> str:
    try:
        name: str | None = _decode_name(members.get("model", b"null"))
    except (ValueError, msgspec.MsgspecError):
        raise BadRequest("`model` must be a string.") from None
    return (name or "")[:TOKEN_LIMIT]


_decode_name = msgspec.json.Decoder(str | None).decode


def _adopt(choice: Choice, transaction: Transaction, service: Service) -> None:
    """Check a choice before anything is woken, and hold its JSON plain and in one piece."""
    request, body, names = transaction.request, transaction.body, service.names
    if choice.boundary and not choice.asked:  # its name may be in a field that can't be read
        raise BadRequest("The form needs a text field `model`.")
    variant = current_variant(choice, service, choice.path)
    if names.has_adapters:
        request.passing = without(request.passing, CHOICE_HEADERS)
    if choice.parsed is not None:
        data, members = choice.parsed
        for name, value in members.items() if names.has_adapters else ():
            passes_member(name, value)
        if data is not body.parts[0]:
            replace_body(request, body, [data])
            request.headers = [each for each in request.headers if each[0].lower() != b"content-encoding"]
            request.passing = without(request.passing, (b"content-encoding",))
    is_renamed = variant is not None or names.for_engine(choice.asked) != choice.asked
    transaction.answer.rename(choice.asked if is_renamed else "")
    transaction.choice = choice


def _require_declared(choice: Choice, names: ModelNames) -> None:
    asked = choice.asked
    if not asked or names.declares(asked):
        return
    if names.table is UNREAD_TABLE:
        raise VariantUnavailable("The gateway has not got the model's variants yet. Try again shortly.")
    knows = names.knows_loosely if choice.path.startswith(b"/api/") else names.knows
    if not (knows(asked) and names.declares(names.for_engine(asked))):
        raise UnknownModel(f"The model {asked[:200]!r} does not exist. GET /v1/models lists the models.")
