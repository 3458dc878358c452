"""A model's task, and whether it is certain."""

from pathlib import Path
from typing import Any

import pytest

from .folders import checkpoint, described, gguf

POOLED = {
    "modules.json": [{"type": f"sentence_transformers.models.{each}"} for each in ("Transformer", "Pooling")]
}
CROSS = POOLED | {"config_sentence_transformers.json": {"model_type": "CrossEncoder"}}
CHAT = {"tokenizer.chat_template": "{{ messages }}"}
PLAIN, SCORING = {"token_embd.weight": 32}, {"cls.output.weight": 32}


def labels(count: int) -> dict[str, Any]:
    return {"id2label": {str(number): "label" for number in range(count)}}


@pytest.mark.parametrize(
    ("name", "class_name", "config", "files", "expected"),
    [
        ("Qwen3-8B", "Qwen3ForCausalLM", {}, {}, "generate!"),
        ("openPangu-Embedded-7B", "PanguEmbeddedForCausalLM", {}, {}, "generate!"),
        ("llama-sft-e5", "LlamaForCausalLM", {}, {}, "generate!"),
        ("m", "Qwen3ForCausalLM", {}, POOLED, "embed!"),
        ("m", "Qwen3ForCausalLM", {}, {"modules.json": 300}, "embed"),
        ("Qwen3-Embedding-4B-AWQ", "Qwen3ForCausalLM", {}, {}, "embed"),
        ("Qwen3-Reranker-4B", "Qwen3ForCausalLM", {}, {}, "rerank"),
        ("m", "MistralModel", {}, {}, "embed"),
        ("m", "Gemma3TextModel", {}, POOLED, "embed!"),
        ("m", "XLMRobertaModel", {"model_type": "xlm-roberta"}, {}, "embed!"),
        ("m", "ModernBertModel", {"model_type": "modernbert"}, CROSS, "rerank"),
        ("m", "BertForSequenceClassification", labels(1), {}, "rerank!"),
        ("m", "BertForSequenceClassification", {}, {}, "rerank"),
        ("m", "BertForSequenceClassification", labels(28), {}, "None!"),
        ("Skywork-Reward", "LlamaForSequenceClassification", labels(1), {}, "None!"),
        ("m", "BertForTokenClassification", {"model_type": "bert"}, {}, "None!"),
        ("m", "Dinov2Model", {"num_channels": 3}, {}, "None!"),
        ("m", "Wav2Vec2Model", {"conv_dim": [512], "vocab_size": 32}, {}, "None!"),
        ("m", "VisionEncoderDecoderModel", {"is_encoder_decoder": True}, {}, "None"),
        ("m", "CLIPModel", {"vision_config": {"num_channels": 3}}, {}, "embed"),
        ("m", "FuyuForCausalLM", {"num_channels": 3}, {}, "generate!"),
        ("m", "Novel", {}, {}, "None"),
        ("m", "WhisperForConditionalGeneration", {"model_type": "whisper"}, {}, "transcribe!"),
        (
            "m",
            "VoxtralForConditionalGeneration",
            {"audio_config": {"model_type": "whisper"}},
            {},
            "generate!",
        ),
        (
            "m",
            "Qwen2_5OmniModel",
            {"thinker_config": {"audio_config": {}}},
            {"chat_template.jinja": b"x"},
            "generate",
        ),
        ("m", "MiniCPMV", {"auto_map": {"AutoModelForCausalLM": "a.B"}}, {}, "generate"),
        ("m", "InternVLChatModel", {}, {}, "generate!"),
    ],
)
def test_of_a_checkpoint(
    *,
    tmp_path: Path,
    name: str,
    class_name: str,
    config: dict[str, Any],
    files: dict[str, Any],
    expected: str,
) -> None:
    model = described(tmp_path / name, checkpoint({"architectures": [class_name], **config}) | files)
    assert f"{model.task}{'!' * model.task_is_certain}" == expected


@pytest.mark.parametrize(
    ("path", "content", "expected"),
    [
        ("embedding-demo/Qwen3.gguf", gguf("qwen3", CHAT, PLAIN), "generate!"),
        ("a/base.gguf", gguf("llama", {}, PLAIN), "generate"),
        ("a/m.gguf", gguf("qwen3", CHAT | {"pooling_type": 3}, PLAIN), "embed!"),
        ("a/e5-mistral-7b.gguf", gguf("llama", {}, PLAIN), "embed"),
        ("gte-Qwen2/model.gguf", gguf("qwen2", CHAT, PLAIN), "embed"),
        (
            "a/m.gguf",
            gguf("qwen3", {"pooling_type": 4, "classifier.output_labels": ["y", "n"]}, SCORING),
            "rerank!",
        ),
        ("a/Qwen3-Reranker.gguf", gguf("qwen3", CHAT, PLAIN), "generate"),
        ("a/m.gguf", gguf("bert", {}, PLAIN), "embed!"),
        ("a/m.gguf", gguf("bert", {"pooling_type": 2}), "embed"),
        ("a/m.gguf", gguf("bert", {}, SCORING), "rerank!"),
        ("a/m.gguf", gguf("jina-bert-v2", {"pooling_type": 1}, {"cls.weight": 32}), "rerank!"),
        ("a/m.gguf", gguf("bert", {"classifier.output_labels": ["a", "b", "c"]}, SCORING), "None!"),
        ("a/bge-reranker.gguf", gguf("bert", {}), "rerank"),
        ("a/m.gguf", gguf("novel", {"attention.causal": False}, PLAIN), "embed"),
        ("a/m.gguf", gguf("llada", CHAT | {"attention.causal": False}, PLAIN), "generate!"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_of_a_gguf_file(tmp_path: Path, path: str, content: bytes, expected: str) -> None:
    folder, _, name = path.partition("/")
    model = described(tmp_path / folder, {name: content})
    assert f"{model.task}{'!' * model.task_is_certain}" == expected
