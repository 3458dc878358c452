"""The garbage collector."""

from __future__ import annotations

from fake_apiserver.writes import FOREGROUND
from noctaya_operator.kube.objects import Object, key_of
from noctaya_operator.kube.resources import PODS, Resource

from world.kubernetes.state import State
from world.machine import timestamp


def collect_garbage(state: State) -> None:
    """Delete what has lost its owners. An owner that is deleted in the foreground waits for its Pods."""
    stored = state.store.everything()
    solid = {obj["metadata"]["uid"] for _, _, obj in stored if not _is_waiting(obj)}
    for pod in list(state.pods.values()):
        if pod.owner not in solid:
            state.delete_pod(pod)
    for resource, key, obj in stored:
        references = obj["metadata"].get("ownerReferences")
        if not references or resource == PODS:
            continue
        kept = [each for each in references if each["uid"] in solid]
        if not kept:
            delete(state, resource, obj)
        elif kept != references:
            state.update(resource, key, metadata={"ownerReferences": kept})
    for resource, _, obj in stored:
        if _is_waiting(obj) and not state.pods_of(obj):
            release(state, resource, obj, FOREGROUND)


def release(state: State, resource: Resource, obj: Object, finalizer: str) -> None:
    """Take a finalizer from an object that is being deleted."""
    if others := [name for name in obj["metadata"]["finalizers"] if name != finalizer]:
        state.update(resource, key_of(obj), metadata={"finalizers": others})
    else:
        state.remove(resource, key_of(obj))


def _is_waiting(obj: Object) -> bool:
    return FOREGROUND in obj["metadata"].get("finalizers", ())


def delete(state: State, resource: Resource, obj: Object) -> None:
    """Delete an object. One with finalizers stays until they are released."""
    if not obj["metadata"].get("finalizers"):
        state.remove(resource, key_of(obj))
    elif "deletionTimestamp" not in obj["metadata"]:
        state.update(resource, key_of(obj), metadata={"deletionTimestamp": timestamp()})
