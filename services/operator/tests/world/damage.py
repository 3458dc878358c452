"""What may happen to a service's files and disks without an edit. Kubernetes sees only the loss of a PVC."""

from __future__ import annotations

from collections.abc import Iterator
from posixpath import dirname

from cluster import NAMESPACE
from noctaya_api import names
from noctaya_operator.kube.objects import Key
from noctaya_operator.kube.resources import PVCS

from world.files import CONFIG, KERNELS, Disk, File, Wear
from world.kubernetes.state import State
from world.kubernetes.storage import claims_of, disk_of
from world.machine import timestamp, wall

ADDED = "chat_template.jinja"


class Cache:
    """The cache of a service: its own PVC or the `claim` that it names, and its folders on the nodes."""

    def __init__(self, state: State, name: str, claim: str = "") -> None:
        self._state = state
        self._name = name
        self._claim = Key(NAMESPACE, claim or names.cache_claim_name(name))

    @property
    def disks(self) -> list[Disk]:
        nodes = self._state.nodes.values()
        folders = [disk for node in nodes for path, disk in node.host_paths.items() if self._name in path]
        return [*folders, *filter(None, [disk_of(self._state, self._claim)])]

    def files(self) -> dict[str, File]:
        return {path: file for _, path, file in self._entries()}

    def patches(self) -> list[str]:
        """The paths of the files that a person has written."""
        return sorted(path for _, path, file in self._entries() if file.wear is Wear.PATCHED)

    def adapters(self) -> set[str]:
        """The names of the adapters' folders."""
        return {path.split("/")[-2] for _, path, file in self._entries() if file.adapter}

    def empty(self) -> None:
        for disk in self.disks:
            disk.files.clear()

    def delete_weights(self) -> None:
        """Somebody frees space by deleting the large files. The marker stays."""
        for disk, path, file in self._entries():
            if file.weights:
                del disk.files[path]

    def cut_weights(self) -> None:
        self._wear_weights(Wear.CUT, edited_at=wall())

    def rot_weights(self) -> None:
        self._wear_weights(Wear.ROTTEN)

    def cut_kernels(self) -> None:
        for disk, path, file in self._entries():
            if path.endswith(KERNELS):
                disk.files[path] = file._replace(wear=Wear.CUT)

    def cut_private_kernels(self, owner: int = 1000) -> None:
        """The kernels belong to the image's own user, on a volume that ignores `fsGroup`."""
        for disk, path, file in self._entries():
            if path.endswith(KERNELS):
                disk.files[path] = file._replace(wear=Wear.CUT, owner=owner)

    def patch(self) -> None:
        """Somebody edits the configuration of each prewarmed model, and adds a file to it."""
        patch = File(wear=Wear.PATCHED, edited_at=wall())
        for disk, path, file in self._entries():
            if file.marker:
                disk.files |= {f"{dirname(path)}/{name}": patch for name in (CONFIG, ADDED)}

    def lose_claim(self) -> None:
        """Somebody deletes the PVC, and the Pods that keep it from going."""
        state = self._state
        state.update(PVCS, self._claim, metadata={"deletionTimestamp": timestamp()})
        for pod in list(state.pods.values()):
            if self._claim in claims_of(pod).values():
                state.delete_pod(pod)

    def _wear_weights(self, wear: Wear, edited_at: float = float("inf")) -> None:
        for disk, path, file in self._entries():
            if file.weights:
                disk.files[path] = file._replace(wear=wear, edited_at=edited_at)

    def _entries(self) -> Iterator[tuple[Disk, str, File]]:
        for disk in self.disks:
            for path, file in list(disk.files.items()):
                yield disk, path, file
