"""The node controller, and a Cluster Autoscaler with a pool of GPU nodes in each zone."""

from __future__ import annotations

from collections.abc import Sequence

from noctaya_operator.kube.objects import Key
from noctaya_operator.kube.resources import NODES

from world.kubernetes.scheduler import CARD_MIB, HAMI_SLOTS, allocatable, objections_of, toleration_of
from world.kubernetes.state import CORDON, GPU, Node, Pod, State, new_condition
from world.machine import monotonic, timestamp

NOTICED_AFTER = 40
BOOT_SECONDS = 120
UNNEEDED_SECONDS = 600
_UNREACHABLE = [
    {"key": "node.kubernetes.io/unreachable", "effect": each} for each in ("NoSchedule", "NoExecute")
]


class Nodes:
    """`rentable` is the most nodes that the autoscaler adds; 0 for a cluster without one."""

    def __init__(self, state: State, *, rentable: int, zones: Sequence[str]) -> None:
        self.sold_out: set[str] = set()
        """The zones in which the cloud has no further GPU node."""
        self._zones = zones
        self._state = state
        self._rentable = rentable
        self._silent_since: dict[Node, float] = {}
        self._booting: dict[Node, float] = {}
        self._rented: dict[Node, float | None] = {}
        """Since when each has been empty."""

    def add(self, node: Node, *, age: float = 0) -> None:
        self._state.nodes[node.name] = node
        self._publish(node, creationTimestamp=timestamp(-age))

    def remove(self, node: Node) -> None:
        """The machine is gone for good, with its disks. Kubernetes then deletes its Pods."""
        state = self._state
        del state.nodes[node.name]
        self._rented.pop(node, None)
        state.remove(NODES, Key("", node.name))
        for pod in [pod for pod in state.pods.values() if pod.node is node]:
            pod.ended_at = pod.ended_at or monotonic()
            state.delete_pod(pod)

    def set_cordon(self, node: Node, *, cordoned: bool) -> None:
        node.taints = [taint for taint in node.taints if taint != CORDON]
        if cordoned:
            node.taints.append(CORDON)
        self._publish(node)

    def declare_gpu_memory(self, node: Node, size: str | None) -> None:
        node.gpu_memory = size
        self._publish(node)

    def sync(self) -> None:
        for node in self._state.nodes.values():
            if not node.is_up:
                noticed = self._silent_since.setdefault(node, monotonic()) + NOTICED_AFTER
                if self._state.is_due(noticed):
                    self._give_up(node, noticed)
            elif self._silent_since.pop(node, None) is not None:
                node.taints = [taint for taint in node.taints if taint not in _UNREACHABLE]
                self._publish(node)

    def _give_up(self, node: Node, since: float) -> None:
        state = self._state
        node.taints += [taint for taint in _UNREACHABLE if taint not in node.taints]
        self._publish(node)
        for pod in state.pods_on(node):
            state.set_condition(pod, "Ready", False)
            patience = (toleration_of(pod, _UNREACHABLE[1]) or {}).get("tolerationSeconds", 300)
            if state.is_due(since + patience):
                state.set_condition(pod, "DisruptionTarget", True, reason="DeletionByTaintManager")
                state.delete_pod(pod)

    def _publish(self, node: Node, **metadata: object) -> None:
        state = self._state
        if "hami" in state.add_ons and node.gpus:
            card = f"{HAMI_SLOTS},{CARD_MIB},100,NVIDIA-NVIDIA A10,0,true:"
            cards = "".join(f"GPU-{node.name}-{index},{card}" for index in range(node.gpus))
            metadata["annotations"] = {"hami.io/node-nvidia-register": cards}
        ready = new_condition(state.get(NODES, "", node.name) or {}, "Ready", node.is_up or "Unknown")
        offered = allocatable(state, node)
        status = {"allocatable": offered, "capacity": offered, "conditions": [ready]}
        metadata |= {"name": node.name, "labels": node.labels}
        added = {"timeAdded": ready["lastTransitionTime"]}
        taints = [taint | added if taint in _UNREACHABLE else taint for taint in node.taints]
        cordon = {"unschedulable": True} if CORDON in taints else {}
        state.put(NODES, metadata, spec={"taints": taints} | cordon, status=status)

    def autoscale(self, unplaced: list[Pod]) -> None:
        if not self._rentable:
            return
        state = self._state
        self._rent_for(unplaced)
        for node, since in list(self._booting.items()):
            if state.is_due(since + BOOT_SECONDS):
                del self._booting[node]
                self._rented[node] = None
                self.add(node)
        for node, since in list(self._rented.items()):
            empty_since = self._rented[node] = None if state.pods_on(node) else since or monotonic()
            if empty_since and state.is_due(empty_since + UNNEEDED_SECONDS):
                self.remove(node)

    def _rent_for(self, unplaced: list[Pod]) -> None:
        state = self._state
        coming = list(self._booting)
        for pod in unplaced:
            name = f"rented-{next(state.numbers)}"
            if suitable := [node for node in coming if not objections_of(state, pod, node)]:
                coming.remove(suitable[0])
                continue
            offers = [self._offer(pod, name, zone) for zone in self._zones]
            node, objections = min(offers, key=lambda offer: len(offer[1]))
            size = len(self._rented) + len(self._booting)
            if size >= self._rentable:
                objections = ["max node group size reached"]
            if objections:
                note = f"pod didn't trigger scale-up: 1 {min(objections)}"
                state.event(pod.stored, "NotTriggerScaleUp", note, kind="Normal")
            else:
                self._booting[node] = monotonic()
                note = f"pod triggered scale-up: [{{gpu {size}->{size + 1} (max: {self._rentable})}}]"
                state.event(pod.stored, "TriggeredScaleUp", note, kind="Normal")

    def _offer(self, pod: Pod, name: str, zone: str) -> tuple[Node, list[str]]:
        """A new node in a zone, and why it wouldn't help a Pod."""
        taint = {"key": GPU, "value": "present", "effect": "NoSchedule"}
        node = Node(name, labels={"pool": "gpu"}, taints=[taint], zone=zone)
        if zone in self.sold_out:
            return node, ["in backoff after failed scale-up"]
        return node, objections_of(self._state, pod, node)
