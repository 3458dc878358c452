"""The gateway learns a replica's room before it releases a backlog."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest
from noctaya_kit import eventually

from .conftest import Serve
from .harness.backend import hold
from .harness.services import chat


@pytest.mark.usefixtures("patient_reads")
async def test_a_cold_backlog_fills_only_the_slots_that_were_read_with_the_engines_key(
    serve: Serve, tmp_path: Path
) -> None:
    (tmp_path / "key").write_text("engine-secret\n")
    rig = serve()
    backend = await rig.add("a", healthy=False, engineApiKeyFile=str(tmp_path / "key"))
    backend.documents["/v1/models"] = {"data": [{"id": "a", "owned_by": "llamacpp"}]}
    backend.documents["/props"] = {"total_slots": 2}
    answer, backend.script = backend.script, hold
    await rig.gateway.start()
    backlog = asyncio.gather(*(rig.gateway.ask(body=chat("a")) for _ in range(6)))
    await rig.shows("a", pending=6)
    await rig.set_healthy(a=True)
    await eventually(lambda: len(backend.calls) >= 2)
    await answer(backend.calls[0])
    backend.calls[0].finish()
    await backend.call(3)
    await rig.shows("a", pending=5)
    assert len(backend.calls) == 3
    (read,) = (read for read in backend.reads if read.head.target == b"/props")
    assert read.head.one("authorization") == b"Bearer engine-secret"
    backend.script = answer
    for call in backend.open_calls:
        await answer(call)
        call.finish()
    assert [reply.status for reply in await backlog] == [200] * 6
