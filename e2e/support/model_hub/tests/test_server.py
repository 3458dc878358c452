"""What a stopped server and a client that has gone leave behind."""

import asyncio
import socket
import threading

import httpx
import pytest
from noctaya_kit import WAIT_SECONDS, beside
from noctaya_model_hub import Effect, Hub, Match
from noctaya_model_hub.exchange import Reply, Request
from noctaya_model_hub.server import RESET_ON_CLOSE, listening

ABANDONED = b"GET /abandoned HTTP/1.1\r\n\r\n"


@pytest.mark.parametrize("turns", range(6))
async def test_a_connection_that_is_being_accepted_is_closed_too(turns: int) -> None:
    with socket.socket() as client:
        async with listening(lambda request: Reply(200), Hub()) as port:
            client.connect(("127.0.0.1", port))
            for _ in range(turns):
                await asyncio.sleep(0)
        assert asyncio.all_tasks() == {asyncio.current_task()}


def status_of_next(port: int) -> int:
    url = f"http://127.0.0.1:{port}/next"
    return httpx.get(url, trust_env=False, verify=False, timeout=WAIT_SECONDS).status_code


@pytest.mark.parametrize("reset", [False, True])
async def test_a_request_whose_client_has_left_meets_no_fault_and_is_not_logged(reset: bool) -> None:
    hub = Hub()
    async with listening(lambda request: Reply(200), hub) as port:
        # Blocking calls keep the hub, which shares this event loop, from seeing the request in time.
        with socket.create_connection(("127.0.0.1", port)) as client:
            client.sendall(ABANDONED)
            if reset:
                client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET_ON_CLOSE)
        hub.faults.add(Match(calls={1}), Effect(status=503))
        assert await asyncio.to_thread(status_of_next, port) == 503
    assert [request.target for request in hub.requests] == ["/next"]


@pytest.mark.parametrize("changed", ["faults", "requests"])
def test_the_next_step_waits_for_a_request_that_the_hub_has_begun_to_answer(changed: str) -> None:
    hub, begun, next_step = Hub(), threading.Event(), threading.Event()

    def answer(request: Request) -> Reply:
        begun.set()
        next_step.wait(0.2)  # runs out, since the next step waits
        return Reply(200)

    with beside(listening(answer, hub)) as port:
        with socket.create_connection(("127.0.0.1", port)) as client:
            client.sendall(ABANDONED)
            assert begun.wait(WAIT_SECONDS)
        if changed == "faults":
            hub.faults.add(Match(calls={1}), Effect(status=503))
        else:
            hub.requests.clear()
        next_step.set()
        status_of_next(port)
    assert [request.status for request in hub.requests] == ([200, 503] if changed == "faults" else [200])
