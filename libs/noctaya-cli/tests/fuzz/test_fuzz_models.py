"""Whatever a model's files hold, they give a description or a clear error."""

import inspect
import io
import re
from contextlib import suppress
from typing import Any

from hypothesis import given
from hypothesis import strategies as st
from noctaya_cli.errors import ModelUnavailable
from noctaya_cli.models.describe import caches, checkpoint, describe, gguf, tasks
from noctaya_cli.models.describe.architectures import GGUF_ARCHITECTURES, MODEL_TYPES
from noctaya_core.engine.description import Model
from noctaya_service.weights.listing import ListedFile, ModelListing
from noctaya_service.weights.listing_reader import read_details

from ..gguf_files import gguf_bytes
from .hostile import SCALARS, raw

# Taken from the source, so that each new key is tried too.
SOURCE = "".join(map(inspect.getsource, (caches, checkpoint, gguf, tasks)))
KEYS = st.sampled_from(sorted(set(re.findall(r'"([\w.]+)"', SOURCE))))
NUMBERS = st.sampled_from([0, 1, 2, 6, 4096, 2**31, -1, 2**64, 0.5, True])
VALUES = st.recursive(
    NUMBERS | KEYS | SCALARS,
    lambda inner: st.lists(inner, max_size=6) | st.dictionaries(KEYS, inner, max_size=4),
    max_leaves=6,
)
SHAPE = {"num_hidden_layers": 6, "num_attention_heads": 2, "hidden_size": 64}
FILE = gguf_bytes(
    {"general.architecture": "a", "a.block_count": 2, "a.attention.head_count": [1, 2], "b": ["c", "d"]},
    {"token_embd.weight": 32, "blk.0.ffn_up_exps.weight": 32},
)


def listing(*paths: str, size: int = 9, **details: Any) -> ModelListing:
    files = tuple(ListedFile(path=path, size=size) for path in paths)
    return ModelListing(source="m", revision="", files=files, **details)


def check(model: Model) -> None:
    assert 0 <= model.max_context <= 2**31
    assert 0 <= model.expert_weights <= model.weights
    assert all(each.count > 0 and each.token_values >= 0 and each.state >= 0 for each in model.layers)
    assert not raw("".join((*model.notes, model.architecture, model.model_type, model.dtype)))


@given(model_type=st.sampled_from(sorted(MODEL_TYPES)), values=st.dictionaries(KEYS, VALUES, max_size=25))
def test_fuzz_any_configuration_is_described(model_type: str, values: dict[str, Any]) -> None:
    config = {"model_type": model_type, **SHAPE, **values}
    files = listing(
        "config.json", "model.safetensors", config=config, tokenizer=values, sentence_config=values
    )
    check(describe(files))


@given(
    architecture=st.sampled_from(sorted(GGUF_ARCHITECTURES)),
    scalars=st.dictionaries(KEYS, NUMBERS | KEYS, max_size=25),
    arrays=st.dictionaries(KEYS, st.lists(NUMBERS, max_size=4).map(tuple), max_size=8),
)
def test_fuzz_any_metadata_is_described(
    architecture: str, scalars: dict[str, Any], arrays: dict[str, Any]
) -> None:
    scalars = {"general.architecture": architecture, "block_count": 6, "attention.head_count": 2, **scalars}
    check(describe(listing("m.gguf", model_file="m.gguf", gguf=scalars, gguf_arrays=arrays)))


@given(
    changes=st.dictionaries(st.integers(0, len(FILE) - 1), st.integers(0, 255), max_size=3),
    cut=st.just(0) | st.integers(0, len(FILE)),
)
def test_fuzz_a_changed_header_is_described_or_refused(changes: dict[int, int], cut: int) -> None:
    content = bytes(changes.get(place, byte) for place, byte in enumerate(FILE))[: len(FILE) - cut]
    plain = listing("m.gguf", size=len(content), model_file="m.gguf")
    read = read_details(plain, {"m.gguf": len(content)}, lambda _: io.BytesIO(content))
    assert read.damaged or changes or not cut
    with suppress(ModelUnavailable):
        check(describe(ModelListing.model_validate_json(read.model_dump_json())))
