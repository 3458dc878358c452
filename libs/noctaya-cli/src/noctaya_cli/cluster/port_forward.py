"""HTTP to a Pod through a port-forward, which goes by the kubelet and so past NetworkPolicies and firewalls.

The Kubernetes client makes the WebSocket's handshake, so it logs in like any other request.
No local port is opened. Import this module only when it is needed, since its library is slow to import.
"""

from __future__ import annotations

import base64
import io
import os
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection, HTTPException
from typing import Any, Final

from websocket import ABNF, WebSocket, WebSocketConnectionClosedException, WebSocketException
from websocket import WebSocketTimeoutException as WebSocketTimeout

from noctaya_cli.cluster.access import Reader, Upgraded, short
from noctaya_cli.errors import ClusterError, Silent
from noctaya_cli.responses import CHUNK

PROTOCOL: Final = "v4.channel.k8s.io"
"""Each message begins with its channel, and each channel begins with the port in two bytes."""
DATA: Final = b"\x00"
ERRORS: Final = b"\x01"


class _Tunnel(io.RawIOBase):
    """The bytes to and from a Pod's port, with the methods that http.client calls on a socket."""

    def __init__(self, upgraded: Upgraded, port: int) -> None:
        self._websocket = WebSocket()
        self._websocket.sock = upgraded  # type: ignore[assignment]
        self._port = port
        self._unopened = {DATA, ERRORS}
        self._unread = memoryview(b"")

    def sendall(self, data: bytes) -> None:
        # If the other side closes early, what it has sent gives the reason.
        with suppress(WebSocketConnectionClosedException, ConnectionError):
            for start in range(0, len(data), CHUNK):
                self._websocket.send_binary(DATA + data[start : start + CHUNK])

    def makefile(self, _mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def close(self) -> None:
        """Stay open, since http.client closes its socket before it reads the last answer."""

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        while not self._unread:
            if (data := self._receive()) is None:
                return 0
            self._unread = memoryview(data)
        size = min(len(buffer), len(self._unread))
        buffer[:size] = self._unread[:size]
        self._unread = self._unread[size:]
        return size

    def _receive(self) -> bytes | None:
        """Return the Pod's bytes in the next message, or None at the end. Raises the kubelet's error."""
        try:
            opcode, message = self._websocket.recv_data()
        except (WebSocketConnectionClosedException, BrokenPipeError):
            return None
        if opcode == ABNF.OPCODE_CLOSE:
            return None
        channel, content = message[:1], message[1:]
        if channel in self._unopened:
            self._unopened.remove(channel)
            content = content[2:]
        if channel == ERRORS and content:
            if b"connection refused" in content:
                raise ClusterError(f"nothing listens on port {self._port} in the Pod")
            raise ClusterError(short(ClusterError(content.decode(errors="replace"))))
        return bytes(content)


@contextmanager
def forwarded(cluster: Reader, pod_path: str, port: int, *, timeout: float) -> Iterator[HTTPConnection]:
    """Connect to a Pod's port for one request. Raises ClusterError, also for failures within the block."""
    headers = {
        "Connection": "Upgrade",
        "Upgrade": "websocket",
        "Sec-WebSocket-Version": "13",
        "Sec-WebSocket-Key": base64.b64encode(os.urandom(16)).decode(),
        "Sec-WebSocket-Protocol": PROTOCOL,
    }
    with closing(cluster.upgrade(f"{pod_path}/portforward", {"ports": str(port)}, headers)) as upgraded:
        upgraded.socket.settimeout(timeout)
        connection = HTTPConnection("localhost", port)
        connection.sock = _Tunnel(upgraded, port)
        try:
            yield connection
        except (WebSocketTimeout, TimeoutError) as error:
            raise Silent(f"the Pod did not answer within {timeout:g} s") from error
        except (WebSocketException, HTTPException, OSError) as error:
            raise ClusterError(f"the Pod gave no whole answer: {short(error)}") from error
        except ValueError:
            # The error would tell the API key.
            raise ClusterError("a header holds a character that HTTP does not allow") from None
