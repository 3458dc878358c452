"""What counts as a first token, and the arithmetic of a swap against a full start."""

from contextlib import ExitStack
from pathlib import Path

import httpx
import pytest
from noctaya_bench.lab import Lab
from noctaya_bench.measures.standby import report_swaps
from noctaya_bench.measures.swaps import AT_ONCE, LATER
from noctaya_bench.request import first_token


def test_the_median_swap_is_compared_with_the_quicker_start(tmp_path: Path) -> None:
    with ExitStack() as stack:
        lab = Lab(tmp_path, stack, stack, True, None, "", "")
        report_swaps(lab, [60, 20], {LATER: [1, 1, 9], AT_ONCE: [1, 3, 3]}, [0.1])
    assert [row[1].split(" (")[0] for row in lab.finding.summary] == ["0.050 x", "0.150 x"]
    assert lab.finding.missed


def test_a_heartbeat_a_role_and_an_error_are_no_token() -> None:
    role = 'data: {"choices":[{"delta":{"role":"assistant","content":""}}]}'
    body = f': waiting\n\n{role}\n\ndata: {{"error":"the engine died"}}\n\n'
    transport = httpx.MockTransport(lambda _: httpx.Response(200, text=body))
    with (
        httpx.Client(transport=transport, base_url="http://127.0.0.1") as http,
        pytest.raises(RuntimeError, match="the engine died"),
    ):
        first_token(http, "chat")
