"""What the log says when variants change: a few lines, however many they are. Pure."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from noctaya_api.v1alpha1.llmservice_variants import VariantState, VariantStatus

from noctaya_cli.local.journal.events import EventKind

_MOST: Final = 5
"""Names in a line, and lines of one kind."""


def describe_changes(
    before: Mapping[str, VariantStatus], now: Mapping[str, VariantStatus], remarks: Mapping[str, str]
) -> Iterator[tuple[EventKind, str]]:
    """Yield the kind and the text of each line. `remarks` are the agent's, by the variant's name."""
    notes, warnings = defaultdict[str, list[str]](list), defaultdict[str, list[str]](list)
    for name in sorted(before.keys() - now.keys()):
        notes["removed"].append(name)
    for name, status in now.items():
        former = before.get(name)
        if status == former:
            continue
        if status.state is VariantState.FAILED:
            fate = "failed, so the previous version answers" if status.digest else "failed"
            warnings[": ".join(filter(None, (fate, status.message, status.engine_error)))].append(name)
        elif status.state is VariantState.PENDING:
            notes[status.message or "pending"].append(name)
        else:
            is_new_version = former is not None and former.digest not in {None, status.digest}
            notes["a new version passed the check" if is_new_version else "ready"].append(name)
            if remark := remarks.get(name):
                notes[remark].append(name)
    yield from ((EventKind.NOTE, line) for line in _lines(notes, others="changed too"))
    yield from ((EventKind.WARNING, line) for line in _lines(warnings, others="failed too"))


def _lines(groups: Mapping[str, list[str]], *, others: str) -> Iterator[str]:
    texts = list(groups)
    for text in texts[:_MOST]:
        yield f"{_subject(groups[text])}: {text}"
    if rest := [name for text in texts[_MOST:] for name in groups[text]]:
        yield f"{_subject(rest)}: {others}; see `noctaya status`"


def _subject(names: Sequence[str]) -> str:
    if len(names) == 1:
        return f"variant {names[0]}"
    more = f" and {len(names) - _MOST} more" if len(names) > _MOST else ""
    return f"variants {', '.join(names[:_MOST])}{more}"
