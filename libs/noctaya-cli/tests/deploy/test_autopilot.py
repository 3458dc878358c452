"""`deploy` says beforehand what GKE Autopilot will refuse. `./dev apiserver` applies its rules."""

import pytest

from .conftest import Deploy
from .samples import node
from .store import NODES, Store

MODEL = "models:\n  chat:\n    source: hf://Qwen/Qwen3-8B\n    acceleratorMemory: 24G\n"
L4 = "    nodeSelector: {cloud.google.com/gke-accelerator: nvidia-l4}\n"
LISTED = "    nodeSelector: {cloud.google.com/gke-accelerator: [nvidia-l4, nvidia-tesla-a100]}\n"
POOL = "    nodeSelector: {cloud.google.com/gke-nodepool: gpus}\n"


@pytest.mark.parametrize(
    ("name", "fields", "refused"),
    [
        ("gk3-one", L4, []),
        ("gk3-one", POOL, ["a Pod that doesn't name its GPU", "the selector cloud.google.com/gke-nodepool"]),
        ("gk3-one", L4 + "    standby: 8h\n", ["the host path that standby needs"]),
        ("gk3-one", LISTED, ["a list of GPUs"]),
        ("gke-one", POOL, []),
        ("gke-one", LISTED, []),
    ],
)
def test_deploy_warns_only_of_what_autopilot_refuses(
    api: Store, apply: Deploy, name: str, fields: str, refused: list[str]
) -> None:
    api.collections[NODES] = [node(name, labels={"cloud.google.com/gke-nodepool": "default-pool"})]
    said = " ".join(apply(MODEL + fields).output.split())
    assert [part.partition(";")[0] for part in said.split("GKE Autopilot refuses ")[1:]] == refused
