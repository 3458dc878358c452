"""What a client of Ollama gets around its answer, with any engine: heartbeats before, and an unload after."""

from __future__ import annotations

from noctaya_gateway.catalogue import ollama
from noctaya_gateway.exchange.own_answers import ollama_request, permitted_stop_file
from noctaya_gateway.exchange.transaction import Transaction
from noctaya_gateway.ollama.answers import encode
from noctaya_gateway.services.service import Service


class OllamaClient:
    """The client of one request for inference. Create it while the body is still held."""

    def __init__(self, transaction: Transaction, service: Service) -> None:
        self._transaction, self._service = transaction, service
        transaction.body.members()  # which reads the body before it is freed
        small = ollama_request(transaction.body)
        only_loads = bool(small) and not ollama.has_input(small)
        self.may_stream = transaction.request.target in ollama.GENERATE_PATHS and not only_loads

    def heartbeat(self) -> bytes:
        """Return a line without content, since Ollama's SDKs reject comments; nothing for a whole answer."""
        transaction, members = self._transaction, self._transaction.body.members()
        if not members.ended or members.values.get("stream") is False:
            return b""
        named = members.model.name if members.model else self._service.names.main
        piece = ollama.empty_piece(transaction.request.target, transaction.answer.client_model or named)
        return encode(piece) + b"\n"

    def unload_if_asked(self) -> None:
        """Have the model stopped after its last request, if this request has `keep_alive` 0."""
        file = permitted_stop_file(self._service, self._transaction.key)
        if file is not None and ollama.has_zero_keep_alive(self._transaction.body.members().values):
            self._service.unloading.ask(file)
