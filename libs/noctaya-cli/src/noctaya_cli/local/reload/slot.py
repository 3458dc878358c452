"""One service name in a run, and the `LocalService` that has it at the moment."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace

from noctaya_api.messages.variants import VariantTable
from noctaya_api.v1alpha1.llmservice_status import PrewarmState, PrewarmStatus

from noctaya_cli.local.journal.events import EventKind, EventLog, note_event
from noctaya_cli.local.plan.gateway_plan import LEFT_OUT_MESSAGE
from noctaya_cli.local.plan.remote import without_fallback
from noctaya_cli.local.plan.service_plan import DiskCache, ServicePlan
from noctaya_cli.local.reload.download_log import DownloadLog
from noctaya_cli.local.reload.reloader import with_engine_of
from noctaya_cli.local.reload.rollout import can_serve_together, during_rollout
from noctaya_cli.local.reload.slot_state import Goal, SlotState, Weights
from noctaya_cli.local.reload.update import Update
from noctaya_cli.local.reload.variants import Variants
from noctaya_cli.local.report.ending import NO_MORE_STARTS
from noctaya_cli.local.report.status import Phase, ServiceStatus
from noctaya_cli.local.service import LocalService
from noctaya_cli.local.weights.downloads import Downloads, Transfer
from noctaya_cli.models.on_disk.model_files import ModelFiles, as_known

INTERRUPTED = "noctaya run was stopped, and resumes the download when it is started again"
_ROLLED_BACK = "the engine with this adapter has failed, and the previous settings are running"
_NO_BASE = "the download of its model has failed"


@dataclass(frozen=True, slots=True, kw_only=True)
class SlotHost:
    """What a slot needs from its run.

    `make_service` gets a plan and its URL. `changed` is called when a slot's `plan` or `serves` may differ.
    `take_up` returns when the gateway has the plans of that moment. `refuse_held` gets a name and a reason.
    """

    make_service: Callable[[ServicePlan, str], LocalService]
    changed: Callable[[], None]
    take_up: Callable[[], Awaitable[None]]
    refuse_held: Callable[[str, str], None]
    downloads: Downloads
    events: EventLog
    retries: bool = False
    """Whether failed downloads are tried again without an edit."""


def _adapters_of(plan: ServicePlan | None) -> object:
    return plan and (plan.adapter_base, plan.adapters)


class Slot:
    """Brings one service to its `wanted` plan.

    A plan with the same engine applies at once. For another engine, the service goes on until the new weights
    are there, and is then drained and replaced. The gateway holds its requests meanwhile. A service with
    several replicas replaces them one after the other, if both engines can serve together.
    `slot_state` has the states that it passes through.
    """

    def __init__(self, plan: ServicePlan, *, url: str, host: SlotHost) -> None:
        self.name = plan.name
        self._wanted: ServicePlan | None = plan
        self.transfer: Transfer | None = None
        """The download that `wanted` waits for."""
        self.former: ServicePlan | None = None
        """What the gateway knew when the last rollout began."""
        self.update = Update(plan, lambda kind, text: self._emit(kind, text=text))
        self.variants = Variants(
            host.downloads,
            service=lambda: self.service,
            changed=self._adapters_changed,
            say=lambda kind, text: self._emit(kind, text=text),
        )
        self._equipped = plan
        """`wanted` with its files and adapters."""
        self._status: tuple[ServiceStatus, ServiceStatus] | None = None
        """The service's last snapshot, and the same with the variants."""
        self._chosen = plan
        """`wanted`, or the last good revision in its place."""
        self._files = plan.files
        """The version of its files that is served. A plan may have caught them in the middle of a copy."""
        self._url = url
        self._host = host
        self._has_adapter_news = False
        self._state = SlotState()
        self._download_log = DownloadLog(plan.name, host.events, retries=host.retries)
        self._start_service(plan)

    @property
    def wanted(self) -> ServicePlan | None:
        """The plan of the last edit; None if that has removed the service."""
        return self._wanted

    @property
    def plan(self) -> ServicePlan:
        """What the gateway should know. During a drain, new requests are already for the next engine."""
        running, wanted = self.service.plan, self._chosen
        if self.wanted is None:
            return without_fallback(running)  # or the fallback would get the requests that it refuses
        if not self._state.is_ending:
            return (
                during_rollout(self.former, running) if self.former and self.service.is_rolling else running
            )
        # For the gateway, another namespace is another service, and it would forget the running answers.
        return wanted if wanted.namespace == running.namespace else with_engine_of(running, wanted)

    @property
    def serves(self) -> bool:
        """Whether a request would get an answer from a model."""
        if self.wanted is None or self.service.file_watch.awaits_adapters:
            return False
        return self._state.has_opened and self._state.weights is Weights.PRESENT

    def status(self) -> ServiceStatus:
        """A snapshot for people, for whom a download that they have stopped is no failure."""
        status = self._with_variants(self.service.status())
        if self._state.weights is Weights.INTERRUPTED:
            return replace(status, phase=Phase.PREWARMING, reason=INTERRUPTED)
        return status

    def _with_variants(self, status: ServiceStatus) -> ServiceStatus:
        """Return the same object while nothing changes, as a service that rests does."""
        fields = self.variants.fields
        if not fields.spec:
            return status
        if self._status is None or self._status[0] is not status or self._status[1].variants is not fields:
            self._status = status, replace(status, variants=fields)
        return self._status[1]

    def variant_table(self) -> VariantTable | None:
        """Return what the gateway should know of the variants of `plan`."""
        failure = ""
        if self.update.is_rolled_back:
            failure = _ROLLED_BACK
        elif self.transfer is not None and self.transfer.error is not None:
            failure = _NO_BASE
        self.variants.report(self.plan, wanted=self._equipped, failure=failure)
        return self.variants.table

    def want(self, plan: ServicePlan) -> None:
        """Serve this plan, also if the service was being removed."""
        self._wanted = plan
        self._state.serve()
        self.follow()

    def remove(self, *, is_left_out: bool = False) -> None:
        """End the service without a successor. One that `is_left_out` is still in the run's files."""
        was_served = self._state.goal is Goal.SERVE
        self._wanted = None
        self._state.remove()
        self.follow()
        if was_served:
            self.service.withdraw(
                LEFT_OUT_MESSAGE if is_left_out else f"{self.name} was removed from this run"
            )

    def follow(self) -> None:
        """Act on `wanted`, and on the state of its download and its adapters."""
        if self.wanted is not None:
            wanted = self._equipped = self.variants.equip(
                self._with_files(self.wanted), good=self.update.last_good
            )
            downloads = self._host.downloads.missing(wanted.weights) is not None
            waits = downloads or self.variants.are_awaited(wanted)
            self._chosen = self._with_files(self.update.choose(wanted, self.service, downloads=waits))
        are_coming = self.variants.are_awaited(self._chosen)
        if are_coming:  # before the end of a download lets a replica start
            self.service.file_watch.await_adapters(are_coming=True)
        self._bring_to(self._chosen if self.wanted else None)
        if not (are_coming or self._state.is_ending):
            self.service.file_watch.await_adapters(are_coming=False)
        self._review()

    def _adapters_changed(self) -> None:
        self._has_adapter_news = True
        self.service.wake()

    def _take_part_in_look(self) -> None:
        has_news, self._has_adapter_news = self._has_adapter_news, False
        if has_news and self._state.goal is not Goal.STOP:
            self.follow()
            self._host.changed()
        else:
            self._review()

    def accept_files(self, files: ModelFiles) -> None:
        """Serve this version of its files from now on."""
        self._files = as_known(self._files, files)
        self.follow()

    def _with_files(self, plan: ServicePlan) -> ServicePlan:
        files = as_known(plan.files, self._files)
        return plan if files == plan.files else replace(plan, files=files)

    def _review(self) -> None:
        if self._state.goal is Goal.STOP or self._state.is_ending:
            return
        self.variants.take_verdicts()
        if self.variants.starts.review(self._equipped, self.service, way_back=self.update.stand_in):
            self._choose_again()
            return
        was_rolled_back, way_back = self.update.is_rolled_back, self.update.way_back
        good = self.update.last_good
        self.update.review(self.service)
        if self.variants.directories and _adapters_of(good) != _adapters_of(self.update.last_good):
            self._adapters_changed()  # the former folders may go
        if self.update.is_rolled_back != was_rolled_back:
            self._choose_again()
        elif self.update.way_back != way_back:
            self._host.changed()  # the cache may let go of the former weights

    def _choose_again(self) -> None:
        self.follow()
        if self._state.is_ending:
            self.service.retire()  # or a waiting request would start the failed engine once more
        self._host.changed()

    def _bring_to(self, wanted: ServicePlan | None) -> None:
        service = self.service
        self._follow_transfer(self._host.downloads.missing(wanted.weights) if wanted is not None else None)
        service.set_prompt_cache(wanted.prompt_cache if wanted else DiskCache())
        if wanted is None or self._state.is_ending:
            return
        awaits_adapters = self.variants.are_awaited(wanted)
        if not awaits_adapters and self._can_change_in_place(wanted):
            self.former = self.plan
            self._update(wanted)
        same_engine = service.can_update(wanted) and wanted.weights == service.plan.weights
        if (plan := wanted if same_engine else with_engine_of(service.plan, wanted)) != service.plan:
            self._update(plan)
        if not same_engine:
            is_complete = self.transfer is None and not awaits_adapters
            if is_complete or self._state.weights is Weights.AWAITED:
                self._state.end()
        elif self.transfer is not None:
            self._state.await_weights()
            service.set_prewarm(self.transfer.status())
        elif self._state.weights is Weights.AWAITED:
            self._state.receive_weights()
            service.set_prewarm(PrewarmStatus(state=PrewarmState.COMPLETE))

    def _can_change_in_place(self, wanted: ServicePlan) -> bool:
        """Tell whether the service can take another engine without being replaced itself."""
        service = self.service
        if service.can_update(wanted) or not can_serve_together(service.plan, wanted):
            return False
        if service.replicas.replicas:
            return service.can_roll
        return wanted.adapters != service.plan.adapters

    async def close(self) -> None:
        """End its replicas, and only then let go of their adapters."""
        await self.service.close()
        await self.variants.close()

    def interrupt(self) -> None:
        """The run stops: requests that wait for a download, or for the next engine, wait in vain."""
        ends_download = self.transfer is not None and self.transfer.error is None
        self._state.stop(ends_download=ends_download)
        self.variants.stop()
        if self.variants.table is not None:
            self._host.changed()
        if self._state.is_ending or self.service.file_watch.awaits_adapters:
            self._host.refuse_held(self.name, NO_MORE_STARTS)
        self.transfer = None
        if self._state.weights is Weights.INTERRUPTED:
            failed = PrewarmStatus(state=PrewarmState.FAILED, reason="Interrupted", message=INTERRUPTED)
            self.service.set_prewarm(failed)

    async def run(self) -> None:
        """Run one service after the other, until the last is removed and gone."""
        while True:
            await self._open_service()
            async with asyncio.TaskGroup() as group:
                running = group.create_task(self.service.run(), name=self.name)
                await self._state.until_ending()
                running.cancel()
            await self._close_service()
            if self._state.goal is not Goal.SERVE:
                return
            self._state.renew()
            self._start_service(self._chosen)
            self._host.changed()

    async def _open_service(self) -> None:
        await self._host.take_up()
        self.service.open()
        self._state.open()
        if self._state.weights is Weights.PRESENT:
            self._download_log.report_location(self.service.plan.weights)
        self._host.changed()

    async def _close_service(self) -> None:
        """Each step asks again, since an edit may remove the name or bring it back during any wait."""
        if self._state.goal is Goal.REMOVE and self.service.status().ready:
            await self._host.take_up()  # the gateway then lets this engine answer the waiting requests
        if self._state.goal is Goal.SERVE:
            self.service.forget_failures()  # now, since the former engine may take long to end
        await self.service.close()
        if self.wanted is None:
            await self.variants.close()
        if self.wanted is None:
            self.service.forget_requests()

    def _start_service(self, plan: ServicePlan) -> None:
        self.service = self._host.make_service(plan, self._url)
        self.service.review = self._take_part_in_look
        self._files = plan.files
        self.follow()
        self.service.prepare()

    def _update(self, plan: ServicePlan) -> None:
        before = self.service.plan
        self._files = as_known(plan.files, self._files)
        self.service.update(plan)
        if not self._state.has_opened:
            return  # it tells its notes when it opens
        for kind, text in (note_event(note) for note in plan.notes if note not in before.notes):
            self._emit(kind, text=text)
        if plan.warning and plan.warning != before.warning:
            self._emit(EventKind.WARNING, text=plan.warning)

    def _follow_transfer(self, transfer: Transfer | None) -> None:
        """Publish what is new about the download."""
        before = self.transfer
        self.transfer = transfer
        if transfer is not None:
            if transfer is not before:
                self._download_log.begin()
            serving = self.service.plan if self._state.weights is Weights.PRESENT else None
            self._download_log.report_state(transfer, serving=serving)
        elif before is not None and self.wanted is not None and self.wanted.weights == before.download:
            self._download_log.report_end(before)

    def _emit(self, kind: EventKind, **details: object) -> None:
        self._host.events.emit(kind, details, service=self.name)
