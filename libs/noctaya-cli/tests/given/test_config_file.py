"""The `--config` file of vLLM counts as the user's flags."""

from .conftest import Host
from .test_settings import cards, checkpoint, line


def test_the_options_of_a_config_file_win(host: Host) -> None:
    host.install("vllm")
    cards(host, 24_564)
    host.write("mine.yaml", b"tool_call_parser: xlam\nmax-model-len: 2048\napi-key: secret\n")
    (plan,) = host.plans(checkpoint(host, "chat", 2), "--", "--config", "mine.yaml")
    assert "--reasoning-parser qwen3 --max-model-len 2048 --config mine.yaml" in line(plan)
    assert ("--tool-call-parser" in line(plan), "secret" in line(plan)) == (False, False)
    for content in (b"- a list", b"a: [", b"\xff"):
        host.write("mine.yaml", content)
        (plan,) = host.plans("chat", "--", "--config", "mine.yaml")
        assert "--enable-auto-tool-choice" not in line(plan)
        assert any("left out" in note for note in map(str, plan.notes))
