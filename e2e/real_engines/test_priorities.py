"""Real vLLM follows the gateway's priorities."""

import asyncio
import shutil
from pathlib import Path

import httpx
import pytest
from noctaya_engine_contract.one_command import QUESTION, ask, serving
from noctaya_small_models.catalogue import MAIN, MODELS, ensure_model

pytestmark = [pytest.mark.xdist_group("others"), pytest.mark.timeout(900), pytest.mark.release]
BACKLOG = 24


async def answers_before_chat(url: httpx.URL) -> int:
    """Put a backlog into vLLM, and count those of its answers that end before a later chat's."""
    body = {"model": "chat", "messages": QUESTION, "max_tokens": 6, "ignore_eos": True}
    # Without heartbeats, the head of a stream shows that vLLM has the request. The priority must not count.
    headers = {"user-agent": "batch", "x-noctaya-heartbeats": "off", "x-vllm-priority": "-5"}
    async with httpx.AsyncClient(base_url=url, timeout=600, trust_env=False) as client:
        request = client.build_request(
            "POST", "/chat/completions", json=body | {"stream": True}, headers=headers
        )
        streams = await asyncio.gather(*(client.send(request, stream=True) for _ in range(BACKLOG)))
        batch = [asyncio.create_task(stream.aread()) for stream in streams]
        (await client.post("/chat/completions", json=body)).raise_for_status()
        ended = sum(answer.done() for answer in batch)
        assert all(b'"finish_reason":"length"' in answer for answer in await asyncio.gather(*batch))
    return ended


def test_a_chat_overtakes_a_backlog_inside_vllm(noctaya: Path, tmp_path: Path) -> None:
    shutil.copytree(ensure_model(MODELS[MAIN]), tmp_path / "chat", ignore=shutil.ignore_patterns("*.gguf"))
    # The gateway's room is far above the engine's, so only vLLM has a queue.
    (tmp_path / "models.yaml").write_text(
        "models:\n  chat: {source: ./chat, engine: vllm, context: 512, concurrency: 256,\n"
        "    args: --max-num-seqs 2 --dtype float32, env: {TORCHDYNAMO_DISABLE: '1'}}\n"
    )
    with serving(noctaya, tmp_path, "vllm", "models.yaml") as client:
        assert "Paris" in ask(client, "chat")
        ended = asyncio.run(answers_before_chat(client.base_url))
    print(f"{ended} of {BACKLOG} answers ended before the chat")
    assert ended < BACKLOG / 2
