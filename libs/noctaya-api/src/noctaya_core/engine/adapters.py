"""Which LoRA adapters an engine can apply, and which change of them needs a new engine."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Final

from noctaya_api.messages.adapters import GGUF_FILE, NO_TRAITS, AdapterTraits

from noctaya_core.engine.description import Format
from noctaya_core.engine.settings import Option

MAX_RANK: Final = Option("--max-lora-rank")
VLLM_SLOTS: Final = Option("--max-loras")
RANKS: Final = (16, 32, 64, 128, 256, 320, 512)
"""The sizes of a slot that vLLM takes, from its default upwards."""
RANK_BUDGET: Final = 256
"""The ranks of all slots together. A higher rank gets fewer slots, so a model's size needs no adapter."""
MAX_SLOTS: Final = 8


def slots_for(rank: int) -> int:
    """Count the adapters that vLLM applies at once. Their number plays no part, so adding one is free."""
    return max(1, min(MAX_SLOTS, RANK_BUDGET // rank))


@dataclass(frozen=True, kw_only=True, order=True)
class AdapterVersion:
    """An adapter that has passed its check, in a folder that never changes."""

    folder: str
    """NAME-DIGEST."""
    digest: str
    rank: int
    file: str = GGUF_FILE
    """The name of the GGUF file in the folder, for llama.cpp."""
    traits: AdapterTraits = NO_TRAITS


@dataclass(frozen=True, kw_only=True)
class EngineAdapters:
    """The settings for adapters that an engine gets at its start. Another value means an update."""

    directory: str
    """Where the engine sees the folders. It must exist at the start."""
    rank: int = 0
    """The size of its slots; 0 for an engine that finds that out itself."""
    versions: tuple[AdapterVersion, ...] | None = None
    """All that it has; None if it loads any folder on demand."""
    lacks: tuple[str, ...] = ()
    """The needs of adapters that it doesn't meet."""

    @cached_property
    def folders(self) -> frozenset[str]:
        """Those that it names. An engine that loads on demand names none."""
        return frozenset(version.folder for version in self.versions or ())

    def lacks_others_than(self, needs: Iterable[str]) -> bool:
        """Tell whether it is known to be for another version or other flags. Records of 0.11 don't say."""
        return bool(self.lacks) and set(self.lacks) != set(needs)

    def applies(self, version: AdapterVersion) -> bool:
        """Tell whether this engine can answer with a version."""
        if self.versions is None:
            return version.rank <= self.rank and set(self.lacks).isdisjoint(version.traits.needs)
        return version.folder in self.folders


@dataclass(frozen=True, kw_only=True)
class AdapterSupport:
    """What the engine of a service can do with adapters, given its owner's flags."""

    obstacle: str = ""
    """Why it applies none, and the remedy."""
    format: Format = Format.TRANSFORMERS
    """GGUF, or PEFT's folders for a model in the format of Transformers."""
    base_name: str = ""
    """What `base_model_name_or_path` must be in adapter_config.json; empty if the engine ignores it."""
    loads_on_demand: bool = False
    stated_rank: int = 0
    """The owner's `--max-lora-rank`."""
    lacks: Mapping[str, str] = field(default_factory=dict, hash=False)
    """The result of `unmet_needs`."""

    def refusal(self, version: AdapterVersion) -> str:
        """Say why no start of this engine can apply a version; empty if one can."""
        if self.obstacle:
            return self.obstacle
        if 0 < self.stated_rank < version.rank:
            return f"its rank is {version.rank}, but the engine has --max-lora-rank {self.stated_rank}"
        if self.loads_on_demand and version.rank > RANKS[-1]:
            return f"its rank is {version.rank}, but the engine takes at most {RANKS[-1]}"
        return next((self.lacks[need] for need in version.traits.needs if need in self.lacks), "")

    def slot_rank(self, rank: int) -> int:
        """Choose the size of the slots for adapters of up to this rank."""
        return self.stated_rank or next((each for each in RANKS if each >= rank), RANKS[-1])

    def for_engine(
        self, versions: Iterable[AdapterVersion], directory: str, *, rank: int = 0, is_shared: bool = True
    ) -> EngineAdapters | None:
        """Choose what the engine starts with; None if it starts as it does without adapters.

        Args:
            versions: the version that each variant should answer with.
            directory: where the engine sees their folders.
            rank: that of the engine so far. It never falls, since that would only cost a restart.
            is_shared: whether running replicas see a folder that is added later.
        """
        if self.obstacle:
            return None
        # An engine is not told the traits, so a change of them is no update.
        usable = tuple(sorted(replace(each, traits=NO_TRAITS) for each in versions if not self.refusal(each)))
        if not self.loads_on_demand:
            return EngineAdapters(directory=directory, versions=usable) if usable else None
        needed = max([rank, *(version.rank for version in usable)])
        if not needed:
            return None
        size = self.slot_rank(needed)
        return EngineAdapters(
            directory=directory, rank=size, versions=None if is_shared else usable, lacks=tuple(self.lacks)
        )
