"""Follows the claims of each service all through a story, and notes what the rules for copies need."""

from __future__ import annotations

from cluster import NAMESPACE
from fake_apiserver.store import Change
from noctaya_api import names
from noctaya_operator.kinds import LLM_SERVICES
from noctaya_operator.kube.objects import Object, deleting, labels_of
from noctaya_operator.kube.resources import DEPLOYMENTS, PVCS

from world import Node, World
from world.files import Disk
from world.kubernetes.scheduler import VOLUME_CONFLICT, objections_of
from world.kubernetes.state import condition
from world.machine import monotonic
from world.search.manifests import SERVICES
from world.search.record import Contents, Deletion, Record, Stall, Switch
from world.wiring import IS_OPERATOR


class CopyWitness:
    def __init__(self, world: World, record: Record) -> None:
        self._world = world
        self._record = record
        self._stalls: dict[tuple[str, bool], Stall] = {}

    def __call__(self, change: Change) -> None:
        if not IS_OPERATOR.get() or change.old is None:
            return
        if change.resource == DEPLOYMENTS and change.new:
            if not self._awaits_download(change.old):
                self._note_switch(change.key.name, _claim_in(change.old), _claim_in(change.new))
        elif change.resource == PVCS and (change.new is None or deleting(change.new)):
            self._note_deletion(change.old)

    def look_for_stalls(self) -> None:
        """Call it after each round of the scheduler."""
        found = set()
        for name in SERVICES:
            if nodes := self._free_nodes(name):
                found.add((name, False))
            if any(self._has_copy(name, node) for node in nodes):
                found.add((name, True))
        for key in self._stalls.keys() - found:
            self._stalls.pop(key).ended_at = monotonic()
        for key in found - self._stalls.keys():
            self._stalls[key] = Stall(*key, began_at=monotonic())
            self._record.stalls.append(self._stalls[key])

    def _free_nodes(self, name: str) -> list[Node]:
        state = self._world.state
        pods = self._world.replicas(name)
        if not pods or any(pod.node for pod in pods):
            return []
        if condition(pods[-1].stored, "PodScheduled").get("reason") != "Unschedulable":
            return []
        working = [node for node in state.nodes.values() if node.is_up and not node.has_broken_gpus]
        return [node for node in working if objections_of(state, pods[-1], node) == [VOLUME_CONFLICT]]

    def _has_copy(self, name: str, node: Node) -> bool:
        world = self._world
        mounted = self._contents(mounted_claim(world, name))
        there = [claim for claim, place in world.claims(name).items() if place in {node.name, node.zone}]
        return bool(mounted.weights) and mounted in map(self._contents, there)

    def _awaits_download(self, deployment: Object) -> bool:
        """Whether it has no replica, and its claim lacks the weights that the owner now asks for."""
        name = deployment["metadata"]["name"]
        claim = _claim_in(deployment)
        service = self._world.state.get(LLM_SERVICES, NAMESPACE, name)
        if not claim or service is None or deployment["spec"].get("replicas") or self._world.replicas(name):
            return False
        sources = {source for source, _ in self._contents(claim).weights}
        return service["spec"]["model"].get("source", {}).get("uri") not in sources

    def _note_switch(self, name: str, former: str, new: str) -> None:
        if not (former and new) or former == new:
            return
        running = [pod.name for pod in self._world.replicas(name) if pod.node and pod.is_active]
        switch = Switch(name, monotonic(), self._contents(former), self._contents(new), running)
        self._record.switches.append(switch)

    def _note_deletion(self, claim: Object) -> None:
        state = self._world.state
        name = labels_of(claim)[names.LABEL_LLMSERVICE]
        disk = state.disks.get(claim["spec"].get("volumeName"))
        if disk is None or disk.node not in {"", *state.nodes}:
            return  # its files have gone with their node
        kept = [each for each in self._world.claims(name) if not deleting(state.get(PVCS, NAMESPACE, each))]
        deletion = Deletion(name, monotonic(), _contents_of(disk), list(map(self._contents, kept)))
        self._record.deletions.append(deletion)

    def _contents(self, claim: str) -> Contents:
        return _contents_of(Disk(files=self._world.files(claim)))


def mounted_claim(world: World, name: str) -> str:
    deployment = world.state.get(DEPLOYMENTS, NAMESPACE, name)
    return _claim_in(deployment) if deployment else ""


def _claim_in(deployment: Object) -> str:
    """The claim of its own service that a Deployment mounts; empty for none."""
    first = names.cache_claim_name(deployment["metadata"]["name"])
    volumes = deployment["spec"]["template"]["spec"].get("volumes", ())
    claims = [each.get("persistentVolumeClaim", {}).get("claimName", "") for each in volumes]
    return next((claim for claim in claims if claim.startswith(first)), "")


def _contents_of(disk: Disk) -> Contents:
    return Contents(
        weights={(file.source, file.weights.commit) for file in disk.files.values() if file.weights},
        adapters={path.split("/")[-2] for path, file in disk.files.items() if file.adapter},
    )
