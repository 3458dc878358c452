"""`Control` of the services of one `noctaya run`, through the files in its private directory."""

from __future__ import annotations

import contextlib
import fcntl
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

from noctaya_api import names
from noctaya_api.gateway_services import ListedService
from noctaya_api.keep import Keep, keep_of, time_text

from noctaya_cli.errors import ClusterError, NotThere, Outdated
from noctaya_cli.gateway_client import ACTIVITY, SERVICES, USAGE, GatewayClient, RunGateway
from noctaya_cli.local.directory.request_files import RequestFiles
from noctaya_cli.local.directory.reserve import disk_problem
from noctaya_cli.local.directory.runs import Run, RunningService, RunState, read_run
from noctaya_cli.text.words import listed
from noctaya_cli.views.demand import GatewayNumbers, last_request
from noctaya_cli.views.gateway_problems import with_numbers
from noctaya_cli.views.hint import Target
from noctaya_cli.views.memory import parts_by_service
from noctaya_cli.views.objects import Object
from noctaya_cli.views.remote import no_engine
from noctaya_cli.views.service_view import ServiceView
from noctaya_cli.views.state import State
from noctaya_cli.views.status import Fleet

if TYPE_CHECKING:  # `status` does without these, and without what single methods import
    from noctaya_cli.views.explain import Explanation
    from noctaya_cli.views.usage.report import UsageReport

CONFIRMATION_TIMEOUT: Final = 3.0
"""Seconds that a change waits for the run to show it, so that the next command or request finds it made."""
INTERVAL: Final = 0.05


class LocalControl:
    """One run; only `logs` works once it has ended. `among_others` makes hints name this run."""

    def __init__(self, run: Run, *, among_others: bool = False) -> None:
        self.run = run
        self.target = Target(local=True, run=run.state.pid if among_others else None)
        self._gateway = RunGateway(run.state.operations)

    def now(self) -> datetime:
        """The time of this machine."""
        return datetime.now(UTC)

    def fleet(self) -> Fleet:
        """Its services in the order of its manifests; none if it has ended."""
        state = self.state() or self.run.state.model_copy(
            update={"services": (), "remotes": (), "memory": ()}
        )
        problems = [f"{name} {state.fate_of(name)}" for name in state.left_out]
        if state.edit_refusal:
            problems.insert(0, f"The last edit was refused: {state.edit_refusal}")
        hint = f" in {state.models_file}; `noctaya add MODEL` adds one" if state.models_file else ""
        return Fleet(
            services=tuple(self._views(state, state.models)),
            target=self.target,
            address=state.url,
            memory=state.memory,
            file_problems=tuple(problems),
            empty="No models." if problems else f"No models{hint}.",
        )

    def state(self) -> RunState | None:
        """What the run's file says now; None if the run has ended."""
        run = read_run(self.run.directory)
        return run.state if run is not None and run.live else None

    def explain(self, name: str) -> Explanation:
        """The service, the gateway's numbers and the latest events."""
        from noctaya_cli.control.crowding import kept_in_the_way  # noqa: PLC0415
        from noctaya_cli.views.explain import Explanation  # noqa: PLC0415

        state, hindrance = self.state() or self.run.state, ""
        (view,) = self._views(state, [self._running(name)])
        needs = {each.name: each.needs for each in state.services if each.needs is not None}
        if state.stopping:
            hindrance = "the run is ending"
        elif view.state in {State.ASLEEP, State.STANDBY} and (kept := kept_in_the_way(name, needs)):
            hindrance = f"it has no room to start beside what is kept awake: {listed(kept)}"
        full = disk_problem(self.run.directory)
        if full and not hindrance:
            hindrance = "the disk is full"
        remarks = (full,) if full else ()
        return Explanation(
            service=view, now=self.now(), target=self.target, hindrance=hindrance, remarks=remarks
        )

    def usage(self, name: str | None = None) -> UsageReport:
        """From the run's file and its gateway; no services if it has ended."""
        from noctaya_cli.views.usage.counting import Reading, report_of  # noqa: PLC0415

        services = self._services() if name is None else (self._running(name),)
        page, notes = None, []
        try:
            page = self._gateway.read(USAGE) if services else None
        except NotThere:
            notes.append("requests and tokens are unknown: this run is of an older release")
        except ClusterError as error:
            notes.append(f"requests and tokens are unknown: {error}")
        reading = Reading(services=[(each.namespace, each.name) for each in services], shared=True, page=page)
        return report_of([each.object for each in services], [reading], now=self.now(), notes=notes)

    def model(self, name: str) -> Object:
        """Return the object of the run file."""
        return self._running(name).object

    def service(self, name: str) -> Object:
        """The object of the run file, with the annotation that commands have set."""
        self._refuse_remote(name)
        return self._object(self._running(name))

    def write_keep(self, service: Object, keep: Keep | None) -> None:
        """Ask the run, and give it a moment to take the request."""
        name = service["metadata"]["name"]
        with self._writing():
            if self.service(name)["metadata"] != service["metadata"]:
                raise Outdated(f"{name} was changed meanwhile")
            self._files(name).ask_keep(keep, manifest=_manifest_keep(self._running(name)))
        wanted = None if keep is None else (keep.state, keep.until and time_text(keep.until), keep.replicas)
        deadline = time.monotonic() + CONFIRMATION_TIMEOUT
        while time.monotonic() < deadline:
            seen = self._running(name).view.keep
            if wanted == ((seen["state"], seen.get("until"), seen["replicas"]) if seen else None):
                return
            time.sleep(INTERVAL)

    def why_uncounted(self, service: ServiceView) -> str:
        """Give no cause, since a run has one gateway, which ends only with the run."""
        return ""

    def crowding(self, name: str) -> str:
        """A warning if keeping `name` awake lacks room, or leaves none for another service; else empty."""
        from noctaya_cli.control.crowding import crowding  # noqa: PLC0415

        return crowding(name, {each.name: each.needs for each in self._services() if each.needs is not None})

    def logs(
        self, name: str, *, follow: bool, tail: int | None, failed: bool, remark: Callable[[str], None]
    ) -> Iterator[tuple[str, str]]:
        """The log files of its replicas."""
        from noctaya_cli.control.local_logs import read_logs  # noqa: PLC0415

        self._refuse_remote(name)
        return read_logs(self.run, name, follow=follow, tail=tail, failed=failed, remark=remark)

    def request_stop(self, name: str, *, drain: bool) -> str:
        """Ask the run. The token names the replicas that have to go."""
        self._refuse_remote(name)
        replicas = self._running(name).replicas
        with self._writing():
            self._files(name).ask_stop(drain=drain)
        return " ".join(replicas)

    def stop_progress(self, name: str, token: str) -> tuple[str, bool]:
        """Done when the run has removed the request, and shows none of those replicas any more."""
        running = self._running(name)
        if self._files(name).stop() is None and not set(token.split()) & set(running.replicas):
            waiting = "; waiting requests start it again" if running.held else ""
            return ("stopped" if token else "it was not running") + waiting, True
        return running.view.stopping or "stopping its engine", False

    def listing(self) -> list[ListedService]:
        """Ask the run's only gateway."""
        return list(self._gateway.read(SERVICES).services)

    def gateway(self, service: ServiceView) -> GatewayClient:
        """Return the client of the run's only gateway."""
        return RunGateway(self.run.state.operations, url=service.url, service="/".join(service.key))

    def _services(self) -> tuple[RunningService, ...]:
        return state.models if (state := self.state()) else ()

    def _refuse_remote(self, name: str) -> None:
        if any(each.name == name for each in (self.state() or self.run.state).remotes):
            raise ClusterError(no_engine(name))

    def _object(self, running: RunningService) -> Object:
        keep = self._files(running.name).keep(_manifest_keep(running))
        annotations = dict(running.object["metadata"]["annotations"])
        if keep is None:
            annotations.pop(names.ANNOTATION_KEEP, None)
        else:
            annotations[names.ANNOTATION_KEEP] = keep.text
        return {**running.object, "metadata": {**running.object["metadata"], "annotations": annotations}}

    def _views(self, state: RunState, services: Sequence[RunningService]) -> Iterator[ServiceView]:
        """Add memory and last request to each service.

        The gateway is asked only about running services and remote models.
        """
        held = parts_by_service(state.memory)
        report, began = None, None
        with contextlib.suppress(ClusterError):
            if any(each.view.is_running for each in services):
                report = self._gateway.read(ACTIVITY).services
                began = self._gateway.read(USAGE).started
        numbers: dict[str, GatewayNumbers] = {}
        with contextlib.suppress(ClusterError):
            if any(each.view.remote for each in services):
                listing = self._gateway.read(SERVICES).services
                numbers = {each.name: GatewayNumbers.of(each) for each in listing if each.remote}
        now = self.now()
        for each in services:
            view = with_numbers(replace(each.view, memory=held.get(each.name, {})), numbers.get(each.name))
            if view.is_running:
                # Without an answer, a request may have ended at any time until now.
                activity = (report or {}).get("/".join(view.key))
                last = last_request(activity, now, began=began or now, start=view.activation)
                view = replace(view, stored=self._object(each), last_request=last)
            yield view

    def _files(self, name: str) -> RequestFiles:
        return RequestFiles(self.run.directory, name)

    def _running(self, name: str) -> RunningService:
        run = read_run(self.run.directory)
        if run is None or not run.live:
            raise ClusterError(f"the `noctaya run` that served {name} has ended")
        if (found := run.service(name)) is None:
            raise ClusterError(f"{name} was removed from its `noctaya run`")
        return found

    @contextlib.contextmanager
    def _writing(self) -> Iterator[None]:
        """One command at a time writes to a run."""
        try:
            with (self.run.directory / "pid").open("r+b") as lock:
                fcntl.flock(lock, fcntl.LOCK_EX)
                yield
        except OSError as error:
            raise ClusterError(f"can't write to {self.run.directory}: {error.strerror or error}") from error


def _manifest_keep(running: RunningService) -> Keep | None:
    return keep_of(running.object["metadata"]["annotations"])
