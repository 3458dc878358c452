"""P15: how many follow-ups stay on their replica, and how evenly four replicas are loaded."""

from __future__ import annotations

import asyncio
import random
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Final

import httpx
from noctaya_kit import until

from ..figures import written
from ..lab import Lab, Peer
from ..peers import start_baseline, start_gateway
from ..request import API_KEY, CHAT, MODEL

REPLICAS: Final = 4
GATEWAYS: Final = 2
TURNS: Final = 8
USERS: Final = (2, 16, 64)
SYSTEM: Final = {"role": "system", "content": "Every conversation begins with this text. " * 100}


@dataclass
class Tally:
    follow_ups: int = 0
    stayed: int = 0
    requests: Counter[str] = field(default_factory=Counter)
    """By the replica's process id."""


async def measure(lab: Lab) -> None:
    lab.finding.columns = ("gateway", "users", "follow-ups", "stayed, %", "busiest / mean", "most at once")
    starts: dict[str, Callable[..., Peer]] = {"gateway": start_gateway}
    if lab.baseline:
        starts["baseline"] = start_baseline
    for name, start in starts.items():
        stubs = [lab.start_stub() for _ in range(REPLICAS)]
        for stub in stubs:
            lab.control(stub, tokenDelay="10ms")
        endpoints = ",".join(f"127.0.0.1:{stub.port}" for stub in stubs)
        gateways = [start(lab, stubs[0], NOCTAYA_BACKEND_ENDPOINTS=endpoints) for _ in range(GATEWAYS)]
        for gateway in gateways:
            until(partial(_knows_all, lab, gateway), what="all replicas are ready")
        for users in USERS:  # in rising order, since a stub keeps its highest peak
            tally = await _converse(gateways, users, conversations=lab.pick(quick=2, full=6) * max(users, 16))
            share = 100 * tally.stayed / tally.follow_ups
            spread = max(tally.requests.values()) * REPLICAS / tally.requests.total()
            peak = max(lab.control(stub)["peak"] for stub in stubs)
            row = (name, str(users), f"{tally.follow_ups:,}", written(share), written(spread), str(peak))
            lab.finding.rows.append(row)
            if name == "gateway":
                lab.finding.note(f"follow-ups that stay, {users} users", f"{written(share)} %")


def _knows_all(lab: Lab, gateway: Peer) -> bool:
    (service,) = lab.http.get(f"{gateway.url}/noctaya/services").json()["services"]
    return bool(service["readyEndpoints"] == REPLICAS)


async def _converse(gateways: Sequence[Peer], users: int, *, conversations: int) -> Tally:
    """Each user holds one conversation after the other, and sends each turn through any of the gateways."""
    tally, topics = Tally(), iter(range(conversations))

    async def user() -> None:
        headers = {"authorization": f"Bearer {API_KEY}"}
        async with httpx.AsyncClient(trust_env=False, verify=False, headers=headers, timeout=60) as client:
            for topic in topics:
                chance, last = random.Random(topic), ""
                messages = [SYSTEM, {"role": "user", "content": f"Topic {topic} of {users}"}]
                for _ in range(TURNS):
                    body = {"model": MODEL, "messages": messages, "max_tokens": chance.randint(2, 40)}
                    reply = await client.post(chance.choice(gateways).url + CHAT, json=body)
                    replica = reply.raise_for_status().headers["x-stub-pid"]
                    tally.requests[replica] += 1
                    tally.follow_ups += bool(last)
                    tally.stayed += replica == last
                    last = replica
                    messages += [reply.json()["choices"][0]["message"], {"role": "user", "content": "Go on."}]

    await asyncio.gather(*(user() for _ in range(users)))
    return tally
