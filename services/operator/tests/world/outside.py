"""What exists outside the cluster: the images in registries, and the weights and adapters at their sources.

A name means nothing by itself. What is not listed here does not exist, and a test may add to the lists.
"""

from __future__ import annotations

import hashlib
from dataclasses import astuple, dataclass, field, replace
from enum import Enum, auto

from samples import IMAGES, OCI

GIB = 2**30


class Defect(Enum):
    """What is wrong with an engine's build, or with weights."""

    CRASHES_AT_START = auto()
    NEVER_LOADS = auto()
    DIES_AT_A_REQUEST = auto()
    ANSWERS_500 = auto()
    FAILS_CHATS = auto()
    NO_CHAT_TEMPLATE = auto()
    REFUSES_THE_PROBE = auto()
    FAILS_THE_PROBE = auto()
    IGNORES_THE_PROBE = auto()
    NEVER_ANSWERS = auto()
    FILLS_THE_DISK = auto()
    TAKES_NO_ADAPTERS = auto()


@dataclass(frozen=True, kw_only=True)
class Image:
    family: str = "vllm"
    """Whose way with adapters it has."""
    pull_seconds: float = 5
    token: str = ""
    """What a pull Secret must hold; empty for a public image."""
    defect: Defect | None = None
    unknown_flags: tuple[str, ...] = ("--max-modle-len",)


@dataclass(frozen=True, kw_only=True)
class Weights:
    files: tuple[str, ...] = ("model.safetensors",)
    size: int = 10 * GIB
    """Of each file."""
    memory: int = GIB // 2
    """What the engine's container needs to load them."""
    context: int = 32768
    width: int = 4096
    commit: str = "c0ffee00" * 5
    download_seconds: float = 60
    load_seconds: float = 20
    first_answer_seconds: float = 0
    token: str = ""
    """What the source asks for; empty for public weights."""
    defect: Defect | None = None


@dataclass(frozen=True)
class Adapter:
    """One version of a LoRA adapter, in whichever format its engine takes."""

    source: str
    training: int = 1
    rank: int = 8
    width: int = Weights.width
    """Of the bases that it fits."""
    start_error: str = ""
    """The last words of an engine that loads it at the start, with `{}` for its path."""
    is_broken: bool = False
    """Whether its tensors have wrong names, so that vLLM ignores them."""
    is_refused: bool = False
    """Whether vLLM can't load it, although it passes the check."""
    token: str = ""
    traits: str = field(default="{}", repr=False)
    """What its check finds: AdapterTraits as JSON."""

    @property
    def commit(self) -> str:
        return hashlib.sha256(repr(self).encode()).hexdigest()[:40]


def _images() -> dict[str, Image]:
    return dict.fromkeys(astuple(IMAGES), Image(pull_seconds=0)) | {
        "example.com/engine:1": Image(),
        "example.com/engine:2": Image(),
        "example.com/engine:3": Image(),
        "example.com/engine:large": Image(pull_seconds=420),
        "example.com/engine:private": Image(token="registry-token"),
        "example.com/engine:crashes": Image(defect=Defect.CRASHES_AT_START),
        "example.com/engine:hangs": Image(defect=Defect.NEVER_LOADS),
        "example.com/engine:500": Image(defect=Defect.ANSWERS_500),
        "example.com/engine:fails-chats": Image(defect=Defect.FAILS_CHATS),
        "example.com/engine:no-template": Image(defect=Defect.NO_CHAT_TEMPLATE),
        "example.com/engine:refuses-probes": Image(defect=Defect.REFUSES_THE_PROBE),
        "example.com/engine:fails-probes": Image(defect=Defect.FAILS_THE_PROBE),
        "example.com/engine:ignores-probes": Image(defect=Defect.IGNORES_THE_PROBE),
        "example.com/engine:mute": Image(defect=Defect.NEVER_ANSWERS),
        "example.com/engine:fills-disk": Image(defect=Defect.FILLS_THE_DISK),
        "example.com/llamacpp:1": Image(family="llamacpp"),
        "example.com/sglang:1": Image(family="sglang"),
    }


def _sources() -> dict[str, Weights]:
    return {
        "hf://org/model": Weights(),
        "hf://org/new": Weights(),
        "hf://org/other": Weights(width=2048),
        "hf://org/large": Weights(size=45 * GIB, download_seconds=900),
        "hf://org/slow": Weights(load_seconds=400),
        "hf://org/compiles": Weights(first_answer_seconds=150),
        "hf://org/gated": Weights(token="hub-token"),
        "hf://org/corrupt": Weights(defect=Defect.CRASHES_AT_START),
        "hf://org/deadly": Weights(defect=Defect.DIES_AT_A_REQUEST),
        "hf://org/no-lora": Weights(defect=Defect.TAKES_NO_ADAPTERS),
        "hf://org/gguf": Weights(files=("model-Q4_K_M.gguf", "model-Q8_0.gguf")),
        "s3://bucket/model": Weights(token="s3-token"),
        OCI: Weights(),
    }


def _adapters() -> dict[str, list[Adapter]]:
    adapters = [
        Adapter("hf://org/sql"),
        Adapter("hf://org/law"),
        Adapter("hf://org/deep", rank=64),
        Adapter("hf://org/narrow", width=2048),
        Adapter("hf://org/private", token="hub-token"),
    ]
    return {each.source: [each] for each in adapters}


@dataclass
class Outside:
    images: dict[str, Image] = field(default_factory=_images)
    sources: dict[str, Weights] = field(default_factory=_sources)
    adapters: dict[str, list[Adapter]] = field(default_factory=_adapters)
    """The versions at each source, the oldest first."""
    down: set[str] = field(default_factory=set)
    """Holds `registry` or `hub` during an outage."""
    history: dict[tuple[str, str], Weights] = field(default_factory=dict)
    """The hub's former commits, by source and commit. Clearing it is a forced push."""

    def push(self, source: str, defect: Defect | None = None) -> None:
        """Give a source other weights. A bucket forgets the former ones, and a digest can't change."""
        if source.startswith("oci://"):
            return
        former = self.sources[source]
        if source.startswith("hf://"):
            self.history[source, former.commit] = former
        commit = hashlib.sha256(former.commit.encode()).hexdigest()[:40]
        self.sources[source] = replace(former, commit=commit, defect=defect)

    def retrain(
        self, source: str, *, is_broken: bool = False, is_refused: bool = False, rank: int = 0
    ) -> Adapter:
        versions = self.adapters[source]
        last = versions[-1]
        versions.append(
            replace(
                last,
                training=last.training + 1,
                is_broken=is_broken,
                is_refused=is_refused,
                rank=rank or last.rank,
            )
        )
        return versions[-1]

    def find(self, source: str, commit: str = "") -> Weights | None:
        """The weights of a commit; by default the newest."""
        newest = self.sources.get(source)
        if newest and commit in {"", newest.commit}:
            return newest
        return self.history.get((source, commit))
