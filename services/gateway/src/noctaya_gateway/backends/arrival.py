"""Whether a request can have reached its backend, when the connection broke before any answer.

A server that ends an idle connection may do so at the moment at which the next request leaves. The request
then meets a socket that is closed and is lost, and may go out again. A server that took it, worked on it and
died must not take a second one with it. The difference is known to the kernel: it counts the bytes that the
other side has confirmed, and the end of a connection confirms all that came before it.

The kernel of a killed server goes on confirming bytes while it frees the server's memory. It then resets each
connection that holds unread bytes, and closes the others in order. So a reset tells that the server never had
the whole request, provided that no proxy stands between, which may reset for reasons of its own.
"""

from __future__ import annotations

import asyncio
import errno
import socket
import struct

from noctaya_gateway.backends.balancer import Address

_TCP_INFO = struct.Struct("=2xBB52xI60xQ")
"""`tcpi_retransmits`, `tcpi_probes`, `tcpi_last_ack_recv` and `tcpi_bytes_acked` of Linux's `tcp_info`."""
_LOOPBACK = ("127.0.0.1", "::1")

UNREACHABLE = "The model server can no longer be reached."


def why_lost(error: Exception | None) -> str:
    """The message for the client of a connection that ended with `error` before the answer did."""
    if isinstance(error, OSError) and error.errno in (errno.ETIMEDOUT, errno.EHOSTUNREACH, errno.ENETUNREACH):
        return UNREACHABLE
    return "The model server closed the connection before its answer ended."


def was_left_unread(error: Exception | None, address: Address) -> bool:
    """Tell whether the server on this machine, reached without a proxy, ended before it read the request."""
    return isinstance(error, ConnectionResetError) and address.host in _LOOPBACK


def confirmed_bytes(transport: asyncio.BaseTransport) -> int | None:
    """Bytes that the other side has confirmed since the connection began; None if unknown."""
    info = _tcp_info(transport)
    return None if info is None else info[3] - 1  # the first one stands for the connection itself


def silent_seconds(transport: asyncio.BaseTransport) -> float:
    """The time since the other side confirmed anything, if the kernel is repeating itself in vain; else 0.

    Keepalive does not cover unconfirmed bytes, which the kernel repeats for 15 minutes. `TCP_USER_TIMEOUT`
    would, but it also ends a connection whose server is alive and has not read a large request yet.
    """
    retransmits, probes, milliseconds, _ = _tcp_info(transport) or (0, 0, 0, 0)
    return milliseconds / 1000 if retransmits > 1 or probes > 1 else 0.0


def _tcp_info(transport: asyncio.BaseTransport) -> tuple[int, ...] | None:
    sock = transport.get_extra_info("socket")
    option = getattr(socket, "TCP_INFO", None)
    if sock is None or option is None or sock.family not in (socket.AF_INET, socket.AF_INET6):
        return None
    try:
        return _TCP_INFO.unpack(sock.getsockopt(socket.IPPROTO_TCP, option, _TCP_INFO.size))
    except (OSError, struct.error):
        return None
