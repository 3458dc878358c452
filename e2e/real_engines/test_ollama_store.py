"""A model of Ollama's store, at real Ollama and at a run that has not started it yet."""

import subprocess
from pathlib import Path

import httpx
import pytest
from noctaya_engine_contract.conversations import NOCTAYA
from noctaya_engine_contract.ollama_suite.servers import real_ollama
from noctaya_engine_contract.one_command import serving
from noctaya_parts import ensure
from noctaya_small_models.random_models import write_shallow_model

pytestmark = [pytest.mark.release, pytest.mark.xdist_group("others"), pytest.mark.timeout(900)]

TEMPLATE = "{{ range $turn := .Messages }}{{ $turn.Content }}\n{{ end }}" + "{{/* a long comment */}}" * 300
MODELFILE = f'''FROM ./weights.gguf
TEMPLATE """{TEMPLATE}"""
SYSTEM "Talk like a pirate."
PARAMETER num_ctx 512
PARAMETER num_predict 1
PARAMETER num_thread 1
'''
NAMES = (
    *("chat", "CHAT", " chat", "chat:local", "chat:latest:local", "library/chat", "Library/Chat:LATEST"),
    *("registry.ollama.ai/library/chat", "https://registry.ollama.ai/library/chat:latest"),
    *("http://registry.ollama.ai/library/chat", "me/own:v1", "registry.ollama.ai/me/own:v1"),
    *("own:v1", "library/own:v1", "me/chat", "ollama.com/library/chat", "registry.ollama.ai/chat"),
)


def answers(url: str) -> dict[tuple[str, str], object]:
    """Describe each name, and then ask it. A refusal is None."""
    found: dict[tuple[str, str], object] = {}
    with httpx.Client(base_url=url, timeout=300, trust_env=False) as http:
        for path in ("/api/show", "/api/chat", "/v1/chat/completions"):
            members = ("template", "system") if path == "/api/show" else ("model",)
            for name in NAMES:
                body = {"model": name, "messages": [{"role": "user", "content": "Hi"}], "stream": False}
                reply = http.post(path, json=body | {"max_tokens": 1})
                found[path, name] = [reply.json()[each] for each in members] if reply.is_success else None
    return found


def test_its_template_its_system_prompt_and_its_names_are_ollamas(tmp_path: Path) -> None:
    (store := tmp_path / ".ollama").mkdir()
    write_shallow_model(store / "weights.gguf")
    (store / "Modelfile").write_text(MODELFILE)
    with real_ollama(store, []) as url:
        for name in ("chat", "me/own:v1"):
            command = [str(ensure("ollama")["ollama"]), "create", name]
            subprocess.run(command, cwd=store, env={"HOME": str(store), "OLLAMA_HOST": url}, check=True)
        expected = answers(url)
    assert expected["/api/show", "library/chat"] == [TEMPLATE, "Talk like a pirate."]
    (tmp_path / "models.yaml").write_text(
        "models: {chat: 'ollama://chat', 'me/own:v1': 'ollama://me/own:v1'}"
    )
    with serving(NOCTAYA, tmp_path, "ollama", "models.yaml") as client:
        assert answers(str(client.base_url).removesuffix("/v1/")) == expected
