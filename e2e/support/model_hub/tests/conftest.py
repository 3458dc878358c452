"""A hub with one repository, and a client of it."""

from collections.abc import AsyncIterator

import httpx
import pytest
from noctaya_model_hub import Hub, Pattern, Served, running_hub


@pytest.fixture
def hub() -> Hub:
    made = Hub()
    weights = Pattern(size=3_000_007, seed=7)
    made.create("org/model", {"config.json": "{}\n", "sub/vocab.txt": "a\nb\n", "model.safetensors": weights})
    return made


@pytest.fixture
async def served(hub: Hub) -> AsyncIterator[Served]:
    async with running_hub(hub) as running:
        yield running


@pytest.fixture
async def http(served: Served) -> AsyncIterator[httpx.AsyncClient]:
    async with httpx.AsyncClient(base_url=served.url, trust_env=False, verify=False, timeout=60) as client:
        yield client
