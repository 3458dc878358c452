"""All services of a run, which may come, change and go while it runs."""

import asyncio
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from noctaya_api import names
from noctaya_api.keep import Keep

from noctaya_cli.errors import OptionError
from noctaya_cli.local.adapters.sources import forget_removed
from noctaya_cli.local.directory.runs import RunningRemote
from noctaya_cli.local.gateway.process import Gateway
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.journal.events import RUN, Event, EventKind, EventLog, note_event
from noctaya_cli.local.plan.gateway_plan import Route, left_out_route
from noctaya_cli.local.plan.loading import aliases_by_target, hold_weights
from noctaya_cli.local.plan.ports import PortPool
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.reload.own_ports import FirstModel, OwnPorts
from noctaya_cli.local.reload.slot import Slot, SlotHost
from noctaya_cli.local.report.ending import NO_MORE_STARTS, may_still_answer
from noctaya_cli.local.report.sentences import curl_line
from noctaya_cli.local.report.status import ServiceStatus
from noctaya_cli.local.scaling.preload import Preloadable
from noctaya_cli.local.service import LocalService
from noctaya_cli.local.weights.downloads import DownloadProgress, Downloads
from noctaya_cli.models.on_disk.model_files import ModelFiles
from noctaya_cli.weights.weights_cache import release_others

GATHER_TIME: Final = 0.01
"""Seconds for which the changes of slots are gathered, since each description has all services."""


def _needs_names(plans: Sequence[ServicePlan], options: RunOptions, absent: Collection[str]) -> bool:
    """Tell whether requests must name their model even while there is only one."""
    return bool(absent or options.models_file) or any(plan.remote for plan in plans)


def _gets_every_request(plans: Sequence[ServicePlan], options: RunOptions, absent: Collection[str]) -> bool:
    """Tell whether the shared address leads to a single service, which then needs no address of its own."""
    return len(plans) == 1 and not (plans[0].aliases or _needs_names(plans, options, absent))


class Fleet:
    """A slot and a port for each service; `prepare`, `open`, `run` and `close`, like one service.

    Args:
        plans: the services at the start.
        make_service: makes the service of a plan and its URL.
    """

    def __init__(
        self,
        plans: Sequence[ServicePlan],
        options: RunOptions,
        *,
        make_service: Callable[[ServicePlan, str], LocalService],
        gateway: Gateway,
        pool: PortPool,
        events: EventLog,
    ) -> None:
        self.plans = plans
        """The last that were applied."""
        self.url = ""
        """The address of all models; empty while one service gets every request, or nothing listens."""
        self._options = options
        self._gateway = gateway
        self._events = events
        self._downloads = Downloads(self._download_changed)
        self._host = SlotHost(
            make_service=make_service,
            changed=self._slot_changed,
            take_up=self._take_up,
            refuse_held=gateway.refuse_held,
            downloads=self._downloads,
            events=events,
            retries=options.models_file is not None,
        )
        self._slots: dict[str, Slot] = {}
        self._remotes: dict[str, ServicePlan] = {}
        """The remote models that the gateway serves. They need no slot, since nothing starts or stops."""
        self._ports = OwnPorts(options.host, options.port, pool=pool, events=events)
        self._first: dict[str, FirstModel] = {}
        """The run's first service, and each that has replaced all others."""
        self._unstarted: asyncio.Queue[Slot | OptionError] = asyncio.Queue()
        self._absent = set(options.left_out)
        """Services that were removed or left out. Requests for them must not get another's weights."""
        self._described = asyncio.Event()
        """Clear until the gateway has received a slot's change."""
        self._described.set()
        self._keeps: dict[str, Keep | None] = {}
        """The pins and sleeps that the gateway was last given."""
        self._has_served = False
        self._stopping = False
        events.subscribe(self._service_event)

    @property
    def logs(self) -> dict[str, Path]:
        """Log file of every replica that is running, by its name."""
        return {name: log for slot in self._slots.values() for name, log in slot.service.logs.items()}

    def services(self) -> dict[str, LocalService]:
        """Return all services by their names."""
        return {name: slot.service for name, slot in self._slots.items()}

    def resting(self) -> dict[str, LocalService]:
        """Return the services that rest, by their names."""
        return {name: slot.service for name, slot in self._slots.items() if slot.service.rests}

    def working(self) -> list[LocalService]:
        """Return the services that don't rest."""
        return [slot.service for slot in self._slots.values() if not slot.service.rests]

    def statuses(self) -> list[ServiceStatus]:
        """A snapshot of each service."""
        statuses = {name: slot.status() for name, slot in self._slots.items()}
        for name, first in self._first.items():
            statuses[name] = first.with_own_url(statuses[name])
        return list(statuses.values())

    def remotes(self) -> list[RunningRemote]:
        """Return the remote models as the run's file has them."""
        return [
            RunningRemote(namespace=plan.namespace, name=name, url=remote.url, model=remote.model or name)
            for name, plan in self._remotes.items()
            if (remote := plan.remote)
        ]

    def downloads(self) -> dict[str, DownloadProgress]:
        """The downloads that go on, by the name of the service that waits for them."""
        transfers = ((name, slot.transfer) for name, slot in self._slots.items())
        return {name: each.progress for name, each in transfers if each is not None and each.error is None}

    def failed_downloads(self) -> dict[str, str]:
        """Why each service whose download has failed has no weights."""
        return {
            plan.name: f"can't download {transfer.download.uri}: {transfer.error.message}"
            for plan in self.plans
            if (transfer := self._downloads.missing(plan.weights)) and transfer.error
        }

    def serving(self) -> dict[str, Preloadable]:
        """The services that are open and have their weights, by name; none once the run is stopping."""
        slots = {} if self._stopping else self._slots
        return {name: slot.service.preloadable for name, slot in slots.items() if slot.serves}

    def is_coming(self, name: str) -> bool:
        """Whether a service is still wanted, and its download has not failed."""
        slot = self._slots.get(name)
        return slot is not None and slot.wanted is not None and not (slot.transfer and slot.transfer.error)

    def new_files(self) -> dict[str, ModelFiles]:
        """The files that have been replaced and are complete, by the name of their service."""
        found = {name: slot.service.file_watch.complete for name, slot in self._slots.items()}
        return {name: files for name, files in found.items() if files}

    def accept_files(self, files: Mapping[str, ModelFiles]) -> None:
        """Serve what `new_files` has returned."""
        if self._stopping:
            return
        for name in files.keys() & self._slots.keys():
            self._slots[name].accept_files(files[name])
        self._slot_changed()

    def prepare(self) -> None:
        """Write what the gateway reads at its start, and begin the downloads. Raises PortUnavailable."""
        self.apply(self.plans, self._options)

    def apply(self, plans: Sequence[ServicePlan], options: RunOptions) -> None:
        """Make these the run's services. Raises PortUnavailable, and then changes nothing."""
        if self._stopping:
            return
        wanted = {plan.name: plan for plan in plans if plan.remote is None}
        new = [name for name in wanted if name not in self._slots]
        absent = (self._absent | self._slots.keys() | self._remotes.keys()) - wanted.keys()
        first = new[:1] if len(new) == len(wanted) else []
        is_alone = _gets_every_request(plans, options, absent)
        self._ports.open([] if is_alone else list(wanted.values()), first={*self._first, *first})
        self.plans, self._options, self._absent = plans, options, absent
        with suppress(OptionError):  # the download or the engine reports a cache that can't be written
            hold_weights(plans)  # again, since a service may have ended and released them during the planning
        if options.models_file and options.lineup:
            forget_removed(options.models_file, options.lineup.variant_names)
        needed = [*plans, *(plan for plan in self._ways_back() if plan.name in wanted)]
        self._downloads.want(plan.weights for plan in needed if plan.weights is not None)
        for slot in self._slots.values():
            if slot.name in wanted:
                slot.want(wanted[slot.name])
            else:
                slot.remove(is_left_out=slot.name in options.left_out)
        for name in new:
            url = self._gateway.url if name in first else self._ports.url_of(name) or self._gateway.url
            self._slots[name] = Slot(wanted[name], url=url, host=self._host)
            self._unstarted.put_nowait(self._slots[name])
        self._first |= {name: FirstModel(name, self._ports) for name in first}
        self._slots = {name: self._slots[name] for name in wanted} | self._slots
        self._publish()

    def open(self) -> None:
        """The gateway serves the plans that were applied last."""
        self._events.changed()
        shared = not _gets_every_request(self.plans, self._options, self._absent)
        if shared and not self.url:
            self._events.emit(EventKind.ADDRESS, {"url": self._gateway.url}, service=RUN)
        self.url = self._gateway.url if shared else ""
        before, self._remotes = self._remotes, {plan.name: plan for plan in self.plans if plan.remote}
        for name, plan in self._remotes.items():
            if name not in before or before[name].model != plan.model:
                for kind, text in (
                    (EventKind.NOTE, f"a remote model: {plan.model}"),
                    *map(note_event, plan.notes),
                ):
                    self._events.emit(kind, {"text": text}, service=name)
        self._show_own_address()
        self._show_example()

    async def run(self) -> None:
        """Run the services until cancelled. Raises OptionError if none could ever get its weights."""
        async with asyncio.TaskGroup() as group:
            while isinstance(slot := await self._unstarted.get(), Slot):
                group.create_task(self._run_slot(slot), name=slot.name)
            raise slot

    def stop(self) -> None:
        """Take no more changes, and stop the downloads; the services go on while the gateway drains."""
        self._stopping = True
        self._downloads.stop()
        for slot in self._slots.values():
            self._refuse_hopeless(slot.name)  # first, since the slot may know a more exact reason
            slot.interrupt()

    async def close(self) -> None:
        """End all replicas and downloads."""
        await asyncio.gather(self._downloads.close(), *(slot.close() for slot in self._slots.values()))

    def kill(self) -> None:
        """SIGKILL all replicas and downloads; `close` still has to be awaited."""
        self._downloads.kill()
        for slot in self._slots.values():
            slot.service.kill()

    async def _run_slot(self, slot: Slot) -> None:
        await slot.run()
        del self._slots[slot.name]
        self._first.pop(slot.name, None)
        self._slot_changed()
        await self._take_up()  # until then the gateway has the port, and a model that returns keeps it
        if slot.name not in self._slots:
            self._ports.close(slot.name)

    def _slot_changed(self) -> None:
        self._show_own_address()
        self._show_example()
        if self._described.is_set():
            self._described.clear()
            asyncio.get_running_loop().call_later(GATHER_TIME, self._publish)

    async def _take_up(self) -> None:
        await self._described.wait()
        await self._gateway.take_up()

    def _show_own_address(self) -> None:
        for name, first in self._first.items():
            if self.url and first.url and not first.is_announced and self._slots[name].serves:
                first.is_announced = True
                self._events.emit(EventKind.OWN_ADDRESS, {"url": first.url}, service=name)

    def _refuse_hopeless(self, name: str) -> None:
        """End the requests that would keep a stopping run waiting in vain."""
        if (slot := self._slots.get(name)) is not None and not may_still_answer(slot.status()):
            self._gateway.refuse_held(name, NO_MORE_STARTS)

    def _publish(self) -> None:
        """Tell the gateway what it serves, and the user how to ask the first model that can answer."""
        self._described.set()
        self._events.changed()
        self._release_weights()
        # A remote model that replaces a service of its name begins when that service's answers have ended.
        remotes = (Route(plan=plan) for plan in self.plans if plan.remote and plan.name not in self._slots)
        by_name = _needs_names(self.plans, self._options, self._absent)
        self._keeps = {name: slot.service.keep for name, slot in self._slots.items()}
        routes = (self._route(slot, by_name=by_name) for slot in self._slots.values())
        self._gateway.describe([*routes, *self._left_out_routes(), *remotes])
        self._show_example()

    def _show_example(self) -> None:
        if self._has_served:
            return
        serving = [slot.plan for slot in self._slots.values() if slot.serves]
        if first := next(iter(serving if self._slots else self._remotes.values()), None):
            self._has_served = True
            keys = self._options.gateway_settings.get(names.ENV_CLIENT_API_KEY_FILE)
            keyed = bool(keys or first.endpoint.api_key_file)
            command = curl_line(first, url=self._gateway.url, keyed=keyed)
            self._events.emit(EventKind.EXAMPLE, {"command": command}, service=first.name)

    def _release_weights(self) -> None:
        """Let `noctaya cache` delete the entries that no service has or will have."""
        plans = [*self.plans, *self._ways_back(), *(slot.service.plan for slot in self._slots.values())]
        downloads = {plan.weights.directory for plan in plans if plan.weights}
        adapters = {plan.adapter_base.directory for plan in plans if plan.adapter_base}
        adapters.update(*(slot.variants.directories for slot in self._slots.values()))
        release_others(downloads | adapters | {plan.engine_store for plan in plans if plan.engine_store})

    def _ways_back(self) -> list[ServicePlan]:
        return [plan for slot in self._slots.values() if (plan := slot.update.way_back)]

    def _left_out_routes(self) -> list[Route]:
        options = self._options
        keys = options.key_file or next(
            filter(None, (each.endpoint.api_key_file for each in self.plans)), None
        )
        absent = [name for name in options.left_out if options.models_file and name not in self._slots]
        leading_to = aliases_by_target(options.aliases)
        return [
            left_out_route(name, leading_to[name], keys=keys, listed_as=options.listed_as.get(name, ()))
            for name in absent
        ]

    def _route(self, slot: Slot, *, by_name: bool) -> Route:
        return Route(
            plan=slot.plan,
            listen=self._ports.address_of(slot.name),
            removed=slot.wanted is None,
            left_out=slot.wanted is None and slot.name in self._options.left_out,
            by_name=by_name,
            supervisor_port=slot.service.supervisor_port,
            keep=slot.service.keep,
            variants=slot.variant_table(),
        )

    def _service_event(self, event: Event) -> None:
        if (slot := self._slots.get(event.service)) is not None:
            slot.service.notice(event.kind)
            may_end_rollout = slot.former is not None and event.kind is EventKind.REPLICA_GONE
            if may_end_rollout or slot.service.keep != self._keeps.get(slot.name):
                self._slot_changed()
        if event.kind in {EventKind.REPLICA_STARTING, EventKind.REPLICA_EXITED}:
            # Not at once: the check may give the slot new orders, and this event may come from its look.
            asyncio.get_running_loop().call_soon(self._check_weights, event.service)
        if event.kind is EventKind.REPLICA_EXITED and self._stopping:
            asyncio.get_running_loop().call_soon(self._refuse_hopeless, event.service)

    def _check_weights(self, name: str) -> None:
        """Fetch lost weights again. A ready engine has loaded them, and is not stopped for that."""
        if self._stopping or (slot := self._slots.get(name)) is None:
            return
        is_loaded = any(each.was_ready and each.pid is not None for each in slot.service.replicas.live)
        if (weights := slot.service.plan.weights) is not None and not is_loaded:
            self._downloads.check(weights)

    def _download_changed(self) -> None:
        if self._stopping:
            return
        failed = self.failed_downloads()
        if not (self._has_served or self._host.retries) and len(failed) == len(self.plans):
            self._unstarted.put_nowait(OptionError("\n".join(map(": ".join, failed.items()))))
            return
        for slot in self._slots.values():
            slot.follow()
        self._publish()
