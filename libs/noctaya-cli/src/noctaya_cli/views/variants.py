"""What the views say of a service's variants. Pure, and lenient with a status of another version."""

import json
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from noctaya_cli.text.terminal import folded
from noctaya_cli.text.words import counted, listed
from noctaya_cli.views.objects import Object, field, integer_of

READY: Final = "ready"
PENDING: Final = "pending"
FAILED: Final = "failed"
_CAUSES_SHOWN: Final = 3


class VariantView(NamedTuple):
    """One variant, from the spec and the status of its service."""

    name: str
    state: str
    adapter: str = ""
    defaults: Mapping[str, Any] = {}
    overrides: Mapping[str, Any] = {}
    digest: str = ""
    """Of the adapter's version that answers."""
    rank: int = 0
    message: str = ""

    @property
    def source(self) -> str:
        """Its adapter, or else the names of its parameters."""
        return self.adapter or f"sets {listed(list({**self.defaults, **self.overrides})) or 'nothing'}"

    @property
    def trouble(self) -> str:
        """Why it doesn't answer as it is declared; empty if it does."""
        if self.state not in {PENDING, FAILED}:
            return self.message
        cause = self.message.removesuffix(".") or f"its state is {self.state}"
        return f"{cause}; the previous version answers" if self.digest else cause

    @property
    def json(self) -> dict[str, Any]:
        """The same for programs."""
        return {name: value or None for name, value in self._asdict().items()}


def variants_of(service: Mapping[str, Any]) -> tuple[VariantView, ...]:
    """List the variants that a service declares. One that the status lacks is pending."""
    statuses = _by_name(field(service, "status"))
    declared = _by_name(field(service, "spec"))
    return tuple(_view(name, each, statuses.get(name, {})) for name, each in declared.items())


def _by_name(part: Object) -> dict[str, Object]:
    items = part.get("variants")
    if not isinstance(items, list):
        return {}
    return {str(each.get("name")): each for each in items if isinstance(each, dict)}


def _view(name: str, declared: Object, status: Object) -> VariantView:
    return VariantView(
        name=name,
        state=str(status.get("state") or PENDING).lower(),
        adapter=str(field(declared, "adapter").get("uri") or ""),
        defaults=field(declared, "defaults"),
        overrides=field(declared, "overrides"),
        digest=str(status.get("digest") or ""),
        rank=integer_of(status.get("rank")),
        message=": ".join(str(status[key]) for key in ("message", "engineError") if status.get(key)),
    )


def worst_first(variants: Sequence[VariantView]) -> list[VariantView]:
    """Put the failed variants before the pending ones, and those before the rest."""
    return sorted(variants, key=lambda each: (each.state != FAILED, each.state != PENDING))


def tally(variants: Sequence[VariantView]) -> str:
    """Count the variants in each state, as in `1 failed, 199 ready`."""
    counts = Counter(each.state for each in worst_first(variants))
    return ", ".join(f"{count} {state}" for state, count in counts.items())


def names_by_trouble(variants: Sequence[VariantView], state: str) -> dict[str, list[str]]:
    """Group the variants of one state, since one cause often holds up many."""
    groups = defaultdict[str, list[str]](list)
    for each in variants:
        if each.state == state:
            groups[each.trouble].append(each.name)
    return groups


def failure_lines(service: str, variants: Sequence[VariantView]) -> Iterator[str]:
    """Name the first causes for which variants have failed, and count the rest."""
    groups = list(names_by_trouble(variants, FAILED).items())
    for cause, names in groups[:_CAUSES_SHOWN]:
        yield f"{listed(names)}: {cause}"
    if rest := sum(len(names) for _, names in groups[_CAUSES_SHOWN:]):
        yield f"{counted(rest, 'more variant')} of {service} failed; `noctaya explain` has each cause"


def draw_failures(service: str, variants: Sequence[VariantView], *, width: int | None) -> Iterator[str]:
    """Draw the failures below a table, and what the engine ignores of ready variants."""
    for line in failure_lines(service, variants):
        yield from folded(f"✖ {line}", width=width, first="", rest="  ")
    caveats = names_by_trouble([each for each in variants if each.trouble], READY)
    for caveat, names in list(caveats.items())[:_CAUSES_SHOWN]:
        yield from folded(f"! {listed(names)}: {caveat}", width=width, first="", rest="  ")


def draw_variants(variants: Sequence[VariantView], *, width: int) -> Iterator[str]:
    """Name every variant, under its state and with its cause."""
    for state in dict.fromkeys(each.state for each in worst_first(variants)):
        for trouble, names in names_by_trouble(variants, state).items():
            text = ": ".join(filter(None, (", ".join(names), trouble)))
            yield from folded(text, width=width, first=f"  {state:<9}", rest=" " * 11)


def draw_variant(variant: VariantView, service: str, *, width: int) -> Iterator[str]:
    """Draw all that is known of one variant."""
    yield f"{variant.name}: {variant.state}, a variant of {service}"
    facts = {
        "adapter": variant.adapter,
        "version": variant.digest,
        "rank": variant.rank,
        "defaults": variant.defaults and json.dumps(variant.defaults, ensure_ascii=False),
        "overrides": variant.overrides and json.dumps(variant.overrides, ensure_ascii=False),
        "cause": variant.trouble,
    }
    for label, fact in facts.items():
        if fact:
            yield from folded(str(fact), width=width, first=f"  {label:<10}", rest=" " * 12)
