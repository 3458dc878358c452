"""What a stopped server leaves behind."""

import asyncio
import socket

import pytest
from noctaya_model_hub import Faults
from noctaya_model_hub.exchange import text_reply
from noctaya_model_hub.faults import RequestLog
from noctaya_model_hub.server import Server


@pytest.mark.parametrize("turns", range(6))
async def test_a_connection_that_is_being_accepted_is_closed_too(turns: int) -> None:
    server = Server(lambda request: text_reply("any", 200, "text"), faults=Faults(), log=RequestLog())
    with socket.socket() as client:
        async with server.listening() as port:
            client.connect(("127.0.0.1", port))
            for _ in range(turns):
                await asyncio.sleep(0)
        assert asyncio.all_tasks() == {asyncio.current_task()}
