"""The clouds' virtual machines with NVIDIA's GPUs, for pools that have no node to look at. Pure."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from typing import Final

from noctaya_cli.nodes.labels import AWS_GROUPS, AZURE_GROUP, INSTANCE_TYPE

_G_SIZES: Final = {"xlarge": 1, "2xlarge": 1, "4xlarge": 1, "8xlarge": 1, "16xlarge": 1, "12xlarge": 4}
_G_LARGEST: Final = {"24xlarge": 4, "48xlarge": 8}
_AWS: Final = (
    # The family, its card's name and MiB in Karpenter's labels, GiB of RAM for each core, and GPUs by size.
    ("g4dn", "t4", 16384, 4, _G_SIZES),
    ("g5", "a10g", 22888, 4, _G_SIZES | _G_LARGEST),
    ("g6", "l4", 22888, 4, _G_SIZES | _G_LARGEST),
    ("gr6", "l4", 22888, 8, {"4xlarge": 1, "8xlarge": 1}),
    ("g6e", "l40s", 45776, 8, _G_SIZES | _G_LARGEST),
    ("p4d", "a100", 40960, 12, {"24xlarge": 8}),
    ("p4de", "a100", 81920, 12, {"24xlarge": 8}),
    ("p5", "h100", 81920, 16, {"4xlarge": 1}),
    ("p5", "h100", 81920, 32 / 3, {"48xlarge": 8}),
    ("p5e", "h200", 144384, 32 / 3, {"48xlarge": 8}),
    ("p5en", "h200", 144384, 32 / 3, {"48xlarge": 8}),
    ("p6-b200", "b200", 183359, 32 / 3, {"48xlarge": 8}),
)
_AZURE: Final = (
    # The size, its card's name in Karpenter's labels, GPUs, cores, and GiB of RAM.
    ("NC4as_T4_v3", "T4", 1, 4, 28),
    ("NC8as_T4_v3", "T4", 1, 8, 56),
    ("NC16as_T4_v3", "T4", 1, 16, 110),
    ("NC64as_T4_v3", "T4", 4, 64, 440),
    ("NV36ads_A10_v5", "A10", 1, 36, 440),
    ("NV72ads_A10_v5", "A10", 2, 72, 880),
    ("NC24ads_A100_v4", "A100", 1, 24, 220),
    ("NC48ads_A100_v4", "A100", 2, 48, 440),
    ("NC96ads_A100_v4", "A100", 4, 96, 880),
    ("NC40ads_H100_v5", "H100", 1, 40, 320),
    ("NC80adis_H100_v5", "H100", 2, 80, 640),
    ("ND96isr_H100_v5", "H100", 8, 96, 1900),
)


@dataclass(frozen=True, kw_only=True)
class Instance:
    """One type of virtual machine. `labels` are those by which a NodePool can ask for it."""

    labels: dict[str, str]
    gpus: int
    cores: int
    gibibytes: int


@cache
def instances_of(group: str) -> Sequence[Instance]:
    """List the types of the Karpenter provider with this API group; none for an unknown provider."""
    if group == AZURE_GROUP:
        return [_azure(*row) for row in _AZURE]
    return [
        _aws(group, f"{family}.{size}", card=card, mebibytes=mebibytes, per_core=per_core, gpus=gpus)
        for family, card, mebibytes, per_core, sizes in (_AWS if group in AWS_GROUPS else ())
        for size, gpus in sizes.items()
    ]


def find_instance(name: str) -> Instance | None:
    """Find a type by its name, in any cloud."""
    known = (*instances_of(AWS_GROUPS[0]), *instances_of(AZURE_GROUP))
    return next((each for each in known if each.labels[INSTANCE_TYPE] == name), None)


def _aws(group: str, name: str, *, card: str, mebibytes: int, per_core: float, gpus: int) -> Instance:
    family, size = name.split(".")
    category, generation = re.findall(r"[a-z]+|\d+", family)[:2]
    cores = 4 * int(size.removesuffix("xlarge") or 1)
    ram = round(cores * per_core)
    facts = {"family": family, "size": size, "category": category, "generation": generation, "cpu": cores}
    facts |= {"memory": ram * 1024, "gpu-name": card, "gpu-memory": mebibytes}
    return _instance(name, f"{group}/instance", facts, gpus=gpus, cores=cores, ram=ram)


def _azure(size: str, card: str, gpus: int, cores: int, ram: int) -> Instance:
    name = f"Standard_{size}"
    facts = {"name": name, "family": "N", "version": size[-1], "cpu": cores, "memory": ram * 1024}
    return _instance(name, f"{AZURE_GROUP}/sku", facts | {"gpu-name": card}, gpus=gpus, cores=cores, ram=ram)


def _instance(
    name: str, prefix: str, facts: dict[str, object], *, gpus: int, cores: int, ram: int
) -> Instance:
    facts = facts | {"gpu-count": gpus, "gpu-manufacturer": "nvidia"}
    labels = {f"{prefix}-{key}": str(value) for key, value in facts.items()}
    labels |= {INSTANCE_TYPE: name, "kubernetes.io/arch": "amd64"}
    return Instance(labels=labels, gpus=gpus, cores=cores, gibibytes=ram)
