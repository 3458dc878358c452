"""P5: resident memory shortly after the start, before any request."""

from __future__ import annotations

import time

from ..finding import Finding
from ..lab import Lab
from ..peers import GATEWAY, start_gateway, start_peers

SETTLE_SECONDS = 2.0


def measure(lab: Lab) -> Finding:
    """The gateway twice: alone with its own scaler, and as one of several that report to an aggregate."""
    backend = lab.start_stub()
    peers = start_peers(lab, backend)
    peers["gateway, one of several: reports, no gRPC"] = start_gateway(
        lab,
        backend,
        NOCTAYA_DEMAND_AGGREGATOR_URL="http://127.0.0.1:1/v1/demand",
        NOCTAYA_DEMAND_AUTH_TOKEN_FILE=lab.secret_file(),
    )
    time.sleep(SETTLE_SECONDS)
    finding = Finding("P5", "Memory at start", ("proxy", "RSS MB"))
    finding.rows = [(name, f"{peer.megabytes():.0f}") for name, peer in peers.items()]
    size = peers[GATEWAY].megabytes()
    finding.at_most("RSS <= 60 MB", size, 60, f"{size:.0f} MB")
    return finding
