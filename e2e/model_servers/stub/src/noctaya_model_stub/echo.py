"""A WebSocket that sends back each message."""

from __future__ import annotations

import asyncio

from websockets.frames import Frame, Opcode
from websockets.http11 import Request
from websockets.server import ServerProtocol


class Echo:
    """Takes over a connection after the `request` for an upgrade."""

    def __init__(self, request: bytes, transport: asyncio.Transport) -> None:
        self._protocol = ServerProtocol(max_size=None)
        self._transport = transport
        self.receive(request)

    def receive(self, data: bytes) -> None:
        protocol = self._protocol
        protocol.receive_data(data)
        for event in protocol.events_received():
            if isinstance(event, Request):
                protocol.send_response(protocol.accept(event))
            elif isinstance(event, Frame) and event.opcode is Opcode.TEXT:
                protocol.send_text(bytes(event.data), fin=event.fin)
            elif isinstance(event, Frame) and event.opcode is Opcode.BINARY:
                protocol.send_binary(bytes(event.data), fin=event.fin)
            elif isinstance(event, Frame) and event.opcode is Opcode.CONT:
                protocol.send_continuation(bytes(event.data), fin=event.fin)
        for piece in protocol.data_to_send():
            if piece:
                self._transport.write(piece)
        if protocol.close_expected():
            self._transport.close()
