"""The routers that compete, each in front of simulated engines of its own."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from noctaya_kit import free_ports, until

from ..lab import Lab, Peer, command
from ..peers import start_gateway
from ..request import MODEL
from .clients import CHAT_TEAM, TEAM_KEYS
from .engine.profiles import Profile

SMG_TIMERS: Final = {"load-monitor-interval": 10, "cache-ttl-secs": 180}
"""Its defaults, in seconds."""
SMG_SLOTS: Final = 64
"""What SMG's priority scheduler assumes of a replica; it ignores --max-concurrent-requests."""


def start_engines(lab: Lab, profile: Profile, replicas: int) -> list[Peer]:
    argv = [*profile.command(), f"--served-model-name={MODEL}"]
    return [lab.start("engine", [*argv, f"--port={port}"], port) for port in free_ports(replicas)]


@dataclass(frozen=True, slots=True)
class Contender:
    name: str
    ports: Sequence[int]
    replicas: Sequence[Peer]
    add_replicas: Callable[[Sequence[Peer]], None] = lambda _: None


def straight(replicas: Sequence[Peer]) -> Contender:
    return Contender("straight at the engines", [replica.port for replica in replicas], replicas)


def start_noctaya(lab: Lab, engine: Profile, replicas: Sequence[Peer], *, gateways: int) -> Contender:
    """Start gateways with the defaults, two keys and a long queue. Several get an aggregate scaler."""
    keys = lab.folder / "team-keys"
    keys.write_text(TEAM_KEYS)
    endpoints = lab.folder / f"endpoints-{replicas[0].port}"

    def name_replicas(added: Sequence[Peer]) -> None:
        draft = endpoints.with_suffix(".new")
        draft.write_text("".join(f"127.0.0.1:{replica.port}\n" for replica in (*replicas, *added)))
        draft.replace(endpoints)

    name_replicas(())
    env = {"NOCTAYA_CLIENT_API_KEY_FILE": str(keys), "NOCTAYA_BACKEND_ENDPOINTS": endpoints.as_uri()}
    env |= engine.gateway_variables()
    if gateways > 1:
        env["NOCTAYA_DEMAND_AGGREGATOR_URL"] = _start_aggregate_scaler(lab, gateways).url
        env["NOCTAYA_DEMAND_AUTH_TOKEN_FILE"] = str(lab.key_file)
    started = [start_gateway(lab, replicas[0], **env) for _ in range(gateways)]
    for gateway in started:
        until(partial(_gateway_has, lab, gateway, len(replicas)), what="the gateway has all replicas")
    return Contender("Noctaya", [gateway.port for gateway in started], replicas, name_replicas)


def _start_aggregate_scaler(lab: Lab, gateways: int) -> Peer:
    (port,) = free_ports(1)
    env = {
        "NOCTAYA_AGGREGATOR_LISTEN_ADDR": f"127.0.0.1:{port}",
        "NOCTAYA_SCALER_LISTEN_ADDR": "127.0.0.1:0",
        "NOCTAYA_DEMAND_AUTH_TOKEN_FILE": str(lab.key_file),
        "NOCTAYA_EXPECTED_GATEWAY_MEMBERS": str(gateways),
    }
    return lab.start("aggregate scaler", [command("noctaya-aggregate-scaler")], port, **env)


def _gateway_has(lab: Lab, gateway: Peer, replicas: int) -> bool:
    headers = {"authorization": f"Bearer {CHAT_TEAM.key}"}
    (service,) = lab.http.get(f"{gateway.url}/noctaya/services", headers=headers).json()["services"]
    return bool(service["readyEndpoints"] == replicas)


def start_smg(
    lab: Lab, replicas: Sequence[Peer], *, routers: int, tuning: Sequence[str] = (), speed: int = 1
) -> Contender:
    """Start SGLang's router. Without `tuning` it runs as installed, with the policy `cache_aware`.

    Its timers follow a clock that runs `speed` times as fast. Else it would choose by stale loads.
    """
    timers = [f"--{name}={seconds // speed}" for name, seconds in SMG_TIMERS.items()]
    started = []
    for _ in range(routers):
        port, metrics_port = free_ports(2)
        argv = [lab.program("smg"), "launch", "--host=127.0.0.1", f"--port={port}"]
        argv += ["--prometheus-host=127.0.0.1", f"--prometheus-port={metrics_port}"]
        argv += ["--disable-tokenizer-autoload", *timers, *tuning]
        argv += ["--worker-urls", *(each.url for each in replicas)]
        started.append(lab.start("smg", argv, port))
        lab.stack.callback(started[-1].process.kill)  # it takes five seconds to stop by itself
    for router in started:
        until(partial(_smg_has, lab, router, len(replicas)), what="SMG has all replicas")

    def add_replicas(added: Sequence[Peer]) -> None:
        for router in started:
            for replica in added:
                lab.http.post(f"{router.url}/workers", json={"url": replica.url}).raise_for_status()

    name = "SMG, tuned by hand" if tuning else "SMG"
    return Contender(name, [router.port for router in started], replicas, add_replicas)


def _smg_has(lab: Lab, router: Peer, replicas: int) -> bool:
    workers = lab.http.get(f"{router.url}/workers").json()["workers"]
    return sum(worker["is_healthy"] is True for worker in workers) == replicas


def smg_priorities(lab: Lab, *, replicas: int, for_batch: int) -> list[str]:
    """Make the flags with which one router runs only `for_batch` requests of a batch job at once."""
    rules = {"queue_size": 4096, "queue_timeout_secs": 600, "starvation_threshold_secs": 600}
    for_chat = replicas * SMG_SLOTS - for_batch
    reserved = {"system": 0, "interactive": for_chat, "default": 0, "bulk": 0}
    rules |= {"reserved_per_slot": 0, "can_preempt": False}
    classes = {name: {**rules, "reserved_floor": slots} for name, slots in reserved.items()}
    config = lab.folder / "priorities.yaml"
    config.write_text(json.dumps({"classes": classes}))
    return [
        "--policy=round_robin",  # cache_aware gives one replica most of a burst
        "--priority-scheduler-enabled",
        "--priority-scheduler-default-max-class=interactive",
        f"--priority-scheduler-config={config}",
    ]


def cached_share(lab: Lab, replicas: Sequence[Peer]) -> float:
    """Ask the engines which share of the prompts' tokens they found in their caches."""
    return total_of(lab, replicas, "cached_tokens") / max(1, total_of(lab, replicas, "prompt_tokens"))


def total_of(lab: Lab, replicas: Sequence[Peer], count: str) -> int:
    """Add up one of the engines' `Counts`."""
    return sum(int(lab.http.get(f"{replica.url}/counts").json()[count]) for replica in replicas)
