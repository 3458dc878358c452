"""Follows the files of a run: each edit is planned like a start, and applied whole.

Of an edit that is refused, only what it takes away applies.
"""

import asyncio
import math
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import NamedTuple, Protocol

from noctaya_api.duration import format_duration
from noctaya_core.manifests.files import STANDARD_INPUT, is_manifest
from noctaya_core.manifests.loading import ManifestError
from noctaya_service.process.file_events import FileEvents
from noctaya_service.process.threads import in_daemon_thread

from noctaya_cli.errors import OptionError
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.inputs.snapshot import Snapshot, can_be_read_again, take_snapshot
from noctaya_cli.local.journal.events import RUN, EventKind, EventLog
from noctaya_cli.local.plan.gateway_plan import access_log, longest_drain
from noctaya_cli.local.plan.loading import start_warnings
from noctaya_cli.local.plan.ports import PortUnavailable
from noctaya_cli.local.plan.protection import KeyHistory
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.reload.grants import Grants, read_file_grants, read_manifest_grants
from noctaya_cli.local.reload.withdrawal import is_read, still_sent, withdraw, withdrawn_access
from noctaya_cli.models.file.remote import is_loopback

POLL_INTERVAL = 0.25
"""The fewest seconds between two looks at the files."""
SETTLE_TIME = 0.5
"""Seconds for which the files must be unchanged before they are read."""
LONG_SETTLE_TIME = 2.0
"""The same for an edit that is broken or takes something away, as a save or a checkout seems halfway."""
RETRY_INTERVAL = 5.0
"""Seconds between attempts at a refused edit, which may only lack a key file or a directory."""
LONGEST_RETRY = 300.0
"""For models of a models file that can't be had, the interval doubles up to this."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Changes:
    """Names of services. `unlocked` are those of `changed` that asked for a key, and no longer do."""

    added: tuple[str, ...]
    changed: tuple[str, ...]
    removed: tuple[str, ...]
    unlocked: tuple[str, ...]

    @property
    def summary(self) -> str:
        """Such as `added a, b; removed c`; empty if nothing has changed."""
        groups = {"added": self.added, "changed": self.changed, "removed": self.removed}
        return "; ".join(f"{verb} {', '.join(services)}" for verb, services in groups.items() if services)


def compare(before: Sequence[ServicePlan], after: Sequence[ServicePlan]) -> Changes:
    """The difference between two sets of plans. Notes and warnings don't count."""
    old, new = (
        {plan.name: replace(plan, notes=(), warning="") for plan in plans} for plans in (before, after)
    )
    changed = tuple(name for name, plan in new.items() if old.get(name, plan) != plan)
    return Changes(
        added=tuple(name for name in new if name not in old),
        changed=changed,
        removed=tuple(name for name in old if name not in new),
        unlocked=tuple(
            name
            for name in changed
            if old[name].endpoint.api_key_file and not new[name].endpoint.api_key_file
        ),
    )


def with_engine_of(running: ServicePlan, wanted: ServicePlan) -> ServicePlan:
    """`wanted` with the engine of `running`: keys, aliases and limits don't wait for a download."""
    scaling, standby = wanted.scaling, running.standby
    if running.standby is not None and wanted.standby is not None:
        standby = replace(running.standby, service=wanted.standby.service)
    elif running.standby is not None or wanted.standby is not None:
        scaling = running.scaling  # a resident needs its period, and a maximum of one
    turns = running.turns
    return replace(
        wanted,
        scaling=scaling,
        standby=standby,
        namespace=running.namespace,
        runtime=running.runtime,
        model=running.model,
        container=running.container,
        weights=running.weights,
        files=running.files,
        adapter_base=running.adapter_base,
        adapters=running.adapters,
        family=running.family,
        engine_version=running.engine_version,
        defect=running.defect,
        engine_store=running.engine_store,
        context=running.context,
        notes=running.notes,
        turns=replace(
            wanted.turns,
            accelerators=turns.accelerators,
            vendor=turns.vendor,
            resident=turns.resident,
            share=turns.share,
            size=turns.size,
            has_given_size=turns.has_given_size,
            memory=turns.memory,
            cards=turns.cards,
            device_names=turns.device_names,
        ),
        endpoint=replace(
            wanted.endpoint,
            health_path=running.endpoint.health_path,
            engine_key_file=running.endpoint.engine_key_file,
            sends_run_key=running.endpoint.sends_run_key,
            served=running.endpoint.served,
            line=running.endpoint.line,  # that of the next engine could overfill the running engine
        ),
    )


def needs_restart(started: Sequence[ServicePlan], now: Sequence[ServicePlan]) -> list[str]:
    """Settings of the gateway's process that differ from those it was started with, a sentence each."""
    found = []
    if any(plan.operations_apart for plan in now) != any(plan.operations_apart for plan in started):
        found.append("the change of operationsPort takes effect when you start the run again")
    if access_log(now) is not access_log(started):
        found.append("the change of accessLog takes effect when you start the run again")
    if longest_drain(now) > (drain := longest_drain(started)):
        found.append(
            f"until you start the run again, Ctrl-C still gives answers at most {format_duration(drain)}"
        )
    return found


def _variant_fields(plans: Sequence[ServicePlan]) -> set[tuple[str, str]]:
    """List each variant's fields. One that a half-saved file leaves without `adapter` would be the base."""
    variants = (variant for plan in plans for variant in plan.variants)
    return {(variant.name, field) for variant in variants for field in variant.manifest()}


class _Edit(NamedTuple):
    options: RunOptions
    plans: Sequence[ServicePlan]
    takes_away: bool = False


class Services(Protocol):
    """The services of a run; `Fleet` is one."""

    plans: Sequence[ServicePlan]

    def apply(self, plans: Sequence[ServicePlan], options: RunOptions) -> None:
        """Make these the run's services; raises PortUnavailable."""

    def open(self) -> None:
        """The gateway serves them."""

    def failed_downloads(self) -> dict[str, str]:
        """The reason for each service; `apply` tries them again."""


class Reloader:
    """Applies edits of `options.watched` to `services`.

    Args:
        snapshot: of the files, from before the running plans were made.
        plan: makes plans, and may block; raises OptionError, ManifestError or OSError.
        take_up: returns when the gateway serves what was applied.
    """

    def __init__(
        self,
        options: RunOptions,
        services: Services,
        *,
        snapshot: Snapshot,
        plan: Callable[[RunOptions], Sequence[ServicePlan]],
        take_up: Callable[[], Awaitable[None]],
        events: EventLog,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self.options = options
        """The options that were applied last."""
        self._in_force = options
        """The same, without what a refused edit has taken away."""
        self._planning = asyncio.Lock()
        self._watched = options.watched
        self._services = services
        self._plan = plan
        self._take_up = take_up
        self._events = events
        self._clock = clock
        self._started = services.plans
        self._keys = KeyHistory()
        self._keys.record(services.plans, options)
        self._applied = self._seen = self._settled = snapshot
        self._applied_grants = (
            self._read_grants() if can_be_read_again(options.files) else (Grants(), Grants())
        )
        """What the files said when the running engines were planned."""
        self._seen_at = clock()
        self._due = math.inf
        self._refusal = ""
        self._retry_at, self._retry_interval = math.inf, RETRY_INTERVAL

    def state(self) -> dict[str, object]:
        """The fields of `RunState` that edits change."""
        options = self._in_force
        stamp = self._settled.files.get(options.models_file) if options.models_file else None
        return {
            "models_file": str(options.models_file.absolute()) if options.models_file else "",
            "written_names": dict(options.written_names),
            "key_file": str(options.key_file or ""),
            "left_out": {**self._services.failed_downloads(), **options.left_out}
            if options.models_file
            else {},
            "pending": options.lineup.pending if options.lineup else (),
            "edit_refusal": self._refusal,
            "edit_time": stamp.modified if stamp else 0,
        }

    async def run(self) -> None:
        """Look whenever the files or the run change, or something is due, until cancelled."""
        with FileEvents(self._paths, interval=POLL_INTERVAL, counts=is_manifest, is_paced=True) as files:
            self._events.on_change(files.wake)  # a download may have failed
            while True:
                await files.wait(self._seconds_until_due())
                async with self._planning:
                    await self.look()

    def _paths(self) -> list[Path]:
        """List each file too, since one that is a link changes without an event in its folder."""
        return [path for path in (*self._watched, *self._seen.files) if path != STANDARD_INPUT]

    def _seconds_until_due(self) -> float:
        if self._due != math.inf:
            return self._due - self._clock()
        if self.options.models_file and self.options.lineup and self.options.lineup.expects_news():
            return 0.0
        return self._retry_at - self._clock()

    async def replan(
        self,
        change: Callable[[RunOptions], RunOptions],
        accepts: Callable[[RunOptions, Sequence[ServicePlan], Sequence[ServicePlan]], bool],
        *,
        note: str,
    ) -> None:
        """Apply a change that is no edit, if `accepts` agrees to its options and the plans before and after.

        `change` may block. If it can't be planned, the run goes on as it is.
        """

        def plan_change(options: RunOptions) -> _Edit | None:
            # The planning reads the manifests, and must not take an edit that has not been checked.
            if options.files and take_snapshot(self._watched) != self._applied:
                return None
            return _Edit(changed := change(options), self._plan(changed))

        async with self._planning:
            if self._in_force is not self.options:  # the plans would bring back what was taken away
                return
            try:
                edit = await in_daemon_thread(lambda: plan_change(self.options))
            except Exception:  # noqa: BLE001 - no change may end the models that run
                return
            before = self._services.plans
            if edit is None or self._keys.refusal(edit.plans, edit.options):
                return
            if accepts(edit.options, before, edit.plans):
                self._emit(EventKind.NOTE, text=note)
                self.options = self._in_force = edit.options
                with suppress(PortUnavailable):  # for a model that was left out, and stays so until an edit
                    self._services.apply(edit.plans, edit.options)
                await self._take_up()
                self._services.open()

    async def look(self) -> None:
        """Notice an edit, and apply or refuse one that has settled."""
        if await self._has_changed() or not (self._clock() >= self._due or self._retries()):
            return
        settled = self._clock() >= self._seen_at + LONG_SETTLE_TIME
        outcome = await in_daemon_thread(self._plan_edit)
        grants = await in_daemon_thread(self._read_grants)
        if await self._has_changed():  # the plans may mix two versions
            return
        if isinstance(outcome, _Edit):
            outcome = self._kept_access(outcome, grants) or outcome
        if not settled and (isinstance(outcome, str) or outcome.takes_away):
            self._due = self._seen_at + LONG_SETTLE_TIME
        elif isinstance(outcome, str):
            await self._refuse(outcome)
        else:
            await self._apply(outcome.options, outcome.plans, grants)

    async def _has_changed(self) -> bool:
        snapshot = await asyncio.to_thread(take_snapshot, self._watched)
        if snapshot == self._seen:
            return False
        self._seen, self._seen_at = snapshot, self._clock()
        self._due = self._seen_at + SETTLE_TIME
        self._ask_again(then=RETRY_INTERVAL)
        return True

    def _retries(self) -> bool:
        """Whether the models that can't be had are due for another attempt, or a source has answered."""
        options = self.options
        if options.models_file is None or options.lineup is None or self._due != math.inf:
            return False
        if options.left_out or self._services.failed_downloads():
            self._retry_at = min(self._retry_at, self._clock() + self._retry_interval)
        if self._clock() < self._retry_at:
            return options.lineup.has_news()
        self._ask_again(then=min(2 * self._retry_interval, LONGEST_RETRY))
        return True

    def _ask_again(self, *, then: float) -> None:
        self._retry_at, self._retry_interval = math.inf, then
        if self.options.lineup is not None:
            self.options.lineup.retry()

    def _plan_edit(self) -> _Edit | str:
        """The plans of the files as they are, or what is wrong with them."""
        models_file = self.options.models_file
        if emptied := self._seen.emptied_since(self._applied):
            remedy = "leave the line `models:`" if emptied[0] == models_file else "delete the file"
            return f"{emptied[0]}: is empty; to remove what it held, {remedy}"
        try:
            manifests = [path for path in self._seen.paths if path != models_file]
            options = replace(self.options, files=manifests)
            options = options.lineup.after_edit(options) if options.lineup else options
            plans = self._plan(options)
            edit = _Edit(options, plans, takes_away=self._takes_away(options, plans))
            return self._keys.refusal(plans, options) or edit
        except (OptionError, ManifestError, OSError) as error:
            skipped = (*self._seen.paths, models_file)  # the error names a missing models file
            gone = [f"{path}: is gone" for path in self._applied.paths if path not in skipped]
            return "\n".join((*gone, str(error)))
        except Exception as error:  # noqa: BLE001 - no edit may end the models that run
            return f"the edit can't be planned: {error!r}"

    def _kept_access(self, edit: _Edit, grants: tuple[Grants, Grants]) -> str:
        """Refuse an edit that withdraws access from a model which has to keep its former engine."""
        left_out = edit.options.left_out
        kept = [plan for plan in edit.plans if plan.name in left_out]
        withdrawn = withdrawn_access(kept, edit.options, grants, self._applied_grants)
        return "\n".join(
            f"{name}: its former engine can't stay, since {setting} has changed: {left_out[name]}"
            for name, setting in withdrawn.items()
        )

    def _takes_away(self, options: RunOptions, plans: Sequence[ServicePlan]) -> bool:
        changes = compare(self._services.plans, plans)
        loses_keys_line = options.keeps_file_keys and not self.options.keeps_file_keys
        lost_files = self._applied.files.keys() - self._seen.files.keys()
        lost_variants = _variant_fields(self._services.plans) - _variant_fields(plans)
        return any((changes.removed, changes.unlocked, loses_keys_line, lost_files, lost_variants))

    def _read_grants(self) -> tuple[Grants, Grants]:
        """Read each kind of file by itself. No error in them may end the models that run."""
        file = Grants()
        manifests = Grants()
        if self.options.models_file:
            with suppress(Exception):
                file = read_file_grants(self.options.models_file)
        with suppress(Exception):
            manifests = read_manifest_grants(self._seen, self.options)
        return file, manifests

    async def _withdraw(self) -> list[str]:
        """Apply what a refused edit takes away. Return warnings if the files cannot be read."""
        file, manifests = await in_daemon_thread(self._read_grants)
        if await self._has_changed():  # they may be half saved, and are read again when they have settled
            return []
        before = self._services.plans
        plans, options = withdraw(
            before, self._in_force, file=file, manifests=manifests, applied=self._applied_grants
        )
        if summary := compare(before, plans).summary:
            self._in_force = options
            self._services.apply(plans, options)
            await self._take_up()
            self._services.open()
            text = f"what the refused edit takes away applies all the same: {summary}"
            self._emit(EventKind.NOTE, text=text)
        return [] if is_read(options, file=file, manifests=manifests) else still_sent(plans)

    async def _refuse(self, reason: str) -> None:
        self._due, refused = self._clock() + RETRY_INTERVAL, self._seen
        reason = "\n".join((reason, *await self._withdraw()))
        self._settled = refused
        self._events.changed()
        if reason == self._refusal:
            return
        self._refusal = reason
        # The edit may be the one that was to add keys.
        keyless = [plan.name for plan in self._services.plans if plan.endpoint.api_key_file is None]
        if keyless and not (is_loopback(self.options.host) or self._has_keys_for_all):
            reason += f"\nstill open on {self.options.host} without a key: {', '.join(keyless)}"
        self._emit(EventKind.EDIT_REFUSED, text=reason)

    async def _apply(
        self, options: RunOptions, plans: Sequence[ServicePlan], grants: tuple[Grants, Grants]
    ) -> None:
        before = self._services.plans
        try:
            self._services.apply(plans, options)
        except PortUnavailable as error:
            await self._refuse(str(error))
            return
        self._keys.record(plans, options)
        self._applied_grants = grants
        is_retry = self._due == math.inf
        self._applied, self._due = self._seen, math.inf
        await self._take_up()
        self._services.open()
        earlier_warnings = {*needs_restart(self._started, before), *start_warnings(before, self.options)}
        self.options = self._in_force = options
        if (changes := compare(before, plans)).summary or not is_retry:
            self._report(changes)
        for text in (*needs_restart(self._started, plans), *start_warnings(plans, options)):
            if text not in earlier_warnings:
                self._emit(EventKind.WARNING, text=text)
        self._refusal, self._settled = "", self._applied
        self._events.changed()

    def _report(self, changes: Changes) -> None:
        self._emit(
            EventKind.RELOADED,
            files="models" if self.options.models_file else "manifests",
            text=changes.summary or "no service has changed",
            added=changes.added,
            changed=changes.changed,
            removed=changes.removed,
        )
        if changes.unlocked and not self._has_keys_for_all:
            self._emit(
                EventKind.WARNING, text=f"no longer asks for an API key: {', '.join(changes.unlocked)}"
            )

    @property
    def _has_keys_for_all(self) -> bool:
        return self.options.key_file is not None

    def _emit(self, kind: EventKind, **details: object) -> None:
        self._events.emit(kind, details, service=RUN)
