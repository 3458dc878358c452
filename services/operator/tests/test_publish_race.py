"""The watch and the answer to a write arrive in any order; the later state counts, not the later message."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import Any

import pytest
from fake_apiserver import FakeApiServer
from noctaya_operator import kinds
from noctaya_operator.apply.publish import StatusWriter
from noctaya_operator.kinds import LLM_SERVICES
from noctaya_operator.kube.answers import MAX_AGE, Answers
from noctaya_operator.kube.objects import Key, Object, key_of
from noctaya_operator.kube.reflector import Reflector
from noctaya_operator.kube.resources import SERVICES, Resource
from noctaya_operator.metrics import OperatorMetrics
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.observe.live_objects import LiveObjects
from prometheus_client import CollectorRegistry
from samples import raw_service

pytestmark = pytest.mark.looptime

KEY = Key("team", "chat")


class OvertakenAnswers:
    """A client whose answers to status writes arrive after the watch has shown a later change of a user's."""

    def __init__(self, server: FakeApiServer, reflector: Reflector) -> None:
        self._client = server.direct_client()
        self._shown = asyncio.Event()
        reflector.subscribe(self._seen)

    async def update_status(self, obj: Object) -> Object:
        answer: Object = await self._client.update_status(obj)
        change = {"spec": {"scaling": {"target": 7}}}
        await self._client.patch_merge(LLM_SERVICES, KEY.namespace, KEY.name, change)
        async with asyncio.timeout(10):
            await self._shown.wait()
        return answer

    def _seen(self, old: Object | None, new: Object | None) -> None:
        if generation(new) == 2:
            self._shown.set()


def generation(obj: Object | None) -> Any:
    return (obj or {}).get("metadata", {}).get("generation")


class LateAnswers:
    """A client whose answers to writes arrive after the watch has shown the object and its deletion."""

    def __init__(self, server: FakeApiServer, reflector: Reflector, resource: Resource) -> None:
        self._client = server.direct_client()
        self._resource = resource
        self._gone = asyncio.Event()
        reflector.subscribe(lambda old, new: self._gone.set() if new is None else None)

    async def create(self, obj: Object, **options: Any) -> Object:
        return await self._late(await self._client.create(obj, **options))

    async def update_status(self, obj: Object) -> Object:
        return await self._late(await self._client.update_status(obj))

    async def _late(self, answer: Object) -> Object:
        await asyncio.sleep(1)
        await self._client.delete(self._resource, KEY.namespace, KEY.name)
        async with asyncio.timeout(10):
            await self._gone.wait()
        return answer


async def test_a_service_that_is_gone_before_our_answer_came_is_gone() -> None:
    server = FakeApiServer(kinds.ALL)
    server.put(raw_service())
    reflector = Reflector(server.direct_client(), LLM_SERVICES)
    client: Any = LateAnswers(server, reflector, LLM_SERVICES)
    writer = StatusWriter(client, reflector, metrics=OperatorMetrics(CollectorRegistry()))
    async with followed(reflector):
        stored = reflector.cache.get(KEY)
        assert stored is not None
        await writer.publish(stored, {"phase": "Ready"})
        assert writer.newest(KEY) is None


async def test_an_object_that_is_gone_before_our_answer_came_is_made_anew() -> None:
    server = FakeApiServer(kinds.ALL)
    reflector = Reflector(server.direct_client(), SERVICES)
    client: Any = LateAnswers(server, reflector, SERVICES)
    live = LiveObjects(client, {SERVICES: reflector})
    ref = ObjectRef(resource=SERVICES, key=KEY)
    metadata = {"name": KEY.name, "namespace": KEY.namespace}
    async with followed(reflector):
        made = {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {}}
        live.wrote(ref, await client.create(made, field_manager="test"))
        assert live.cached(ref) is None


def test_an_answer_that_the_watch_never_shows_is_believed_for_a_while() -> None:
    now = 0.0
    answers = Answers(Reflector(FakeApiServer().direct_client(), SERVICES), clock=lambda: now)
    answer = {"metadata": {"name": "chat", "uid": "1", "resourceVersion": "7"}}
    answers.keep(answer)
    assert answers.newest(key_of(answer)) is answer
    now = MAX_AGE + 1
    assert answers.newest(key_of(answer)) is None


@contextlib.asynccontextmanager
async def followed(reflector: Reflector) -> AsyncIterator[None]:
    following = asyncio.create_task(reflector.run())
    try:
        await reflector.synced.wait()
        yield
    finally:
        following.cancel()
        await asyncio.wait([following])


async def test_a_change_the_watch_showed_before_our_answer_came_is_not_missed() -> None:
    server = FakeApiServer(kinds.ALL)
    server.put(raw_service())
    reflector = Reflector(server.direct_client(), LLM_SERVICES)
    client: Any = OvertakenAnswers(server, reflector)
    writer = StatusWriter(client, reflector, metrics=OperatorMetrics(CollectorRegistry()))
    async with followed(reflector):
        stored = reflector.cache.get(KEY)
        assert stored is not None
        _, written = await writer.publish(stored, {"phase": "Ready"})
        assert written
        assert generation(writer.newest(KEY)) == 2
