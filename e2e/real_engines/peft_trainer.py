"""Makes adapters with real peft, each with peft's own answer in `reference.json`.

The program `peft` of noctaya_parts runs it. Its argument is a folder with the bases `llama` and `reranker`.
"""

import json
import sys
from pathlib import Path
from typing import Any

import peft
import torch
import transformers
from peft.tuners.lora.loraga import preprocess_loraga

HOME = Path(sys.argv[1])
MESSAGES = [{"role": "user", "content": "Is Paris in France?"}]
QUERY = "Where is Paris?"
DOCUMENT = "Paris lies on the Seine."
TEMPLATE = "{% for each in messages %}Question: {{ each.content }}\n{% endfor %}Answer:"
END = "<|endoftext|>"
ATTENTION = ["q_proj", "v_proj"]
CHATS: dict[str, dict[str, Any]] = {
    "plain": {"target_modules": ATTENTION},
    "all-linear": {"target_modules": "all-linear"},
    "rslora": {"use_rslora": True},
    "patterns": {"rank_pattern": {"v_proj": 2}, "alpha_pattern": {"q_proj": 16}},
    "lm-head": {"target_modules": [*ATTENTION, "lm_head"]},
    "embeddings": {"target_modules": [*ATTENTION, "embed_tokens"]},
    "dora": {"use_dora": True},
    "whole-norm": {"modules_to_save": ["norm"]},
}


def load(base: str, kind: Any = transformers.AutoModelForCausalLM, **options: Any) -> Any:
    return kind.from_pretrained(HOME / base, dtype=torch.float32, **options)


def tokenizer_of(base: str, **changes: str) -> Any:
    return transformers.AutoTokenizer.from_pretrained(HOME / base, **changes)


def disturbed(model: Any) -> Any:
    """Move all that a training would move."""
    for parameter in model.parameters():
        if parameter.requires_grad:
            parameter.data += 0.03 * torch.randn_like(parameter)
    return model.eval()


def tuned(model: Any, **settings: Any) -> Any:
    return disturbed(peft.get_peft_model(model, peft.LoraConfig(r=4, **settings)))


def prompt(tokenizer: Any) -> Any:
    return tokenizer.apply_chat_template(MESSAGES, add_generation_prompt=True, return_tensors="pt").input_ids


def chat(model: Any, tokenizer: Any) -> dict[str, Any]:
    tokens = prompt(tokenizer)
    output = model.generate(
        input_ids=tokens,
        attention_mask=torch.ones_like(tokens),
        max_new_tokens=6,
        eos_token_id=tokenizer.eos_token_id,
        output_logits=True,
        return_dict_in_generate=True,
    )
    return {
        "path": "/chat/completions",
        "body": {"messages": MESSAGES, "max_tokens": 6, "temperature": 0, "logprobs": True},
        "numbers": [step.log_softmax(-1).max().item() for step in output.logits],
    }


def embedding(model: Any, tokenizer: Any) -> dict[str, Any]:
    last = model(**tokenizer(QUERY, return_tensors="pt")).last_hidden_state[0, -1]
    return {"path": "/embeddings", "body": {"input": QUERY}, "numbers": (last / last.norm()).tolist()}


def score(model: Any, tokenizer: Any) -> dict[str, Any]:
    logits = model(**tokenizer(QUERY, DOCUMENT, return_tensors="pt")).logits[0]
    return {"path": "/rerank", "body": {"query": QUERY, "documents": [DOCUMENT]}, "numbers": logits.tolist()}


def note(name: str, reference: dict[str, Any]) -> None:
    (HOME / name).mkdir(exist_ok=True)
    (HOME / name / "reference.json").write_text(json.dumps(reference))


def save(name: str, model: Any, tokenizer: Any, ask: Any = chat, **options: Any) -> None:
    note(name, ask(model, tokenizer))
    model.save_pretrained(HOME / name, **options)
    tokenizer.save_pretrained(HOME / name)


def make_chats() -> None:
    tokenizer = tokenizer_of("llama")
    note("llama", chat(load("llama"), tokenizer))
    for name, settings in CHATS.items():
        save(name, tuned(load("llama"), task_type="CAUSAL_LM", **settings), tokenizer)
    save("own-template", tuned(load("llama")), tokenizer_of("llama", chat_template=TEMPLATE))
    diverged = tuned(load("llama"))
    next(each for each in diverged.parameters() if each.requires_grad).data.fill_(torch.nan)
    diverged.save_pretrained(HOME / "nan")


def make_own_end() -> None:
    """Train it to say one word and its end token."""
    tokenizer = tokenizer_of("llama", eos_token=END)
    model = tuned(load("llama"), target_modules="all-linear")
    answer = tokenizer(f"Yes{END}", return_tensors="pt").input_ids
    tokens = torch.cat([prompt(tokenizer), answer[:, :-1]], dim=1)
    optimizer = torch.optim.Adam(model.parameters(), lr=0.01)
    for _ in range(30):
        optimizer.zero_grad()
        logits = model(tokens, logits_to_keep=answer.shape[1]).logits
        torch.nn.functional.cross_entropy(logits[0], answer[0]).backward()
        optimizer.step()
    assert len(chat(model, tokenizer)["numbers"]) == answer.shape[1]
    save("own-end", model, tokenizer)


def make_lora_ga() -> None:
    tokenizer = tokenizer_of("llama")
    tokens = prompt(tokenizer)
    base = load("llama")
    config = peft.LoraConfig(
        r=4, target_modules=ATTENTION, init_lora_weights="lora_ga", lora_ga_config=peft.LoraGAConfig()
    )

    def step() -> None:
        base(tokens, labels=tokens).loss.backward()

    preprocess_loraga(base, config, step)
    model = peft.get_peft_model(base, config)
    start = str(HOME / "lora-ga-start")
    model.save_pretrained(start)
    save("lora-ga", disturbed(model), tokenizer)
    save("lora-ga-converted", model, tokenizer, path_initial_model_for_weight_conversion=start)


def make_embedder() -> None:
    tokenizer = tokenizer_of("llama")
    base = load("llama", transformers.AutoModel)
    note("llama-embedding", embedding(base, tokenizer))
    save("embedder", tuned(base, task_type="FEATURE_EXTRACTION"), tokenizer, embedding)


def make_rerankers() -> None:
    tokenizer = tokenizer_of("reranker")
    kind = transformers.AutoModelForSequenceClassification
    note("reranker", score(load("reranker", kind), tokenizer))
    for name, targets in {"seq-cls": ["query", "value"], "seq-cls-all-linear": "all-linear"}.items():
        model = tuned(load("reranker", kind), task_type="SEQ_CLS", target_modules=targets)
        save(name, model, tokenizer, score)
    wider = load("reranker", kind, num_labels=3, ignore_mismatched_sizes=True)
    save("three-labels", tuned(wider, task_type="SEQ_CLS"), tokenizer, score)


def make_gpt2() -> None:
    tokenizer = tokenizer_of("llama")
    tokens = {"bos_token_id": tokenizer.bos_token_id, "eos_token_id": tokenizer.eos_token_id}
    config = transformers.GPT2Config(vocab_size=len(tokenizer), n_embd=128, n_layer=2, n_head=2, **tokens)
    config.activation_function = "gelu"  # vLLM for CPUs has no kernel for GPT-2's own
    save("gpt2", transformers.GPT2LMHeadModel(config).eval(), tokenizer)
    save("for-gpt2", tuned(load("gpt2"), task_type="CAUSAL_LM"), tokenizer)


transformers.logging.disable_progress_bar()
for make in (make_chats, make_own_end, make_lora_ga, make_embedder, make_rerankers, make_gpt2):
    torch.manual_seed(0)
    make()
