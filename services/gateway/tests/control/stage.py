"""The data path in process: real control side, real sockets, a backend that follows a script."""

from __future__ import annotations

import asyncio
import socket
from pathlib import Path
from typing import Any

from fastapi import FastAPI
from noctaya_gateway.backends.pool import UpstreamPool
from noctaya_gateway.bodies.budget import BufferBudget
from noctaya_gateway.catalogue.model_names import ModelNames
from noctaya_gateway.client.tunnel import tunnel_protocol
from noctaya_gateway.exchange.context import ProxyContext
from noctaya_gateway.exchange.exchange import ServiceDispatcher
from noctaya_gateway.listeners import model_protocol
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.settings import ServiceSettings
from noctaya_kit import WAIT_SECONDS, eventually
from noctaya_service.process.http_server import HttpServer

from .servers import Handler, Server

PATIENCE = WAIT_SECONDS


async def read_head(reader: asyncio.StreamReader) -> bytes:
    return await asyncio.wait_for(reader.readuntil(b"\r\n\r\n"), PATIENCE)


async def read_request(reader: asyncio.StreamReader) -> tuple[bytes, bytes]:
    """A request's head and its body, by Content-Length or in chunks (returned with their framing)."""
    head = await read_head(reader)
    lines = [line.partition(b":") for line in head.lower().split(b"\r\n")]
    fields = {name.strip(): value.strip() for name, _, value in lines}
    if b"content-length" in fields:
        return head, await asyncio.wait_for(reader.readexactly(int(fields[b"content-length"])), PATIENCE)
    if fields.get(b"transfer-encoding") == b"chunked":
        return head, await asyncio.wait_for(reader.readuntil(b"0\r\n\r\n"), PATIENCE)
    return head, b""


def replying(response: bytes, *, close: bool = False) -> Handler:
    """A backend that answers every request with the same bytes."""

    async def handler(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while True:
            await read_request(reader)
            writer.write(response)
            if close:
                return

    return handler


class Stage:
    """One gateway data path; `port` is where clients connect."""

    def __init__(
        self,
        *,
        keys: Path | None = None,
        max_queue: int = 10,
        max_body: int = 256 * 1024 * 1024,
        budget: int = 256 * 1024 * 1024,
        body_timeout: float = 30.0,
        activation_timeout: float = 60.0,
        heartbeat_interval: float = 10.0,
        reject_cold: bool = False,
        cors: tuple[str, ...] = (),
        tls: Any = None,
        server_hostname: str | None = None,
        idle_seconds: float = 4.0,
        connect_timeout: float = 600.0,
        header_timeout: float = 10.0,
        client_idle: float = 75.0,
    ) -> None:
        loop = asyncio.get_running_loop()
        self.service = service = Service(
            ServiceSettings(
                backend_url="http://h",
                client_api_key_file=keys,
                max_queue=max_queue,
                activation_timeout=activation_timeout,
                heartbeat_interval=heartbeat_interval,
                coldstart_mode="reject" if reject_cold else "keepalive",
                cors_origins=cors,
                ready_grace=0,
                release_rate=0,
            ),
            timers=loop,
            models=ModelNames(("m",)),
        )
        self.balancer, self.admission = service.balancer, service.admission
        self.activation, self.line = service.activation, service.line
        self.pool = UpstreamPool(
            tls=tls,
            server_hostname=server_hostname,
            idle_seconds=idle_seconds,
            connect_timeout=connect_timeout,
        )
        self.budget = BufferBudget(budget)
        service.connect(pool=self.pool, budget=self.budget)
        self.context = ProxyContext(budget=self.budget, max_body=max_body, body_timeout=body_timeout)
        self.dispatcher = ServiceDispatcher(self.context, service)
        operations = FastAPI()
        operations.add_api_route("/healthz", lambda: {"ok": True}, methods=["GET"])
        self.server = HttpServer(
            operations,
            listen="127.0.0.1:0",
            http=model_protocol(self.dispatcher, idle_timeout=client_idle),
            ws=tunnel_protocol(self.dispatcher),
            date_header=False,
            header_timeout=header_timeout,
        )
        self._writers: list[asyncio.StreamWriter] = []

    @property
    def port(self) -> int:
        return self.server.port

    def warm(self, *backends: Server) -> None:
        """Make the backends known and ready."""
        self.balancer.set_addresses([backend.address for backend in backends])
        for backend in backends:
            self.balancer.mark(backend.address, ready=True)

    def cool(self, *backends: Server) -> None:
        """Make the backends known and not ready."""
        self.balancer.set_addresses([backend.address for backend in backends])
        for backend in backends:
            self.balancer.mark(backend.address, ready=False)

    async def connect(self, *, receive_buffer: int = 0) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        if receive_buffer:  # the kernel offers its window during the connect
            client = socket.socket()
            client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
            client.connect(("127.0.0.1", self.port))
            reader, writer = await asyncio.open_connection(sock=client, limit=1 << 20)
        else:
            reader, writer = await asyncio.open_connection("127.0.0.1", self.port, limit=1 << 20)
        self._writers.append(writer)
        return reader, writer

    async def ask(self, request: bytes) -> bytes:
        """Send bytes on a new connection and read until it ends."""
        reader, writer = await self.connect()
        writer.write(request)
        return await asyncio.wait_for(reader.read(-1), PATIENCE)

    def at_rest(self) -> bool:
        """Everything was given back."""
        used = sum(self.balancer.in_flight(address) for address in self.balancer.addresses)
        return self.admission.pending == 0 and self.budget.used == 0 and used == 0 and len(self.line) == 0

    async def close(self) -> None:
        for writer in self._writers:
            writer.close()
        await eventually(self.at_rest)
        await self.server.drain(5.0)
        await self.pool.close()
        self.service.close()


def post(
    body: bytes = b"{}", *, path: bytes = b"/v1/chat/completions", headers: bytes = b"", close: bool = True
) -> bytes:
    """A POST with its length; `headers` are complete lines."""
    closing = b"Connection: close\r\n" if close else b""
    head = b"POST %b HTTP/1.1\r\nHost: h\r\n%b%bContent-Length: %d\r\n\r\n" % (
        path,
        headers,
        closing,
        len(body),
    )
    return head + body


def ok(body: bytes = b"ok", *, headers: bytes = b"") -> bytes:
    """A 200 with its length."""
    return b"HTTP/1.1 200 OK\r\n%bContent-Length: %d\r\n\r\n%b" % (headers, len(body), body)
