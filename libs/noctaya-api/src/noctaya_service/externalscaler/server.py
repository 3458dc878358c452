"""The gRPC server that KEDA dials: ExternalScaler and health, plaintext or mutual TLS, in the same loop."""

import asyncio
import logging
import time
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime

import grpc
from grpc_health.v1 import health, health_pb2, health_pb2_grpc

from noctaya_service.demand.signal import DemandState
from noctaya_service.externalscaler import externalscaler_pb2 as pb
from noctaya_service.externalscaler._call_limit import CallLimit
from noctaya_service.externalscaler.externalscaler_pb2_grpc import add_ExternalScalerServicer_to_server
from noctaya_service.externalscaler.servicer import ExternalScalerServicer
from noctaya_service.externalscaler.sources import DemandSource, Sources
from noctaya_service.externalscaler.tls import TlsFiles, TlsReloader, TlsUnusable
from noctaya_service.process.listen import parse_listen

__all__ = ["ScalerServer", "TlsFiles", "TlsUnusable"]

SERVICE_NAME = pb.DESCRIPTOR.services_by_name["ExternalScaler"].full_name
_MAX_MESSAGE_BYTES = 4 * 1024
"""Of a message, and of a call's metadata; KEDA sends a few hundred."""
_MAX_CONNECTIONS = 1024
_MAX_QUEUED_CALLS = 2000
"""Calls that wait inside gRPC for the event loop; it begins to refuse some at 1,000."""
_MAX_QUEUED_SECONDS = 300
"""gRPC's own 30 s can pass on a starved node when KEDA opens all its streams at once."""
_HANDSHAKE_MILLISECONDS = 10_000
_UNARY_GRACE = 1.0


@dataclass(frozen=True, slots=True)
class _Limits:
    """Calls open at once; KEDA has one connection for all services of an address, and a stream for each."""

    streams: int
    connection: int
    server: int


_ONE_SERVICE = _Limits(streams=64, connection=64, server=256)
_MANY_SERVICES = _Limits(streams=10_000, connection=16_000, server=32_000)

logger = logging.getLogger("noctaya_api.externalscaler.server")  # log filters know this name


class ScalerServer:
    """ExternalScaler over one demand source, or over one for each service.

    Args:
        source: the demand, whatever service KEDA asks about.
        sources: finds the demand of each service instead, by namespace and name. One that is a
            `ServiceSource` hears what concerns its service; `on_streams` and `on_told` are called for all.
        services: how many services `sources` knows; the limit on open calls then grows with it.
        listen: `host:port` or `:port`; port 0 lets the system choose.
        tls: mutual TLS with these files, or None for plaintext.
        on_streams: called with the number of open StreamIsActive calls whenever it changes.
        on_told: called with the state each time KEDA was given it.
        on_tls_reload: called with True or False after changed TLS files were taken up or refused, off the
            loop.
        repeat: seconds until `true` is repeated on a stream for the first time.
        clock: that of the sources.
        keepalive: seconds of silence after which a connection is pinged; one that does not answer within the
            same time is closed and its streams end. Clients may ping as often as they like.

    Raises:
        ValueError: not exactly one of `source` and `sources`.
    """

    def __init__(
        self,
        source: DemandSource | None = None,
        *,
        listen: str,
        sources: Sources | None = None,
        services: Callable[[], int] | None = None,
        tls: TlsFiles | None = None,
        on_streams: Callable[[int], None] = lambda count: None,
        on_told: Callable[[DemandState], None] = lambda state: None,
        on_tls_reload: Callable[[bool], None] = lambda taken: None,
        repeat: float = 2.0,
        keepalive: float = 10.0,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._host, self._wanted_port = parse_listen(listen)
        self._reloader = TlsReloader(tls, on_reload=on_tls_reload) if tls is not None else None
        self._keepalive = keepalive
        self._limits = _ONE_SERVICE if sources is None else _MANY_SERVICES
        self._interceptors = [] if services is None else [CallLimit(services)]
        self._on_streams = on_streams
        self._no_streams = asyncio.Event()
        self._no_streams.set()
        self._servicer = ExternalScalerServicer(
            source,
            sources=sources,
            on_stream_open=self._streams_changed,
            on_stream_closed=self._streams_changed,
            on_told=on_told,
            repeat=repeat,
            max_streams=self._limits.streams,
            clock=clock,
        )
        self._health = health.aio.HealthServicer()  # type: ignore[attr-defined]
        self._server: grpc.aio.Server | None = None
        self._stopping = asyncio.Lock()
        self._port = 0

    async def start(self) -> None:
        """Bind and serve.

        Raises:
            OSError: the address can't be bound.
            TlsUnusable: the TLS files can't be used.
        """
        credentials = self._reloader.credentials() if self._reloader is not None else None
        server = grpc.aio.server(
            options=self._options(),
            interceptors=self._interceptors,
            maximum_concurrent_rpcs=self._limits.server,
        )
        add_ExternalScalerServicer_to_server(self._servicer, server)  # type: ignore[no-untyped-call]
        health_pb2_grpc.add_HealthServicer_to_server(self._health, server)
        address = self._address()
        try:
            if credentials is None:
                self._port = server.add_insecure_port(address)
            else:
                self._port = server.add_secure_port(address, credentials)
        except RuntimeError as error:
            await server.stop(None)
            raise OSError(f"gRPC can't listen on {address}: {error}") from error
        await server.start()
        self._server = server
        for name in ("", SERVICE_NAME):
            await self._health.set(name, health_pb2.HealthCheckResponse.SERVING)

    @property
    def port(self) -> int:
        """The port in use; 0 before `start`."""
        return self._port

    @property
    def streams(self) -> int:
        """Open StreamIsActive calls."""
        return self._servicer.streams

    def look_again(self) -> None:
        """Call it after services came, went or were replaced: open streams then follow the new sources."""
        self._servicer.look_again()

    def certificate_expires(self) -> datetime | None:
        """End of validity of the certificate in the TLS files; None in plaintext or if it can't be read."""
        return self._reloader.expires() if self._reloader is not None else None

    async def stop(self, grace: float) -> None:
        """End every StreamIsActive with status OK, then the server; takes at most about `grace` seconds.

        Without a stream, or with clients that read, it takes milliseconds: KEDA's streams never end by
        themselves, so waiting for them would only spend the grace. May be called again, also after it
        was cancelled.
        """
        async with self._stopping:
            if self._server is not None:
                await self._stop(self._server, grace)
                self._server = None

    async def _stop(self, server: grpc.aio.Server, grace: float) -> None:
        await self._health.enter_graceful_shutdown()
        self._servicer.end_streams()
        try:
            async with asyncio.timeout(grace):
                await self._no_streams.wait()
        except TimeoutError:
            logger.warning("streams did not end in time and are cut", extra={"streams": self.streams})
        await server.stop(min(grace, _UNARY_GRACE))

    def _streams_changed(self) -> None:
        count = self._servicer.streams
        if count:
            self._no_streams.clear()
        else:
            self._no_streams.set()
        self._on_streams(count)

    def _address(self) -> str:
        host = self._host or "::"
        return f"[{host}]:{self._wanted_port}" if ":" in host else f"{host}:{self._wanted_port}"

    def _options(self) -> list[tuple[str, int]]:
        milliseconds = int(self._keepalive * 1000)
        return [
            # Without this a second process would bind the same port and take half of the calls.
            ("grpc.so_reuseport", 0),
            ("grpc.keepalive_time_ms", milliseconds),
            ("grpc.keepalive_timeout_ms", milliseconds),
            # Without this an unanswered ping is waited for a minute, whatever the keepalive timeout says.
            ("grpc.http2.ping_timeout_ms", milliseconds),
            ("grpc.keepalive_permit_without_calls", 1),
            ("grpc.http2.max_pings_without_data", 0),
            ("grpc.http2.min_recv_ping_interval_without_data_ms", 1000),
            ("grpc.http2.max_ping_strikes", 0),
            ("grpc.max_concurrent_streams", self._limits.connection),
            ("grpc.max_receive_message_length", _MAX_MESSAGE_BYTES),
            ("grpc.max_metadata_size", _MAX_MESSAGE_BYTES),
            ("grpc.absolute_max_metadata_size", _MAX_MESSAGE_BYTES),
            # Without these, a call's window grows to megabytes, which are kept until its message is whole.
            ("grpc.http2.bdp_probe", 0),
            ("grpc.http2.lookahead_bytes", _MAX_MESSAGE_BYTES),
            ("grpc.max_allowed_incoming_connections", _MAX_CONNECTIONS),
            ("grpc.server.max_pending_requests_hard_limit", _MAX_QUEUED_CALLS),
            ("grpc.server_max_unrequested_time_in_server", _MAX_QUEUED_SECONDS),
            ("grpc.server_handshake_timeout_ms", _HANDSHAKE_MILLISECONDS),
        ]
