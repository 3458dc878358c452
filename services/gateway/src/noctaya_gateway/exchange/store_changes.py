"""Requests that would change Ollama's store. Only a running engine that may have one gets them (rule G16)."""

from __future__ import annotations

from noctaya_service.keys.key_file import ClientKey

from noctaya_gateway.catalogue import ollama
from noctaya_gateway.client.request import Request
from noctaya_gateway.errors import FixedModel, GatewayError
from noctaya_gateway.exchange.own_answers import answer_pull
from noctaya_gateway.exchange.preparation import Preparation, Prepared
from noctaya_gateway.exchange.translation import engine_kind
from noctaya_gateway.services.cold_answers import unwoken_error
from noctaya_gateway.services.service import Service


class RefusedPull(Preparation):
    """A pull that no engine gets. It succeeds if the model is served already, and else ends in `refusal`."""

    __slots__ = ("_refusal",)

    def __init__(self, refusal: GatewayError) -> None:
        super().__init__()
        self._refusal = refusal

    def advance(self, exchange: Prepared) -> None:
        """Answer once the body has come."""
        body = exchange.transaction.body
        if body.whole or body.received > ollama.LARGEST_BODY:
            if (reply := answer_pull(exchange.service, body)) is not None:
                exchange.reply(reply)
            else:
                exchange.failed(self._refusal)


def check_store_change(service: Service, request: Request, key: ClientKey | None) -> RefusedPull | None:
    """Return None if the engine may get the request. Raises the refusal of any request but a pull."""
    try:
        _require_open_store(service, request, key)
    except GatewayError as refusal:
        if request.target != ollama.PULL_PATH or not request.has_body:
            raise
        return RefusedPull(refusal)
    return None


def _require_open_store(service: Service, request: Request, key: ClientKey | None) -> None:
    # An unknown program may have a store with Ollama's routes.
    if (
        service.settings.fixed_model
        or service.standby is not None
        or engine_kind(service) not in ("", "ollama")
    ):
        raise FixedModel(f"{request.method.decode()} {request.target.decode()}")
    if key is not None and not key.admin:
        service.admin_routes.check(request)
    if not service.ready:
        raise unwoken_error(service, request)
