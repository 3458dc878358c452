"""Memory beside a model's own: the files that its arguments name, and an embedder's scores."""

from dataclasses import replace
from pathlib import Path

import pytest
from noctaya_cli.fit.fitting import Constraints, Fit, fit
from noctaya_cli.text.sizes import GIB, MIB
from noctaya_cli.weights.companions import read_companions
from noctaya_core.engine.description import Build, Device
from noctaya_core.engine.settings import CommandLine

from ..gguf_files import gguf_bytes
from .models import DENSE_GGUF, EMBEDDER_GGUF, LLAMACPP, card, fitted

SMOLLM = {
    "general.architecture": "llama",
    "llama.block_count": 30,
    "llama.context_length": 8192,
    "llama.embedding_length": 576,
    "llama.attention.head_count": 9,
    "llama.attention.head_count_kv": 3,
}


@pytest.mark.parametrize(
    "words",
    ["-md {}", "--spec-draft-model={}", '--speculative-config {{"model":"{}"}}'],
    ids=lambda text: text[:9],
)
def test_a_draft_adds_its_weights_and_its_own_cache(tmp_path: Path, words: str) -> None:
    size = (draft := tmp_path / "draft.gguf").write_bytes(gguf_bytes(SMOLLM, {"a": 4096}))
    both = read_companions(CommandLine(words.format(draft).split())).added_to(DENSE_GGUF)
    alone, drafted = (fitted(each, LLAMACPP, context=8192).estimate.main for each in (DENSE_GGUF, both))
    # llama-server 9222 logs 180 MiB for this draft's cache.
    assert (drafted.weights - alone.weights, drafted.cache - alone.cache) == (size, 180 * MIB)


@pytest.mark.parametrize(
    ("words", "more"),
    [
        (["--lora", "a,b"], 30),
        (["--lora", "a", "--lora-scaled", "b:0.5"], 30),
        (["--lora-scaled", "b", "0.5"], 20),
        (["ADAPTER a"], 10),
        (["--lora-modules", "one=a", '{"name": "two", "path": "folder"}'], 40),
        (["--mmproj", "b"], 15),
        (["--no-mmproj"], -5),
        (["--lora", "missing", "--lora", "\0"], 0),
    ],
)
def test_adapters_and_projectors_count(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, words: list[str], more: int
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "folder").mkdir()
    for name, size in {"a": 10, "b": 20, "folder/a.safetensors": 40, "folder/README.md": 7}.items():
        (tmp_path / name).write_bytes(bytes(size))
    model = replace(DENSE_GGUF, projector=5)
    counted = read_companions(CommandLine(words)).added_to(model)
    assert fitted(counted, LLAMACPP).layout.weights - fitted(model, LLAMACPP).layout.weights == more


def test_a_draft_that_the_engine_downloads_is_named_as_uncounted() -> None:
    model = read_companions(CommandLine(["-hfd", "org/draft"])).added_to(DENSE_GGUF)
    assert (model.draft, "leaves out the draft model org/draft" in model.notes[-1]) == (None, True)


@pytest.mark.parametrize("cards", [(), (card(24),)])
def test_an_embedder_keeps_scores_for_its_whole_vocabulary_in_ram(cards: tuple[Device, ...]) -> None:
    def ram(*, build: int, is_encoder: bool = True) -> int:
        model = replace(EMBEDDER_GGUF, vocabulary=250_002, is_encoder=is_encoder)
        return fitted(
            model, LLAMACPP, *cards, context=2000, build=Build(version=(build,))
        ).estimate.host.total

    # llama-server 9222 grew by 1,934 MiB for an input of 2,000 tokens.
    assert ram(build=9222) - ram(build=11600) == pytest.approx(1934 * MIB, rel=0.02)
    assert ram(build=11600, is_encoder=False) == ram(build=9222, is_encoder=False) > 1934 * MIB


BGE_M3 = replace(EMBEDDER_GGUF, vocabulary=250_002, max_context=8192)


@pytest.mark.parametrize("cards", [(), (card(24),)])
@pytest.mark.parametrize(
    ("ram", "is_installed", "context"),
    [(16, True, 8192), (8, True, 6144), (2, True, 2048), (16, False, 4096)],
)
def test_an_embedders_longest_input_fits_into_the_ram(
    cards: tuple[Device, ...], ram: int, is_installed: bool, context: int
) -> None:
    constraints = Constraints(build=Build(version=(9222,)), is_installed=is_installed)
    found = fit(BGE_M3, LLAMACPP, cards, ram * GIB, constraints)
    assert isinstance(found, Fit)
    assert found.choice.context == context
    # Only a Pod is killed at its estimate, so only a Pod's size has to hold the longest input.
    assert found.estimate.host.engine // GIB == (2 if is_installed else 3)


def test_an_embedder_is_counted_for_the_whole_context_that_its_user_states() -> None:
    constraints = Constraints(build=Build(version=(9222,)), is_installed=True, context=8192)
    found = fit(BGE_M3, LLAMACPP, (), 16 * GIB, constraints)
    assert isinstance(found, Fit)
    assert found.estimate.host.engine // GIB == 7
