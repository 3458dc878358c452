"""What differs between engines: the changes to their shipped examples, and what each can do."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from noctaya_small_models.catalogue import ADAPTER_RANK, GGUF, MAIN

CONTEXT_LENGTH: Final = 2048
SERVED_NAME: Final = "org/base"
ADAPTER: Final = "tuned"
COMMON_APIS: Final = ("chat", "completions", "responses", "messages", "ollama-chat", "ollama-generate")
CITY: Final = {
    "type": "object",
    "properties": {"city": {"type": "string", "enum": ["Paris"]}},
    "required": ["city"],
    "additionalProperties": False,
}
TOOL: Final = {"type": "function", "function": {"name": "get_weather", "parameters": CITY, "strict": True}}
TOOL_TEMPLATE: Final = Path(__file__).with_name("tools.jinja")
GREEDY_VLLM: Final = '--override-generation-config={"temperature": 0}'
UNCOMPILED_VLLM: Final = {"TORCHDYNAMO_DISABLE": "1"}
"""Its first request for logprobs would otherwise run a C++ compiler."""
OLLAMA_TOOL_TEMPLATE: Final = """\
{{ if .Tools }}<|im_start|>system
Tools: {{ range .Tools }}{{ .Function.Name }} {{ end }}<|im_end|>
{{ end }}{{ range .Messages }}<|im_start|>{{ .Role }}
{{ .Content }}{{ if .ToolCalls }}{{ range .ToolCalls }}\
{"name": "{{ .Function.Name }}", "arguments": {{ .Function.Arguments }}}{{ end }}{{ end }}<|im_end|>
{{ end }}<|im_start|>assistant
""".replace("{{", '{{ "{{" }}')  # Noctaya renders arguments as templates too


@dataclass(frozen=True, kw_only=True)
class Family:
    name: str
    """Also its folder in examples/engines."""
    program: str
    args: tuple[str, ...]
    """Appended to the arguments of the example service."""
    main_args: tuple[str, ...] = ()
    """Appended for the main service only."""
    env: Mapping[str, str] = field(default_factory=dict)
    apis: tuple[str, ...]
    served_names: tuple[str, ...] = (MAIN,)
    """The names that the main service's engine knows."""
    adapters: tuple[str, ...] = ()
    stores_responses: bool = False
    force_tool: Mapping[str, Any] = field(default_factory=lambda: {"tool_choice": "required"})
    """Members of a chat request that make a tiny model call TOOL."""
    long_answer: Mapping[str, Any] = field(default_factory=lambda: {"ignore_eos": True})
    """Members of a chat request that make the model write until `max_tokens`."""
    longest_answer: int = CONTEXT_LENGTH - 200
    running_metric: str = ""
    token_metric: str = ""
    output_metric: str = ""
    """The engine's own count of the tokens in its answers."""


def _json_schema(schema: Mapping[str, Any]) -> dict[str, Any]:
    return {"response_format": {"type": "json_schema", "json_schema": {"name": "answer", "schema": schema}}}


VLLM: Final = Family(
    name="vllm",
    program="vllm",
    args=(
        *("--dtype=float32", "--enforce-eager", "--kv-cache-memory-bytes=400000000"),
        *(f"--max-model-len={CONTEXT_LENGTH}", "--max-num-seqs=16", "--max-num-batched-tokens=512"),
        "--shutdown-timeout=300",  # as on a cluster; `noctaya run` signals an engine only after its drain
    ),
    main_args=(
        *("--served-model-name", SERVED_NAME, "base-v2"),
        *("--enable-lora", f"--max-lora-rank={ADAPTER_RANK}", "--lora-modules", f"{ADAPTER}=$(ADAPTER)"),
        "--lora-target-modules=o_proj",  # each wrapped layer slows every token down
        *(f"--chat-template={TOOL_TEMPLATE}", GREEDY_VLLM),  # as the model CHAT of Ollama's suite
    ),
    env={"VLLM_ENABLE_RESPONSES_API_STORE": "1", **UNCOMPILED_VLLM},
    apis=COMMON_APIS,
    served_names=(SERVED_NAME, "base-v2"),
    adapters=(ADAPTER,),
    stores_responses=True,
    running_metric="vllm:num_requests_running",
    token_metric="vllm:generation_tokens_total",
    output_metric="vllm:generation_tokens_total",
)
LLAMACPP: Final = Family(
    name="llamacpp",
    program="llama-server",
    args=(
        *("--model", f"{{{{ .Model.Path }}}}/{GGUF}", "--ctx-size", str(CONTEXT_LENGTH), "--threads", "1"),
        *("--chat-template-file", str(TOOL_TEMPLATE)),
        *("--embeddings", "--pooling", "mean"),
    ),
    main_args=("--alias", SERVED_NAME),
    apis=(*COMMON_APIS, "embeddings", "ollama-embed"),
    served_names=(MAIN, SERVED_NAME),
    running_metric="llamacpp:requests_processing",
    token_metric="llamacpp:n_decode_total",
    output_metric="llamacpp:tokens_predicted_total",
)
OLLAMA: Final = Family(
    name="ollama",
    program="ollama",
    args=(
        f"PARAMETER num_ctx {CONTEXT_LENGTH}",
        "PARAMETER num_thread 1",
        f'TEMPLATE """{OLLAMA_TOOL_TEMPLATE}"""',
    ),
    env={"OLLAMA_NO_CLOUD": "1", "OLLAMA_NUM_PARALLEL": "1"},
    apis=(*COMMON_APIS, "embeddings", "ollama-embed"),
    # Ollama knows neither tool_choice nor ignore_eos, so grammars do their work.
    force_tool=_json_schema(
        {
            "type": "object",
            "properties": {"name": {"const": "get_weather"}, "arguments": CITY},
            "required": ["name", "arguments"],
        }
    ),
    long_answer=_json_schema({"const": " ".join(map(str, range(5000)))}),
    longest_answer=10 * CONTEXT_LENGTH,
)
FAMILIES: Final = (VLLM, LLAMACPP, OLLAMA)
