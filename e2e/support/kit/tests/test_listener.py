"""A server that stops leaves no connection behind, whatever state that is in."""

from __future__ import annotations

import asyncio
import gc
import socket

import pytest
from noctaya_kit import Listener


async def answer_nothing(accepted: socket.socket) -> None:
    reader, writer = await asyncio.open_connection(sock=accepted)
    try:
        await reader.read()
    finally:
        writer.transport.abort()


@pytest.mark.parametrize("turns", range(6))
async def test_a_connection_is_closed_however_far_its_acceptance_has_come(turns: int) -> None:
    listener = Listener(answer_nothing)
    with socket.create_connection(("127.0.0.1", listener.open())) as client:
        for _ in range(turns):
            await asyncio.sleep(0)
        await listener.stop()
        for _ in range(3):  # what was told to close does so in the next turns
            await asyncio.sleep(0)
        client.settimeout(10)
        try:
            assert client.recv(1) == b""
        except ConnectionResetError:  # it was never accepted
            assert turns < 2
    gc.collect()  # an open socket would be an error here
