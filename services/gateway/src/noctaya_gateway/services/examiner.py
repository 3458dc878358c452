"""Sends the probes that `backends/suspicions.py` asks for, and reads whether those engines make progress.

The prover's timer and notice drive it.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import dataclass, field
from functools import partial
from http import HTTPStatus
from typing import Final

import msgspec
from noctaya_api.v1alpha1.task import Task
from noctaya_service.process.supervisor import Supervisor

from noctaya_gateway.backends.balancer import Address, Balancer
from noctaya_gateway.backends.json_client import Unreadable
from noctaya_gateway.backends.suspicions import BACKEND_FAILED, NOT_YET, Activity, Attempt, is_error
from noctaya_gateway.catalogue.model_list import ModelList
from noctaya_gateway.engines.progress import signs_of
from noctaya_gateway.engines.room_reader import Read, source_of
from noctaya_gateway.prompt_cache.cache import LONG_PROMPT, PromptCache
from noctaya_gateway.prompt_cache.engine import EngineCache
from noctaya_gateway.prompt_cache.slots import EngineSlot
from noctaya_gateway.proof.forms import Form, forms_of
from noctaya_gateway.services.inference import task_of_path
from noctaya_gateway.services.settings import ServiceSettings

log = logging.getLogger(__name__)

_NO_VERDICT: Final = HTTPStatus.NOT_FOUND
_NO_ROUTE: Final = (HTTPStatus.NOT_FOUND, HTTPStatus.METHOD_NOT_ALLOWED, HTTPStatus.NOT_IMPLEMENTED)


class _LoadedModel(msgspec.Struct):
    name: str


class _Loaded(msgspec.Struct):
    """Ollama's `/api/ps`."""

    models: list[_LoadedModel]


@dataclass(eq=False, kw_only=True)
class Examiner:
    """Probes the suspected replicas of one service."""

    balancer: Balancer
    models: ModelList
    settings: Callable[[], ServiceSettings]
    is_busy: Callable[[Address], bool]
    """Whether a replica runs a request of any gateway."""
    running_at: Callable[[Address], int]
    """How many of this gateway's requests a replica is known to work on."""
    says_unready: Callable[[Address], bool]
    """Whether a replica answers its health checks with an error."""
    prompt_cache: Callable[[], PromptCache | None]
    send: Callable[[Address, Form, str], Awaitable[int | None]]
    read: Read
    read_slowly: Read
    """Reads without a deadline."""
    clock: Callable[[], float]
    supervisor: Supervisor
    _tasks: dict[Attempt[Address], asyncio.Task[None]] = field(default_factory=dict)
    _watches: dict[Address, asyncio.Task[None]] = field(default_factory=dict)

    def follow(self, closed: Mapping[str, str]) -> None:
        """Go on with the field `closed` of a new notice."""
        addresses = {}
        for name, case_id in closed.items():
            host, _, port = name.rpartition(":")
            try:
                addresses[Address(host.strip("[]"), int(port))] = case_id
            except ValueError:
                log.warning("a closed replica without a port is ignored", extra={"address": name})
        self.balancer.suspicions.follow(addresses, self.clock())

    def review(self, on_result: Callable[[], None]) -> None:
        """Send the probes that are due, and hang up on those that no longer matter."""
        suspicions = self.balancer.suspicions
        stall_timeout = self.settings().stall_timeout
        for attempt in suspicions.due(self._activity, self.clock(), stall_timeout=stall_timeout):
            self._tasks[attempt] = self.supervisor.start("proof", partial(self._run, attempt, on_result))
        for attempt in list(self._tasks):
            if not suspicions.awaits(attempt):
                self._tasks.pop(attempt).cancel()
        self._watch(self._in_question() if stall_timeout else set())

    async def close(self) -> None:
        """End all probes."""
        tasks = [*self._tasks.values(), *self._watches.values()]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def _in_question(self) -> set[Address]:
        return {each for each in self.balancer.suspicions.cases if self._activity(each) is not Activity.AWAY}

    def _watch(self, addresses: set[Address]) -> None:
        """Follow the progress of these replicas, and of no others."""
        for address in self._watches.keys() - addresses:
            self._watches.pop(address).cancel()
        for address in addresses - self._watches.keys():
            self._watches[address] = self.supervisor.start("proof", partial(self._record_signs, address))

    async def _record_signs(self, address: Address) -> None:
        engine = source_of(self.models, 0).engine
        async with aclosing(signs_of(engine, partial(self.read_slowly, address))) as signs:
            async for sign in signs:
                self.balancer.suspicions.record_sign(address, sign, self.clock())

    def _activity(self, address: Address) -> Activity:
        is_up = self.balancer.is_ready(address) or self.says_unready(address)
        if not is_up or self.balancer.is_drained(address):
            return Activity.AWAY
        if (cache := self._cache_of(address)) is not None and cache.lock.locked():
            return Activity.SAVING
        is_connected = self.balancer.in_flight(address) > self.running_at(address)
        if self.is_busy(address):
            return Activity.MIXED if is_connected else Activity.BUSY
        return Activity.CONNECTED if is_connected else Activity.IDLE

    def _cache_of(self, address: Address) -> EngineCache | None:
        cache = self.prompt_cache()
        return None if cache is None else cache.engine_at(address)

    async def _run(self, attempt: Attempt[Address], on_result: Callable[[], None]) -> None:
        status = await self._probe(attempt.replica)
        log.info("a suspected replica was probed", extra={"address": str(attempt.replica), "status": status})
        self.balancer.suspicions.record(attempt, status, self.clock())
        self._tasks.pop(attempt, None)
        on_result()

    async def _probe(self, address: Address) -> int | None:
        """Return the status that sums up a replica's responses; None if no connection could be made."""
        if self.models.has_several:
            model = await self._loaded_model(address)
            return await self._try_forms(address, model, list(Task)) if model else _NO_VERDICT
        answered = task_of_path(self.balancer.answered_target)
        tasks = self.settings().tasks or ([answered] if answered else list(Task))
        return await self._try_forms(address, self.models.names.main, tasks)

    async def _try_forms(self, address: Address, model: str, tasks: Sequence[Task]) -> int | None:
        """Send one form after another, since one route may fail on a healthy engine."""
        errors: dict[Task, int] = {}
        refused: set[Task] = set()
        for task in tasks:
            for form in forms_of(task):
                placed = await self._in_spare_slot(address, form) if task is Task.GENERATE else form
                status = await self.send(address, placed, model)
                if status is None or status in NOT_YET:
                    return status
                if HTTPStatus.OK <= status < HTTPStatus.MULTIPLE_CHOICES:
                    if task in errors:
                        self.balancer.suspicions.record_failed_form(address)
                    return status
                if is_error(status) or (status == BACKEND_FAILED and self.says_unready(address)):
                    errors.setdefault(task, status)
                elif status not in _NO_ROUTE:
                    refused.add(task)
        # A task that was only refused may be the model's own. Some engines fail at the routes of all others.
        if not errors or refused.difference(errors):
            return _NO_VERDICT
        return next(iter(errors.values()))

    async def _loaded_model(self, address: Address) -> str:
        """Name a model that Ollama has in memory. Another might not fit, or push out one that is in use."""
        try:
            loaded = msgspec.json.decode(await self.read(address, "/api/ps"), type=_Loaded).models
        except (Unreadable, msgspec.MsgspecError):
            return ""
        return loaded[0].name if loaded else ""

    async def _in_spare_slot(self, address: Address, form: Form) -> Form:
        """Name a slot without a long conversation. llama-server would take one that begins like the probe."""
        if form.members is None or source_of(self.models, 0).engine != "llamacpp":
            return form
        with suppress(Unreadable, msgspec.MsgspecError):
            slots = msgspec.json.decode(await self.read(address, "/slots"), type=list[EngineSlot])
            tokens_in = partial(_tokens_in, cache=self._cache_of(address))
            spare = min((slot for slot in slots if not slot.is_processing), key=tokens_in, default=None)
            if spare is not None and tokens_in(spare) < LONG_PROMPT:
                return form._replace(members={**form.members, "id_slot": spare.id})
        return form


def _tokens_in(slot: EngineSlot, cache: EngineCache | None) -> int:
    """Count a slot's tokens. If neither the build nor the cache knows them, a used slot counts as long."""
    if slot.n_prompt_tokens is not None:
        return slot.n_prompt_tokens
    if cache is not None:
        conversation = cache.slots.in_slot(slot)
        return 0 if conversation is None else conversation.tokens
    return 0 if slot.id_task < 0 else LONG_PROMPT
