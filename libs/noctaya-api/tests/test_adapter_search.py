"""The search for the adapters with which an engine can't start."""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

import pytest
from noctaya_api.v1alpha1.llmservice_variants import Variant
from noctaya_core.adapter_search import MAX_FAILURES, FailedStart, Search, after_failure, after_start, resumed
from noctaya_core.adapter_verdicts import ANSWERED, Verdict
from noctaya_core.engine.adapters import AdapterSupport, AdapterVersion, EngineAdapters
from noctaya_core.variants import AdapterResult, wanted_adapters

CRASH = "Segmentation fault"
NO_LORA = "ValueError: GPT2LMHeadModel does not support LoRA yet."
NONE = EngineAdapters(directory="/", versions=())


@dataclass
class Model:
    """Its variants are `v0`, `v1` and so on, and their folders have the same names."""

    ranks: list[int]
    loads_on_demand: bool = False
    version: str = "1"
    least_rank: int = 0
    way_back: EngineAdapters | None = None
    verdicts: dict[str, Verdict] = field(default_factory=dict)
    search: Search = field(default_factory=Search)
    now: datetime = datetime(2030, 1, 1, tzinfo=UTC)

    def wake(self, error_with: Callable[[EngineAdapters], str]) -> int:
        """Start the engine until it would get the same adapters again. Returns the number of starts."""
        support = AdapterSupport(loads_on_demand=self.loads_on_demand)
        versions = [
            AdapterVersion(folder=f"v{at}", digest="", rank=rank) for at, rank in enumerate(self.ranks)
        ]
        results = {each.folder: AdapterResult(versions=(each,), verdicts=self.verdicts) for each in versions}
        variants = [Variant(name=name, adapter={"uri": "hf://a/b"}, version=self.version) for name in results]
        self.search = resumed(self.search, variants, results, serves=False, now=self.now)
        for count in range(1, 50):
            before = self.search
            rank = self.least_rank if before.may_keep_slots else 0
            adapters = wanted_adapters(variants, before.for_start(results), support, "/", rank=rank)
            if error := error_with(adapters or NONE):
                start = FailedStart(
                    adapters=adapters, support=support, error=error, log=error, way_back=self.way_back
                )
                after = after_failure(before, start, variants, results, self.now)
            else:
                after = after_start(before, adapters, self.now)
            self.now += timedelta(seconds=30)
            self.search = resumed(after, variants, results, serves=True, now=self.now)
            if self.search.starts_like(before):
                return count
        raise AssertionError("the search doesn't end")


@pytest.mark.parametrize(
    ("count", "bad"), [(1, [0]), (500, [0]), (500, [499]), (8, [1, 6]), (100, range(100))]
)
def test_a_silent_crash_is_traced_to_its_adapters(count: int, bad: list[int]) -> None:
    folders = {f"v{number}" for number in bad}
    model = Model([8] * count)
    model.wake(lambda adapters: CRASH if adapters.folders & folders else "")
    assert model.search.faults.keys() == model.search.left_out == folders


@pytest.mark.parametrize(
    "error",
    ["failed to load lora adapter '/v11/a.gguf'", "RuntimeError: Failed to load LoRA adapter v11: no"],
)
def test_a_named_adapter_costs_one_start_until_its_version_changes(error: str) -> None:
    model = Model([8] * 12)
    assert model.wake(lambda adapters: error if "v11" in adapters.folders else "") == 2
    model.now += timedelta(days=9)
    model.wake(lambda _: "")
    assert model.search.left_out == {"v11"}
    model.version = "2"
    model.wake(lambda _: "")
    assert not model.search.left_out


def test_a_named_adapter_that_has_answered_gets_another_try() -> None:
    model = Model([8], verdicts={"v0": ANSWERED})
    model.wake(lambda adapters: "failed to load lora adapter '/v0/a.gguf'" if adapters.folders else "")
    assert model.search.left_out == {"v0"}
    model.now += timedelta(minutes=15)
    model.wake(lambda _: "")
    assert not model.search.left_out


def test_only_the_rank_that_does_not_fit_fails() -> None:
    model = Model([8, 256, 32, 16], loads_on_demand=True)
    model.wake(lambda adapters: "torch.OutOfMemoryError: full" if adapters.rank > 64 else "")
    assert model.search.left_out == {"v1"}


@pytest.mark.parametrize("error", [CRASH, "OSError: can't read /models/Merged-LoRA"])
def test_another_cause_fails_no_adapter(error: str) -> None:
    model = Model([8, 8], loads_on_demand=True)
    assert model.wake(lambda _: error) == 2
    assert not model.search.faults
    model.wake(lambda _: "")
    assert not model.search.left_out


def test_a_coincidence_gets_another_try() -> None:
    model = Model([8])
    errors = iter([CRASH, "", CRASH, ""])
    model.wake(lambda _: next(errors))
    assert model.search.left_out == {"v0"}
    model.now += timedelta(minutes=15)
    assert model.wake(lambda _: "") == 1
    assert not model.search.left_out


@pytest.mark.parametrize("error", [CRASH, "failed to load lora adapter '/v0/a.gguf'"])
def test_the_search_ends_if_each_crash_also_spoils_the_next_start(error: str) -> None:
    model = Model([8], verdicts={"v0": ANSWERED})
    had_adapter = [False]

    def error_with(adapters: EngineAdapters) -> str:
        had_adapter.append(bool(adapters.folders))
        return error if any(had_adapter[-2:]) else ""

    for _ in range(MAX_FAILURES + 2):
        model.wake(error_with)
        if model.search.faults:
            break
    assert model.wake(error_with) == 1
    assert model.search.faults.keys() == {"v0"}


def test_repairs_and_rollbacks_keep_their_failures() -> None:
    model = Model([8])
    assert model.wake(lambda _: "error: invalid argument: --typo") == 1
    model.wake(lambda _: "")
    assert model.wake(lambda _: CRASH) == 1

    updated = Model([8], loads_on_demand=True, way_back=EngineAdapters(directory="/", rank=16))
    assert updated.wake(lambda _: NO_LORA) == 1


def test_slots_that_no_adapter_needs_are_given_up() -> None:
    model = Model([1024], loads_on_demand=True, least_rank=16)
    assert model.wake(lambda adapters: NO_LORA if adapters.rank else "") == 2
