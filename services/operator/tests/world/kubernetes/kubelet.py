"""The kubelet: mounts, pulls, init containers, probes, restarts and the end of a Pod."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Iterator
from contextlib import suppress
from typing import Any

from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import PODS

from world.kubernetes.containers import Container, Evicted, Exit, Program
from world.kubernetes.state import Pod, State, containers_of, new_condition
from world.kubernetes.storage import Missing, attach, data_of
from world.machine import monotonic, timestamp

START_SECONDS = 1
PROBE_SECONDS = 1
LONGEST_BACKOFF = 300


class Kubelets:
    def __init__(self, state: State, program: Program) -> None:
        self._state = state
        self._program = program
        self._workers: dict[Pod, _Worker] = {}

    def sync(self) -> None:
        for pod in self._state.pods.values():
            if pod.node and not pod.has_ended and pod not in self._workers:
                self._workers[pod] = _Worker(self._state, pod, self._program)
        for pod, worker in list(self._workers.items()):
            if pod.has_ended:
                self._workers.pop(pod).kill()
                pod.disks = {}
                self._state.stale.set()
                if pod.is_leaving:
                    self._state.remove(PODS, pod.key)
            elif not pod.node.is_up:
                worker.kill()
            else:
                worker.sync()


class _Worker:
    """Runs one Pod."""

    def __init__(self, state: State, pod: Pod, program: Program) -> None:
        self._state = state
        self._pod = pod
        self._program = program
        self._tasks: list[asyncio.Task[None]] = []
        self._is_stopping = False
        self._is_changed = True
        self._pulls_until = 0.0
        self._status: Object = {"phase": "Pending", "startTime": timestamp()}
        waiting = {"reason": "PodInitializing" if "initContainers" in pod.spec else "ContainerCreating"}
        unstarted = {"state": {"waiting": waiting}, "ready": False, "started": False, "restartCount": 0}
        self._containers = {
            each["name"]: {"name": each["name"], "image": each["image"], **unstarted}
            for each in containers_of(pod.spec)
        }
        self._initialized = "initContainers" not in pod.spec

    def sync(self) -> None:
        if self._pod.is_leaving and not self._is_stopping:
            self._is_stopping = True
            self._start(self._stop())
        elif not self._tasks:
            self._start(self._run())
        if self._is_changed:
            self._publish()

    def kill(self) -> None:
        for task in self._tasks:
            task.cancel()
        self._tasks = []
        self._is_stopping = False

    def _start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        self._tasks.append(self._state.spawn(work))
        return self._tasks[-1]

    async def _run(self) -> None:
        spec = self._pod.spec
        policy = spec["restartPolicy"]
        for name, status in self._containers.items():
            if "running" in status["state"]:  # the node has restarted
                self._note_exit(name, Exit(255, reason="Unknown"))
        await self._mount()
        self._pod.lacks_device = self._pod.node.reinstalls_driver
        await asyncio.sleep(START_SECONDS + self._state.kubelet_delay())
        self._status["podIP"] = self._pod.ip
        for each in spec.get("initContainers", ()):
            if each.get("restartPolicy") == "Always":
                self._start(self._keep(each, "Always"))
            else:
                await self._keep(each, "Never" if policy == "Never" else "OnFailure")
            if not self._pod.is_active:
                return
        self._initialized = True
        await asyncio.wait([self._start(self._keep(each, policy)) for each in spec["containers"]])
        if self._pod.is_active:
            self._finish("Succeeded")

    async def _stop(self) -> None:
        """Servers get their grace period. A pull can't be broken off."""
        pod = self._pod
        servers = {each for each in pod.containers.values() if each.servers}
        for container in pod.containers.values():
            container.stopping.set()
        with suppress(TimeoutError):
            async with asyncio.timeout(pod.stored["metadata"]["deletionGracePeriodSeconds"]):
                await self._state.until(lambda: servers.isdisjoint(pod.containers.values()))
        await asyncio.sleep(max(0.5, self._pulls_until - monotonic() + 0.5))
        self._state.remove(PODS, pod.key)

    def _finish(self, phase: str, **details: str) -> None:
        self._status |= {"phase": phase, **details}
        self._pod.ended_at = monotonic()
        self._publish()

    async def _mount(self) -> None:
        while True:
            try:
                return attach(self._state, self._pod)
            except Missing as error:
                reason = "FailedAttachVolume" if "Multi-Attach" in str(error) else "FailedMount"
                self._state.event(self._pod.stored, reason, str(error))
            await self._state.changed()

    async def _keep(self, spec: Object, policy: str) -> None:
        """Run a container for as long as its restart policy says. The first restart comes at once."""
        name = spec["name"]
        await self._pull(spec)
        pauses = _backoff(first=0)
        while self._pod.is_active:
            began = monotonic()
            ending = await self._execute(await self._create(spec))
            self._note_exit(name, ending)
            if policy != "Always" and ending.code == 0:
                return
            if policy == "Never":
                self._finish("Failed")
            if monotonic() > began + 2 * LONGEST_BACKOFF:
                pauses = _backoff(first=0)
            await asyncio.sleep(START_SECONDS)
            if self._pod.is_active and (pause := next(pauses)):
                self._wait(name, "CrashLoopBackOff", f"back-off {pause}s restarting failed container={name}")
                await asyncio.sleep(pause)

    async def _pull(self, spec: Object) -> None:
        name = spec["image"]
        pauses = _backoff(first=10)
        while name not in self._pod.node.images:
            self._state.event(self._pod.stored, "Pulling", f'Pulling image "{name}"', kind="Normal")
            if trouble := self._pull_trouble(name):
                cause = f'failed to pull and unpack image "{name}": failed to resolve reference: {trouble}'
                self._wait(spec["name"], "ErrImagePull", cause)
                await asyncio.sleep(START_SECONDS)
                message = f'Back-off pulling image "{name}": ErrImagePull: {cause}'
                self._wait(spec["name"], "ImagePullBackOff", message)
                await asyncio.sleep(next(pauses))
                continue
            seconds = self._state.outside.images[name].pull_seconds
            self._pulls_until = monotonic() + seconds
            await asyncio.sleep(seconds)
            self._pod.node.images.add(name)
            note = f'Successfully pulled image "{name}" in {seconds}s ({seconds}s including waiting)'
            self._state.event(self._pod.stored, "Pulled", note, kind="Normal")

    def _pull_trouble(self, name: str) -> str:
        outside = self._state.outside
        if "registry" in outside.down:
            return "unexpected status from HEAD request: 503 Service Unavailable"
        if name not in outside.images:
            return f"{name}: not found"
        references = self._pod.spec.get("imagePullSecrets", ())
        logins = [data_of(self._state, self._pod, "secret", each | {"optional": True}) for each in references]
        return "" if outside.images[name].token in str(logins) else "failed to authorize: 401 Unauthorized"

    async def _create(self, spec: Object) -> Container:
        while True:
            if self._pod.node.lacks_cdi_devices and spec["name"] == "serving":
                error = "CDI device injection failed: unresolvable CDI devices nvidia.com/gpu=0"
                self._wait(spec["name"], "CreateContainerError", error)
                await self._state.changed()
                continue
            try:
                return Container(self._state, self._pod, spec)
            except Missing as error:
                self._wait(spec["name"], "CreateContainerConfigError", str(error))
            await self._state.changed()

    async def _execute(self, container: Container) -> Exit:
        spec = container.spec
        name = spec["name"]
        self._enter(name, running={"startedAt": timestamp()})
        restarts = self._containers[name]["restartCount"] + ("lastState" in self._containers[name])
        is_unprobed = not spec.keys() & {"startupProbe", "readinessProbe"}
        self._set(name, restartCount=restarts, started="startupProbe" not in spec, ready=is_unprobed)
        if spec in self._pod.spec["containers"]:
            self._status["phase"] = "Running"
        self._pod.containers[name] = container
        try:
            async with asyncio.timeout(
                _patience(spec.get("startupProbe", spec.get("livenessProbe")))
            ) as limit:
                container.on_healthy = lambda answers: self._probe(container, answers, limit)
                await self._program(container)
        except Exit as ending:
            return ending
        except TimeoutError:
            self._state.event(
                self._pod.stored, "Killing", f"Container {name} failed its probe", kind="Normal"
            )
            return Exit(137)
        except Evicted as error:
            ending = Exit(137, reason="ContainerStatusUnknown")
            self._note_exit(name, ending)
            self._state.set_condition(self._pod, "DisruptionTarget", True, reason="TerminationByKubelet")
            self._finish("Failed", reason="Evicted", message=str(error))
            return ending
        finally:
            del self._pod.containers[name]
        return Exit(0)

    def _probe(
        self, container: Container, answers: Callable[[int, str], bool], limit: asyncio.Timeout
    ) -> None:
        spec = container.spec

        def passes(kind: str) -> bool:
            probe = spec.get(kind, {})
            if "grpc" in probe:
                return False  # no program here speaks it
            target = probe.get("tcpSocket", probe.get("httpGet", {}))
            return "port" not in target or answers(container.port(target["port"]), target.get("path", ""))

        async def report() -> None:
            await asyncio.sleep(PROBE_SECONDS)
            if container in self._pod.containers.values():
                self._set(spec["name"], started=True, ready=passes("readinessProbe"))

        if passes("startupProbe"):
            limit.reschedule(
                None if passes("livenessProbe") else monotonic() + _patience(spec["livenessProbe"])
            )
            self._start(report())

    def _note_exit(self, name: str, ending: Exit) -> None:
        if (running := self._containers[name]["state"].get("running")) is None:
            return
        ended = running | {"exitCode": ending.code, "reason": ending.reason, "finishedAt": timestamp()}
        if ending.reason == "StartError":
            ended["startedAt"] = "1970-01-01T00:00:00Z"
        if ending.message:
            ended["message"] = ending.message
        for is_previous in (True, False):
            self._state.server.api.logs[self._pod.name, is_previous] = f"{ending.log}\n"
        self._set(name, state={"terminated": ended}, ready=False, started=False)

    def _wait(self, name: str, reason: str, message: str) -> None:
        self._enter(name, waiting={"reason": reason, "message": message})

    def _enter(self, name: str, **state: Object) -> None:
        former = self._containers[name]["state"]
        if "terminated" in former:
            self._set(name, lastState=former)
        self._set(name, state=state)

    def _set(self, name: str, **fields: object) -> None:
        if self._containers[name] | fields != self._containers[name]:
            self._containers[name] |= fields
            self._is_changed = True
            self._state.stale.set()

    def _publish(self) -> None:
        self._is_changed = False
        pod = self._pod
        main = [self._containers[each["name"]] for each in pod.spec["containers"]]
        init = [self._containers[each["name"]] for each in pod.spec.get("initContainers", ())]
        is_ready = all(each["ready"] for each in main)
        facts = {
            "PodReadyToStartContainers": "podIP" in self._status,
            "Initialized": self._initialized,
            "ContainersReady": is_ready,
            "Ready": is_ready,
        }
        conditions = [each for each in pod.stored["status"]["conditions"] if each["type"] not in facts]
        conditions += [new_condition(pod.stored, kind, holds) for kind, holds in facts.items()]
        status = {"conditions": conditions, "containerStatuses": main, "initContainerStatuses": init or None}
        self._state.update(PODS, pod.key, status=self._status | status)


def _backoff(*, first: int) -> Iterator[int]:
    pause = first
    while True:
        yield pause
        pause = min(max(10, 2 * pause), LONGEST_BACKOFF)


def _patience(probe: Object | None) -> float | None:
    """The seconds after which a probe that keeps failing ends its container."""
    if probe is None:
        return None
    period = probe.get("periodSeconds") or 10
    return probe.get("initialDelaySeconds", 0) + period * (probe.get("failureThreshold") or 3)
