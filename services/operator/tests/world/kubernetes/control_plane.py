"""Runs all controllers after each change, and adds to the fake API server what they need of it."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import aclosing

from fake_apiserver.protocol import Asked, Target
from fake_apiserver.store import Change
from noctaya_operator.kube.objects import Key, Object
from noctaya_operator.kube.resources import PODS, Resource

from world.kubernetes.admission import count_quotas, quota_refusal
from world.kubernetes.containers import Program
from world.kubernetes.deployments import Deployments
from world.kubernetes.garbage import collect_garbage
from world.kubernetes.jobs import Jobs
from world.kubernetes.kubelet import Kubelets
from world.kubernetes.network import Network
from world.kubernetes.nodes import Nodes
from world.kubernetes.scheduler import schedule
from world.kubernetes.state import State
from world.kubernetes.storage import install_classes, sync_claims
from world.machine import monotonic

LATENCY = 0.05
"""Seconds from a change to the controllers' reaction."""
_UNREAD = {"Event", "EndpointSlice", "Lease"}
_STATUS_IS_UNREAD = {"LLMService", "LLMGateway", "InferenceRuntime", "ScaledObject"}


class ControlPlane:
    def __init__(
        self, state: State, program: Program, *, storage: str, rentable: int, zones: Sequence[str]
    ) -> None:
        self.nodes = Nodes(state, rentable=rentable, zones=zones)
        self.network = Network(state)
        self.followers: list[Callable[[], None]] = []
        """Called after each round of the controllers."""
        self.late_watches: dict[str, float] = {}
        """By kind: until when watches deliver nothing."""
        self._state = state
        self._storage = storage
        self._deployments = Deployments(state)
        self._jobs = Jobs(state)
        self._kubelets = Kubelets(state, program)
        self._may_have_garbage = False
        api = state.server.api
        self._delete_at_once, api.writer.delete = api.writer.delete, self._delete
        self._watch_promptly, api.reader.watch = api.reader.watch, self._watch
        state.store.listeners.append(self._changed)
        state.server.admission.append(self._admit)
        install_classes(state, storage)

    async def run(self) -> None:
        state = self._state
        while True:
            await state.stale.wait()
            await asyncio.sleep(LATENCY)
            state.stale.clear()
            if self._may_have_garbage:
                self._may_have_garbage = False
                collect_garbage(state)
            self.nodes.sync()
            sync_claims(state, self._storage)
            self.nodes.autoscale(schedule(state))
            self._kubelets.sync()
            self._deployments.sync()
            self._jobs.sync()
            count_quotas(state)
            self.network.sync()
            for follow in self.followers:
                follow()
            state.announce()

    def _changed(self, change: Change) -> None:
        state = self._state
        old, new = change.old, change.new
        if change.resource.kind in _UNREAD:
            return
        if change.resource == PODS and (pod := state.pods.get(change.key)):
            pod.stored = new or old
            if new is None:
                pod.ended_at = pod.ended_at or monotonic()
                del state.pods[change.key]
        if None in (old, new) or "deletionTimestamp" in new["metadata"]:
            self._may_have_garbage = True
        elif change.resource.kind in _STATUS_IS_UNREAD and _is_routine(old, new):
            return
        state.stale.set()

    def _admit(self, verb: str, resource: Resource, obj: Object) -> str | None:
        return quota_refusal(self._state, obj) if (verb, resource) == ("create", PODS) else None

    def _delete(self, target: Target, options: Object) -> Object:
        pod = self._state.pods.get(Key(target.namespace, target.name)) if target.resource == PODS else None
        if pod is None or options.get("gracePeriodSeconds") == 0:
            return self._delete_at_once(target, options)
        self._state.delete_pod(pod, options.get("gracePeriodSeconds"))
        return pod.stored

    async def _watch(self, target: Target, asked: Asked) -> AsyncIterator[bytes | None]:
        async with aclosing(self._watch_promptly(target, asked)) as lines:
            async for line in lines:
                if (delay := self.late_watches.get(target.resource.kind, 0) - monotonic()) > 0:
                    await asyncio.sleep(delay)
                    self._state.stale.set()
                yield line


def _is_routine(old: Object, new: Object) -> bool:
    """Tell whether a write only reports figures. A new reason in a condition is an event."""
    before, after = (each.get("status", {}) for each in (old, new))
    return before != after and _reasons(before) == _reasons(after)


def _reasons(status: Object) -> list[str]:
    return [each.get("reason") for each in status.get("conditions", ())]
