"""What a stopped server leaves behind."""

import asyncio
import socket

import pytest
from noctaya_model_hub import Hub
from noctaya_model_hub.exchange import Reply
from noctaya_model_hub.server import listening


@pytest.mark.parametrize("turns", range(6))
async def test_a_connection_that_is_being_accepted_is_closed_too(turns: int) -> None:
    with socket.socket() as client:
        async with listening(lambda request: Reply(200), Hub()) as port:
            client.connect(("127.0.0.1", port))
            for _ in range(turns):
                await asyncio.sleep(0)
        assert asyncio.all_tasks() == {asyncio.current_task()}
