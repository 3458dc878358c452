"""Facts from Events, nodes and logs. There are too many of those to watch, so they are read when they matter.

A failed read costs an explanation and never fails a pass.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Final

from noctaya_api import names
from noctaya_api.v1alpha1.llmservice_status import EngineFailure
from noctaya_core.engine.errors import LOG_IS_GONE, MAX_LOG, known_cause, log_excerpt
from noctaya_core.standby.plan import pod_security_problem

from noctaya_operator.cluster.crashes import Crash, engine_failure, last_crash
from noctaya_operator.facts.objects import ServiceObjects
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.errors import ApiError, BadRequest, Forbidden, NotFound
from noctaya_operator.kube.objects import Key, Object, deleting, key_of, labels_of, uid_of
from noctaya_operator.kube.pods import active, container_runs, is_ready
from noctaya_operator.kube.resources import EVENTS, NAMESPACES, NODES
from noctaya_operator.observe.devices import ClaimedDevices
from noctaya_operator.observe.pruning import keep_node
from noctaya_operator.observe.read_cache import RETRY_AFTER, ReadCache, Rechecks
from noctaya_operator.plan.download import JobState, job_state

log = logging.getLogger(__name__)

REMEMBERED: Final = 1024
"""Pods whose pull time is kept, and crashes whose log has been read."""
LOG_LINES: Final = 1000
LOG_TIMEOUT: Final = 3.0
"""Seconds that a pass waits for a log."""
FIRST_LOG_TIMEOUT: Final = 10.0
"""Seconds that a pass waits for the log of a Pod's first crash, which a rollback would delete."""
KUBELET_DELAY: Final = 1.0
"""Seconds for which the kubelet may still look for a log in a container that it has removed."""
JOB_START_GRACE: Final = 10.0
"""Seconds that a new Job gets to create its Pod."""
SHORTEST, LONGEST = 30.0, 600.0
"""Seconds between two looks at a Job without a Pod; the time grows with the Job's age."""
NAMESPACE_MAX_AGE: Final = 10.0
"""Seconds for which the labels of a namespace that admits standby are not read again."""
NODE_MAX_AGE: Final = 600.0
"""Seconds for which the way that a node shares its accelerators is not read again."""
_TIMES: Final = ("deprecatedLastTimestamp", "eventTime", "deprecatedFirstTimestamp")


class Lookups:
    """Reads Events, nodes and logs."""

    def __init__(self, client: KubeClient) -> None:
        self._client = client
        self.devices = ClaimedDevices(client)
        self._pulled: dict[str, str] = {}
        self._failures: dict[Crash, EngineFailure] = {}
        self._excerpts: dict[tuple[Key, str], str] = {}
        self._namespaces = ReadCache()
        self._reading_namespace = asyncio.Lock()
        self._nodes = ReadCache()
        self._reading_nodes = asyncio.Lock()

    async def nodes(self, wanted: Collection[str]) -> tuple[Mapping[str, Object], bool]:
        """The nodes with devices that can be read, by name, and whether a read failed that may succeed."""

        async def read(name: str) -> tuple[Object, int]:
            return keep_node(await self._client.get(NODES, "", name)) or {}, 1

        async with self._reading_nodes:
            is_retry = any(self._nodes[f"Node {name}"].failed for name in wanted)
            entries = await self._nodes.each("Node", wanted, read, RETRY_AFTER if is_retry else NODE_MAX_AGE)
            self._nodes.forget_unwanted(every=NODE_MAX_AGE)
        found = {name: entry.value for name, entry in entries.items() if entry.value}
        return found, any(entry.failed for entry in entries.values())

    async def namespace_labels(self, namespace: str) -> Mapping[str, str]:
        """The labels of a namespace, which name its Pod Security level; empty when they can't be read."""

        async def read() -> tuple[Mapping[str, str], int]:
            return labels_of(await self._client.get(NAMESPACES, "", namespace)), 1

        name = f"Namespace {namespace}"
        # A pass that found another's read under way would go on without its answer.
        async with self._reading_namespace:
            refused = pod_security_problem(namespace, self._namespaces[name].value or {})
            entry = await self._namespaces.one(name, read, 0 if refused else NAMESPACE_MAX_AGE)
            self._namespaces.forget_unwanted()
        return entry.value or {}

    async def is_namespace_deleted(self, namespace: str) -> bool:
        """Tell whether a namespace is being deleted; False if the operator may not read it."""
        try:
            return deleting(await self._client.get(NAMESPACES, "", namespace))
        except (Forbidden, NotFound):
            return False

    async def engine_failure(self, pods: Sequence[Object]) -> EngineFailure | None:
        """What the engine that crashed last in these Pods has said. The log of a crash is read once."""
        if (crash := last_crash(pods)) is None:
            return None
        if crash not in self._failures:
            self._failures[crash] = await self._read_failure(crash)
            if len(self._failures) > REMEMBERED:
                del self._failures[next(iter(self._failures))]
        return self._failures[crash]

    async def engine_logs(self, accused: Mapping[Key, str], replaced: Key | None) -> dict[str, str]:
        """Read the logs of running engines, once for each case, and return excerpts by the Pod's name.

        That of the `replaced` Pod is included if it was read earlier, since the status may still lack it.
        """
        for pod, case_id in accused.items():
            if (pod, case_id) not in self._excerpts:
                self._excerpts[pod, case_id] = await self._read_excerpt(pod)
                if len(self._excerpts) > REMEMBERED:
                    del self._excerpts[next(iter(self._excerpts))]
        wanted = {*accused, replaced}
        return {pod.name: text for (pod, _), text in self._excerpts.items() if pod in wanted}

    async def _read_excerpt(self, pod: Key) -> str:
        try:
            async with asyncio.timeout(LOG_TIMEOUT):
                return log_excerpt(await self._log(pod, previous=False))
        except (ApiError, TimeoutError) as error:
            log.info("the log of Pod %s can't be read: %r", pod, error)
            return ""

    async def _read_failure(self, crash: Crash) -> EngineFailure:
        before_restart = self._failures.get(replace(crash, previous=False))
        if crash.is_first and before_restart and before_restart.log:
            return before_restart
        is_first_read = crash.is_first and before_restart is None
        try:
            async with asyncio.timeout(FIRST_LOG_TIMEOUT if is_first_read else LOG_TIMEOUT):
                text = await self._log_of_crash(crash)
                if crash.is_first and text.startswith(LOG_IS_GONE):
                    # The kubelet removes a container when the next one has crashed too.
                    await asyncio.sleep(KUBELET_DELAY)
                    text = await self._log(crash.pod, previous=False)
        except Forbidden:
            return engine_failure(crash, "", unreadable="the operator may not read its log (rbac.engineLogs)")
        except (ApiError, TimeoutError) as error:
            log.info("the log of Pod %s can't be read: %r", crash.pod, error)
            return engine_failure(crash, "", unreadable="its log could not be read")
        if text.startswith(LOG_IS_GONE):
            return engine_failure(crash, "", unreadable="its log is gone")
        return engine_failure(crash, text)

    async def _log_of_crash(self, crash: Crash) -> str:
        """Read the log of the container that has ended, even if the status doesn't show its restart yet."""
        text = await self._log(crash.pod, previous=crash.previous)
        if crash.previous or not crash.is_first or known_cause(text):
            return text
        try:
            return await self._log(crash.pod, previous=True)
        except BadRequest:  # there is no previous container, so the first read was not of a new one
            return text

    async def _log(self, pod: Key, *, previous: bool) -> str:
        # With more than is searched, the line that was cut is recognised and dropped.
        size = 4 * MAX_LOG + 4
        end = await self._client.log(
            pod, names.CONTAINER_SERVING, previous=previous, lines=LOG_LINES, size=size
        )
        return end.decode(errors="replace")

    async def images_pulled(self, pods: Sequence[Object]) -> Mapping[str, str]:
        """When the images of Pods were on their nodes, by Pod name. Read once, while the engine loads."""
        for pod in pods:
            loading = container_runs(pod, names.CONTAINER_SERVING) and not is_ready(pod)
            if loading and uid_of(pod) not in self._pulled:
                self._pulled[uid_of(pod)], _ = await self._last_event(pod, "Pulled")
                if len(self._pulled) > REMEMBERED:
                    del self._pulled[next(iter(self._pulled))]
        return {key_of(pod).name: time for pod in pods if (time := self._pulled.get(uid_of(pod)))}

    async def job_denial(self, service: ServiceObjects, rechecks: Rechecks) -> str:
        """Read why a running prewarm Job has no Pod, as with a quota; empty if it has one."""
        job = service.job
        if job is None or job_state(job) is not JobState.RUNNING or any(map(active, service.job_pods)):
            return ""
        if (age := service.age_of(job)) < JOB_START_GRACE:
            rechecks.append(JOB_START_GRACE - age)
            return ""
        rechecks.append(min(LONGEST, max(SHORTEST, age / 4)))
        _, note = await self._last_event(job, "FailedCreate")
        return note.removeprefix("Error creating: ")

    async def _last_event(self, obj: Object, reason: str) -> tuple[str, str]:
        """Time and note of the newest Event with this reason; both empty when there is none."""
        key = key_of(obj)
        selector = f"regarding.kind={obj['kind']},regarding.name={key.name},reason={reason}"
        try:
            page = await self._client.list(EVENTS, key.namespace, field_selector=selector, limit=50)
        except ApiError as error:
            log.info("events of %s %s can't be read: %s", obj["kind"], key, error)
            return "", ""
        events = [
            (str(next(filter(None, map(event.get, _TIMES)), "")), str(event.get("note") or ""))
            for event in page.items
            if (event.get("regarding") or {}).get("uid") in {None, uid_of(obj)}
        ]
        return max(events, default=("", ""))
