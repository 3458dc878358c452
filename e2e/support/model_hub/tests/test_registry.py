"""The registry, judged by oras."""

import asyncio
from pathlib import Path

from noctaya_model_hub import Content, Hub, Served
from noctaya_parts import ensure


async def test_oras_pulls_with_the_password_alone(served: Served, hub: Hub, tmp_path: Path) -> None:
    digest = hub.artifacts["team/model"].push(
        {"config.json": Content(b"{}")}, tag="v1", users={"puller": "right"}
    )
    host = served.url.removeprefix("http://")

    async def pull(reference: str, password: str) -> bool:
        login = ["--plain-http", "--username", "puller", "--password", password]
        program = ensure("oras")["oras"]
        process = await asyncio.create_subprocess_exec(
            program,
            "pull",
            *login,
            f"{host}/team/model{reference}",
            cwd=tmp_path,
            env={"HOME": str(tmp_path)},
        )
        return await process.wait() == 0

    assert not await pull(":v1", "wrong")
    for reference in (":v1", f"@{digest}"):
        assert await pull(reference, "right")
        assert (tmp_path / "config.json").read_text() == "{}"
        (tmp_path / "config.json").unlink()
    assert not await pull(":v2", "right")
