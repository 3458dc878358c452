"""Real vLLM's argument parser and parser registries accept whatever Noctaya writes."""

import ast
import json
import subprocess
from dataclasses import replace
from importlib.resources import files
from typing import Any

import pytest
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.description import Choice, Device, Format, Model
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.families._chat_formats import FORMATS, UNKNOWN
from noctaya_core.engine.families._pytorch import MISSING_ENCODERS
from noctaya_core.engine.families._vllm_dropped import IN_PLUGINS, LAST_RELEASE
from noctaya_core.engine.settings import CommandLine
from noctaya_parts import ensure
from noctaya_small_models.catalogue import MAIN, MODELS, ensure_model

pytestmark = [pytest.mark.xdist_group("vllm"), pytest.mark.timeout(600)]
VLLM = FAMILIES[Family.VLLM]
CHAT = Model(format=Format.TRANSFORMERS, architecture="Qwen3ForCausalLM", model_type="qwen3")
CARD = Device(vendor=Vendor.NVIDIA)
FIELDS = {"content": {}, "thinking": {"open": "<t>"}, "tool_calls": {"open": "<c>", "content": "json"}}
SERVED: dict[str, Any] = {"start_anchor": "<s>", "fields": FIELDS}
TEMPLATES = [
    SERVED,
    {"fields": FIELDS},
    SERVED | {"defaults": {"role": "assistant"}},
    SERVED | {"defaults": {"mood": "calm"}},
    SERVED | {"fields": FIELDS | {"citations": {"open": "<q>"}}},
    SERVED | {"fields": FIELDS | {"reasoning_content": {"open": "<r>"}}},
    SERVED | {"fields": FIELDS | {"content": {"content": "json"}}},
]
KINDS = [
    CHAT,
    replace(
        CHAT, chat_template="<tool_call><think>{% set enable_thinking = enable_thinking | default(false) %}"
    ),
    replace(CHAT, response_template=SERVED),
    replace(CHAT, architecture="BeamForCausalLM", model_type="", response_template=SERVED),
    replace(CHAT, format=Format.MISTRAL),
    replace(CHAT, task=Task.EMBED),
    replace(CHAT, task=Task.EMBED, architecture="NewModel"),
    replace(CHAT, task=Task.RERANK),
]
CHOICES = [
    Choice(cache=1 << 30, context=9000),
    Choice(
        devices=(CARD, CARD), context_is_minimum=True, memory_fraction=0.5, max_sequences=7, cache=1 << 30
    ),
    Choice(cache=200 << 20, context=9000, is_bounded=True),
]


def launch(model: Model, choice: Choice = CHOICES[1]) -> list[str]:
    return list(VLLM.launch(model, choice, CommandLine(), str).args)


def test_vllm_takes_every_flag_and_parser_name() -> None:
    sizes = {"max_model_len": 9000, "tensor_parallel_size": 2, "pipeline_parallel_size": 3, "max_num_seqs": 7}
    options = (VLLM.sizing.context, VLLM.sizing.tensor_parallel, VLLM.sizing.pipeline_parallel)
    spellings: list[tuple[list[str], str, float]] = [
        ([flag, str(value)], name, value)
        for option, (name, value) in zip((*options, VLLM.sizing.max_sequences), sizes.items(), strict=True)
        for flag in option.flags
    ]
    spellings += [
        ([flag, "0.4"], "gpu_memory_utilization", 0.4) for flag in VLLM.sizing.memory_fraction.flags
    ]
    lines = [words for words, _, _ in spellings]
    lines += [launch(model, choice) for model in KINDS for choice in CHOICES]
    for tools, reasoning in {row.vllm for row in FORMATS}:
        line = ["--enable-auto-tool-choice", "--tool-call-parser", tools or "hermes"]
        lines.append([*line, "--reasoning-parser", reasoning] if reasoning else line)

    python = ensure("vllm")["vllm"].resolve().parents[1] / "bin/python"
    question = {
        "lines": lines,
        "options": [*sizes, "gpu_memory_utilization"],
        "templates": TEMPLATES,
        # These rows also serve other models, so their parsers must do without tokens of their own.
        "shared": [row.vllm for row in (UNKNOWN, *FORMATS) if row.shared or row is UNKNOWN],
        "tokenizer": str(ensure_model(MODELS[MAIN])),
    }
    done = subprocess.run(
        [python, "-I", str(files("noctaya_engine_contract") / "vllm_probe.py")],
        input=json.dumps(question),
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr[-5000:]
    answer = json.loads(done.stdout.splitlines()[-1])

    for (words, name, value), parsed in zip(spellings, answer["parsed"], strict=False):
        assert parsed[name] == value, words
    ours = ["hf" in launch(replace(CHAT, response_template=template)) for template in TEMPLATES]
    assert ours == [bool(fields) for fields in answer["fields"]]
    assert [text for text in answer["refusals"] if text] == []


def test_the_dropped_architectures_are_those_of_vllms_registry() -> None:
    prefix = ensure("vllm")["vllm"].resolve().parents[1]
    registry = next(prefix.glob("lib/python*/site-packages/vllm/model_executor/models/registry.py"))
    statements = ast.parse(registry.read_text()).body
    tables = {ast.unparse(each.targets[0]): each.value for each in statements if isinstance(each, ast.Assign)}
    ours = {name: ".".join(map(str, last)) for name, last in LAST_RELEASE.items()}
    assert ours == ast.literal_eval(tables["_PREVIOUSLY_SUPPORTED_MODELS"])
    assert set(IN_PLUGINS) == set(ast.literal_eval(tables["_OOT_SUPPORTED_MODELS"]))


def test_vllm_has_no_code_for_the_encoders_that_get_a_warning() -> None:
    prefix = ensure("vllm")["vllm"].resolve().parents[1]
    registry = next(prefix.glob("lib/python*/site-packages/vllm/model_executor/models/registry.py"))
    text = registry.read_text().lower()
    assert '"bertmodel"' in text
    assert [each for each in MISSING_ENCODERS if f'"{each.replace("-", "")}' in text] == []
