"""Writes and deletes the DaemonSets of `keepImage`.

They are read by name and not watched, so that a cluster without the field needs no right and sees no request.
"""

from __future__ import annotations

from contextlib import suppress

from noctaya_api import names
from noctaya_api.conditions import RuntimeReason

from noctaya_operator.cluster.conditions import Verdict
from noctaya_operator.cluster.drift import stored_pod_hash, with_pod_hash
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.errors import BadRequest, Forbidden, Invalid, NotFound
from noctaya_operator.kube.objects import Object, controlled_by, generation_of, owner_reference, uid_of
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.ownership import is_orphan_of


class ImageKeeper:
    """Keeps one DaemonSet for each runtime that asks for it. Its methods raise `ApiError`."""

    def __init__(self, client: KubeClient) -> None:
        self._client = client
        self._generations: dict[ObjectRef, int] = {}
        """As last seen; another one means that somebody has edited the DaemonSet."""

    async def keep(self, runtime: Object, ref: ObjectRef, rendered: Object) -> Verdict:
        """Bring the DaemonSet up to date, and return the condition ImageKept."""
        desired = with_pod_hash(rendered)
        # Blocking would take a right to the runtime's finalizers.
        desired["metadata"]["ownerReferences"] = [owner_reference(runtime) | {"blockOwnerDeletion": False}]
        try:
            live = await self._read(ref)
            if live is None:
                live = await self._client.apply_new(desired, field_manager=names.FIELD_MANAGER)
            elif is_orphan_of(live, runtime):
                desired["metadata"]["uid"] = uid_of(live)
                live = await self._client.apply(desired, field_manager=names.FIELD_MANAGER)
            elif not controlled_by(live, runtime):
                return Verdict(False, RuntimeReason.REFUSED, f"{ref} exists, and is not this runtime's")
            elif stored_pod_hash(live) != stored_pod_hash(desired) or self._edited(ref, live):
                live = await self._client.apply(desired, field_manager=names.FIELD_MANAGER)
        except Forbidden as error:
            remedy = "the operator needs get, create, patch and delete on daemonsets in its namespace"
            return Verdict(False, RuntimeReason.FORBIDDEN, f"{error.message}; {remedy}")
        except (BadRequest, Invalid, NotFound) as error:
            return Verdict(False, RuntimeReason.REFUSED, f"{ref} was refused: {error.message}")
        self._generations[ref] = generation_of(live)
        return _progress(ref, live)

    async def release(self, runtime: Object, ref: ObjectRef) -> None:
        """Delete the DaemonSet, if it is the runtime's."""
        self.forget(ref)
        live = await self._read(ref)
        if live is not None and controlled_by(live, runtime):
            with suppress(NotFound):
                await self._client.delete(ref.resource, ref.key.namespace, ref.key.name, uid=uid_of(live))

    def forget(self, ref: ObjectRef) -> None:
        """Drop what is remembered of a DaemonSet."""
        self._generations.pop(ref, None)

    def _edited(self, ref: ObjectRef, live: Object) -> bool:
        return self._generations.get(ref) not in (None, generation_of(live))

    async def _read(self, ref: ObjectRef) -> Object | None:
        try:
            return await self._client.get(ref.resource, ref.key.namespace, ref.key.name)
        except NotFound:
            return None


def starting(ref: ObjectRef) -> Verdict:
    """The condition until Kubernetes has counted the DaemonSet's nodes."""
    return Verdict(False, RuntimeReason.PULLING, f"{ref} is starting")


def _progress(ref: ObjectRef, live: Object) -> Verdict:
    status = live.get("status") or {}
    if status.get("observedGeneration") != generation_of(live):
        return starting(ref)
    if not (nodes := status.get("desiredNumberScheduled")):
        message = "no node is known to suit the runtime; check accelerator.nodeSelector and tolerations"
        return Verdict(False, RuntimeReason.NO_NODES, message)
    ready = min(status.get("numberReady", 0), status.get("updatedNumberScheduled", 0))
    message = f"the image is kept on {ready} of {nodes} nodes"
    if ready < nodes:
        return Verdict(False, RuntimeReason.PULLING, f"{message}; if this lasts, see the Pods of {ref}")
    return Verdict(True, RuntimeReason.KEPT, message)
