"""What keeps a service's balancer up to date: where its backends are, which of them are ready, which
models they list, and how much room they have."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Callable, Coroutine, Iterable, Sequence
from contextlib import AbstractContextManager, nullcontext
from typing import Any
from urllib.parse import urlsplit

from noctaya_api.messages.probe import ProbeReport
from noctaya_service.process.supervisor import Supervisor

from noctaya_gateway.backends.balancer import Address, Balancer
from noctaya_gateway.backends.discovery import Discovery
from noctaya_gateway.backends.endpoint_files import EndpointFiles
from noctaya_gateway.backends.json_client import Response, Unreadable, has_object, post, read_body, read_json
from noctaya_gateway.backends.probe import Failing, HttpProbe, Outcome
from noctaya_gateway.backends.readiness import Prober
from noctaya_gateway.backends.search_domains import machine_search_domains
from noctaya_gateway.catalogue.model_list import ModelList
from noctaya_gateway.engines.catalogue_reader import CatalogueReader
from noctaya_gateway.engines.room_reader import RoomReader, source_of
from noctaya_gateway.errors import AuthenticationUnavailable
from noctaya_gateway.line.room import Room
from noctaya_gateway.prompt_cache.cache import PromptCache
from noctaya_gateway.proof.forms import Form
from noctaya_gateway.proof.prover import Prover, read_notice
from noctaya_gateway.proof.rules import Condition
from noctaya_gateway.proof.sender import send_form
from noctaya_gateway.services.adapter_verdicts import AdapterVerdicts
from noctaya_gateway.services.examiner import Examiner
from noctaya_gateway.services.settings import ServiceSettings
from noctaya_gateway.services.standby import Standby


class ReplicaWatch:
    """Discovery and probes of one service.

    Args:
        settings: those of the service.
        balancer: what they are for.
        models: get what the engine lists.
        room: gets the limit of each replica.
        engine_lines: gives the header lines with the engine's key.
        is_urgent: whether a request waits for a backend.
        on_reconnect: called when a probe's connection was given up.
        supervisor: of the tasks.
        tls: for an https backend.
        files: looks at the endpoints files of several services; None for one alone.
        standby: takes the place of the probes; None for a service without standby.
        prompt_cache: gives the service's saved conversations, which a probe must not disturb.
        log_name: `namespace/name`; empty where there is one service.
    """

    def __init__(
        self,
        settings: ServiceSettings,
        *,
        balancer: Balancer,
        models: ModelList,
        room: Room,
        engine_lines: Callable[[], Iterable[bytes]],
        is_urgent: Callable[[], bool],
        on_reconnect: Callable[[], None],
        supervisor: Supervisor,
        tls: ssl.SSLContext | None,
        files: EndpointFiles | None = None,
        standby: Standby | None = None,
        prompt_cache: Callable[[], PromptCache | None] = lambda: None,
        log_name: str = "",
    ) -> None:
        self._log_name = log_name
        self._prover: Prover | None = None
        """It is made for the first notice of a probe, or the first suspicion."""
        self._prompt_cache = prompt_cache
        self._standby = standby
        self._settings = settings
        self._balancer = balancer
        self._is_urgent = is_urgent
        self._on_reconnect = on_reconnect
        self._supervisor = supervisor
        self._tls = tls
        self._files = files
        self._closing: set[asyncio.Task[None]] = set()
        self._engine_lines = engine_lines
        self._models = models
        self.adapters = AdapterVerdicts(
            names=lambda: models.names, replicas=lambda: balancer.trusted, send=self._ask_model
        )
        self._reader: CatalogueReader | None = None
        self._room = room
        self._room_reader: RoomReader | None = None
        """Both readers are made for the first ready replica: most of a thousand services never have one."""
        self._prober = self._new_prober()
        self._discovery = self._new_discovery()

    def start(self) -> None:
        """Begin, with the first addresses at once."""
        self._balancer.on_suspicion = self._take_up_suspicion
        self._balancer.suspicions.has_control_plane = self._settings.running_replicas_file is not None
        self._discovery.start()

    def change(
        self, settings: ServiceSettings, *, tls: ssl.SSLContext | None, standby: Standby | None = None
    ) -> None:
        """Go on with other settings; what is known of the addresses stays."""
        self._tls = tls
        before, self._settings = self._settings, settings
        self.read_models()
        former, self._standby = self._standby, standby
        if former is not None and former is standby:
            self._http = self._new_probe()
            if _differ(before, settings, ("standby_port",)):
                former.start_over()
        elif former is not standby or _differ(before, settings, _PROBED):
            if former is not None:
                former.retire()
            self._end(self._prober.close())
            self._prober = self._new_prober()
        if former is not standby or _differ(before, settings, (*_PROBED, *_FOUND)):
            self._end(self._discovery.close())
            same = settings.backend_endpoints == before.backend_endpoints
            self._discovery = self._new_discovery(self._discovery.found if same else ())
            self._discovery.start()

    def wake(self) -> None:
        """A request waits for a backend from now on."""
        self._prober.wake()
        self._discovery.wake()

    def look_at_replicas(self) -> None:
        """What the operator tells of replicas may have changed."""
        self._discovery.look_at_replicas()

    def probe_report(self) -> ProbeReport | None:
        """Act on the notice of a probe, and report on it."""
        self._look_at_notice()
        return None if self._prover is None else self._prover.report()

    def refresh(self) -> None:
        """Read every file that names replicas now."""
        self._discovery.look()
        self._discovery.look_at_replicas()

    def read_models(self, address: Address | None = None) -> None:
        """Read the engine's list again soon, from `address` if that replica's may have changed."""
        if self._reader is not None:
            self._reader.refresh(address)

    async def holds(self, address: Address, path: str, lines: Iterable[bytes]) -> bool:
        """Whether the replica at `address` has stored the object at `path`. Raises Unreadable."""
        with self._permitted(address):
            return await has_object(self._http, address, path, lines)

    async def ask(self, address: Address, path: str, body: object) -> bytes:
        """Get `path` of a replica, or post a `body` to it, without a deadline. Raises Unreadable."""
        return await read_body(self._http, address, path, lines=self._key_lines(), body=body, is_slow=True)

    def unresponsive(self) -> list[Failing]:
        """The known replicas that should be ready and are not."""
        known = self._balancer.addresses
        return [self._since_loaded(failing) for failing in self._failing() if failing.address in known]

    def _since_loaded(self, failing: Failing) -> Failing:
        """Leave out the time in which a new replica failed its probes because it was loading."""
        if failing.answered_before:
            return failing
        return failing._replace(seconds=min(failing.seconds, self._discovery.seconds_in_dns(failing.address)))

    @property
    def trouble(self) -> str:
        """What is wrong with a replica that should be ready, for an error; empty if nothing is known."""
        if self._balancer.suspicions.closed:
            return "its model server has stopped answering"
        outcomes = {failing.outcome for failing in self._failing()} - {Outcome.NOT_READY}
        if outcomes == {Outcome.REFUSED}:
            return "its model server can't be reached"
        return "its model server does not answer" if outcomes else ""

    def _failing(self) -> list[Failing]:
        """The replicas that fail their probes although they were ready before, or are for the kubelet.

        An address that is configured, not found, refuses connections whenever its model is at zero.
        """
        found, by_kubelet = self._discovery.found, self._settings.endpoints.dns is not None
        return [
            failing
            for failing in self._prober.failing()
            if (failing.address in found and (by_kubelet or failing.answered_before))
            or (failing.answered_before and failing.outcome is Outcome.SILENT)
        ]

    def is_gone(self, address: Address) -> bool:
        """Whether the replica at `address` was removed or replaced. An unready one is unlisted too."""
        if address in self._balancer.addresses:
            return False
        runs = self._discovery.still_runs(address)
        return self._balancer.ready if runs is None else not runs

    async def hangs(self, address: Address, seconds: float) -> bool:
        """Whether the replica at `address` shows no reaction to a probe in `seconds`."""
        return await self._http.hangs(address, seconds)

    async def close(self) -> None:
        """Stop every task."""
        self._balancer.on_suspicion = lambda: None
        await asyncio.gather(self._discovery.close(), self._prober.close(), *self._closing)
        if self._prover is not None:
            await self._prover.close()
        if self._reader is not None:
            await self._reader.close()
        if self._room_reader is not None:
            await self._room_reader.close()
        await self.adapters.close()

    def _end(self, closing: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(closing)
        self._closing.add(task)
        task.add_done_callback(self._closing.discard)

    async def _probe(self, address: Address) -> Outcome:
        outcome = await self._http(address)
        if outcome is Outcome.READY and not self._balancer.is_ready(address):
            await self._before_ready(address)
        elif outcome is Outcome.READY:
            self._balancer.suspicions.note_ready(address, asyncio.get_running_loop().time())
            if self._balancer.suspicions.cases:
                self._take_up_suspicion()
            self._look_at_notice()
        return outcome

    async def _before_ready(self, address: Address) -> None:
        self._reader = self._reader or CatalogueReader(
            self._models, balancer=self._balancer, read=self._read, supervisor=self._supervisor
        )
        self._room_reader = self._room_reader or RoomReader(
            self._room,
            balancer=self._balancer,
            source=lambda: source_of(self._models, self._settings.engine_room),
            read=self._read_body,
            supervisor=self._supervisor,
        )
        await self._reader.before_ready(address)
        await self._room_reader.before_ready(address)  # the list has shown which engine this is
        self._look_at_notice()

    def _look_at_notice(self) -> None:
        if self._prover is None and self._read_notice():
            self._prover = self._new_prover()
        if self._prover is not None:
            self._prover.look()

    def _take_up_suspicion(self) -> None:
        self._prover = self._prover or self._new_prover()
        self._prover.look_soon()

    def _take_up_unwell(self, address: Address) -> None:
        """Suspect a replica that gets no requests any more, so that no client can."""
        if self._says_unready(address):
            self._balancer.suspicions.note_unwell(address, asyncio.get_running_loop().time())
            self._take_up_suspicion()

    def _says_unready(self, address: Address) -> bool:
        """Tell whether a replica that is meant to serve answers its health checks with an error."""
        if self._standby is not None or self._discovery.still_runs(address) is False:
            return False
        return any(
            (each.address, each.outcome) == (address, Outcome.NOT_READY) for each in self._prober.failing()
        )

    def _new_prover(self) -> Prover:
        loop = asyncio.get_running_loop()
        examiner = Examiner(
            balancer=self._balancer,
            models=self._models,
            settings=lambda: self._settings,
            is_busy=self._room.is_busy,
            running_at=self._room.running_at,
            says_unready=self._says_unready,
            prompt_cache=self._prompt_cache,
            send=self._send_form,
            read=self._read_body,
            read_slowly=self._read_slowly,
            clock=loop.time,
            supervisor=self._supervisor,
        )
        return Prover(
            self._balancer,
            examiner=examiner,
            timers=loop,
            read=self._read_notice,
            send=self._send_form,
            condition=self._condition,
            served=lambda: self._models.names.served,
            supervisor=self._supervisor,
            service=self._log_name,
        )

    def _read_notice(self) -> bytes | None:
        return read_notice(self._settings.running_replicas_file)

    def _condition(self, address: Address, is_called_ready: bool) -> Condition:
        """Say what a replica is doing. One with a new port or health path is ready only by the notice."""
        if self._room.is_busy(address):
            return Condition.BUSY
        if self._balancer.is_drained(address):
            return Condition.RESTING
        if self._standby is not None:
            return self._standby.condition(address)
        return Condition.IDLE if is_called_ready or self._balancer.is_ready(address) else Condition.DOWN

    async def _send_form(self, address: Address, form: Form, model: str) -> int | None:
        try:
            lines = tuple(self._key_lines())
        except Unreadable:  # the engine will refuse, which is no failure of its revision
            lines = ()
        try:
            with self._permitted(address):
                return await send_form(self._http, address, form, model=model, lines=lines)
        except Unreadable:
            return None

    def _permitted(self, address: Address) -> AbstractContextManager[None]:
        return nullcontext() if self._standby is None else self._standby.reading(address)

    async def _read(self, address: Address, path: str, body: object) -> dict[str, Any]:
        with self._permitted(address):
            return await read_json(self._http, address, path, lines=self._key_lines(), body=body)

    async def _read_body(self, address: Address, path: str) -> bytes:
        with self._permitted(address):
            return await read_body(self._http, address, path, lines=self._key_lines())

    async def _read_slowly(self, address: Address, path: str) -> bytes:
        with self._permitted(address):
            return await self.ask(address, path, None)

    async def _ask_model(self, address: Address, lines: Sequence[bytes], form: Form, model: str) -> Response:
        media, body = form.content(model)
        with self._permitted(address):
            return await post(self._http, address, form.path, lines=lines, media=media, body=body)

    def _key_lines(self) -> Iterable[bytes]:
        try:
            return self._engine_lines()
        except AuthenticationUnavailable as error:
            raise Unreadable("the key of the engine can't be read") from error

    def _new_probe(self) -> HttpProbe:
        settings = self._settings
        return HttpProbe(
            path=settings.health_path,
            host=urlsplit(settings.backend_url).netloc,
            timeout=settings.probe_timeout,
            tls=self._tls,
            server_hostname=settings.backend_address.host,
        )

    def _new_prober(self) -> Prober | Standby:
        settings = self._settings
        self._http = self._new_probe()
        if self._standby is not None:
            self._standby.start(self._supervisor, read_models=self._before_ready, probe=self._http)
            return self._standby
        return Prober(
            balancer=self._balancer,
            probe=self._probe,
            interval=settings.probe_interval,
            fast_interval=settings.probe_fast_interval,
            rise=settings.probe_rise,
            fall=settings.probe_fall,
            is_urgent=self._is_urgent,
            on_reconnect=self._on_reconnect,
            on_unwell=self._take_up_unwell,
            supervisor=self._supervisor,
        )

    def _new_discovery(self, found: Sequence[Address] = ()) -> Discovery:
        settings = self._settings
        return Discovery(
            settings.endpoints,
            service=settings.backend_address,
            balancer=self._balancer,
            on_change=self._prober.follow,
            is_urgent=self._is_urgent,
            search=machine_search_domains(),
            supervisor=self._supervisor,
            leaving_file=settings.leaving_replicas_file,
            running_file=settings.running_replicas_file,
            found=found,
            files=self._files,
            supervised=self._standby is not None,
        )


_PROBED = (
    *("backend_url", "health_path", "probe_interval", "probe_fast_interval"),
    *("probe_timeout", "probe_rise", "probe_fall"),
)
_FOUND = ("backend_endpoints", "leaving_replicas_file", "running_replicas_file")


def _differ(before: ServiceSettings, now: ServiceSettings, names: Iterable[str]) -> bool:
    return any(getattr(before, name) != getattr(now, name) for name in names)
