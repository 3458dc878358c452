"""What each layer keeps of a sequence, as vLLM reads it from config.json and llama.cpp from GGUF."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import replace
from functools import cache, partial
from typing import Final

from noctaya_core.engine.description import CacheKind, Layers

from noctaya_cli.models.describe.architectures import Architecture
from noctaya_cli.models.describe.settings import MAX_LAYERS, Settings, short_text

HEAD_KEYS: Final = ("num_attention_heads", "n_head", "n_heads", "num_heads", "decoder_attention_heads")
WIDTH_KEYS: Final = ("hidden_size", "n_embd", "d_model", "dim")
_WINDOW_KEYS: Final = ("sliding_window", "attention_chunk_size", "sliding_window_size")
_GGUF_WINDOW: Final = "attention.sliding_window"
_FULL, _WINDOW, _RECURRENT = CacheKind.FULL, CacheKind.WINDOW, CacheKind.RECURRENT
_KINDS: Final[dict[str, tuple[CacheKind, ...]]] = {
    **dict.fromkeys(("full_attention", "attention", "*"), (_FULL,)),
    **dict.fromkeys(("indexed_attention", "deepseek_sparse_attention"), (_FULL,)),
    **dict.fromkeys(("sliding_attention", "chunked_attention"), (_WINDOW,)),
    **dict.fromkeys(("linear_attention", "mamba", "conv", "M"), (_RECURRENT,)),
    **dict.fromkeys(("mlp", "moe", "-", "E"), ()),
    "hybrid": (_FULL, _RECURRENT),
}
"""The caches of a layer, by its name or letter in config.json."""
_ATTENTION_INDEXES: Final = {"full_attn_idxs": 0, "attn_layer_indices": 0, "full_attn_layers": 1}
"""Lists of a hybrid's attention layers, and the number of the first layer in each."""
_FLAG_LISTS: Final = {"attn_type_list": (_RECURRENT, _FULL), "hybrid_layer_pattern": (_FULL, _WINDOW)}
"""Lists with 0 or 1 for each layer, and what the two mean."""
_CONVOLUTION: Final = 4
"""The usual width of the convolution before a recurrence."""


def config_layers(config: Settings, architecture: Architecture, count: int) -> tuple[Layers, ...]:
    """The caches of a checkpoint's `count` layers."""
    if ratios := _compression_ratios(config, count):
        return _compressed(ratios, config.count("head_dim"), config.count("sliding_window"))
    own = count - config.count("num_kv_shared_layers") if architecture.has_attention else 0
    overrides = _overrides(config)
    recurrent = Layers(kind=_RECURRENT, count=1, state=_config_state(config))
    caches = [
        recurrent if kind is _RECURRENT else _config_attention(config, overrides.get(layer, Settings()), kind)
        for layer, kinds in enumerate(_config_kinds(config, architecture, count)[: max(own, 0)])
        for kind in kinds
        if not (kind is _RECURRENT and architecture.all_recurrent)
    ]
    return _grouped(caches + [recurrent] * (count if architecture.all_recurrent else 0))


def unknown_kinds_note(config: Settings) -> str:
    """A sentence on layers of a kind that no table has; empty if there are none."""
    names = map(short_text, config.sequence("layer_types"))
    known = {"", *_KINDS, *config.section("compress_rates")}
    unknown = next((name for name in names if name not in known), "")
    return unknown and f"its layers of the unknown kind {unknown} are counted as full attention"


def gguf_layers(metadata: Settings, architecture: Architecture, count: int) -> tuple[Layers, ...]:
    """The caches of a GGUF model's `count` layers. The keys of `metadata` lack the architecture's name."""
    if any(ratios := metadata.per_layer(count, "attention.compress_ratios")) and metadata.count(_GGUF_WINDOW):
        return _compressed(ratios, metadata.count("attention.key_length"), metadata.count(_GGUF_WINDOW))
    heads = metadata.per_layer(count, "attention.head_count")
    kv_heads = metadata.per_layer(count, "attention.head_count_kv")
    kv_heads = kv_heads if any(kv_heads) else heads
    most_heads = max(heads, default=0)
    feed_forward = metadata.per_layer(count, "feed_forward_length")
    # Nemotron-H gives each block one job; those with a feed-forward part keep nothing.
    has_single_jobs = 0 in feed_forward and any(feed_forward)
    slides = _gguf_windows(metadata, architecture, count)
    interval = metadata.count("full_attention_interval") or 1
    recurrent = Layers(kind=_RECURRENT, count=1, state=_gguf_state(metadata))
    layers = [recurrent] * (count if architecture.all_recurrent else 0)
    own = count - metadata.count("attention.shared_kv_layers") - metadata.count("nextn_predict_layers")
    own = min(own, architecture.own_caches or own)
    attention = cache(partial(_gguf_attention, metadata, most_heads))  # most layers are alike
    for layer in range(own if architecture.has_attention and any(kv_heads) else 0):
        if kv_heads[layer] and (layer + 1) % interval == 0:
            layers.append(attention(kv_heads[layer], slides=slides[layer]))
        elif (recurrent.state or interval > 1) and not (has_single_jobs and feed_forward[layer]):
            layers.append(recurrent)
    return _grouped(layers)


def _config_kinds(config: Settings, architecture: Architecture, count: int) -> list[tuple[CacheKind, ...]]:
    """The caches of each layer, by the first of the many ways to state them that the configuration uses."""
    pattern = config.get("hybrid_override_pattern")
    letters = list(pattern[:MAX_LAYERS]) if isinstance(pattern, str) else []
    for names in (config.sequence("layer_types"), config.sequence("layers_block_type"), letters):
        if len(names) >= count:
            return [_KINDS.get(short_text(name), (_FULL,)) for name in names[:count]]
    for key, meanings in _FLAG_LISTS.items():
        if config.sequence(key):
            return [(meanings[bool(flag)],) for flag in config.per_layer(count, key)]
    lists = Settings(config | config.section("linear_attn_config"))
    for key, first in _ATTENTION_INDEXES.items():
        if indexes := {index for index in lists.sequence(key) if isinstance(index, int)}:
            return [(_FULL if layer + first in indexes else _RECURRENT,) for layer in range(count)]
    if period := config.count("attn_layer_period", "full_attention_interval"):
        offset = config.count("attn_layer_offset") if "attn_layer_offset" in config else period - 1
        return [(_FULL if layer % period == offset else _RECURRENT,) for layer in range(count)]
    period = config.count("sliding_window_pattern", "_sliding_window_pattern")
    return [(_WINDOW if slides else _FULL,) for slides in _windows(architecture, period, count)]


def _compression_ratios(config: Settings, count: int) -> list[int]:
    """How many tokens each layer merges into one entry of its cache, as in DeepSeek-V4; empty for others."""
    rates = config.section("compress_rates")
    ratios = [rates.count(short_text(name)) for name in config.sequence("layer_types")[:count]]
    ratios = ratios if any(ratios) else config.per_layer(count, "compress_ratios")
    return ratios if any(ratios) and config.count("sliding_window") else []


def _compressed(ratios: list[int], values: int, window: int) -> tuple[Layers, ...]:
    """Each layer keeps a window of single tokens and, unless its ratio is 0, merged ones of all the rest."""
    latent = Layers(kind=CacheKind.LATENT, count=1, token_values=values, kv_heads=1)
    merged = [replace(latent, token_values=values // ratio) for ratio in ratios if ratio]
    return _grouped([_sliding(latent, window)] * len(ratios) + merged)


def _overrides(config: Settings) -> dict[int, Settings]:
    """The settings that hold for one layer alone, by its number."""
    stated = config.section("per_layer_config")
    overrides = {int(key): stated.section(key) for key in stated if key.isdecimal() and len(key) < 5}
    for layer, block in enumerate(config.sequence("block_configs")):  # of models made by architecture search
        attention = Settings.without_nulls(block).section("attention")
        if group := attention.count("n_heads_in_group"):
            overrides[layer] = Settings(num_key_value_heads=config.count(*HEAD_KEYS) // group)
        elif attention.get("no_op") or attention.get("replace_with_linear"):
            overrides[layer] = Settings(no_op=True)
    return overrides


def _windows(architecture: Architecture, period: int, count: int) -> list[bool]:
    """Whether each layer slides, where one in `period` does not."""
    if not (period := period or architecture.full_every):
        return [architecture.all_slide] * count
    full = 0 if architecture.full_comes_first else period - 1
    return [layer % period != full for layer in range(count)]


def _config_attention(config: Settings, own: Settings, kind: CacheKind) -> Layers:
    """One attention layer. Its `own` settings come first, then those of its kind, then the model's."""
    prefix = "global_" if kind is _FULL else "swa_"

    def count(key: str, *others: str) -> int:
        return own.count(key) or config.count(prefix + key, key, *others)

    window = 0 if kind is _FULL or config.get("use_sliding_window") is False else count(*_WINDOW_KEYS)
    if latent := count("kv_lora_rank"):
        # The index of sparse attention has 8 bits for each number.
        values = latent + count("qk_rope_head_dim") + count("index_head_dim") // 2
        return _sliding(Layers(kind=CacheKind.LATENT, count=1, token_values=values, kv_heads=1), window)
    heads = count(*HEAD_KEYS)
    is_multi_query = config.get("multi_query") is True and not config.get("new_decoder_architecture")
    has_global_heads = kind is _FULL and config.get("attention_k_eq_v") is not False
    kv_heads = (
        (config.count("num_global_key_value_heads") if has_global_heads else 0)
        or count("num_key_value_heads", "n_kv_heads", "multi_query_group_num")
        or (1 if is_multi_query else count("num_kv_heads", "n_head_kv", "num_attention_groups") or heads)
    )
    key = count("head_dim", "attention_head_dim", "kv_channels", "d_kv")
    key = key or (config.count(*WIDTH_KEYS) // heads if heads else 0)
    values = 0 if own.get("no_op") else kv_heads * (key + (count("v_head_dim") or key))
    return _sliding(Layers(kind=_FULL, count=1, token_values=values, kv_heads=kv_heads), window)


def _config_state(config: Settings) -> int:
    """Bytes of one recurrent layer's state: a convolution's last inputs, and a matrix for each head."""
    width, linear = config.count(*WIDTH_KEYS), config.section("linear_attn_config")
    kernel = config.count("linear_conv_kernel_dim", "mamba_d_conv", "conv_kernel", "conv_L_cache")
    size = 4 if config.text("mamba_ssm_dtype", "mamba_ssm_cache_dtype") == "float32" else 2
    if heads := config.count("linear_num_value_heads"):  # Gated DeltaNet
        key, inner = config.count("linear_key_head_dim"), heads * config.count("linear_value_head_dim")
        inputs, matrices = inner + 2 * key * config.count("linear_num_key_heads"), inner * key
    elif heads := linear.count("num_heads") or config.count("linear_num_heads"):  # Kimi Delta Attention
        head = linear.count("head_dim") or config.count("linear_head_dim")
        inputs, matrices, size = 3 * heads * head, heads * head * head, 4
    elif state := config.count("mamba_d_state", "ssm_state_size", "state_size"):  # Mamba
        heads, head = (
            config.count("mamba_n_heads", "mamba_num_heads"),
            config.count("mamba_d_head", "mamba_head_dim"),
        )
        inner = (
            config.count("mamba_d_ssm")
            or heads * head
            or width * (config.count("mamba_expand", "expand") or 2)
        )
        inputs, matrices = inner + 2 * state * config.count("mamba_n_groups", "n_groups"), inner * state
    elif kernel:  # a convolution alone
        inputs, matrices = width, 0
    else:  # plain linear attention
        heads = config.count(*HEAD_KEYS)
        inputs, matrices = 0, heads * (config.count("head_dim") or width // (heads or 1)) ** 2
    return 2 * inputs * ((kernel or _CONVOLUTION) - 1) + size * matrices


def _gguf_windows(metadata: Settings, architecture: Architecture, count: int) -> list[bool]:
    if pattern := metadata.sequence("attention.sliding_window_pattern"):
        return [bool(pattern[layer % len(pattern)]) for layer in range(count)]
    return _windows(architecture, metadata.count("attention.sliding_window_pattern"), count)


def _gguf_attention(metadata: Settings, heads: int, kv_heads: int, *, slides: bool) -> Layers:
    head = metadata.count("embedding_length") // heads if heads else 0
    suffix = "_swa" if slides else ""
    key, value = (
        metadata.count(f"attention.{part}_length{suffix}", f"attention.{part}_length") or head
        for part in ("key", "value")
    )
    # With latent attention the key holds the value too. Older files of such models lack this entry.
    if metadata.count("attention.key_length_mla"):
        layer = Layers(kind=CacheKind.LATENT, count=1, token_values=kv_heads * key, kv_heads=kv_heads)
    else:
        layer = Layers(kind=_FULL, count=1, token_values=kv_heads * (key + value), kv_heads=kv_heads)
    return _sliding(layer, metadata.count(_GGUF_WINDOW) if slides else 0)


def _gguf_state(metadata: Settings) -> int:
    """Bytes of one recurrent layer's state, which llama.cpp keeps in 32 bits."""
    width = metadata.count("embedding_length")
    steps = (metadata.count("ssm.conv_kernel", "shortconv.l_cache") or _CONVOLUTION) - 1
    if head := metadata.count("wkv.head_size"):  # RWKV
        return 4 * width * (head + (metadata.count("token_shift_count") or 2))
    if head := metadata.count("kda.head_dim"):  # Kimi Delta Attention
        return 4 * metadata.count("attention.head_count") * head * (3 * steps + head)
    if metadata.count("shortconv.l_cache"):
        return 4 * width * steps
    inner, state = metadata.count("ssm.inner_size"), metadata.count("ssm.state_size")
    return 4 * (steps * (inner + 2 * metadata.count("ssm.group_count") * state) + inner * state)


def _sliding(layer: Layers, window: int) -> Layers:
    return replace(layer, kind=_WINDOW, window=window) if window else layer


def _grouped(layers: Iterable[Layers]) -> tuple[Layers, ...]:
    """Single layers, counted. Attention of an unknown size is left out."""
    known = (layer for layer in layers if layer.token_values or layer.kind is _RECURRENT)
    return tuple(replace(layer, count=count) for layer, count in Counter(known).items())
