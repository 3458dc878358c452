"""A busy gateway writes at the end of a turn, and loses or reorders nothing."""

from __future__ import annotations

import asyncio
from unittest.mock import Mock

import pytest
from noctaya_gateway.client import outbox
from noctaya_kit import eventually

from .stage import ok
from .test_repeated_heads import ASK, connections


@pytest.fixture(autouse=True)
def busy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(outbox, "BUSY", 0)


async def test_a_pipelined_request_is_answered_after_the_collected_response() -> None:
    async with connections() as pair:
        pair.client.data_received(ASK + b"nonsense")
        await eventually(lambda: pair.to_backend.written)
        pair.backend.data_received(ok())
        await eventually(lambda: pair.to_client.closed)
        assert [response[9:12] for response in pair.to_client.written] == [b"200", b"400"]


async def test_a_drain_waits_for_the_collected_response() -> None:
    async with connections() as pair:
        pair.client.data_received(ASK)
        await eventually(lambda: pair.to_backend.written)
        pair.backend.data_received(ok())
        pair.client.shutdown()
        assert pair.transcript()[1] == (b"", False)
        await eventually(lambda: pair.to_client.closed)
        assert pair.to_client.written[0].endswith(b"\r\n\r\nok")


async def test_the_request_of_a_client_that_left_is_not_sent() -> None:
    async with connections() as pair:
        pair.client.data_received(ASK)
    await asyncio.sleep(0)
    assert pair.transcript()[0] == (b"", True)


async def test_a_write_that_fails_keeps_no_other_back(caplog: pytest.LogCaptureFixture) -> None:
    box, second = outbox.Outbox(asyncio.get_running_loop(), ()), Mock()
    box.add(Mock(side_effect=RuntimeError))
    box.add(second)
    await eventually(lambda: second.called)
    assert "a write failed" in caplog.text
