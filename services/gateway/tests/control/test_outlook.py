"""What a stopping gateway concludes from DNS, and from the gateway that stays."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

import pytest
from noctaya_gateway.activation.outlook import ALWAYS_THERE, CONFIRM_AFTER, INTERVAL, Outlook, Prospect
from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.backends.json_client import Unreadable
from noctaya_gateway.settings import GatewaySettings
from noctaya_kit.simulation.processes import simulated
from pydantic import ValidationError

ENOUGH = CONFIRM_AFTER + 15


class Cluster:
    def __init__(self) -> None:
        self.names = {ALWAYS_THERE, "chat.team.svc", "code.team.svc"}
        self.stuck: set[str] = set()
        self.is_renewed = True
        self.answers = True
        self.under_way = False
        self.outlook = Outlook("*.team.svc", resolve=self._resolve, ask=self._ask)

    async def run(self, seconds: float) -> list[str]:
        """Let time pass, and list the models that were hopeless at any moment of it."""
        following = asyncio.create_task(self.outlook.follow(lambda: ["chat", "code"]))
        hopeless: set[str] = set()
        for _ in range(int(seconds)):
            await asyncio.sleep(1)
            hopeless.update(filter(self.outlook.is_hopeless, ("chat", "code")))
        following.cancel()
        return sorted(hopeless)

    async def _resolve(self, host: str, port: int) -> Sequence[Address]:
        return [Address("10.0.0.1", port)] if host in self.names else []

    async def _ask(self, address: Address, service: str) -> Prospect:
        if not self.answers:
            raise Unreadable(f"{address}: refused")
        renewal = int(asyncio.get_running_loop().time() // 10) if self.is_renewed else 0
        return Prospect(stuck=renewal if service in self.stuck else None, under_way=self.under_way)


@simulated
async def test_g8_only_the_model_that_is_gone_or_stuck_is_given_up() -> None:
    deleted, stuck = Cluster(), Cluster()
    deleted.names.remove("chat.team.svc")
    stuck.stuck.add("team/code")
    assert await deleted.run(ENOUGH) == ["chat"]
    assert await stuck.run(ENOUGH) == ["code"]


@simulated
async def test_g8_signs_that_pass_do_not_add_up() -> None:
    cluster = Cluster()
    for _ in range(3):
        cluster.names.remove("chat.team.svc")
        cluster.stuck.add("team/code")
        assert await cluster.run(CONFIRM_AFTER - 1) == []
        cluster.names.add("chat.team.svc")
        cluster.stuck.clear()
        assert await cluster.run(INTERVAL) == []


@simulated
async def test_g8_a_name_server_that_knows_no_service_shows_no_deletion() -> None:
    cluster = Cluster()
    cluster.names.clear()
    assert await cluster.run(10 * ENOUGH) == []


@simulated
async def test_g8_a_notice_that_nobody_renews_ends_no_wait() -> None:
    cluster = Cluster()
    cluster.stuck.add("team/chat")
    cluster.is_renewed = False
    assert await cluster.run(10 * ENOUGH) == []


@simulated
async def test_g8_a_start_is_expected_after_a_download_while_another_gateway_answers() -> None:
    cluster = Cluster()
    await cluster.run(ENOUGH)
    assert not cluster.outlook.is_under_way("chat")
    cluster.under_way = True
    await cluster.run(INTERVAL)
    cluster.under_way = False
    await cluster.run(ENOUGH)
    assert cluster.outlook.is_under_way("chat")
    cluster.answers = False
    await cluster.run(ENOUGH)
    assert not cluster.outlook.is_under_way("chat")


@pytest.mark.parametrize("name", ["chat", "chat.team", "http://chat.team.svc", "chat.*.svc", "a.b.svc:80"])
def test_the_public_service_is_the_name_of_a_service(name: str) -> None:
    with pytest.raises(ValidationError, match=r"NAME\.NAMESPACE\.svc"):
        GatewaySettings(backend_url="http://backend", public_service=name)
