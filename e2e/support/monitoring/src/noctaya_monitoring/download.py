"""A download that has stalled: a hub that sends no weights, and the agent behind a Job's Pod."""

import random
import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from noctaya_api import names
from noctaya_kit import Child, beside
from noctaya_model_hub import Effect, Hub, Match, Pattern, running_hub
from noctaya_wake import Fleet, program_path

MODEL: Final = "org/model"


def agent_address() -> str:
    """A loopback address whose port for agents is free: the operator knows no other port."""
    for _ in range(50):
        address = f"127.{random.randint(1, 254)}.{random.randint(0, 254)}.{random.randint(2, 254)}"
        with socket.socket() as probe, suppress(OSError):
            probe.bind((address, names.PREWARM_PORT))
            return address
    raise OSError(f"port {names.PREWARM_PORT} is taken on loopback: another program listens on every address")


@contextmanager
def stalled_download(fleet: Fleet, folder: Path, *, service: str, size: int) -> Iterator[None]:
    """Create a service whose download of `size` bytes makes no progress."""
    hub = Hub()
    tokenizer, weights = Pattern(size=size // 2), Pattern(size=size)
    hub.create(MODEL, {"config.json": "{}", "tokenizer.json": tokenizer, "model.safetensors": weights})
    hub.faults.add(Match(route="cdn"), Effect(stall_after=0))
    fleet.node.job_address = agent_address()
    with beside(running_hub(hub)) as served:
        source, target = f"--source=hf://{MODEL}", f"--target={folder / 'model'}"
        agent = Child(
            "noctaya-prewarm",
            [program_path("noctaya-prewarm"), "download", source, target],
            log=folder / "noctaya-prewarm.log",
            env={
                names.ENV_PREWARM_ENDPOINT: served.url,
                names.ENV_PREWARM_LISTEN_ADDR: f"{fleet.node.job_address}:{names.PREWARM_PORT}",
                "NOCTAYA_PREWARM_TERMINATION_LOG": str(folder / "termination"),
            },
        )
        try:
            fleet.world().create(service, model={"source": {"uri": f"hf://{MODEL}"}}, cache={"prewarm": True})
            yield
        finally:
            agent.kill()
