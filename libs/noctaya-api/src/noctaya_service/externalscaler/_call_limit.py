"""A limit on open gRPC calls that grows with the services of a scaler.

An open call takes about 15 KB even before its message arrives. A fixed limit that suits ten thousand services
would therefore let any client fill the memory of a scaler that has ten.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any, Final

import grpc

BASE_CALLS: Final = 2048
"""After a start no service is known yet, and KEDA opens its streams all the same."""
CALLS_PER_SERVICE: Final = 3
"""A stream, a held poll and a call for metrics."""


class CallLimit(grpc.aio.ServerInterceptor):  # type: ignore[type-arg]  # generic only in the stubs
    """Refuses a call above the limit before its message is read; `services` returns how many are known."""

    def __init__(self, services: Callable[[], int]) -> None:
        self._services = services
        self._calls: set[asyncio.Task[Any]] = set()

    async def intercept_service(
        self,
        continuation: Callable[[grpc.HandlerCallDetails], Awaitable[Any]],
        handler_call_details: grpc.HandlerCallDetails,
    ) -> Any:
        """The call's own handler, or one that refuses it."""
        if len(self._calls) >= BASE_CALLS + CALLS_PER_SERVICE * self._services():
            return grpc.stream_stream_rpc_method_handler(_refuse)
        call = asyncio.current_task()  # gRPC runs a call in one task, from here to its end
        assert call is not None
        self._calls.add(call)
        call.add_done_callback(self._calls.discard)
        return await continuation(handler_call_details)


async def _refuse(requests: Any, context: "grpc.aio.ServicerContext[Any, Any]") -> None:
    await context.abort(grpc.StatusCode.RESOURCE_EXHAUSTED, "too many calls are open")
