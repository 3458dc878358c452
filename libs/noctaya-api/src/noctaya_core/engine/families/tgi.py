"""The facts of Text Generation Inference."""

import re
from dataclasses import replace
from typing import Final

from noctaya_api.v1alpha1.task import Task

from noctaya_core.engine.description import Build, Choice, Device, Format, Launch, Model
from noctaya_core.engine.families._chat_formats import template_features
from noctaya_core.engine.families._traits import REVISION_FLAG, AtSigterm, EngineTraits, FilePath, Naming
from noctaya_core.engine.memory import torch_memory
from noctaya_core.engine.options import listed
from noctaya_core.engine.settings import CommandLine, Option, Settings, Sizing

_SIZING: Final = Sizing(
    context=Option("--max-total-tokens", variable="MAX_TOTAL_TOKENS"),
    tensor_parallel=Option("--num-shard", variable="NUM_SHARD"),
    memory_fraction=Option("--cuda-memory-fraction", variable="CUDA_MEMORY_FRACTION"),
)
_REMOTE_CODE: Final = Option("--trust-remote-code", variable="TRUST_REMOTE_CODE")
_INPUT: Final = Option("--max-input-tokens", "--max-input-length", variable="MAX_INPUT_TOKENS")


def _read_more(line: CommandLine, settings: Settings) -> Settings:
    cache_type = line.value(Option("--kv-cache-dtype", variable="KV_CACHE_DTYPE"))
    return replace(
        settings,
        kv_scale=0.5 if cache_type.startswith("fp8") else 1,
        has_unknown_room=line.has(Option("--quantize", variable="QUANTIZE")),
    )


def _launch(model: Model, choice: Choice, line: CommandLine, _path: FilePath) -> Launch:
    # Without a limit it takes the longest context that fits. A total below the input's limit fails the start.
    if choice.context_is_minimum or line.has(_INPUT):
        choice = replace(choice, context=0)
    thinks = "reasoning" in template_features(model)
    return Launch(
        args=_SIZING.args(choice, line),
        features=("tools",) if model.chat_template else (),  # by a grammar, for any template
        notes=("TGI leaves its thoughts in the answer's text; vLLM separates them",) if thinks else (),
    )


def _doubts(model: Model, _device: Device | None, _build: Build, line: CommandLine) -> tuple[str, ...]:
    if model.needs_remote_code and not line.is_on(_REMOTE_CODE):
        remedy = line.how_to_add("--trust-remote-code")
        return (f"it may need the code in its repository; if you trust that, {remedy}",)
    return ()


TRAITS: Final = EngineTraits(
    title="TGI",
    command=("text-generation-launcher",),
    host_flag="--hostname",
    host_variable="HOSTNAME",
    key_variables=("API_KEY",),
    program=re.compile(r"\btext-generation-launcher\b"),
    reads_token_file=False,
    revision_variable="REVISION",
    flags=(REVISION_FLAG,),
    repository_flags=("--lora-adapters",),
    # /health waits for the model's shards.
    probe_timeout=5,
    # Its launcher cuts running answers after 90 seconds, whatever the drainTimeout.
    at_sigterm=AtSigterm.ABORTS,
    has_shell=True,
    install_hint="https://github.com/huggingface/text-generation-inference#local-install",
    ranks={Format.TRANSFORMERS: {Task.GENERATE: 30}},
    sizing=_SIZING,
    read_more=_read_more,
    # Its cache takes what is free, less the rest of its fraction, so a neighbour would leave it none.
    memory_use=lambda model, *_: replace(torch_memory(model), whole_windows=True, can_be_bounded=False),
    doubts=_doubts,
    launch=_launch,
    port_flags=("--port", "-p"),
    naming=Naming(
        model_flags=("--model-id",),
        adapter_flag="--lora-adapters",
        adapter_names=lambda values: [re.split("[=@]", adapter)[0] for adapter in listed(values[:1])],
        variables={"--model-id": "MODEL_ID", "--lora-adapters": "LORA_ADAPTERS"},
        own_flags=("--model-id",),
    ),
)
