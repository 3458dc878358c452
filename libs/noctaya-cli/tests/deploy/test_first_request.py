"""The request that `noctaya deploy` prints."""

import json
import shlex

import pytest
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_cli.deploy.following import usage
from noctaya_cli.ui.answers import Question


@pytest.mark.parametrize(
    ("task", "family", "path"),
    [
        (None, Family.VLLM, "/v1/chat/completions"),
        ("embed", Family.VLLM, "/v1/embeddings"),
        ("rerank", Family.VLLM, "/v1/rerank"),
        ("rerank", Family.TEI, "/rerank"),
        ("transcribe", Family.VLLM, "/v1/audio/transcriptions"),
    ],
)
def test_the_curl_line_follows_the_task(task: str | None, family: Family, path: str) -> None:
    service = {"metadata": {"name": "m", "namespace": "ai"}, "spec": {"model": {"task": task}}}
    *_, line = usage(service, gateway="", gateway_has_keys=False, family=family)
    assert f"http://127.0.0.1:8080{path}" in shlex.split(line)


def test_a_first_request_has_room_for_thinking_but_ends() -> None:
    service = {"metadata": {"name": "m", "namespace": "ai"}, "spec": {}}
    *_, line = usage(service, gateway="", gateway_has_keys=False)
    assert 500 <= json.loads(shlex.split(line)[-1])["max_tokens"] < 1024
    assert "max_tokens" not in Question(prompt="Hello").request("m")[1]
    assert "max_tokens" in Question(prompt="Hello", chat=False).request("m")[1]
