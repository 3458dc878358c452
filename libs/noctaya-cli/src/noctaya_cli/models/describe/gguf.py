"""The description of a GGUF model."""

from typing import Final

from noctaya_api.gguf_names import quantization, shards
from noctaya_core.engine.description import Format, Model
from noctaya_service.weights.listing import ModelListing

from noctaya_cli.models.describe.architectures import GGUF_ARCHITECTURES, Architecture
from noctaya_cli.models.describe.caches import gguf_layers
from noctaya_cli.models.describe.settings import MAX_LAYERS, Settings, estimated_experts, gaps
from noctaya_cli.models.describe.tasks import gguf_task

_POOLING: Final = {1: "mean", 2: "cls", 3: "last", 4: "rank"}
_INPUT_TENSORS: Final = ("token_embd.weight", "per_layer_token_embd.weight")


def describe_gguf(listing: ModelListing, *, name: str) -> Model:
    """Describe the listing's `model_file`."""
    kind = Settings(listing.gguf).text("general.architecture")
    architecture = GGUF_ARCHITECTURES.get(kind, Architecture())
    entries = (listing.gguf | listing.gguf_arrays).items()
    own = Settings(
        {**architecture.defaults, **{key.removeprefix(f"{kind}."): value for key, value in entries}}
    )
    sizes, tensors = {file.path: file.size for file in listing.files}, listing.gguf_tensors
    weights = sum(sizes.get(path, 0) for path in shards(listing.model_file))
    count, pooling = own.count("block_count", limit=MAX_LAYERS), _POOLING.get(own.count("pooling_type"), "")
    verdict = gguf_task(listing, own, architecture, pooling=pooling, name=name)
    layers = () if architecture.is_encoder else gguf_layers(own, architecture, count)
    context = own.count("context_length")
    experts = sum(size for tensor, size in tensors.items() if "exps" in tensor)
    used_experts = own.count("expert_used_count") * own.count("expert_feed_forward_length")
    notes = (verdict.note, gaps(layers, context, is_encoder=architecture.is_encoder))
    return Model(
        format=Format.GGUF,
        architecture=kind,
        name=name,
        task=verdict.task,
        task_is_certain=verdict.is_certain,
        is_encoder=architecture.is_encoder,
        pooling=pooling,
        sees_images=_sees_images(listing) or own.count("vision.block_count") > 0,
        weights=weights,
        expert_weights=experts if tensors else estimated_experts(weights, own.count("expert_count")),
        input_weights=sum(tensors.get(tensor, 0) for tensor in _INPUT_TENSORS),
        ties_embeddings=bool(tensors) and "output.weight" not in tensors and not architecture.is_encoder,
        quantization=quantization(listing.model_file),
        max_context=context,
        layer_count=count,
        layers=layers,
        heads=max(own.per_layer(count or 1, "attention.head_count")),
        hidden_size=own.count("embedding_length"),
        feed_forward=max(used_experts, *own.per_layer(count or 1, "feed_forward_length")),
        vocabulary=listing.gguf_text_counts.get("tokenizer.ggml.tokens") or own.count("vocab_size"),
        chat_template=listing.gguf_chat_template,
        model_file=listing.model_file,
        projector_file=listing.projector_file,
        projector=sizes.get(listing.projector_file, 0),
        notes=tuple(filter(None, notes)),
    )


def _sees_images(listing: ModelListing) -> bool:
    only_hears = listing.projector.get("clip.has_audio_encoder") is True
    return (
        bool(listing.projector_file)
        and listing.projector.get("clip.has_vision_encoder", not only_hears) is True
    )
