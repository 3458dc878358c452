"""The events of a look, for the log. Pure."""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from noctaya_cli.local.decide.decision import Decision
from noctaya_cli.local.decide.notices import refusal_by_doom
from noctaya_cli.local.facts.facts import Facts
from noctaya_cli.local.journal.events import EventKind
from noctaya_cli.local.report.sentences import describe_keep


class Announcement(NamedTuple):
    """An event about a service."""

    kind: EventKind
    details: Mapping[str, object]
    replica: str = ""


def announce(facts: Facts, decision: Decision, before: Facts | None) -> Iterator[Announcement]:
    """Name the causes of a decision's effects. `before` are the facts of the last look."""
    if facts.orders.is_open:
        yield from _overrides(facts, before if before and before.orders.is_open else None)
    for doom in facts.news.dooms:
        yield Announcement(EventKind.ACTIVATION_DOOMED, {"reason": refusal_by_doom(facts, doom).reason})
    if decision.repair and (replacement := decision.repair.replacement):
        record = replacement.record
        details = {"reason": record.reason, "count": record.count, "text": record.message}
        yield Announcement(EventKind.ENGINE_REPLACED, details, record.pod)


def _overrides(facts: Facts, before: Facts | None) -> Iterator[Announcement]:
    keep, agenda = facts.override.keep, facts.override.agenda
    if keep != (before and before.override.keep):
        yield Announcement(EventKind.NOTE, {"text": describe_keep(keep)})
    if facts.plan.schedules and agenda.message != (before and before.override.agenda.message):
        name = agenda.current and agenda.current.name
        yield Announcement(EventKind.SCHEDULE, {"text": agenda.message, "name": name})
