"""Nodes as pools: how much each has for our replicas, and where a waiting Pod would fit if they stopped."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final, NamedTuple

from noctaya_api.conditions import WaitCause
from noctaya_core.cluster.cards import GPU_MEMORY, HAMI, plugin_of
from noctaya_core.turns import Option, Place

from noctaya_operator.kube.objects import Key, Object, annotations_of, condition_of, key_of
from noctaya_operator.room.claims import DevicePools, NoDevicesError
from noctaya_operator.room.placement import can_run, runs_like, selects_pod
from noctaya_operator.room.pods import COMPUTE, MEMORY, POD_COUNT, REQUIRED, Amounts, describe, requests_of
from noctaya_operator.room.requests import Request, amounts_on_node
from noctaya_operator.room.shared_card import offers_memory
from noctaya_operator.room.shares import Gpu, Share, choices, gpus_of, shares_of, taken_by

MAX_CACHED_REQUESTS: Final = 4096
_BUILT_IN: Final = frozenset({*COMPUTE, POD_COUNT})


@dataclass(frozen=True)
class Load:
    """What the Pods of other workloads take of one node."""

    amounts: Amounts = field(default_factory=dict)
    shares: tuple[Share, ...] = ()
    anti_affinity: tuple[Object, ...] = ()
    """The terms by which they keep other Pods away."""
    claimants: frozenset[Key] = frozenset()
    """Those with resource claims."""


def load_of(pods: Iterable[Object], beside: Load) -> Load:
    """The sum over full Pods and the load `beside` them."""
    amounts, shares, terms = Counter(beside.amounts), list(beside.shares), list(beside.anti_affinity)
    claimants = set(beside.claimants)
    for pod in pods:
        amounts.update({**requests_of(pod.get("spec") or {}), POD_COUNT: 1})
        shares += shares_of(annotations_of(pod))
        terms += ((pod["spec"].get("affinity") or {}).get("podAntiAffinity") or {}).get(REQUIRED) or ()
        if pod["spec"].get("resourceClaims"):
            claimants.add(key_of(pod))
    return Load(amounts, tuple(sorted(shares)), tuple(terms), frozenset(claimants))


class Fit(NamedTuple):
    """Where a request could run; or, without options, why nowhere."""

    options: tuple[Option, ...]
    shortage: str = ""
    cause: WaitCause | None = None
    """As in `Shortage`."""


class Candidates:
    """Finds the nodes that suit a request, whatever runs on them.

    Args:
        nodes: pruned nodes by name.
    """

    def __init__(self, nodes: Mapping[str, Object]) -> None:
        self.nodes = nodes
        self._found: dict[tuple[str, str], list[str]] = {}

    def of(self, request: Request) -> Sequence[str]:
        """The ready nodes with its accelerator that pass its selectors, tolerations and volumes."""
        key = request.accelerator, request.placement
        if key not in self._found:
            if len(self._found) >= MAX_CACHED_REQUESTS:
                self._found.clear()
            spec, volumes = json.loads(request.placement)
            self._found[key] = [
                name
                for name, node in self.nodes.items()
                if ("/" not in request.accelerator or node["status"]["allocatable"].get(request.accelerator))
                and condition_of(node, "Ready").get("status", "True") == "True"
                and can_run(spec, node, volumes)
            ]
        return _allowed(self._found[key], request)


class NodePools:
    """The pools of all known nodes. They stay the same while our replicas come and go.

    Args:
        candidates: the nodes that could be read.
        loads: by node, what other workloads take; a node is missing if its Pods are unknown.
        unread: for nodes that could not be read, the specs of replicas that show what can run there.
        devices: those of dynamic resource allocation.
    """

    def __init__(
        self,
        candidates: Candidates,
        loads: Mapping[str, Load],
        unread: Mapping[str, Sequence[Mapping[str, Any]]],
        devices: DevicePools | None = None,
    ) -> None:
        self.devices = devices or DevicePools()
        self.candidates, self.loads, self.unread = candidates, loads, unread
        self.capacity = dict(self.devices.capacity)
        self._gpus: dict[str, list[Gpu]] = {}
        self._sizes: dict[tuple[str, str], dict[str, int]] = {}
        self._fits: dict[Request, Fit] = {}
        for name, node in candidates.nodes.items():
            load = loads.get(name, Load())
            for resource, amount in node["status"]["allocatable"].items():
                self.capacity[resource, name] = max(0, amount - load.amounts.get(resource, 0))
            gpus = self._gpus[name] = gpus_of(node)
            taken = taken_by(load.shares, gpus)
            for gpu in gpus:
                for place, amount in gpu.pools(gpu.slots, gpu.memory, gpu.cores).items():
                    self.capacity[place] = max(0, amount - taken[place])

    def uses(self, pod: Object) -> dict[Place, int]:
        """What a placed replica takes of its node and of that node's shared GPUs."""
        node = pod["spec"]["nodeName"]
        used = {(resource, node): amount for resource, amount in amounts_on_node(pod).items()}
        if gpus := self._gpus.get(node):
            used |= +taken_by(shares_of(annotations_of(pod)), gpus)
        return used

    def fit(self, request: Request) -> Fit:
        """Where a request would fit if all our replicas stopped; the same object for equal requests."""
        if request not in self._fits:
            if len(self._fits) >= MAX_CACHED_REQUESTS:
                self._fits.clear()
            self._fits[request] = self._fit(request)
        return self._fits[request]

    def _fit(self, request: Request) -> Fit:
        if request.obstacle:
            return Fit((), request.obstacle.text, request.obstacle.cause)
        fit = self._fit_resources(request)
        if not fit.options or not request.devices:
            return fit
        try:
            ways = self.devices.ways(request.devices, (option.node for option in fit.options))
        except NoDevicesError as error:
            return Fit((), str(error), error.cause)
        # With `short_of` the rules wait a moment, in which the scheduler places a Pod that has room.
        return Fit(
            tuple(
                replace(
                    option,
                    needs=way + Counter(option.needs),
                    short_of=(request.accelerator, option.node) if request.undecided else None,
                )
                for option in fit.options
                for way in ways.get(option.node, ())
            )
        )

    def _fit_resources(self, request: Request) -> Fit:
        if request.unchecked and not request.reported:
            return Fit((), f"it may be waiting because of {request.unchecked}, which turns can't check")
        nodes, shortage = self._large_enough(request)
        options = [*self._options(request, nodes), *self._unread_options(request)]
        if options:
            return Fit(tuple(options))
        if nodes:
            return self._gpu_shortage(request, nodes)
        if self._lacks_declaration(request):
            return Fit((), f"no suitable node offers {GPU_MEMORY}", WaitCause.GPU_MEMORY_UNDECLARED)
        if self.unread and not request.reported:
            shortage = f"nodes can't be read, and the scheduler reports no lack of {request.accelerator}"
        return Fit((), shortage)

    def _lacks_declaration(self, request: Request) -> bool:
        """Whether a request for a shared card has suitable nodes, but none that offers its memory."""
        suitable = [self.candidates.nodes[name] for name in self.candidates.of(request)]
        return (
            GPU_MEMORY in dict(request.amounts) and bool(suitable) and not any(map(offers_memory, suitable))
        )

    def _large_enough(self, request: Request) -> tuple[Sequence[str], str]:
        """The suitable nodes that have enough of each resource; if there is none, also the reason."""
        nodes = self.candidates.of(request)
        if request.devices:
            nodes = [node for node in nodes if node in self.devices.nodes] or nodes
        if request.foreign_labels is not None:
            labels = dict(request.foreign_labels)
            known = (node for node in nodes if node in self.loads)
            nodes = [
                node
                for node in known
                if not any(selects_pod(term, labels) for term in self.loads[node].anti_affinity)
            ]
        if not nodes:
            kind = "node" if request.accelerator == MEMORY else f"node with {request.accelerator}"
            return (), f"no ready {kind} suits its selectors, tolerations and volumes"
        for resource, amount in request.amounts:
            sizes, suitable = self._sizes_of(request.accelerator, resource), nodes
            nodes = [node for node in suitable if sizes.get(node, amount) >= amount]
            if not nodes:
                most = describe(resource, max(sizes[node] for node in suitable))
                return (), (
                    "every suitable node has reached its limit of Pods"
                    if resource == POD_COUNT
                    else f"it needs {describe(resource, amount, round_up=True)} of {resource}, "
                    f"and the largest suitable node has {most} for models"
                )
        return nodes, ""

    def _sizes_of(self, accelerator: str, resource: str) -> Mapping[str, int]:
        """How much of a resource each node has for replicas, for the nodes that limit it as a whole."""
        if (accelerator, resource) not in self._sizes:
            plugin = plugin_of(accelerator)
            per_gpu = plugin is not None and resource in plugin.per_gpu
            self._sizes[accelerator, resource] = {
                node: self.capacity.get((resource, node), 0)
                for node in self.candidates.nodes
                if not (per_gpu and self._shared(accelerator, node))
                and (resource not in _BUILT_IN or (resource, node) in self.capacity)
            }
        return self._sizes[accelerator, resource]

    def _shared(self, accelerator: str, node: str) -> list[Gpu]:
        return [gpu for gpu in self._gpus[node] if gpu.plugin.count == accelerator]

    def _options(self, request: Request, nodes: Iterable[str]) -> Iterator[Option]:
        accelerator, amounts = request.accelerator, dict(request.amounts)
        limited = [(name, amount, self._sizes_of(accelerator, name)) for name, amount in request.amounts]
        for node in nodes:
            needs = {(resource, node): amount for resource, amount, sizes in limited if node in sizes}
            needs.update(request.quota)
            short_of = (accelerator, node) if request.reported and node not in self.loads else None
            if not self._gpus[node] or not self._shared(accelerator, node):
                yield Option(node=node, needs=needs, short_of=short_of)
                continue
            wanted = (gpu.needed(amounts) for gpu in self._usable(request, node))
            fitting = [each for each in wanted if all(self.capacity[place] >= each[place] for place in each)]
            for chosen in choices(fitting, amounts[accelerator]):
                memory = sum(amount for (resource, _), amount in chosen.items() if resource == HAMI.memory)
                if all(memory <= size for _, size in request.gpu_memory_quotas):
                    charged = {place: memory for place, _ in request.gpu_memory_quotas if memory}
                    yield Option(node=node, needs=needs | chosen | charged, short_of=short_of)

    def _usable(self, request: Request, node: str) -> list[Gpu]:
        filters = dict(request.gpu_filters)
        return [gpu for gpu in self._shared(request.accelerator, node) if gpu.usable and gpu.passes(filters)]

    def _gpu_shortage(self, request: Request, nodes: Sequence[str]) -> Fit:
        amounts = dict(request.amounts)
        gpus = [gpu for node in nodes for gpu in self._usable(request, node)]
        if not gpus:
            return Fit((), "the shared GPUs of all suitable nodes are unhealthy, excluded, or in MIG mode")
        plugin = gpus[0].plugin
        share = " and ".join(f"{amounts[name]} of {name}" for name in plugin.per_gpu if name in amounts)
        count = amounts[request.accelerator]
        least = count * min(gpu.needed(amounts)[plugin.memory, f"{gpu.node}/{gpu.id}"] for gpu in gpus)
        for (resource, quota), size in request.gpu_memory_quotas:
            if plugin is HAMI and least > size:
                return Fit((), f"it needs {least} of {resource}, and the {quota} has {size} for models")
        most = max(self.capacity[plugin.memory, f"{gpu.node}/{gpu.id}"] for gpu in gpus)
        shortage = (
            f"it needs {count} GPU{'s' if count > 1 else ''} with {share or 'all memory'} on one node, and "
            f"no suitable node has that; the largest GPU has {most} of {plugin.memory} for models"
        )
        return Fit((), shortage, WaitCause.TOO_LARGE)

    def _unread_options(self, request: Request) -> Iterator[Option]:
        """Options on nodes that can't be read. Only what the scheduler or a quota has refused counts."""
        claimed = "/" not in request.accelerator and request.accelerator != MEMORY
        if not self.unread or claimed or (request.exists and not request.reported):
            return
        spec, _ = json.loads(request.placement)
        for node in _allowed(list(self.unread), request):
            if any(runs_like(spec, node, other) for other in self.unread[node]):
                pool = (request.accelerator, node) if request.reported else None
                needs = {pool: request.amounts[0][1]} if pool else dict(request.quota)
                yield Option(node=node, needs=needs, short_of=pool)


def _allowed(nodes: Sequence[str], request: Request) -> Sequence[str]:
    only, never = request.only, request.never
    if only is None and not never:
        return nodes
    return [node for node in nodes if (only is None or node in only) and node not in never]
