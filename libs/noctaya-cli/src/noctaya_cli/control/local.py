"""`Control` of the services of one `noctaya run`, through the files in its private directory."""

from __future__ import annotations

import contextlib
import fcntl
import math
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

from noctaya_api import names
from noctaya_api._shared.usage.gateway_usage import NotAUsagePage, parse_gateway_usage
from noctaya_api.keep import Keep, keep_of, time_text

from noctaya_cli.cluster.access import ClusterError, NotThere, Outdated
from noctaya_cli.control.local_pages import read_page
from noctaya_cli.local.request_files import RequestFiles
from noctaya_cli.local.runs import Run, RunningService, RunState, read_run
from noctaya_cli.views.activity import last_request, parse_activity, unseen_before
from noctaya_cli.views.demand import GatewayNumbers
from noctaya_cli.views.gateway_trouble import with_trouble
from noctaya_cli.views.hint import Target
from noctaya_cli.views.next_sleep import NextSleep, is_running, next_sleep
from noctaya_cli.views.objects import Object
from noctaya_cli.views.service_view import ServiceView, view_of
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

    def now(self) -> datetime:
        """The time of this machine."""
        return datetime.now(UTC)

    def fleet(self) -> Fleet:
        """Its services in the order of its manifests; none if it has ended."""
        state = self.state()
        services = state.services if state else ()
        return Fleet(
            services=tuple(map(_view, services)),
            numbers={(each.namespace, each.name): found for each in services if (found := _numbers(each))},
            target=self.target,
            address=self.run.state.url,
            sleeps=self._sleeps(services),
            memory=state.memory if state else (),
        )

    def state(self) -> RunState | None:
        """What the run's file says now; None if the run has ended."""
        run = read_run(self.run.directory)
        return run.state if run is not None and run.live else None

    def explain(self, name: str) -> Explanation:
        """The service, the gateway's numbers and the latest events."""
        from noctaya_cli.views.explain import Happening, explanation_of  # noqa: PLC0415

        running = self._running(name)
        events = tuple(
            Happening(at=each.at, reason=each.reason, note=each.note, warning=each.warning)
            for each in running.events
        )
        found = explanation_of(
            _view(running), _numbers(running), events=events, now=self.now(), target=self.target
        )
        return replace(found, sleep=self._sleeps([running]).get((running.namespace, name)))

    def usage(self, name: str | None = None) -> UsageReport:
        """From the run's file and its gateway; no services if it has ended."""
        from noctaya_cli.views.usage.counting import Reading, checked_page, report_of  # noqa: PLC0415

        services = self._services() if name is None else (self._running(name),)
        page, notes = None, []
        try:
            page = checked_page(read_page(self.run.state, names.PATH_USAGE)) if services else None
        except NotThere:
            notes.append("requests and tokens are unknown: this run is of an older release")
        except (ClusterError, NotAUsagePage) as error:
            notes.append(f"requests and tokens are unknown: the run gave no valid answer: {error}")
        reading = Reading(services=[(each.namespace, each.name) for each in services], shared=True, page=page)
        return report_of([each.object for each in services], [reading], now=self.now(), notes=notes)

    def service(self, name: str) -> Object:
        """The object of the run file, with the annotation that commands have set."""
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
            seen = view_of(self._running(name).object).keep
            if wanted == ((seen["state"], seen.get("until"), seen["replicas"]) if seen else None):
                return
            time.sleep(INTERVAL)

    def crowding(self, name: str) -> str:
        """A warning if keeping `name` awake lacks room, or leaves none for another service; else empty."""
        from noctaya_cli.control.crowding import crowding  # noqa: PLC0415

        run = read_run(self.run.directory)
        services = run.state.services if run is not None else ()
        return crowding(name, {each.name: each.needs for each in services if each.needs is not None})

    def logs(
        self, name: str, *, follow: bool, tail: int | None, failed: bool, remark: Callable[[str], None]
    ) -> Iterator[tuple[str, str]]:
        """The log files of its replicas."""
        from noctaya_cli.control.local_logs import read_logs  # noqa: PLC0415

        return read_logs(self.run, name, follow=follow, tail=tail, failed=failed, remark=remark)

    def request_stop(self, name: str, *, drain: bool) -> str:
        """Ask the run. The token names the replicas that have to go."""
        replicas = self._running(name).replicas
        with self._writing():
            self._files(name).ask_stop(drain=drain)
        return " ".join(replicas)

    def stop_progress(self, name: str, token: str) -> tuple[str, bool]:
        """Done when the run has removed the request, and shows none of those replicas any more."""
        running = self._running(name)
        if self._files(name).stop() is None and not set(token.split()) & set(running.replicas):
            waiting = "; waiting requests start it again" if running.held else ""
            return ("stopped" if token else "no replica was running") + waiting, True
        return view_of(running.object).stopping or "stopping its replicas", False

    def _services(self) -> tuple[RunningService, ...]:
        return state.services if (state := self.state()) else ()

    def _object(self, running: RunningService) -> Object:
        keep = self._files(running.name).keep(_manifest_keep(running))
        annotations = {} if keep is None else {names.ANNOTATION_KEEP: keep.text}
        return {**running.object, "metadata": {**running.object["metadata"], "annotations": annotations}}

    def _sleeps(self, services: Sequence[RunningService]) -> dict[tuple[str, str], NextSleep | None]:
        """The next sleep of those that run. The gateway is asked only if there are any."""
        running = [(each, view) for each in services if is_running(view := view_of(each.object))]
        report, began = None, None
        with contextlib.suppress(ClusterError, NotAUsagePage):
            if running:
                report = parse_activity(read_page(self.run.state, names.PATH_ACTIVITY))
                began = parse_gateway_usage(read_page(self.run.state, names.PATH_USAGE)).started
        now, found = self.now(), {}
        for each, view in running:
            key = f"{each.namespace}/{each.name}"
            unseen = math.inf if began is None else unseen_before(began, view)
            last = last_request((report or {}).get(key), now, unseen_until=unseen)
            found[each.namespace, each.name] = next_sleep(self._object(each), view, last, now)
        return found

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


def _view(running: RunningService) -> ServiceView:
    return with_trouble(view_of(running.object), _numbers(running))


def _numbers(running: RunningService) -> GatewayNumbers | None:
    if running.demand is None or running.held is None or running.pending is None:
        return None
    return GatewayNumbers(
        running.demand,
        running.held,
        running.pending,
        1,
        fullest=running.pending,
        unreadable_keys=running.unreadable_keys,
        malformed_keys=running.malformed_keys,
    )
