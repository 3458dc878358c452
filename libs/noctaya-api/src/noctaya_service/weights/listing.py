"""What `noctaya-prewarm inspect` prints: a model's files and configuration, without its weights."""

from typing import Any

from pydantic import BaseModel, ConfigDict
from pydantic.alias_generators import to_camel

GgufValue = bool | int | float | str


class _Document(BaseModel):
    model_config = ConfigDict(alias_generator=to_camel, populate_by_name=True, frozen=True)


class ListedFile(_Document):
    """One file of a repository or bucket."""

    path: str
    size: int


class ModelListing(_Document):
    """One revision of a model. All names and values come from the source and are untrusted."""

    source: str
    """The URI in its canonical spelling."""
    revision: str
    """A commit on Hugging Face. Elsewhere a digest of the listing, which can't follow an `@`."""
    files: tuple[ListedFile, ...]
    """What `download` would fetch."""
    left_out: tuple[ListedFile, ...] = ()
    """The other files of the source."""
    unindexed: tuple[str, ...] = ()
    """The weights among `files` that the checkpoint's index passes over."""
    notes: tuple[str, ...] = ()
    """Sentences for the user: what was left out unasked, and patterns that match nothing."""
    left_out_note: str = ""
    """The one of `notes` that says what was left out unasked; empty for none."""
    config: dict[str, Any] | None = None
    """The source's `config.json`."""
    stored_type: str = ""
    """The number format of its safetensors, such as float32; empty if that is unknown."""
    params: dict[str, Any] | None = None
    """The source's `params.json`, the configuration of Mistral's own format."""
    adapter_config: dict[str, Any] | None = None
    """The `adapter_config.json` of PEFT; empty if it can't be read."""
    model_file: str = ""
    """The selected GGUF file, or its first shard; empty unless `files` hold exactly one GGUF model."""
    projector_file: str = ""
    """The multimodal projector among `files`; empty unless there is exactly one."""
    gguf: dict[str, GgufValue] = {}
    """The scalar metadata of `model_file`, without long texts such as the chat template."""
    gguf_arrays: dict[str, tuple[bool | int | float, ...]] = {}
    """Its short arrays of numbers, such as a `head_count_kv` for each layer."""
    gguf_text_counts: dict[str, int] = {}
    """The length of each of its arrays of texts, such as the vocabulary."""
    gguf_chat_template: str = ""
    gguf_tensors: dict[str, int] = {}
    """Bytes of the tensors of all shards, with `*` for the layers' numbers; empty if they are unknown."""
    gguf_parameters: int = 0
    """The numbers in the tensors of a model that has no shards; else 0."""
    projector: dict[str, GgufValue] = {}
    """The scalar metadata of `projector_file`."""
    chat_template: str = ""
    """That of the checkpoint's tokenizer; of several, the one for tools."""
    tokenizer: dict[str, Any] = {}
    """The remote code, the length limit and the response template in `tokenizer_config.json`."""
    modules: tuple[str, ...] = ()
    """The types in sentence-transformers' `modules.json`."""
    sentence_config: dict[str, Any] = {}
    """Its `config_sentence_transformers.json` and `sentence_bert_config.json`, merged."""
    damaged: dict[str, str] = {}
    """Why a file can't be read, by its path."""

    @property
    def size(self) -> int:
        """Bytes that `download` would fetch."""
        return sum(file.size for file in self.files)
