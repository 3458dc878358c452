"""What the engines know about an architecture although its files don't say it. Add a row for a new one."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from noctaya_api.v1alpha1.task import Task


@dataclass(frozen=True, kw_only=True)
class Architecture:
    """The traits of one architecture. The defaults are those of a plain decoder."""

    task: Task | None = None
    """Its task, whatever the name of its class suggests."""
    is_encoder: bool = False
    is_encoder_decoder: bool = False
    reserved_positions: int = 0
    """Rows of the position table that no token can have."""
    full_every: int = 0
    """One layer in so many attends to the whole context, and the others to a window."""
    full_comes_first: bool = False
    """Whether that layer begins its group instead of ending it."""
    all_slide: bool = False
    """Whether a window, if one is stated, holds in every layer."""
    all_recurrent: bool = False
    """Whether every layer has a state, beside the attention that it may have."""
    has_attention: bool = True
    own_caches: int = 0
    """If only the first layers have a cache, which the later ones share: how many."""
    scales_context: bool = True
    """Whether RoPE's factor lengthens the stated context."""
    is_built_in: bool = True
    """Whether the engines load it without the code that its repository may name in `auto_map`."""
    defaults: Mapping[str, object] = field(default_factory=dict)
    """Settings that the files may leave out."""


def _rows(names: str, architecture: Architecture) -> dict[str, Architecture]:
    return dict.fromkeys(names.split(), architecture)


_LLAMA: Final = {"num_hidden_layers": 32, "num_attention_heads": 32, "hidden_size": 4096}
_GEMMA_3: Final = {
    "num_attention_heads": 8,
    "num_key_value_heads": 4,
    "head_dim": 256,
    "max_position_embeddings": 131072,
    "vocab_size": 262208,
}
_ENCODER: Final = Architecture(is_encoder=True)
_GATED_DELTA: Final = Architecture(defaults={"full_attention_interval": 4})
_RECURRENT: Final = Architecture(all_recurrent=True, has_attention=False)

MODEL_TYPES: Final = {
    **_rows("llama", Architecture(defaults=_LLAMA)),
    **_rows("mistral mixtral ministral phi3 phimoe starcoder2", Architecture(all_slide=True)),
    **_rows("gemma2 gpt_oss vaultgemma", Architecture(full_every=2)),
    **_rows("cohere2 exaone4 olmo3", Architecture(full_every=4)),
    **_rows("gemma3 gemma3_text", Architecture(full_every=6, scales_context=False, defaults=_GEMMA_3)),
    **_rows("gemma3n_text", Architecture(full_every=5, scales_context=False)),
    **_rows("gemma4_text", Architecture(full_every=6, defaults={"global_head_dim": 512})),
    **_rows("llama4_text", Architecture(full_every=4, defaults={"attention_chunk_size": 8192})),
    **_rows("qwen3_next qwen3_5_text qwen3_5_moe_text", _GATED_DELTA),
    **_rows("nemotron_h", Architecture(defaults={"mamba_ssm_cache_dtype": "float32"})),
    **_rows("falcon_h1", Architecture(all_recurrent=True)),
    **_rows("mamba mamba2 falcon_mamba", _RECURRENT),
    **_rows("bert distilbert albert electra deberta deberta-v2 modernbert nomic_bert gte eurobert", _ENCODER),
    **_rows("new", Architecture(is_encoder=True, is_built_in=False)),
    **_rows("roberta xlm-roberta camembert mpnet", Architecture(is_encoder=True, reserved_positions=2)),
    **_rows("whisper canary cohere_asr", Architecture(task=Task.TRANSCRIBE, is_encoder_decoder=True)),
    **_rows("ming_v3_asr moss_transcribe_diarize", Architecture(task=Task.TRANSCRIBE)),
    # These are plain, but their repositories often bring code that the engines no longer need.
    **_rows(
        "afmoe dbrx deepseek_v2 deepseek_v3 deepseek_v32 ernie4_5 ernie4_5_moe exaone falcon", Architecture()
    ),
    **_rows(
        "glm glm4 glm4_moe hunyuan_v1_dense hunyuan_v1_moe jamba kimi_linear lfm2 longcat_flash",
        Architecture(),
    ),
    **_rows(
        "mimo_v2_flash minicpm3 minimax minimax_m2 mpt phi qwen2 qwen3 qwen3_moe stablelm", Architecture()
    ),
    **_rows("deepseek_vl_v2 molmo2 ovis paddleocr_vl step3_vl step3p5 ultravox", Architecture()),
}
"""By `model_type` in config.json."""

GGUF_ARCHITECTURES: Final = {
    **_rows("gemma2", Architecture(full_every=2, defaults={"attention.sliding_window": 4096})),
    **_rows("gpt-oss", Architecture(full_every=2)),
    **_rows("cohere2 exaone4 exaone-moe olmo2 afmoe", Architecture(full_every=4)),
    **_rows("gemma3 gemma4", Architecture(full_every=6)),
    **_rows("gemma3n", Architecture(full_every=5, own_caches=20)),
    **_rows("plamo3", Architecture(full_every=8)),
    **_rows("smallthinker cohere2moe", Architecture(full_every=4, full_comes_first=True)),
    **_rows("llama4", Architecture(full_every=4, defaults={"attention.sliding_window": 8192})),
    **_rows("qwen3next qwen35 qwen35moe", _GATED_DELTA),
    **_rows("falcon-h1", Architecture(all_recurrent=True)),
    **_rows("mamba mamba2 rwkv6 rwkv6qwen2 rwkv7 arwkv7", _RECURRENT),
    **_rows("bert nomic-bert nomic-bert-moe jina-bert-v2 jina-bert-v3 modern-bert neo-bert", _ENCODER),
    **_rows("eurobert gemma-embedding t5encoder", _ENCODER),
    **_rows("llama-embed", Architecture(task=Task.EMBED)),
    **_rows("dream llada llada-moe rnd1", Architecture(task=Task.GENERATE)),
}
"""By `general.architecture`."""
