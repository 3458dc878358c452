"""Play workloads through the real gateway on a virtual clock, without sockets.

This leaves out `noctaya run` and the gateway's CPU time. It needs a process of its own, since the gateway's
modules bind `time.monotonic` when they are imported. The exit code is 1 if a goal was missed.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import random
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final
from unittest.mock import Mock, patch

from ..finding import Finding
from ..request import MODEL
from .engine.profiles import Profile
from .engine.server import Engine
from .replay import Outcome, greet, replay, report
from .virtual_loop import VirtualLoop
from .workloads import QUEUE, USUAL_ROWS, Row, parse_rows

GATEWAY_PORT: Final = 8080


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("rows", nargs="?", default=USUAL_ROWS, metavar="WORKLOAD@ENGINE,...")
    try:
        rows = parse_rows(parser.parse_args().rows)
    except ValueError as error:
        parser.error(str(error))
    finding = Finding()
    with tempfile.TemporaryDirectory() as folder:
        report(finding, {row: _compare(row, Path(folder, "keys")) for row in rows})
    print(finding.markdown())
    return int(finding.missed)


def _compare(row: Row, keys: Path) -> list[Outcome]:
    keys.write_text(row.key_lines())
    outcomes = []
    for play in (_alone(row), *(_through_gateway(row, profile, keys) for profile in row.profiles)):
        random.seed(0)
        with patch.object(time, "monotonic", _now), asyncio.Runner(loop_factory=VirtualLoop) as runner:
            outcomes.append(runner.run(play))
    return outcomes


def _now() -> float:
    return asyncio.get_running_loop().time()


async def _start_engines(profile: Profile, replicas: int) -> Sequence[int]:
    ports = range(8000, 8000 + replicas)
    for port in ports:
        await Engine(profile, MODEL).listen(port)
    return ports


async def _alone(row: Row) -> Outcome:
    engines = await _start_engines(row.profiles[0], row.replicas)
    return await replay(row, engines, engines)


async def _through_gateway(row: Row, profile: Profile, keys: Path) -> Outcome:
    from noctaya_gateway import settings, wiring  # noqa: PLC0415  only now that the clock is virtual

    engines = await _start_engines(profile, row.replicas)
    variables = {
        "NOCTAYA_BACKEND_URL": f"http://127.0.0.1:{engines[0]}",
        "NOCTAYA_BACKEND_ENDPOINTS": ",".join(f"127.0.0.1:{port}" for port in engines),
        "NOCTAYA_SERVICE_NAME": MODEL,
        "NOCTAYA_CLIENT_API_KEY_FILE": str(keys),
        "NOCTAYA_MAX_QUEUE": str(QUEUE),
        "NOCTAYA_ACCESS_LOG": "none",
    }
    with patch.dict(os.environ, variables | profile.gateway_variables(), clear=True):
        gateway = wiring.build_gateway(settings.load())
    await gateway.services.start()
    listener = Mock(getsockname=lambda: ("127.0.0.1", GATEWAY_PORT))
    with patch("noctaya_service.process.http_server.bind_sockets", return_value=[listener]):
        await gateway.listeners.start()
    await greet(row, GATEWAY_PORT)
    await asyncio.sleep(2)  # until all replicas are ready
    outcome = await replay(row, [GATEWAY_PORT], engines)
    await gateway.services.stop()
    return outcome


if __name__ == "__main__":
    sys.exit(main())
