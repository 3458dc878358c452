"""The wrong results of releases. A model may lose something only where one of them is corrected."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from noctaya_promises.generated.losses import Comparison, Kind, Loss
from noctaya_promises.generated.outcomes import Outcome

_V10: Final = "dd57bbe9"
_V11: Final = "1cb7b655"
_SIZES: Final = (Kind.CONTEXT, Kind.SLOTS, Kind.CONVERSATIONS)


@dataclass(frozen=True, kw_only=True)
class Correction:
    """A wrong result, and the losses that follow from correcting it."""

    reason: str
    releases: tuple[str, ...]
    kinds: tuple[Kind, ...]
    applies: Callable[[Comparison, Loss], bool]

    def explains(self, comparison: Comparison, loss: Loss) -> bool:
        if loss.release not in self.releases or loss.kind not in self.kinds:
            return False
        if loss.kind is Kind.CONVERSATIONS and _could_find_them(comparison, loss):
            return False
        return self.applies(comparison, loss)


def _could_find_them(comparison: Comparison, loss: Loss) -> bool:
    """Tell whether a model's conversations still suit its engine, in a folder whose name can be derived."""
    before = comparison.before[loss.release][loss.model]
    now = comparison.now[loss.model]
    # An uneven split that is no longer planned was a part of that name.
    is_forgotten = before["split"].strip("1,") and not now["split"]
    return before["layout"] == now["layout"] and not is_forgotten


def _has_more(one: Outcome, other: Outcome) -> bool:
    """Tell whether any model has more context, slots or company in one outcome than in the other."""
    return any(
        one[name]["context"] > other[name]["context"]
        or one[name]["slots"] > other[name]["slots"]
        or set(one[name]["groups"]) - set(other[name]["groups"])
        for name in one.keys() & other.keys()
    )


def _gets_further_cards(comparison: Comparison, release: str, word: str) -> bool:
    before = comparison.before[release]
    return any(
        word in str(comparison.setup.models[name]) and comparison.now[name]["count"] > before[name]["count"]
        for name in before.keys() & comparison.now.keys()
    )


def _is_restored(comparison: Comparison, loss: Loss) -> bool:
    wrong = comparison.before[_V10]
    return _has_more(comparison.before[_V11], wrong) and _has_more(comparison.now, wrong)


CORRECTIONS: Final = (
    Correction(
        reason="Named cards cost models the company, context or slots of 0.9.0, which 0.11.0 gave back.",
        releases=(_V10,),
        kinds=_SIZES,
        applies=_is_restored,
    ),
    Correction(
        reason="A model saw fewer cards than its `--tensor-split` has parts, or was counted on fewer.",
        releases=(_V10,),
        kinds=_SIZES,
        applies=lambda comparison, loss: _gets_further_cards(comparison, loss.release, "--tensor-split"),
    ),
)


def report(comparison: Comparison) -> str:
    """Write a setup with what is wrong in its plan; empty if nothing is."""
    problems = [*unexplained(comparison), *comparison.ignored_splits()]
    lines = "".join(f"# {each}\n" for each in problems)
    return f"# seed {comparison.seed}\n{comparison.setup}{lines}\n" if problems else ""


def unexplained(comparison: Comparison) -> list[Loss]:
    """List the losses that no correction explains."""
    losses = (loss for release in comparison.before for loss in comparison.losses(release))
    return [loss for loss in losses if not any(each.explains(comparison, loss) for each in CORRECTIONS)]
