"""KEDA's four calls over any source of demand, or over one for each service.

KEDA ignores a pushed `false` and may lose a first `true`. So a stream gets the state when it opens and
whenever it flips, and `true` again a few times while demand lasts, each time after twice the pause. No more
than that: KEDA writes the ScaledObject's status for each one, and also asks by itself.

Where the trigger's metadata has `lingerSeconds`, activity outlasts demand by so long: requests that follow
each other closely are then one activity, and not a message each.

With `slowPollingSeconds` the scaler makes up for the missing polls. It repeats `true` at least every
`lingerSeconds` while activity lasts, and the poll of an idle service without a stream waits for demand.

With `scaleOn` or `scaleUpSeconds` the metric is the replicas that `Need` finds, times the target. The scaler
sees every change of the demand, whereas an autoscaler would take two spikes at its polls for a lasting load.

A service that isn't known may be so in a moment: its unary calls are UNAVAILABLE, its stream waits.

On a stop every stream ends with status OK: only a clean end resets KEDA's reconnect back-off, which otherwise
grows to a minute.
"""

import asyncio
import contextlib
import math
import time
from collections.abc import Callable
from typing import Any, NoReturn

import grpc
from grpc.aio import ServicerContext

from noctaya_service.demand.need import FOLLOW_DEMAND
from noctaya_service.demand.report import MAX_SERVICES
from noctaya_service.demand.signal import DemandState
from noctaya_service.externalscaler import externalscaler_pb2 as pb
from noctaya_service.externalscaler._need import Need
from noctaya_service.externalscaler.externalscaler_pb2_grpc import ExternalScalerServicer as GeneratedServicer
from noctaya_service.externalscaler.sources import DemandSource, ServiceSource, Sources
from noctaya_service.externalscaler.trigger import METRIC_NAME, InvalidTrigger, Trigger, parse_trigger

__all__ = ["DemandSource", "ExternalScalerServicer"]

_INT64_MAX = 2**63 - 1
_LONGEST_REPEAT = 30.0
"""Seconds; KEDA's usual polling interval is no longer than that."""


class ExternalScalerServicer(GeneratedServicer):
    """Serves one metric, of one source or of the source of each service.

    While the source is unknown the unary calls that need demand answer UNAVAILABLE, which makes KEDA keep
    what it has; a stream stays open and silent until there is something true to say.

    Args:
        source: the demand, whatever service KEDA asks about.
        sources: finds the demand of each service instead.
        metric_name: the only metric served.
        on_stream_open, on_stream_closed: called around every accepted StreamIsActive.
        on_told: called with the state each time a client was given it, by push or by answer.
        repeat: seconds until `true` is repeated on an open stream for the first time (rule S4).
        max_streams: StreamIsActive calls open at once; more get RESOURCE_EXHAUSTED.
        clock: that of the sources.

    Raises:
        ValueError: not exactly one of `source` and `sources`.
    """

    def __init__(
        self,
        source: DemandSource | None = None,
        *,
        sources: Sources | None = None,
        metric_name: str = METRIC_NAME,
        on_stream_open: Callable[[], None] = lambda: None,
        on_stream_closed: Callable[[], None] = lambda: None,
        on_told: Callable[[DemandState], None] = lambda state: None,
        repeat: float = 2.0,
        max_streams: int = 64,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._sources = _one_of(source, sources)
        self._metric_name = metric_name
        self._on_open = on_stream_open
        self._on_closed = on_stream_closed
        self._on_told = on_told
        self._repeat = repeat
        self._max_streams = max_streams
        self._clock = clock
        self._ending = False
        self._streams: set[_Stream] = set()
        self._needs: dict[tuple[str, str], Need] = {}
        """By namespace and name, for each service whose trigger has had a rule."""

    @property
    def streams(self) -> int:
        """Open StreamIsActive calls."""
        return len(self._streams)

    async def IsActive(  # noqa: N802  the wire's name
        self, request: pb.ScaledObjectRef, context: "ServicerContext[pb.ScaledObjectRef, pb.IsActiveResponse]"
    ) -> pb.IsActiveResponse:
        """Whether there is demand, or was a moment ago."""
        trigger = await self._check(request, context)
        if trigger.slow_polling:
            await self._await_stream_or_demand(request, trigger)
        state = await self._known(request, context)
        return pb.IsActiveResponse(result=self._activity_left(state, trigger) > 0)

    async def GetMetricSpec(  # noqa: N802
        self,
        request: pb.ScaledObjectRef,
        context: "ServicerContext[pb.ScaledObjectRef, pb.GetMetricSpecResponse]",
    ) -> pb.GetMetricSpecResponse:
        """The one metric and its target; needs no demand, so it answers while the source is unknown too."""
        trigger = await self._check(request, context)
        spec = pb.MetricSpec(
            metricName=trigger.metric_name,
            targetSize=trigger.whole_target,
            targetSizeFloat=trigger.target,
        )
        return pb.GetMetricSpecResponse(metricSpecs=[spec])

    async def GetMetrics(  # noqa: N802
        self,
        request: pb.GetMetricsRequest,
        context: "ServicerContext[pb.GetMetricsRequest, pb.GetMetricsResponse]",
    ) -> pb.GetMetricsResponse:
        """The demand, or the part of it that gets replicas, in the integer and in the float field."""
        trigger = await self._check(request.scaledObjectRef, context)
        if request.metricName != trigger.metric_name:
            await _abort(
                context,
                grpc.StatusCode.INVALID_ARGUMENT,
                f"metric {request.metricName!r} is not served here, only {trigger.metric_name!r}",
            )
        state = await self._known(request.scaledObjectRef, context)
        metric = self._metric(request.scaledObjectRef, trigger, state)
        value = pb.MetricValue(
            metricName=trigger.metric_name,
            metricValue=int(min(metric, _INT64_MAX)),
            metricValueFloat=float(metric),
        )
        return pb.GetMetricsResponse(metricValues=[value])

    async def StreamIsActive(  # noqa: N802
        self, request: pb.ScaledObjectRef, context: "ServicerContext[pb.ScaledObjectRef, pb.IsActiveResponse]"
    ) -> None:
        """Push the state on open, on every flip, and `true` again while it lasts."""
        trigger = await self._check(request, context)
        if len(self._streams) >= self._max_streams:
            await _abort(context, grpc.StatusCode.RESOURCE_EXHAUSTED, "too many streams are open")
        stream = _Stream(request)
        self._streams.add(stream)
        self._on_open()
        try:
            # Headers at once: the client sees that the call was accepted even while there is nothing to say.
            await context.send_initial_metadata(())
            await self._push(stream, trigger, context)
        finally:
            stream.follow(None)
            self._streams.discard(stream)
            self._on_closed()

    def end_streams(self) -> None:
        """End every open stream with status OK, and every later one as soon as it opens."""
        self._ending = True
        for stream in self._streams:
            stream.wake()

    def look_again(self) -> None:
        """Call it after services came, went or were replaced: their open streams follow the new sources."""
        for stream in self._streams:
            if self._find(stream.ref) is not stream.source:
                stream.wake()
        self._needs = {key: need for key, need in self._needs.items() if self._sources(*key) is not None}

    def _metric(self, ref: pb.ScaledObjectRef, trigger: Trigger, state: DemandState) -> float:
        need, now = self._need(ref, trigger), self._clock()
        if need is None or trigger.scale_out == FOLLOW_DEMAND:
            return state.demand
        need.rule = trigger.scale_out
        need.target = trigger.target
        need.note(state, now)
        return need.replicas(now) * trigger.target

    def _need(self, ref: pb.ScaledObjectRef, trigger: Trigger) -> Need | None:
        """Find the history of a service, or begin it if the trigger has a rule."""
        key = (ref.namespace, ref.name)
        if key not in self._needs and trigger.scale_out != FOLLOW_DEMAND:
            if len(self._needs) >= MAX_SERVICES:  # a single source answers to any name
                del self._needs[next(iter(self._needs))]
            self._needs[key] = Need(trigger.scale_out, trigger.target)
        return self._needs.get(key)

    async def _await_stream_or_demand(self, ref: pb.ScaledObjectRef, trigger: Trigger) -> None:
        """Hold a poll until the next one is due, while its answer is the only way to wake the service."""
        next_poll = self._clock() + trigger.slow_polling
        while not self._ending and self._clock() < next_poll:
            source = self._find(ref)
            if not isinstance(source, ServiceSource) or source.streams:
                return
            state = source.snapshot()
            if state is None or self._activity_left(state, trigger) > 0:
                return
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(self._repeat):
                    if await source.changed(state.version) is None:
                        return

    async def _push(
        self,
        stream: "_Stream",
        trigger: Trigger,
        context: "ServicerContext[pb.ScaledObjectRef, pb.IsActiveResponse]",
    ) -> None:
        last_sent: bool | None = None
        repeat, repeated_at, over_at = self._repeat, 0.0, math.inf
        refresh = max(trigger.linger, self._repeat) if trigger.slow_polling else math.inf
        while not self._ending:
            source = self._find(stream.ref)
            stream.follow(source)
            if source is None:
                last_sent = None
                await self._wait(stream, None, self._repeat)
                continue
            state, now = source.snapshot(), self._clock()
            if state is None:
                await self._wait(stream, None, self._repeat)
                continue
            if (need := self._need(stream.ref, trigger)) is not None:
                need.note(state, now)
            left = self._activity_left(state, trigger)
            active = left > 0
            # The activity before may have ended unseen, and KEDA have stopped the model since.
            begins = state.active and now >= over_at
            over_at = math.inf if state.active else now + left
            repeat_at = repeated_at + (min(repeat, refresh) if state.active else refresh)
            if active != last_sent or begins:
                last_sent, repeat = active, self._repeat
            elif active and now >= repeat_at:
                repeat = repeat * 2 if repeat * 2 <= _LONGEST_REPEAT else math.inf
            else:
                due = min(repeat_at - now, left)
                await self._wait(stream, state, due if active and due < math.inf else None)
                continue
            repeated_at = now
            await context.write(pb.IsActiveResponse(result=active))
            self._note_sent(source, state)

    def _activity_left(self, state: DemandState, trigger: Trigger) -> float:
        """Seconds until there is no activity any more if demand stays as it is."""
        return math.inf if state.active else max(0.0, state.ended + trigger.linger - self._clock())

    async def _wait(self, stream: "_Stream", state: DemandState | None, seconds: float | None) -> None:
        """Until the source has another state, or so long, or until the stream is woken."""
        try:
            async with asyncio.timeout(seconds) as timer:
                stream.timer = timer
                if self._ending:
                    return
                version = -1 if state is None else state.version
                if stream.source is None or await stream.source.changed(version) is None:
                    await asyncio.sleep(self._repeat)
        except TimeoutError:
            return
        finally:
            stream.timer = None

    async def _check(self, ref: pb.ScaledObjectRef, context: "ServicerContext[Any, Any]") -> Trigger:
        try:
            return parse_trigger(ref.scalerMetadata, metric_name=self._metric_name)
        except InvalidTrigger as error:
            await _abort(context, grpc.StatusCode.INVALID_ARGUMENT, str(error))

    async def _known(self, ref: pb.ScaledObjectRef, context: "ServicerContext[Any, Any]") -> DemandState:
        """The state that the call is answered from."""
        source = self._find(ref)
        if source is None:
            message = f"service {ref.namespace}/{ref.name} is not known here"
            await _abort(context, grpc.StatusCode.UNAVAILABLE, message)
        state = source.snapshot()
        if state is None:
            await _abort(context, grpc.StatusCode.UNAVAILABLE, "demand is not known yet after a start")
        self._note_sent(source, state)
        return state

    def _find(self, ref: pb.ScaledObjectRef) -> DemandSource | None:
        return self._sources(ref.namespace, ref.name)

    def _note_sent(self, source: DemandSource, state: DemandState) -> None:
        self._on_told(state)
        if isinstance(source, ServiceSource):
            source.told(state)


class _Stream:
    """One open StreamIsActive: what it is about, and the wait it is in, if it is in one."""

    __slots__ = ("ref", "source", "timer")

    def __init__(self, ref: pb.ScaledObjectRef) -> None:
        self.ref = ref
        self.source: DemandSource | None = None
        self.timer: asyncio.Timeout | None = None

    def wake(self) -> None:
        if self.timer is not None and not self.timer.expired():
            self.timer.reschedule(asyncio.get_running_loop().time())

    def follow(self, source: DemandSource | None) -> None:
        """Count as a stream about this source and no longer about the one before."""
        former, self.source = self.source, source
        if source is former:
            return
        if isinstance(former, ServiceSource):
            former.closed()
        if isinstance(source, ServiceSource):
            source.opened()


def _one_of(source: DemandSource | None, sources: Sources | None) -> Sources:
    if sources is not None and source is None:
        return sources
    if source is None or sources is not None:
        raise ValueError("give either source or sources")
    return lambda namespace, name: source


async def _abort(context: "ServicerContext[Any, Any]", code: grpc.StatusCode, details: str) -> NoReturn:
    await context.abort(code, details)
    raise AssertionError("abort always raises")
