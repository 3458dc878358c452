"""Where llama-server differs from the other engines: it lacks Cohere's path, and ignores `dimensions`."""

from __future__ import annotations

import copy
from typing import TYPE_CHECKING, Final

import msgspec

from noctaya_gateway.bodies.members import BYTE_ORDER_MARK
from noctaya_gateway.exchange.tokens.reports import UNREADABLE
from noctaya_gateway.services.request_notes import dimensions_ignored

if TYPE_CHECKING:
    from noctaya_gateway.client.request import Request
    from noctaya_gateway.exchange.transaction import Transaction
    from noctaya_gateway.services.service import Service

_COHERE_RERANK: Final = b"/v2/rerank"
_EMBEDDINGS: Final = b"/v1/embeddings"
DIFFERING_PATHS: Final = (_COHERE_RERANK, _EMBEDDINGS)
"""Requests whose target begins otherwise are spared this module."""
_LONGEST_VECTOR: Final = 1 << 20


class _Embedding(msgspec.Struct, gc=False):
    dimensions: int | None = None


_decode = msgspec.json.Decoder(_Embedding).decode


def request_to_send(transaction: Transaction, service: Service) -> Request:
    """Return the request with the engine's own path, and note a `dimensions` that it will ignore."""
    request = transaction.request
    if service.models.engine != "llamacpp":
        return request
    if request.path == _COHERE_RERANK:
        # The client's request keeps its path, for the access log and for a fallback.
        request = copy.copy(request)
        request.target = b"/v1" + request.target.removeprefix(b"/v2")
    elif transaction.attempts == 1 and transaction.body.whole:
        asked = _dimensions(b"".join(transaction.body.parts))
        if 0 < asked < _LONGEST_VECTOR and asked != service.models.about(service.names.main).embedding_length:
            service.notes.add(dimensions_ignored(asked))
    return request


def _dimensions(body: bytes) -> int:
    """Read the length of vectors that a body asks for; 0 if it asks for none."""
    if b'"dimensions"' not in body:
        return 0
    try:
        return _decode(body.removeprefix(BYTE_ORDER_MARK)).dimensions or 0
    except UNREADABLE:
        return 0
