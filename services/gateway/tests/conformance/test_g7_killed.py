"""G7: a request that goes to an engine at the moment at which it is killed."""

from __future__ import annotations

import asyncio
import signal
import sys
from pathlib import Path

import pytest
from noctaya_kit import eventually

from .conftest import Start

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")

BODY = b'{"prompt": "%b"}' % (b"a" * 1000)
MUTE_ENGINE = """
import http.server, threading

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200 if self.path == "/health" else 404)
        self.send_header("content-length", "0")
        self.end_headers()

    def do_POST(self):
        self.rfile.read(int(self.headers["content-length"]))
        print("has read the request", flush=True)
        threading.Event().wait()

server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
print(server.server_port, flush=True)
server.serve_forever()
"""


def has_unread_request(port: int) -> bool:
    rows = (line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:])
    queues = (row[4] for row in rows if row[1].endswith(f":{port:04X}"))
    return any(int(queue.partition(":")[2], 16) > len(BODY) for queue in queues)


@pytest.mark.parametrize(("has_read", "status", "calls"), [(False, 200, 1), (True, 502, 0)])
async def test_g7_a_request_goes_to_the_next_engine_only_if_the_killed_one_never_read_it(
    start: Start, tmp_path: Path, has_read: bool, status: int, calls: int
) -> None:
    (addresses := tmp_path / "endpoints").touch()
    rig = await start(
        healthy=False, NOCTAYA_BACKEND_ENDPOINTS=f"file://{addresses}", NOCTAYA_PROBE_FALL="999"
    )
    engine = await asyncio.create_subprocess_exec(
        sys.executable, "-c", MUTE_ENGINE, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.DEVNULL
    )
    try:
        assert engine.stdout is not None
        port = int(await engine.stdout.readline())
        addresses.write_text(f"127.0.0.1:{port}\n")
        await eventually(rig.gateway.backend_ready)
        if not has_read:
            # As while the memory of a killed process is freed, its kernel still confirms what arrives.
            engine.send_signal(signal.SIGSTOP)
        asking = asyncio.ensure_future(rig.gateway.ask(body=BODY))
        await (engine.stdout.readline() if has_read else eventually(lambda: has_unread_request(port)))
    finally:
        engine.kill()
        await engine.communicate()
    rig.backend.set_healthy(True)
    addresses.write_text(f"{rig.backend.endpoint}\n")
    assert ((await asking).status, len(rig.backend.calls)) == (status, calls)
