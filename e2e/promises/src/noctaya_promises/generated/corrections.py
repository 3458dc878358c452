"""The wrong results of releases. A model may lose something only where one of them is corrected."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from noctaya_promises.generated.losses import Comparison, Kind, Loss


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


CORRECTIONS: Final[tuple[Correction, ...]] = ()
"""The two releases that are compared have no known wrong result."""


def report(comparison: Comparison) -> str:
    """Write a setup with what is wrong in its plan; empty if nothing is."""
    problems = [*unexplained(comparison), *comparison.ignored_splits()]
    lines = "".join(f"# {each}\n" for each in problems)
    return f"# seed {comparison.seed}\n{comparison.setup}{lines}\n" if problems else ""


def unexplained(comparison: Comparison) -> list[Loss]:
    """List the losses that no correction explains."""
    losses = (loss for release in comparison.before for loss in comparison.losses(release))
    return [loss for loss in losses if not any(each.explains(comparison, loss) for each in CORRECTIONS)]
