"""What `--standby` asks of engine, accelerator and namespace, and the memory that it leaves a model. Pure."""

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from noctaya_api._shared.standby.plan import beyond_share, memory_flag, pod_security_problem
from noctaya_api.v1alpha1.inference_runtime import Family

from noctaya_cli.deploy.request import DeployError, Request
from noctaya_cli.models.nodes import Accelerator, Node, vendor_of

SLEEPER_BYTES: Final = 2 * 10**9
"""What an engine on standby leaves on the device: the upper end of the reported figures."""
ASSUMED_SLEEPERS: Final = 2
"""Where a node doesn't say among how many Pods it shares a device."""
_SHOWN_NODES: Final = 3


def sleepers(device: Accelerator) -> int:
    """How many other models can be on standby on a device."""
    return device.shares - 1 if device.shares > 1 else ASSUMED_SLEEPERS


def awake_share(family: Family, device_bytes: int, others: int) -> float:
    """The part of a device's memory for the model that is awake beside `others` on standby."""
    share = 1 - beyond_share(family) - others * SLEEPER_BYTES / device_bytes
    return max(0.01, math.floor(100 * share) / 100)


def standby_families(request: Request, families: Sequence[Family]) -> tuple[Family, ...]:
    """Those of a model's engines that can go on standby. Raises DeployError if none can."""
    if able := tuple(filter(memory_flag, families)):
        return able
    raise DeployError(
        f"--standby needs vLLM or SGLang, but {request.uri} would run on {' or '.join(families)}\n"
        "take a Transformers checkpoint, choose with --engine, or leave --standby out"
    )


def refuse_namespace(namespace: str, labels: Mapping[str, str]) -> None:
    """Raises DeployError if the namespace's Pod Security level rules standby out."""
    if problem := pod_security_problem(namespace, labels):
        raise DeployError(
            f"--standby {problem.message.replace('remove scaling.standby', 'leave --standby out')}"
        )


def unshared(request: Request, nodes: Sequence[Node]) -> Iterator[str]:
    """The refusal for a cluster without an accelerator that models can share."""
    runtime = f" that the runtime {request.runtime} uses" if request.runtime else ""
    yield f"--standby needs a time-sliced accelerator{runtime}, and there is none; nothing was created"
    devices = [
        (node, each) for node in nodes for each in node.accelerators.values() if vendor_of(each.resource)
    ]
    for node, device in devices[:_SHOWN_NODES]:
        how = "time-sliced" if device.time_sliced else "split by MPS" if device.mps else "not shared"
        yield f"  node {node.name} has {device.resource}, {how}"
    yield "what would work:"
    yield "  time-slicing in the device plugin, with one replica a model and renameByDefault: true"
    yield "  for such a node, a runtime that tolerates it, with accelerator.sharing.timeSliced: true"
    yield "  the same command without --standby"
