"""What a model is, what it runs on, and what was chosen for it. Engine families turn these into flags.

Sizes are bytes. Zero and the empty string stand for unknown.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from noctaya_api.v1alpha1.task import Task
from noctaya_api.v1alpha1.vendor import Vendor


class Format(StrEnum):
    """How the weights are stored."""

    GGUF = "gguf"
    TRANSFORMERS = "transformers"
    MISTRAL = "mistral"
    ONNX = "onnx"


class CacheKind(StrEnum):
    """What a layer keeps of a sequence."""

    FULL = "full"
    WINDOW = "window"
    LATENT = "latent"
    RECURRENT = "recurrent"


@dataclass(frozen=True, kw_only=True)
class Layers:
    """The layers of a model whose caches are alike."""

    kind: CacheKind
    count: int
    token_values: int = 0
    """Numbers that one layer keeps for each token, keys and values together."""
    kv_heads: int = 0
    """Into how many parts tensor parallelism can split that."""
    window: int = 0
    state: int = 0
    """Size of one recurrent layer's state for one sequence."""


@dataclass(frozen=True, kw_only=True)
class Model:
    """A model, as its small files describe it."""

    format: Format
    architecture: str = ""
    """The first of `architectures` in config.json, or GGUF's `general.architecture`."""
    model_type: str = ""
    name: str = ""
    """The last part of its repository or path."""
    task: Task | None = None
    """The most likely one."""
    task_is_certain: bool = False
    """Whether the files rule out every other task. Without a `task`, it has none that Noctaya knows."""
    is_language_model: bool = True
    """False for a model that only reads images or sound, or only makes them."""
    is_encoder: bool = False
    """Whether every token attends to the whole input, as in BERT."""
    is_encoder_decoder: bool = False
    """Whether its layers also cache the output of an encoder, as Whisper's do."""
    encoder_positions: int = 0
    """The length of that output for one request."""
    pooling: str = ""
    """What a GGUF file states: mean, cls, last or rank."""
    sees_images: bool = False
    weights: int = 0
    """Size of the one copy that an engine loads, as stored, without the projector."""
    expert_weights: int = 0
    """The part of that in the experts of a mixture."""
    input_weights: int = 0
    """Size of a GGUF file's token embeddings, which llama.cpp keeps in the host's memory."""
    ties_embeddings: bool = False
    """Whether they are its output layer too, so that an accelerator gets a copy."""
    dtype: str = ""
    """As in PyTorch: float32, float16 or bfloat16."""
    quantization: str = ""
    max_context: int = 0
    layer_count: int = 0
    layers: tuple[Layers, ...] = ()
    """Empty for an encoder, which keeps no cache."""
    heads: int = 0
    hidden_size: int = 0
    feed_forward: int = 0
    """The widest feed-forward layer that a token passes: a dense one, or its experts together."""
    experts: int = 0
    """In each layer of a checkpoint that is a mixture."""
    expert_width: int = 0
    vocabulary: int = 0
    chat_template: str = ""
    response_template: Mapping[str, Any] = field(default_factory=dict, hash=False)
    """How the tokenizer's settings say that answers are parsed; unchecked."""
    needs_remote_code: bool = False
    model_file: str = ""
    """The GGUF file or its first shard, relative to the model's folder."""
    projector_file: str = ""
    projector: int = 0
    adapter_files: tuple[str, ...] = ()
    """LoRA adapters in the model's folder, without which the weights are another model."""
    adapters: int = 0
    """Size of the adapters that the engine loads with it."""
    adapter_slots: int = 0
    """How many adapters of variants it has room for at once; 0 leaves that to their rank."""
    draft: "Model | None" = None
    """The smaller model that guesses tokens for it, with weights and a cache of its own."""
    is_imported: bool = False
    """Whether the engine has it in its own store, with a template and any projector."""
    stored_context: int = 0
    """The context that Ollama's store sets for it."""
    stored_parameters: Mapping[str, Any] = field(default_factory=dict, hash=False)
    """The other parameters in Ollama's store that llama-server gets as flags."""
    notes: tuple[str, ...] = ()
    """Sentences for the user on what could not be read."""


@dataclass(frozen=True, kw_only=True)
class Device:
    """One accelerator, or a slice of one."""

    vendor: Vendor
    id: str = ""
    """Its name in the vendor's variable of visible devices or in an engine's list; empty on a cluster."""
    product: str = ""
    memory: int = 0
    free_memory: int = 0
    shares_host_memory: bool = False
    capability: tuple[int, ...] = ()
    """NVIDIA's compute capability, such as (8, 9)."""
    gfx: str = ""
    """AMD's target, such as gfx1100."""
    driver: tuple[int, ...] = ()

    @property
    def is_vulkan(self) -> bool:
        """Tell whether an engine lists it for Vulkan, which ignores the vendors' variables."""
        return self.id.startswith("Vulkan")


@dataclass(frozen=True, kw_only=True)
class Build:
    """What an installed engine, or the engine in an image, can do. `Build()` counts as the newest."""

    command: tuple[str, ...] = ()
    """The installed program's path and the words before its arguments; empty for an image."""
    version: tuple[int, ...] = ()
    label: str = field(default="", compare=False)
    """The release and commit that llama.cpp prints, which name a build that has no number."""
    image: str = field(default="", compare=False)
    """The image that holds it; empty for an installed program."""
    cuda: int = 0
    """The major version of CUDA, if the image's tag names one."""
    is_vulkan_image: bool = False
    flags: frozenset[str] = frozenset()
    """All that its help lists."""
    devices: tuple[Device, ...] | None = None
    """The accelerators that it lists: empty if it runs only on CPUs, and None if that is unknown."""
    crash: str = ""
    """How the installed program ended if it can't run at all, as a clause."""
    files: tuple[tuple[str, int, int], ...] = field(default=(), compare=False)
    """The path, size and time of the installed program and its libraries, from before it was asked."""
    is_own: bool = False
    """Whether a model's settings lead to it, so that it may not be the program on the run's PATH."""


@dataclass(frozen=True, kw_only=True)
class Choice:
    """The result of fitting a model to devices."""

    devices: tuple[Device, ...] = ()
    """Empty on CPUs."""
    context: int = 0
    """Tokens for each request; 0 leaves it to the engine."""
    context_is_minimum: bool = False
    """Whether an engine that measures its memory may serve more than `context`."""
    shares_context: bool = False
    """Whether the engine's slots share one context, since there is no room for one each."""
    slots: int = 0
    """Slots that spare memory gives a context each; 0 if it gives none."""
    is_pooled: bool = False
    """Whether the slots keep their whole contexts in one KV cache."""
    memory_fraction: float = 0
    """The part of each device that the engine may take; 0 for no cap."""
    cache: int = 0
    """Size of the KV cache, where it must be stated."""
    cache_tokens: int = 0
    """The same in tokens, for an engine that takes it so."""
    is_bounded: bool = False
    """Whether other models use the same memory, so that the engine must stay within the estimate."""
    margin: int = 0
    """What an engine that spills must leave free on each device; 0 for its default."""
    split: tuple[int, ...] = ()
    """Each device's part of the layers; empty for even parts."""
    reads_from_disk: bool = False
    """Whether the weights on the host exceed its RAM."""
    spilled: int = 0
    """What the devices have no room for, and must stay in host memory."""
    max_sequences: int = 0
    """0 for the engine's default."""
    spare_host_memory: int = 0
    """RAM that the engine may use beyond the estimate."""
    build: Build = field(default_factory=Build)
    """Of the engine."""


@dataclass(frozen=True, kw_only=True)
class Launch:
    """What a family adds to the user's arguments, which win."""

    args: tuple[str, ...] = ()
    env: Mapping[str, str] = field(default_factory=dict)
    features: tuple[str, ...] = ()
    """What these turn on, for people, such as "tools (hermes)"."""
    notes: tuple[str, ...] = ()
    """What the model can't do with this engine, and why."""
    concurrency: int = 0
    """The most requests that the engine may get at once with these arguments; 0 for all that it takes."""
