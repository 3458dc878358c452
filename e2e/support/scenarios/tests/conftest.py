"""A stub on this machine for the tests of the kit's client."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from noctaya_kit import beside
from noctaya_model_stub import Settings, Stub
from noctaya_scenarios.chat import Client


@pytest.fixture
def stub() -> Iterator[Stub]:
    """A stub that listens."""
    with beside(Stub(Settings(token_delay=0.01, pod="pod-a"))) as stub:
        yield stub


@pytest.fixture
def client(stub: Stub) -> Client:
    """A client of it."""
    return Client("127.0.0.1", stub.port)
