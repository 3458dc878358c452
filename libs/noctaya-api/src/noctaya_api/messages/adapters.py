"""What `noctaya-prewarm adapters` is asked to do, and what it reports.

Each version of an adapter lies in a folder `NAME-DIGEST`, which appears whole and never changes.
"""

from __future__ import annotations

import base64
import zlib
from bisect import bisect_right
from enum import StrEnum
from typing import Annotated, Final, Self

from pydantic import BaseModel, ConfigDict, Field
from pydantic.alias_generators import to_camel

ENV_ORDER: Final = "NOCTAYA_PREWARM_ADAPTERS"
TERMINATION_FIELD: Final = "adapters"
GGUF_FILE: Final = "adapter.gguf"
RECORDS_FOLDER: Final = ".noctaya"
"""Beside the versions. Its files NAME/*.json say which is the last good version of a name."""
DIGEST_LENGTH: Final = 12
MAX_MESSAGE: Final = 400
_MAX_UNPACKED: Final = 8 * 2**20

_Digest = Annotated[str, Field(pattern=rf"^([0-9a-f]{{{DIGEST_LENGTH}}})?$")]


def folder_name(name: str, digest: str) -> str:
    """The folder of one version, which is also the engine's name for it."""
    return f"{name}-{digest}"


class _Message(BaseModel):
    model_config = ConfigDict(alias_generator=to_camel, validate_by_name=True, frozen=True)

    def text(self) -> str:
        """As JSON."""
        return self.model_dump_json(by_alias=True, exclude_defaults=True)

    def packed(self) -> str:
        """Compressed, for a variable or a termination message."""
        return base64.b64encode(zlib.compress(self.text().encode(), 9)).decode()

    @classmethod
    def read(cls, text: str) -> Self:
        """Read what `text` or `packed` wrote. Raises ValueError."""
        if text.lstrip().startswith("{"):
            return cls.model_validate_json(text)
        try:
            return cls.model_validate_json(
                zlib.decompressobj().decompress(base64.b64decode(text), _MAX_UNPACKED)
            )
        except zlib.error as error:
            raise ValueError(f"neither JSON nor compressed JSON: {error}") from error


class Location(_Message):
    """Where files are, and how to get at them."""

    uri: str = Field(
        description="hf://, modelscope://, s3://, oci://, or the absolute path of a folder or file."
    )
    include: tuple[str, ...] = ()
    exclude: tuple[str, ...] = ()
    endpoint: str = ""
    region: str = ""
    secret_dir: str = Field(default="", description="A mounted Secret; for oci:// with `.dockerconfigjson`.")
    ca_file: str = ""
    commit: str = Field(default="", description="From an earlier result; it replaces the branch or tag.")


class WantedAdapter(_Message):
    """One variant's adapter."""

    name: str = Field(pattern=r"^[A-Za-z0-9][A-Za-z0-9._-]*$")
    source: Location
    version: str = Field(default="", description="Any text. When it changes, the source is asked again.")
    digest: _Digest = Field(default="", description="From an earlier result; no other content is taken.")


class Need(StrEnum):
    """What an adapter asks of vLLM, and only some of its versions or flags give."""

    # The modules that it changes, by vLLM's names.
    QKV = "qkv_proj"
    OUTPUT = "o_proj"
    GATE_UP = "gate_up_proj"
    DOWN = "down_proj"
    EXPERTS = "experts"
    EMBEDDINGS = "embed_tokens"
    LM_HEAD = "lm_head"
    POOLER = "pooler"

    POOLING = "pooling"  # a generative base must run as an embedder or classifier
    MORE_LABELS = "more-labels"  # than the base's classifier has
    SEVERAL_SCALES = "several-scales"
    TEXT_NAMES = "text-names"  # it was trained on the text part of a multimodal model alone

    @classmethod
    def of_module(cls, module: str) -> Need | None:
        """Name the part of the engine that holds a module; None for a module that few models have."""
        parts = module.split(".")
        return cls.EXPERTS if "experts" in parts else _MODULES.get(parts[-1])


_MODULES: Final = {
    **dict.fromkeys(("qkv_proj", "q_proj", "k_proj", "v_proj", "query", "key", "value"), Need.QKV),
    **dict.fromkeys(("gate_up_proj", "gate_proj", "up_proj"), Need.GATE_UP),
    "o_proj": Need.OUTPUT,
    "down_proj": Need.DOWN,
    "embed_tokens": Need.EMBEDDINGS,
    "lm_head": Need.LM_HEAD,
}


class AdapterTraits(_Message):
    """What a version needs in order to answer as it was trained."""

    needs: tuple[str, ...] = Field(default=(), description="Values of `Need`.")
    end_tokens: tuple[int, ...] = Field(default=(), description="Those at which the base would not stop.")
    caveat: str = Field(default="", description="What the engine ignores of its tokenizer, and the remedy.")


NO_TRAITS: Final = AdapterTraits()


class AdapterOrder(_Message):
    """The adapters of one service."""

    engine: str = Field(default="", description="The runtime's family.")
    base_name: str = Field(default="", description="The engine's model argument, which vLLM compares.")
    base: Location | None = Field(default=None, description="Needed unless each adapter has a digest.")
    max_rank: int = Field(default=0, description="The limit in the owner's flags; 0 for the engine's own.")
    lacks: dict[str, str] = Field(
        default_factory=dict, description="Each `Need` that the engine doesn't meet, with its refusal."
    )
    adapters: tuple[WantedAdapter, ...] = ()
    remove: tuple[str, ...] = Field(default=(), description="Folders to delete.")
    keep_only: tuple[str, ...] | None = Field(
        default=None, description="Delete all folders but these and those of this order's results."
    )


class Cause(StrEnum):
    """Why an adapter was not taken."""

    NOT_AN_ADAPTER = "NotAnAdapter"
    DAMAGED = "Damaged"
    UNSUPPORTED = "Unsupported"
    WRONG_BASE = "WrongBase"
    VERSION_GONE = "VersionGone"
    BAD_SETTINGS = "BadSettings"
    NOT_FOUND = "NotFound"
    NOT_AUTHORISED = "NotAuthorised"
    UNAVAILABLE = "Unavailable"
    NO_SPACE = "NoSpace"
    CHANGING = "Changing"
    BASE_UNREADABLE = "BaseUnreadable"

    @property
    def may_pass(self) -> bool:
        """Whether the same order may succeed later, without a change of the adapter."""
        return self not in _LASTING


_LASTING: Final = {
    Cause.NOT_AN_ADAPTER,
    Cause.DAMAGED,
    Cause.UNSUPPORTED,
    Cause.WRONG_BASE,
    Cause.VERSION_GONE,
}


class AdapterResult(_Message):
    """One adapter: it has either a digest or a cause."""

    name: str
    digest: _Digest = ""
    rank: int = Field(default=0, description="The highest of its modules.")
    size: int = Field(default=0, description="Bytes of its weights.")
    commit: str = Field(default="", description="Hugging Face's commit, or the digest of an OCI artifact.")
    traits: AdapterTraits = NO_TRAITS
    cause: Cause | None = None
    message: str = Field(default="", description="The failure, or what the owner should know of a success.")
    previous: AdapterResult | None = Field(
        default=None, description="After a failure: the last good version, if it is there and fits the base."
    )

    @property
    def folder(self) -> str:
        """NAME-DIGEST; empty after a failure."""
        return folder_name(self.name, self.digest) if self.digest else ""


class AdapterReport(_Message):
    """The results so far, in the sequence of the order."""

    results: tuple[AdapterResult, ...] = ()

    def within(self, limit: int) -> AdapterReport:
        """As many of the first results as `packed` can write in `limit` characters."""

        def first(count: int) -> AdapterReport:
            return AdapterReport(results=self.results[:count])

        counts = range(1, len(self.results) + 1)
        return first(bisect_right(counts, limit, key=lambda count: len(first(count).packed())))
