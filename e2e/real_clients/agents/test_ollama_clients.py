"""The requests of programs that speak Ollama's API, and what they read of the answers.

The programs don't run here. Each test follows the source that its docstring names.
"""

import base64
import json
import re
import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import httpx
import ollama
import pytest
import yaml
from gguf import GGUFWriter, PoolingType
from noctaya_kit import Child, json_lines, until

CONTEXT = 4096
CONFIG = {
    "architectures": ["Qwen3VLForConditionalGeneration"],
    "model_type": "qwen3_vl",
    "vision_config": {"depth": 1},
    "text_config": {
        "num_hidden_layers": 2,
        "num_attention_heads": 2,
        "hidden_size": 64,
        "max_position_embeddings": 32768,
    },
}
TEMPLATE = "<|im_start|>{{ tools }}<tool_call>{% if enable_thinking %}<think></think>{% endif %}"
IMAGE = b"\x89PNG\r\n\x1a\n"
SCHEMA = {"type": "object", "properties": {"name": {"type": "string"}}, "required": ["name"]}
TOOL: Any = {
    "type": "function",
    "function": {"name": "turn_on", "description": "A light", "parameters": SCHEMA},
}
ARGUMENTS = {"name": "Küche"}
ASKS_FOR_TOOL = {"role": "user", "content": f"Think first, then call turn_on {json.dumps(ARGUMENTS)}"}
THOUGHTS = "thought0 thought1 "
ANSWER = "token0 token1 token2 "


def write_models(folder: Path) -> None:
    """Write a models file with a Qwen for vLLM, under two names, and an embedder for llama-server."""
    (folder / "qwen").mkdir()
    (folder / "qwen/config.json").write_text(json.dumps(CONFIG))
    (folder / "qwen/chat_template.jinja").write_text(TEMPLATE)
    (folder / "qwen/model.safetensors").write_text("weights")
    embedder = GGUFWriter(folder / "embed.gguf", "bert")
    embedder.add_context_length(512)
    embedder.add_pooling_type(PoolingType.MEAN)
    embedder.write_header_to_file()
    embedder.write_kv_data_to_file()
    embedder.close()
    qwen = {"source": "qwen", "context": CONTEXT}
    models = {"home": qwen, "coder:7b": dict(qwen), "embed": "embed.gguf"}
    (folder / "models.yaml").write_text(yaml.safe_dump({"models": models}))


def install_stubs(folder: Path) -> None:
    folder.mkdir()
    for program, family in (("vllm", "vllm"), ("llama-server", "llamacpp")):
        stub = f'"{sys.executable}" -m noctaya_model_stub --stub-family={family} --stub-token-count=3'
        (folder / program).write_text(f'#!/bin/sh\ncase "$*" in *--port*) exec {stub} "$@" ;; esac\n')
        (folder / program).chmod(0o755)


@pytest.fixture(scope="module")
def url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    home = tmp_path_factory.mktemp("home")
    write_models(home)
    install_stubs(home / "bin")
    command = [sys.executable, "-m", "noctaya_cli", "run", str(home / "models.yaml"), "--port=0", "--logs"]
    command += ["--host-memory=64Gi", f"--events={home / 'events'}"]
    env = dict.fromkeys(("HOME", "XDG_STATE_HOME", "XDG_CACHE_HOME", "XDG_CONFIG_HOME"), str(home))
    run = Child("noctaya run", command, log=home / "log", env=env | {"PATH": f"{home / 'bin'}:/usr/bin:/bin"})

    def find_url() -> str | None:
        run.check_running()
        events = json_lines(home / "events")
        started = [event for event in events if event["event"] == "service_started"]
        return next(event["url"] for event in events if event["event"] == "address") if started[2:] else None

    try:
        yield until(find_url, what="all models are served", seen=run.last_words).removesuffix("/v1")
    finally:
        run.stop(grace=60)


@pytest.fixture
def http(url: str) -> Iterator[httpx.Client]:
    with httpx.Client(base_url=url, timeout=120, trust_env=False) as client:
        yield client


def whole(answer: httpx.Response) -> Any:
    """Read a body as aiohttp does, which insists on the content type."""
    assert answer.status_code == 200, answer.text
    assert answer.headers["content-type"].startswith("application/json")
    return answer.json()


def lines(answer: httpx.Response) -> list[Any]:
    """Read a stream. Some clients parse blank lines too, and some drop a last line without its newline."""
    assert answer.status_code == 200, answer.text
    *complete, rest = answer.text.split("\n")
    parts = [json.loads(line) for line in complete]
    assert (rest, [part.get("done") for part in parts]) == ("", [False] * (len(parts) - 1) + [True]), parts
    return parts


def joined(parts: list[Any], member: str) -> str:
    return "".join(part["message"].get(member) or "" for part in parts)


def calls_in(parts: list[Any]) -> list[Any]:
    return [call for part in parts for call in part["message"].get("tool_calls") or ()]


def listed(http: httpx.Client, path: str) -> dict[str, Any]:
    return {model["model"]: model for model in whole(http.get(path))["models"]}


def test_home_assistant(url: str) -> None:
    """homeassistant/components/ollama: config_flow.py and entity.py. It uses the package `ollama`."""
    with ollama.Client(url, trust_env=False) as client:
        assert "home:latest" in {model["model"] for model in client.list().get("models", [])}
        client.pull("home")  # a name that the user typed is not in that list
        with pytest.raises(ollama.ResponseError, match="noctaya add"):
            client.pull("llama3.2:latest")

        def chat(messages: list[Any], **members: Any) -> list[Any]:
            always: dict[str, Any] = {
                "stream": True,
                "keep_alive": "-1s",
                "options": {"num_ctx": 2 * CONTEXT},
            }
            return list(
                client.chat(
                    "home:latest", [{"role": "system", "content": "Help."}, *messages], **always, **members
                )
            )

        first = chat([ASKS_FOR_TOOL], tools=[TOOL], think=True)
        (call,) = calls_in(first)
        assert (call["function"]["name"], call["function"]["arguments"]) == ("turn_on", ARGUMENTS)
        assert joined(first, "thinking") == THOUGHTS

        called = ollama.Message(role="assistant", thinking=THOUGHTS, tool_calls=[call, call])
        result = ollama.Message(role="tool", content='{"success":true}')
        assert joined(chat([ASKS_FOR_TOOL, called, result, result], tools=[TOOL]), "content").endswith(ANSWER)
        # Its limit for the history may cut between a call and the result.
        trimmed = chat([result, {"role": "user", "content": "Think first."}], tools=[TOOL], think=False)
        assert (joined(trimmed, "thinking"), joined(trimmed, "content").endswith(ANSWER)) == ("", True)

        task = chat([{"role": "user", "content": "Who is this?", "images": [IMAGE]}], format=SCHEMA)
        assert json.loads(joined(task, "content")).keys() == {"name"}


def test_the_ollama_node_of_n8n(http: httpx.Client) -> None:
    """nodes-langchain/nodes/vendors/Ollama/actions/text/message.operation.ts."""
    assert "home:latest" in [model["name"] for model in whole(http.get("/api/tags"))["models"]]
    # The node puts each of its settings into `options`, whether Ollama has it there or not.
    options = {"format": "", "keep_alive": "5m", "low_vram": False, "num_gpu": -1, "repeat_last_n": -1}
    body = {
        "model": "home:latest",
        "stream": False,
        "tools": [],
        "options": options | {"stop": [], "seed": 0},
    }
    plain = whole(
        http.post("/api/chat", json=body | {"messages": [{"role": "user", "content": "Say hello"}]})
    )
    assert plain["message"]["content"].endswith(ANSWER)
    assert (plain["prompt_eval_count"], plain["eval_count"]) == (2, 3)

    zod = SCHEMA | {"additionalProperties": False, "$schema": "http://json-schema.org/draft-07/schema#"}
    body["tools"] = [TOOL | {"function": TOOL["function"] | {"parameters": zod}}]
    message = whole(http.post("/api/chat", json=body | {"messages": [ASKS_FOR_TOOL]}))["message"]
    (call,) = message["tool_calls"]
    assert (call["function"]["name"], call["function"]["arguments"]) == ("turn_on", ARGUMENTS)
    messages = [ASKS_FOR_TOOL, message, {"role": "tool", "content": "on", "tool_name": "turn_on"}]
    assert whole(http.post("/api/chat", json=body | {"messages": messages}))["message"]["content"].endswith(
        ANSWER
    )


def test_the_chat_model_of_n8n(http: httpx.Client) -> None:
    """LmChatOllama.node.ts, which uses chat_models.ts of @langchain/ollama."""
    body = {"model": "home", "stream": True, "options": {}, "tools": [TOOL], "think": True}
    parts = lines(http.post("/api/chat", json=body | {"messages": [ASKS_FOR_TOOL]}))
    assert [call["function"]["arguments"] for call in calls_in(parts)] == [ARGUMENTS]
    # It adds up the counts of all lines, and takes a line's `thinking` for its text even if that is empty.
    assert sum(part.get("eval_count", 0) for part in parts) == 4
    assert sum(part.get("prompt_eval_count", 0) for part in parts) == len(ASKS_FOR_TOOL["content"].split())
    parts = lines(
        http.post("/api/chat", json=body | {"messages": [{"role": "user", "content": "Think first"}]})
    )
    text = "".join(part["message"].get("thinking", part["message"]["content"]) for part in parts)
    assert text.startswith(THOUGHTS)
    assert text.endswith(ANSWER)


def test_copilot(http: httpx.Client) -> None:
    """ollamaProvider.ts of vscode-copilot-chat. It keeps what it first reads about a model."""
    assert [int(part) for part in whole(http.get("/api/version"))["version"].split(".")] >= [0, 6, 4]
    shown = {name: whole(http.post("/api/show", json={"model": name})) for name in listed(http, "/api/tags")}
    assert all(isinstance(each["capabilities"], list) for each in shown.values())
    info = shown["coder:7b"]["model_info"]
    assert info[f"{info['general.architecture']}.context_length"] == CONTEXT
    assert {"tools", "vision"} <= set(shown["coder:7b"]["capabilities"])
    assert "coder:7b" not in listed(http, "/api/ps"), "no other test starts this model"

    body = {"model": "home:latest", "messages": [ASKS_FOR_TOOL], "tools": [TOOL], "stream": True}
    assert '"turn_on"' in http.post("/v1/chat/completions", json=body).raise_for_status().text


def test_continue(http: httpx.Client) -> None:
    """core/llm/llms/Ollama.ts. e2e/real_engines sends a `suffix` to a model that can take it."""
    shown = whole(http.post("/api/show", json={"name": "home"}))
    parameters = dict(re.findall(r'^(\S+)\s+(".*"|\S+)$', shown["parameters"], re.MULTILINE))
    assert parameters["num_ctx"] == str(CONTEXT)
    assert ".Suffix" not in shown["template"], "Continue would send a suffix, which vLLM refuses"

    stops = [f"<|stop_{number}|>" for number in range(12)]
    options = {"temperature": 0.01, "num_predict": 4096, "num_ctx": CONTEXT, "stop": stops}
    body = {"model": "home", "options": options, "keep_alive": 1800}
    prompt = "<|fim_prefix|>def one():<|fim_suffix|><|fim_middle|>"
    parts = lines(http.post("/api/generate", json=body | {"prompt": prompt, "raw": True}))
    assert "".join(part["response"] for part in parts).endswith(ANSWER)

    parts = lines(
        http.post("/api/chat", json=body | {"messages": [ASKS_FOR_TOOL], "tools": [TOOL], "think": True})
    )
    assert {part["message"]["role"] for part in parts} == {"assistant"}
    assert joined(parts, "thinking") == THOUGHTS
    assert [call["function"]["arguments"] for call in calls_in(parts)] == [ARGUMENTS]
    # It sends earlier thoughts back under a role of its own.
    messages = [
        ASKS_FOR_TOOL,
        {"role": "thinking", "content": THOUGHTS},
        {
            "role": "assistant",
            "content": "",
            "tool_calls": [{"function": {"name": "turn_on", "arguments": {}}}],
        },
        {"role": "tool", "content": "on"},
    ]
    assert joined(lines(http.post("/api/chat", json=body | {"messages": messages})), "content").endswith(
        ANSWER
    )

    assert (
        len(whole(http.post("/api/embed", json={"model": "embed", "input": ["a", "b"]}))["embeddings"]) == 2
    )


def test_open_webui(http: httpx.Client) -> None:
    """backend/open_webui: routers/ollama.py, utils/payload.py, utils/response.py and retrieval/utils.py."""
    assert re.fullmatch(r"v?\d+(\.\d+)*(-.*)?", whole(http.get("/api/version"))["version"])
    body = {
        "model": "home:latest",
        "stream": True,
        "tools": [TOOL],
        "metadata": {"chat_id": "1"},
        "num_predict": 9,
    }
    (call,) = calls_in(lines(http.post("/api/chat", json=body | {"messages": [ASKS_FOR_TOOL]})))
    function = {"name": call["function"]["name"], "arguments": call["function"]["arguments"]}
    messages = [
        {"role": "user", "images": [base64.b64encode(IMAGE).decode()]},
        {
            "role": "assistant",
            "content": "",
            "tool_calls": [{"index": 0, "id": call["id"], "function": function}],
        },
        {"role": "tool", "content": "on", "tool_call_id": call["id"]},
    ]
    *_, last = parts = lines(http.post("/api/chat", json=body | {"messages": messages}))
    assert joined(parts, "content").endswith(ANSWER)
    # It shows tokens per second only for durations above 0.
    assert all(last[f"{name}_count"] and last[f"{name}_duration"] > 0 for name in ("eval", "prompt_eval"))

    embed = {"model": "embed:latest", "input": ["a", "b"], "truncate": True}
    assert len(whole(http.post("/api/embed", json=embed))["embeddings"]) == 2

    loaded = listed(http, "/api/ps")["home:latest"]
    assert loaded["name"] == listed(http, "/api/tags")["home:latest"]["name"]
    assert datetime.fromisoformat(loaded["expires_at"]) > datetime.now(UTC)
    whole(http.post("/api/generate", json={"model": "home:latest", "keep_alive": 0, "prompt": ""}))
    until(lambda: "home:latest" not in listed(http, "/api/ps"), what="the model is unloaded")
