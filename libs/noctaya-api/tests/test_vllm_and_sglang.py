"""The flags that vLLM and SGLang get for a model, and what they can't run."""

import json
from dataclasses import replace
from typing import Any

import pytest
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.description import Build, Choice, Device, Format, Launch, Model
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.settings import CommandLine, Option

VLLM, SGLANG = FAMILIES[Family.VLLM], FAMILIES[Family.SGLANG]
BOTH = pytest.mark.parametrize("family", [Family.VLLM, Family.SGLANG])
L4 = Device(vendor=Vendor.NVIDIA, product="L4", capability=(8, 9), driver=(595, 45))
T4 = replace(L4, product="T4", capability=(7, 5))
V100 = replace(L4, product="V100", capability=(7, 0))
ONE_CARD = Choice(devices=(L4,))
NO_FLAGS = CommandLine()

# Parts of chat templates.
JSON_CALLS = "{% if tools %}<tool_call>{% endif %}"
XML_CALLS = "{% if tools %}<tool_call><function=f><parameter=p>{% endif %}"
HISTORY = "{{ content.split('</think>')[-1] }}<think>"
ANSWER = "{% if add_generation_prompt %}<|im_start|>assistant"
SWITCH = ANSWER + r"{% if enable_thinking is defined and enable_thinking is false %}<think>\n\n</think>"
ON_REQUEST = ANSWER + r"{% if enable_thinking is defined and enable_thinking is true %}<think>\n"
THINKING = ANSWER + r"\n<think>\n"
R1 = "<｜tool▁sep｜>```json" + HISTORY + "{% if add_generation_prompt %}<｜Assistant｜><think>"
RESPONSE: dict[str, Any] = {
    "start_anchor": "<|im_start|>assistant",
    "fields": {"content": {}, "thinking": {"open": "<t>"}, "tool_calls": {"open": "<c>", "content": "json"}},
}


def model(architecture: str = "Qwen3ForCausalLM", name: str = "", template: str = "", **more: Any) -> Model:
    facts: dict[str, Any] = {"format": Format.TRANSFORMERS, "task": Task.GENERATE, **more}
    return Model(architecture=architecture, name=name, chat_template=template, **facts)


def launch(given: Model, *words: str, choice: Choice = ONE_CARD, family: Family = Family.VLLM) -> Launch:
    return FAMILIES[family].launch(given, choice, CommandLine(words), str)


def value(result: Launch, flag: str) -> str:
    return CommandLine(result.args).value(Option(flag))


def parsers(result: Launch) -> str:
    return f"{value(result, '--tool-call-parser')} {value(result, '--reasoning-parser')}".strip()


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        (model(), "hermes qwen3"),
        (model("Qwen3MoeForCausalLM", "Qwen3-30B-A3B-Instruct-2507"), "hermes"),
        (model("Qwen3MoeForCausalLM", "Qwen3-30B-A3B-Thinking-2507"), "hermes qwen3"),
        (model("Qwen3MoeForCausalLM", "Qwen3-Coder-30B-A3B-Instruct"), "qwen3_coder"),
        (model("Qwen3NextForCausalLM", "Qwen3-Coder-Next"), "qwen3_coder"),
        (model("Qwen3_5ForConditionalGeneration", "Qwen3.6-27B"), "qwen3_coder qwen3"),
        (model("Qwen2ForCausalLM", "mine"), "hermes"),
        (model("Qwen2ForCausalLM", "QwQ-32B"), "hermes deepseek_r1"),
        (model("LlamaForCausalLM", "mine", vocabulary=128256), "llama3_json"),
        (model("LlamaForCausalLM", "Llama-2-7b", vocabulary=32000), "hermes"),
        (model("LlamaForCausalLM", "Hermes-3-Llama-3.1-8B"), "hermes"),
        (model("LlamaForCausalLM", "DeepSeek-R1-Distill-Llama-8B"), "hermes deepseek_r1"),
        (model("Llama4ForConditionalGeneration"), "llama4_pythonic"),
        (model("DeepseekV3ForCausalLM", "DeepSeek-V3-0324"), "deepseek_v3"),
        (model("DeepseekV3ForCausalLM", "DeepSeek-R1-0528"), "deepseek_v3 deepseek_r1"),
        (model("DeepseekV3ForCausalLM", "DeepSeek-V3.1"), "deepseek_v31 deepseek_v3"),
        (model("DeepseekV32ForCausalLM", "DeepSeek-V3.2"), "deepseek_v32 deepseek_v3"),
        (model("DeepseekV3ForCausalLM", "Kimi-K2-Instruct", model_type="kimi_k2"), "kimi_k2"),
        (model("DeepseekV3ForCausalLM", "Kimi-K2-Thinking", model_type="kimi_k2"), "kimi_k2 kimi_k2"),
        (model("KimiK25ForConditionalGeneration"), "kimi_k2 kimi_k2"),
        (model("GptOssForCausalLM"), "openai openai_gptoss"),
        (model("Gemma4ForConditionalGeneration"), "gemma4 gemma4"),
        (model("Glm4MoeForCausalLM", "GLM-4.5-Air"), "glm45 glm45"),
        (model("Glm4MoeLiteForCausalLM", "GLM-4.7-Flash"), "glm47 glm45"),
        (model("MiniMaxM2ForCausalLM"), "minimax_m2 minimax_m2"),
        (model("Mistral3ForConditionalGeneration", "Devstral-Small-2"), "mistral"),
        (model("Mistral3ForConditionalGeneration", "Magistral-Small-2509"), "mistral mistral"),
        (model("", format=Format.MISTRAL), "mistral"),
        (model("GraniteMoeHybridForCausalLM", "granite-4.0-h-small"), "granite4"),
        (model("GraniteForCausalLM", "granite-3.3-8b-instruct"), "granite"),
        (model("Phi3ForCausalLM", "Phi-4-mini-instruct"), "phi4_mini_json"),
        (model("NemotronHForCausalLM", "NVIDIA-Nemotron-3-Nano-30B-A3B"), "qwen3_coder nemotron_v3"),
        (model("NemotronHForCausalLM", "NVIDIA-Nemotron-Nano-9B-v2"), "hermes"),
        (model("Olmo3ForCausalLM", "Olmo-3-7B-Instruct"), "olmo3"),
        (model("Olmo3ForCausalLM", "Olmo-3-7B-Think"), "olmo3 olmo3"),
        (model("Ernie4_5_MoeForCausalLM", "ERNIE-4.5-21B-A3B-Thinking"), "ernie45 ernie45"),
        (model("Ernie4_5_MoeForCausalLM", "ERNIE-4.5-21B-A3B-PT"), "hermes"),
        (model("SeedOssForCausalLM", "Seed-OSS-36B-Instruct"), "seed_oss seed_oss"),
        # The template counts before the name.
        (model(name="my-coder-instruct", template=JSON_CALLS + HISTORY + SWITCH), "hermes qwen3"),
        (model(template=JSON_CALLS + HISTORY + ANSWER), "hermes"),
        (model(template=JSON_CALLS + ANSWER + r"<think>\n\n</think>"), "hermes"),
        (model(template=JSON_CALLS + THINKING), "hermes qwen3"),
        (model(template=XML_CALLS + ANSWER), "qwen3_coder"),
        (model("Qwen2ForCausalLM", "my-reasoning", JSON_CALLS + ANSWER), "hermes"),
        (model("LlamaForCausalLM", "Llama-3.1", XML_CALLS + SWITCH), "qwen3_coder qwen3"),
        (model("NewForCausalLM", template=THINKING), "hermes qwen3"),
        (model("DeepseekV3ForCausalLM", template=R1), "deepseek_v3 deepseek_r1"),
        (model("DeepseekV3ForCausalLM", template="<｜tool▁sep｜>"), "deepseek_v31 deepseek_v3"),
        # The parsers of their families would not find their tokens, and fail the start.
        (model("Qwen2ForCausalLM", template=R1), "hermes qwen3"),
        (model("MistralForCausalLM", template="[INST]"), "hermes"),
        (model("MistralForCausalLM", vocabulary=32000), "hermes"),
    ],
    ids=lambda each: each if isinstance(each, str) else each.name or each.architecture,
)
def test_vllm_gets_the_parsers_of_the_model(given: Model, expected: str) -> None:
    result = launch(given)
    assert parsers(result) == expected
    assert "--enable-auto-tool-choice" in result.args


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        (model(), "qwen qwen3"),
        (model(name="Qwen3-4B-Instruct-2507"), "qwen"),
        (model("Glm4MoeForCausalLM", "GLM-4.5-Air"), "glm glm45"),
        (model("GptOssForCausalLM"), "gpt-oss gpt-oss"),
        (model("LlamaForCausalLM"), "llama3"),
        (model("NewForCausalLM", response_template=RESPONSE), ""),
    ],
)
def test_sglang_gets_its_own_names(given: Model, expected: str) -> None:
    assert parsers(launch(given, family=Family.SGLANG)) == expected


@pytest.mark.parametrize(
    ("version", "expected"), [((0, 5, 2), "qwen25 glm45"), ((0, 5, 4), "qwen glm"), ((1, 0, 1), "qwen glm")]
)
def test_sglang_gets_the_names_that_its_version_knows(version: tuple[int, ...], expected: str) -> None:
    models, choice = (
        (model(), model("Glm4MoeForCausalLM", "GLM-4.5-Air")),
        replace(ONE_CARD, build=Build(version=version)),
    )
    launches = (launch(each, choice=choice, family=Family.SGLANG) for each in models)
    assert " ".join(value(each, "--tool-call-parser") for each in launches) == expected


@BOTH
@pytest.mark.parametrize(
    ("template", "note"), [(ANSWER, "has no tools"), ("{{ tools }}", "--tool-call-parser")]
)
def test_an_unknown_format_is_a_note_and_no_feature(family: Family, template: str, note: str) -> None:
    result = launch(model("NewForCausalLM", template=template), family=family)
    assert note in " ".join(result.notes)
    assert not result.features


@BOTH
def test_a_base_model_is_pointed_to_completions(family: Family) -> None:
    base = model("GPT2LMHeadModel")
    assert "/v1/completions" in launch(base, family=family).notes[0]
    assert "--tool-call-parser" in launch(base, "--chat-template", "mine.jinja", family=family).notes[0]


@BOTH
@pytest.mark.parametrize(
    "given",
    [
        model("BertForTokenClassification", task=None),
        model("BertForQuestionAnswering", task=None, is_encoder=True),
        model("Qwen3ForSequenceClassification", template=JSON_CALLS, task=None),
        model("Qwen2ForRewardModel", template=JSON_CALLS, task=None),
    ],
)
def test_a_model_that_writes_no_text_gets_no_parsers(family: Family, given: Model) -> None:
    assert launch(given, family=family) == Launch()
    assert parsers(launch(model(template=JSON_CALLS, task=None), family=family))


@BOTH
def test_a_text_model_with_an_encoder_and_a_decoder_is_doubted(family: Family) -> None:
    doubts = FAMILIES[family].doubts
    t5 = model("T5ForConditionalGeneration", model_type="t5")
    assert "may not load t5 models" in doubts(t5, None, Build(), NO_FLAGS)[0]
    assert not doubts(model(model_type="qwen3"), None, Build(), NO_FLAGS)


def test_the_parser_learns_that_a_model_thinks_only_on_request() -> None:
    flag = "--default-chat-template-kwargs"
    assert json.loads(value(launch(model(template=XML_CALLS + ON_REQUEST)), flag)) == {
        "enable_thinking": False
    }
    assert flag not in launch(model(template=XML_CALLS + SWITCH)).args


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({}, "hf hf"),
        ({"fields": {"tool_calls": {"open": "<c>"}}}, "hf"),
        ({"fields": {"content": {}}}, "hermes qwen3"),
        ({"fields": {**RESPONSE["fields"], "citations": {}}}, "hermes qwen3"),
        ({"fields": {**RESPONSE["fields"], "content": {"content": "json"}}}, "hermes qwen3"),
        ({"fields": {"tool_calls": 1}}, "hermes qwen3"),
        ({"fields": []}, "hermes qwen3"),
    ],
)
def test_hf_reads_the_fields_that_vllm_can_serve(change: dict[str, Any], expected: str) -> None:
    assert parsers(launch(model(response_template=RESPONSE | change))) == expected


def test_hf_gives_way_only_where_architecture_and_template_agree() -> None:
    described = model(template=JSON_CALLS + SWITCH, response_template=RESPONSE)
    assert parsers(launch(described)) == "hermes qwen3"
    assert parsers(launch(replace(described, architecture="NewForCausalLM"))) == "hf hf"


def test_hf_is_never_combined_with_another_parser() -> None:
    described = model(response_template=RESPONSE)
    assert parsers(launch(described, "--reasoning-parser=deepseek_r1")) == "hermes"
    assert parsers(launch(described, "--tool-call-parser=hf")) == "hf"
    thoughts = RESPONSE | {"fields": {"thinking": {}}}
    assert launch(model("NewForCausalLM", response_template=thoughts)).args == ("--reasoning-parser", "hf")


def test_an_older_engine_gets_only_names_that_it_has() -> None:
    old = replace(ONE_CARD, build=Build(version=(0, 12)))
    assert parsers(launch(model(response_template=RESPONSE), choice=old)) == "hermes qwen3"
    result = launch(model("NemotronHForCausalLM"), choice=old)
    assert parsers(result) == "qwen3_coder"
    assert "nemotron_v3" in result.notes[0]
    old = replace(ONE_CARD, build=SGLANG.image_build("lmsysorg/sglang:v0.5.3"))
    assert parsers(launch(model("NemotronHForCausalLM"), choice=old, family=Family.SGLANG)) == "qwen3_coder"


def test_the_users_flags_win_in_every_spelling() -> None:
    choice = Choice(
        devices=(L4, L4), context=9000, context_is_minimum=True, memory_fraction=0.5, max_sequences=9
    )
    words = "--tool_call_parser=xlam --reasoning-parser step3 --tensor-parallel 2 --max_model_len 9k"
    result = launch(model(), *words.split(), "--gpu-memory-util=.4", "--max-num-seqs=2", choice=choice)
    assert result.args == ("--enable-auto-tool-choice",)
    assert result.features == ("tools (xlam)", "reasoning (step3)")
    assert launch(model(), "--no-enable-auto-tool-choice").args == ("--reasoning-parser", "qwen3")
    assert not launch(model(), "--runner", "pooling").args


@BOTH
def test_no_flag_overrides_a_config_file(family: Family) -> None:
    result = launch(model(), "--config", "mine.yaml", family=family)
    assert not result.args
    assert "--reasoning-parser qwen3" in result.notes[0]


@pytest.mark.parametrize(
    ("change", "runtime", "expected"),
    [
        ({"context_is_minimum": True}, "", "auto"),
        ({"context_is_minimum": True}, "auto", ""),
        ({"context_is_minimum": True, "build": Build(version=(0, 12))}, "", "9000"),
        ({}, "auto", "9000"),
        ({}, "4096", "9000"),
        ({"context": 40960}, "", ""),
    ],
)
def test_the_context_of_vllm(change: dict[str, Any], runtime: str, expected: str) -> None:
    choice = replace(Choice(devices=(L4,), context=9000), **change)
    words = ("--max-model-len", runtime) if runtime else ()
    assert value(launch(model(max_context=40960), *words, choice=choice), "--max-model-len") == expected


@BOTH
def test_memory_shared_with_the_host_always_has_a_cap(family: Family) -> None:
    spark = Choice(devices=(replace(L4, shares_host_memory=True),), max_sequences=64)
    settings = FAMILIES[family].settings(CommandLine(launch(model(), choice=spark, family=family).args))
    assert (settings.memory_fraction, settings.max_sequences) == (0.5, 64)


def test_vllm_on_cpus() -> None:
    choice = Choice(cache=3 << 29)
    result = launch(model(), choice=choice)
    assert "--enforce-eager" in result.args
    assert result.env == {"VLLM_CPU_KVCACHE_SPACE": "2"}
    result = launch(model(), "--no-enforce-eager", "--kv-cache-memory=1G", choice=choice)
    assert "--enforce-eager" not in result.args
    assert not result.env


def test_other_tasks_get_their_flags_and_no_parsers() -> None:
    assert launch(model(task=Task.EMBED)).args == ("--runner", "pooling")
    assert launch(model(task=Task.EMBED), family=Family.SGLANG).args == ("--is-embedding",)
    assert not launch(model("WhisperForConditionalGeneration", task=Task.TRANSCRIBE)).args
    encoder = model("XLMRobertaForSequenceClassification", model_type="xlm-roberta", task=Task.RERANK)
    assert not launch(encoder).args
    assert value(launch(encoder, family=Family.SGLANG), "--attention-backend") == "triton"


def test_a_language_model_that_reranks() -> None:
    reranker = model(name="Qwen3-Reranker-4B", model_type="qwen3", task=Task.RERANK)
    result = launch(reranker)
    assert json.loads(value(result, "--hf-overrides"))["classifier_from_token"] == ["no", "yes"]
    assert "<Document>" in value(result, "--chat-template")
    assert not any("{{" in word or "$" in word for word in result.args)  # a manifest would expand these
    other = launch(replace(reranker, name="other-reranker"))
    assert other.args == ("--runner", "pooling")
    assert "--hf-overrides" in other.notes[0]


@BOTH
def test_remote_code_is_named_and_never_turned_on(family: Family) -> None:
    custom, doubts = model(needs_remote_code=True), FAMILIES[family].doubts
    assert "--trust-remote-code" not in launch(custom, family=family).args
    assert "--trust-remote-code" in doubts(custom, None, Build(), NO_FLAGS)[0]
    assert not doubts(custom, L4, Build(), CommandLine(["--trust_remote_code"]))


@BOTH
def test_what_a_card_lacks(family: Family) -> None:
    traits, current = FAMILIES[family], (1, 0)
    assert "llama.cpp" in traits.obstacle(model(), V100, Build(version=current), NO_FLAGS)
    assert not traits.obstacle(model(), V100, Build(), NO_FLAGS)
    assert "capability 7.0" in traits.doubts(model(), V100, Build(), NO_FLAGS)[0]
    assert "580" in traits.doubts(model(), replace(L4, driver=(550, 54)), Build(version=current), NO_FLAGS)[0]
    assert not traits.doubts(model(), replace(L4, driver=(550, 54)), Build(version=(0, 5, 3)), NO_FLAGS)
    assert "need 8.0" in traits.obstacle(model(quantization="mxfp4"), T4, Build(), NO_FLAGS)
    assert "bfloat16" in traits.obstacle(model(), T4, Build(), CommandLine(["--dtype=bfloat16"]))
    assert "bfloat16" in traits.doubts(model(model_type="gemma3"), T4, Build(), NO_FLAGS)[0]
    for device in (T4, Device(vendor=Vendor.NVIDIA), Device(vendor=Vendor.AMD, driver=(6, 8), gfx="gfx1100")):
        assert not traits.obstacle(model(quantization="awq"), device, Build(version=current), NO_FLAGS)
        assert not traits.doubts(model(quantization="awq"), device, Build(version=current), NO_FLAGS)


@pytest.mark.parametrize(
    ("facts", "device", "flag", "scale"),
    [
        ({"model_type": "gemma3", "dtype": "bfloat16"}, T4, "", 2),
        ({"model_type": "gemma3", "dtype": "bfloat16"}, L4, "", 1),
        ({"dtype": "bfloat16"}, T4, "", 1),
        ({"dtype": "float32"}, L4, "", 0.5),
        ({"dtype": "float32"}, L4, "--dtype=float32", 1),
        ({"dtype": "float32", "quantization": "awq"}, L4, "", 1),
        ({"dtype": "bfloat16"}, L4, "--quantization=fp8", 9 / 16),
    ],
)
def test_the_size_of_loaded_weights(facts: dict[str, Any], device: Device, flag: str, scale: float) -> None:
    assert VLLM.weights_scale(model(**facts), device, CommandLine([flag])) == scale
