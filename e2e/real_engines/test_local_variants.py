"""Two adapters and their base on one real llama-server, through `noctaya run`."""

import struct
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import combinations
from pathlib import Path

import anthropic
import ollama
import openai
import pytest
from noctaya_engine_contract.conversations import (
    ROUNDING,
    Desk,
    ask_fresh_engine,
    begin,
    running,
    saving,
    write_model,
)
from noctaya_small_models.adapters import write_gguf_adapter

pytestmark = [pytest.mark.xdist_group("others"), pytest.mark.timeout(1800)]  # may compile llama.cpp
ADAPTERS = ("sql", "legal")
NAMES = ("base", *ADAPTERS)


@pytest.fixture(scope="module")
def desk(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Desk]:
    home = tmp_path_factory.mktemp("home")
    weights = write_model(home / "base.gguf")
    variants: dict[str, object] = {"terse": {"overrides": {"max_tokens": 2}}}
    for seed, name in enumerate(ADAPTERS):
        variants[name] = {"adapter": write_gguf_adapter(home / f"{name}.gguf", weights, seed=seed)}
    with running(home, {"base": saving(weights, variants=variants)}) as desk:
        yield desk


def test_each_name_gives_its_own_answer_to_the_same_prompt_also_after_a_sleep(desk: Desk) -> None:
    prompt, weights = begin("the same for all"), desk.home / "base.gguf"
    alone = {"base": ask_fresh_engine(weights, prompt)}
    for name in ADAPTERS:
        alone[name] = ask_fresh_engine(weights, prompt, "--lora", str(desk.home / f"{name}.gguf"))
    assert min(one.distance(other) for one, other in combinations(alone.values(), 2)) > 5 * ROUNDING

    def check(name: str) -> None:
        assert desk.ask(name, prompt).distance(alone[name]) < ROUNDING, name

    for _ in range(2):
        with ThreadPoolExecutor() as pool:
            list(pool.map(check, NAMES))
        for name in NAMES:  # the slots now hold this prompt for each of the others
            check(name)
        desk.stop("base")
        assert not desk.has_engine()


def test_the_clients_of_openai_and_ollama_use_an_adapter_by_its_name(desk: Desk) -> None:
    prompt, url, texts = begin("clients", 20), desk.client.base_url, set()
    with (
        openai.OpenAI(base_url=str(url), api_key="none") as client,
        ollama.Client(str(url.join("/"))) as ollama_client,
    ):
        assert {each.id for each in client.models.list()} >= {*NAMES, "terse"}
        for name in NAMES:
            answer = client.chat.completions.create(model=name, messages=prompt, max_tokens=8)
            texts.add(text := answer.choices[0].message.content)
            same = ollama_client.chat(name, prompt, options={"num_predict": 8, "temperature": 0})
            assert (answer.model, same.model, same.message.content) == (name, name, text)
    assert len(texts) == len(NAMES)


def test_the_client_of_anthropic_gets_parameters_and_never_the_base_for_an_adapter(desk: Desk) -> None:
    prompt = begin("clients", 20)
    with anthropic.Anthropic(base_url=str(desk.client.base_url.join("/")), api_key="none") as client:
        answer = client.messages.create(model="terse", messages=prompt, max_tokens=8)
        assert (answer.model, answer.usage.output_tokens) == ("terse", 2)
        with pytest.raises(anthropic.BadRequestError, match="adapter"):  # llama.cpp ignores it on this route
            client.messages.create(model="sql", messages=prompt, max_tokens=8)


def add_keys(file: Path, keys: list[bytes]) -> None:
    """Add metadata to a GGUF file. Each entry takes 32 bytes, so the tensors stay aligned."""
    content = file.read_bytes()
    (count,) = struct.unpack("<Q", content[16:24])
    entries = b""
    for key in keys:
        value = b"x" * (12 - len(key))
        entries += struct.pack("<Q", len(key)) + key + struct.pack("<IQ", 8, len(value)) + value
    file.write_bytes(content[:16] + struct.pack("<Q", count + len(keys)) + entries + content[24:])


@pytest.mark.release
@pytest.mark.parametrize("keys", [[b"twice", b"twice"], [b""]], ids=["an error names it", "an abort"])
def test_an_adapter_that_ends_the_engine_fails_alone(tmp_path: Path, keys: list[bytes]) -> None:
    weights = write_model(tmp_path / "base.gguf")
    variants = {name: write_gguf_adapter(tmp_path / f"{name}.gguf", weights) for name in ("bad", "good")}
    add_keys(variants["bad"], keys)
    with running(tmp_path, {"base": {"source": weights, "variants": variants}}) as desk:
        prompt = begin("alone", 20)
        assert desk.ask("base", prompt).distance(desk.ask("good", prompt)) > ROUNDING
        refusal = desk.client.post("/chat/completions", json={"model": "bad", "messages": prompt})
        assert "can't start with this adapter" in refusal.text
