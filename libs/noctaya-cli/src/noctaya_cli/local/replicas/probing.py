"""How and when the probes of one run of a container are attempted, and the load of an engine that is lazy.

Each probe has its own pace (`period` seconds after the previous attempt began, first one `initial_delay`
seconds after the start of the container), as in the kubelet. One thing is quicker than the kubelet: until
the replica is ready for the first time, startup and readiness are also *peeked* at every 100 ms between
those attempts. A peek can only succeed, a failed one isn't counted, so thresholds mean what they mean in a
cluster; but a model that is up after a second isn't noticed ten seconds later.
"""

import asyncio
import contextlib
import os
import signal
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Protocol

import grpc
import httpx
from grpc_health.v1 import health_pb2, health_pb2_grpc

from noctaya_cli.local.plan.ports import LOOPBACK
from noctaya_cli.local.plan.probes import (
    Exec,
    GrpcHealth,
    Health,
    HttpGet,
    LazyModel,
    Probe,
    ProbeKind,
    TcpSocket,
)

EARLY = 0.001
"""Seconds that an attempt may come before its time: the event loop wakes a sleeper up to its clock's
resolution early, and sleeping again for the rest could then go on without the clock moving."""
PEEK = 0.1
"""Seconds between uncounted attempts before the first readiness; exec probes are too costly for it."""
SUCCESS = range(200, 400)
OPTIONAL_PATH = "/health_generate"
"""The examples' images of vLLM have this route, but the installed vLLM may be older and answer 404."""


class ProbeFailed(Exception):
    """The attempt failed; the message says how. `status` is that of an HTTP answer."""

    def __init__(self, message: str, *, status: int | None = None) -> None:
        super().__init__(message)
        self.status = status


class ProbeTimedOut(ProbeFailed):
    """The attempt was neither answered nor refused in time."""


class Attempt(Protocol):
    """Makes one attempt; the seam where tests put a scripted one."""

    async def __call__(self, probe: Probe, *, port: int, env: Mapping[str, str]) -> None:
        """Return on success, raise ProbeFailed otherwise, within the probe's timeout."""


class ProbeClient:
    """Makes probe attempts as the kubelet does: a new connection each, certificates not verified."""

    def __init__(self) -> None:
        self._http = httpx.AsyncClient(
            verify=False,  # noqa: S501 - as the kubelet: a probe asks for health, not for identity
            trust_env=False,
            limits=httpx.Limits(max_keepalive_connections=0),
        )

    async def __call__(self, probe: Probe, *, port: int, env: Mapping[str, str]) -> None:
        """Probe once, and raise ProbeFailed if that fails or times out."""
        try:
            async with asyncio.timeout(probe.timeout):
                match probe.action:
                    case HttpGet():
                        await self._http_get(probe.action, port=port)
                    case TcpSocket():
                        await connect(probe.action, port=port)
                    case GrpcHealth():
                        await call_health(probe.action, port=port)
                    case Exec():
                        await execute(probe.action, env=env)
        except TimeoutError:
            raise ProbeTimedOut(f"no answer within {probe.timeout:g} s") from None

    async def close(self) -> None:
        """Release the HTTP client."""
        await self._http.aclose()

    async def _http_get(self, action: HttpGet, *, port: int) -> None:
        host = f"[{action.host}]" if ":" in action.host else action.host or LOOPBACK
        path = action.path if action.path.startswith("/") else f"/{action.path}"
        url = f"{action.scheme.lower()}://{host}:{action.port or port}{path}"
        try:
            async with self._http.stream("GET", url, headers=list(action.headers), timeout=None) as response:
                status = response.status_code
        except httpx.HTTPError as error:
            raise ProbeFailed(f"GET {url}: {error or type(error).__name__}") from error
        if status not in SUCCESS and (path, status) != (OPTIONAL_PATH, httpx.codes.NOT_FOUND):
            raise ProbeFailed(f"GET {url}: status {status}", status=status)


async def connect(action: TcpSocket, *, port: int) -> None:
    """A tcpSocket attempt; raises ProbeFailed."""
    try:
        _, writer = await asyncio.open_connection(action.host or LOOPBACK, action.port or port)
    except OSError as error:
        raise ProbeFailed(f"connect to port {action.port or port}: {error.strerror or error}") from error
    writer.close()
    with contextlib.suppress(OSError):  # it was accepted, which is all that was asked
        await writer.wait_closed()


async def call_health(action: GrpcHealth, *, port: int) -> None:
    """A grpc attempt; raises ProbeFailed."""
    target = f"{LOOPBACK}:{action.port or port}"
    options = [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
    async with grpc.aio.insecure_channel(target, options=options) as channel:
        try:
            reply = await health_pb2_grpc.HealthStub(channel).Check(
                health_pb2.HealthCheckRequest(service=action.service)
            )
        except grpc.aio.AioRpcError as error:
            raise ProbeFailed(f"gRPC health of {target}: {error.code().name}") from error
    if reply.status != health_pb2.HealthCheckResponse.SERVING:
        raise ProbeFailed(f"gRPC health of {target}: status {reply.status}")


async def execute(action: Exec, *, env: Mapping[str, str]) -> None:
    """An exec attempt.

    Raises ProbeFailed. The process and its group are killed when the attempt is cancelled.
    """
    try:
        process = await asyncio.create_subprocess_exec(
            *action.command,
            env=dict(env),
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.DEVNULL,
            stderr=asyncio.subprocess.DEVNULL,
            start_new_session=True,
        )
    except OSError as error:
        raise ProbeFailed(f"{action.command[0]}: {error.strerror or error}") from error
    try:
        code = await process.wait()
    except asyncio.CancelledError:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        await process.wait()
        raise
    if code != 0:
        raise ProbeFailed(f"{action.command[0]}: exit code {code}")


async def load_model(model: LazyModel, *, port: int, log: Path, has_demand: bool) -> bool:
    """Load the weights of an engine that passes its probes without them, as Ollama does.

    Returns False if the engine says that it failed; its error is then added to `log`.
    A request that waits loads the model itself, perhaps with options that would make it load twice.
    """
    if has_demand:
        return True
    # The caller limits the time. Plain HTTP needs no certificates, which are slow to read.
    async with httpx.AsyncClient(trust_env=False, timeout=None, verify=False) as http:  # noqa: S113, S501
        for path in model.paths:
            try:
                answer = await http.post(f"http://{LOOPBACK}:{port}{path}", json={"model": model.name})
            except httpx.HTTPError:
                break  # the probes judge an engine that doesn't answer
            if answer.is_server_error:
                with suppress(OSError), log.open("a", encoding="utf-8", errors="replace") as output:
                    output.write(f"Error: {' '.join(_error(answer).split())}\n")
                return False
            if answer.is_success:
                break
    return True


def _error(answer: httpx.Response) -> str:
    try:
        return str(answer.json()["error"])
    except (ValueError, LookupError, TypeError):
        return f"status {answer.status_code} {answer.text}"


class ProbeLoop:
    """Probes one run of a container until `Health.failure` is set or the loop is cancelled.

    `load` gets `Probes.lazy_model` once, before the first readiness, and returns False if that failed.
    """

    def __init__(
        self,
        health: Health,
        *,
        port: int,
        env: Mapping[str, str],
        attempt: Attempt,
        changed: Callable[[], None],
        load: Callable[[LazyModel], Awaitable[bool]] | None = None,
    ) -> None:
        self._health = health
        self._port = port
        self._env = env
        self._attempt = attempt
        self._changed = changed
        self._load = load
        self._failed = asyncio.Event()
        self._was_ready = health.ready

    async def run(self) -> str:
        """Probe until the container has to be ended; returns why. Never returns while all is well."""
        began = asyncio.get_running_loop().time()
        await self._watch(ProbeKind.STARTUP, began=began)
        async with asyncio.TaskGroup() as group:
            watchers = [
                group.create_task(self._watch(kind, began=began))
                for kind in (ProbeKind.READINESS, ProbeKind.LIVENESS)
            ]
            await self._failed.wait()
            for watcher in watchers:
                watcher.cancel()
        return self._health.failure or ""

    async def _watch(self, kind: ProbeKind, *, began: float) -> None:
        probe = self._health.probes.of(kind)
        if probe is None:
            return
        clock = asyncio.get_running_loop().time
        due = began + probe.initial_delay
        await asyncio.sleep(due - clock())
        while self._health.runs(kind):
            counted = clock() >= due - EARLY
            if counted:
                due = clock() + probe.period
            await self._attempt_once(kind, probe, counted=counted)
            pause = due - clock()
            if self._peeks(kind, probe):
                pause = min(PEEK, pause)
            if self._health.runs(kind):
                await asyncio.sleep(pause)

    async def _attempt_once(self, kind: ProbeKind, probe: Probe, *, counted: bool) -> None:
        success, reason, status = True, "", None
        try:
            await self._attempt(probe, port=self._port, env=self._env)
        except ProbeFailed as failure:
            success, reason, status = False, str(failure), failure.status
        if not (counted or success):
            return
        if success and kind is ProbeKind.READINESS:
            await self._load_once()
        before = (self._health.started, self._health.ready)
        self._health.result(kind, success=success, reason=reason, status=status)
        self._was_ready = self._was_ready or self._health.ready
        if self._health.failure is not None:
            self._failed.set()
        if before != (self._health.started, self._health.ready):
            self._changed()

    async def _load_once(self) -> None:
        load, self._load = self._load, None
        if load and (model := self._health.probes.lazy_model):
            try:
                async with asyncio.timeout(model.timeout):
                    loaded = await load(model)
                if not loaded:
                    self._health.failure = "could not load its model"
            except TimeoutError:
                self._health.failure = f"did not load its model within activationTimeout, {model.timeout:g} s"

    def _peeks(self, kind: ProbeKind, probe: Probe) -> bool:
        return (
            kind is not ProbeKind.LIVENESS
            and not self._was_ready
            and probe.success_threshold == 1
            and not isinstance(probe.action, Exec)
        )
