"""gptme, an agent that nobody here wrote, with many models on one address."""

from __future__ import annotations

import asyncio
import os
from pathlib import Path

import pytest
import pytest_asyncio

from ..harness.judges import build_python, run
from ..harness.services import ServicesRig
from .test_many_models import answer


@pytest_asyncio.fixture(loop_scope="session")
async def programs() -> Path:
    """Where they are, installed before the test's time begins to count."""
    return await build_python()


async def gptme(home: Path, port: int, program: Path, *arguments: str) -> str:
    """What it prints. It knows no other address, and what it looks for elsewhere goes to the gateway too."""
    gateway = f"http://127.0.0.1:{port}"
    environment = {
        "HOME": str(home),
        "PATH": os.environ["PATH"],
        "OPENAI_BASE_URL": f"{gateway}/v1",
        "OPENAI_API_KEY": "none",
        "GPTME_NO_LOCAL_DISCOVERY": "1",
        "HTTP_PROXY": gateway,
        "HTTPS_PROXY": gateway,
        "NO_PROXY": "127.0.0.1",
    }
    variables = [f"{name}={value}" for name, value in environment.items()]
    return await run(["env", "-i", *variables, program, *arguments], cwd=home, within=None)


@pytest.mark.slow
@pytest.mark.release
async def test_an_agent_lists_sleeping_models_and_talks_to_each(
    pair: ServicesRig, programs: Path, tmp_path: Path
) -> None:
    await pair.set_healthy(one=False, two=False)
    for backend in pair.backends.values():
        backend.script = answer
    port = pair.gateway.port
    util = programs / "gptme-util"
    listed = await gptme(tmp_path, port, util, "models", "list", "--provider", "local", "--simple")
    names = ("org/One-7B", "one-small", "gpt-4o", "Two-1B", "claude")
    assert listed.split() == [f"local/{name}" for name in names]
    for name, model, program, *arguments in (
        ("one", "org/One-7B", util, "llm", "generate"),
        ("two", "Two-1B", programs / "gptme", "--non-interactive", "--tools", "none"),
    ):
        asking = asyncio.create_task(
            gptme(tmp_path, port, program, *arguments, "--model", f"local/{model}", "hi")
        )
        await pair.shows(name, held=1, within=300)  # it imports for some seconds of CPU
        pair.backends[name].set_healthy(True)
        assert "hello" in await asking
        assert set(pair.calls()[name]) == {model}
