"""The clusters in which stories play, and what their namespace holds from the start."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from world import GPU, Node, World
from world.kubernetes.admission import GPU_MEMORY, KUEUE_QUEUE
from world.search.story import Changes

SECRETS = {
    "hub": {"HF_TOKEN": "hub-token"},
    "s3": {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "s3-token"},
    "registry": {".dockerconfigjson": "registry-token"},
    "keys": {"key": "sk-first-0123456789abcdef"},
    "new-keys": {"key": "sk-second-0123456789abcdef"},
}


@dataclass(frozen=True)
class Site:
    gpus: tuple[int, ...]
    """Of each node."""
    options: dict[str, Any] = field(default_factory=dict)
    quota: dict[str, str] = field(default_factory=dict)
    runtime: Changes = field(default_factory=dict)
    service: Changes = field(default_factory=dict)
    """What every runtime and every service says there."""

    def world(self, **options: Any) -> World:
        nodes = [Node(f"gpu-{n}", gpus, labels={"pool": "gpu"}) for n, gpus in enumerate(self.gpus, 1)]
        world = World(nodes, runtime=False, **self.options, **options)
        world.allow_pod_templates()
        world.put_claim("models", {"model": "hf://org/model", "new": "hf://org/new"})
        world.put_kueue_queue("team", gpus=1)
        world.put_volcano_queue("team", gpus=1)
        if self.quota:
            world.put_quota(self.quota)
        furnish(world)
        return world


def furnish(world: World) -> None:
    world.put_config_map("templates", {"chat.jinja": "{{ messages }}"})
    for name, data in SECRETS.items():
        world.put_secret(name, data)


SITES = {
    "one GPU": Site((1,)),
    "two GPUs": Site((2,), {"gateways": 2}),
    "two nodes": Site((1, 1), {"storage": "network"}),
    "two nodes with disks": Site((1, 1)),
    "rented GPUs": Site((), {"storage": "network", "rentable": 2}),
    "rented in two zones": Site((), {"storage": "zonal", "rentable": 2, "zones": ("a", "b")}),
    "quota": Site((2,), quota={f"requests.{GPU}": "1"}),
    "HAMi": Site(
        (1,),
        {"add_ons": ["hami"]},
        quota={f"limits.{GPU_MEMORY}": "16384"},
        runtime={"accelerator.sharing": {"supported": True, "method": "HAMi"}},
        service={"resources.fraction.memory": "8Gi"},
    ),
    "Kueue": Site((2,), {"add_ons": ["kueue"]}, service={f"labels.{KUEUE_QUEUE}": "team"}),
    "Volcano": Site(
        (2,),
        {"add_ons": ["volcano"]},
        runtime={"accelerator.scheduler.name": "volcano", "accelerator.scheduler.queue": "team"},
    ),
}
