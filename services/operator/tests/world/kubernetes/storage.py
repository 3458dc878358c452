"""Storage classes, claims and their disks, and what the kubelet makes of a Pod's other volumes."""

from __future__ import annotations

import base64
import re

from noctaya_operator.kube.objects import Key, Object, key_of
from noctaya_operator.kube.resources import CONFIGMAPS, PERSISTENT_VOLUMES, PVCS, SECRETS, STORAGE_CLASSES

from world.files import Disk
from world.kubernetes.garbage import release
from world.kubernetes.state import HOSTNAME, ZONE, Pod, State, amount

CLASSES = {
    "local": "topolvm.io",  # a disk in one node
    "network": "ebs.csi.aws.com",  # attaches to any node, but to one at a time
    "zonal": "ebs.csi.aws.com",  # the same, within the zone of its first Pod
    "zone-redundant": "disk.csi.azure.com",  # like `network`, but it names all zones
    "shared": "nfs.csi.k8s.io",
}
_DEFAULT = "storageclass.kubernetes.io/is-default-class"
_PROTECTION = "kubernetes.io/pvc-protection"


class Missing(Exception):
    """A Pod needs something that is not there."""


def install_classes(state: State, default: str) -> None:
    for name, provisioner in CLASSES.items():
        state.put(
            STORAGE_CLASSES,
            {"name": name, "annotations": {_DEFAULT: str(name == default).lower()}},
            provisioner=provisioner,
            allowVolumeExpansion=True,
            volumeBindingMode="Immediate" if name == "shared" else "WaitForFirstConsumer",
        )


def sync_claims(state: State, default: str) -> None:
    for claim in state.store.all(PVCS):
        key = key_of(claim)
        size = claim["spec"]["resources"]["requests"]["storage"]
        if "deletionTimestamp" in claim["metadata"]:
            if not any(key in claims_of(pod).values() for pod in state.pods.values() if pod.node):
                release(state, PVCS, claim, _PROTECTION)
                state.remove(PERSISTENT_VOLUMES, Key("", claim["spec"].get("volumeName", "")))
        elif "status" not in claim:
            spec = {"storageClassName": claim["spec"].get("storageClassName", default)}
            state.update(
                PVCS, key, metadata={"finalizers": [_PROTECTION]}, spec=spec, status={"phase": "Pending"}
            )
        elif disk := disk_of(state, key):
            disk.size = amount(size)
            state.update(PVCS, key, status={"capacity": {"storage": size}})
        elif trouble := provisioning_trouble(claim):
            state.event(claim, "ProvisioningFailed", trouble)
        elif claim["spec"]["storageClassName"] == "shared":
            provision(state, key, "")


def provisioning_trouble(claim: Object) -> str:
    name = claim["spec"].get("storageClassName")
    if name not in CLASSES:
        return f'storageclass.storage.k8s.io "{name}" not found'
    if name != "shared" and "ReadWriteMany" in claim["spec"]["accessModes"]:
        return f'failed to provision volume with StorageClass "{name}": unsupported access mode'
    return ""


def provision(state: State, key: Key, node: str) -> None:
    claim = state.store.get(PVCS, key)
    kind = claim["spec"]["storageClassName"]
    name = f"pvc-{claim['metadata']['uid']}"
    offer = {"capacity": claim["spec"]["resources"]["requests"], "accessModes": claim["spec"]["accessModes"]}
    disk = Disk(
        amount(offer["capacity"]["storage"]), is_exclusive=kind in {"network", "zonal", "zone-redundant"}
    )
    state.disks[name] = disk
    spec = offer | {"storageClassName": kind, "csi": {"driver": CLASSES[kind]}}
    if kind == "local":
        disk.node = node
        spec["nodeAffinity"] = _only_at(HOSTNAME, node)
    elif kind == "zonal":
        disk.zone = state.nodes[node].zone
        spec["nodeAffinity"] = _only_at(ZONE, disk.zone)
    elif kind == "zone-redundant":
        spec["nodeAffinity"] = _only_at(ZONE, "a", "b", "c", "")
    state.put(PERSISTENT_VOLUMES, {"name": name}, spec=spec)
    selected = {"volume.kubernetes.io/selected-node": node} if node else {}
    metadata = {"annotations": claim["metadata"].get("annotations", {}) | selected}
    state.update(PVCS, key, metadata=metadata, spec={"volumeName": name}, status=offer | {"phase": "Bound"})


def _only_at(label: str, *values: str) -> Object:
    terms = [{"matchExpressions": [{"key": label, "operator": "In", "values": [each]}]} for each in values]
    return {"required": {"nodeSelectorTerms": terms}}


def claims_of(pod: Pod) -> dict[str, Key]:
    return {
        volume["name"]: Key(pod.key.namespace, volume["persistentVolumeClaim"]["claimName"])
        for volume in pod.spec.get("volumes", ())
        if "persistentVolumeClaim" in volume
    }


def disk_of(state: State, key: Key) -> Disk | None:
    claim = state.store.get(PVCS, key)
    return state.disks.get(claim["spec"].get("volumeName")) if claim else None


def attach(state: State, pod: Pod) -> None:
    """Give a Pod on a node its disks. Raises Missing."""
    elsewhere = [
        disk for other in state.pods.values() if other.node is not pod.node for disk in other.disks.values()
    ]
    for name, key in claims_of(pod).items():
        disk = disk_of(state, key)
        if disk is None:
            raise Missing(f'persistentvolumeclaim "{key.name}" not found')
        if disk.is_exclusive and disk in elsewhere:
            raise Missing(f'Multi-Attach error for volume "{key.name}" Volume is already used by pod(s)')
        pod.disks[name] = disk
    for volume in pod.spec.get("volumes", ()):
        if "hostPath" in volume:
            pod.disks[volume["name"]] = pod.node.host_paths[volume["hostPath"]["path"]]
        elif volume.keys() & {"emptyDir", "ephemeral"}:
            pod.disks.setdefault(volume["name"], Disk())
        try:
            projected(state, pod, volume)
        except Missing as error:
            raise Missing(f'MountVolume.SetUp failed for volume "{volume["name"]}" : {error}') from None


def projected(state: State, pod: Pod, volume: Object) -> dict[str, str]:
    """The files of a volume that shows objects of the API server. Raises Missing."""
    files = {}
    for source in volume.get("projected", {}).get("sources", [volume]):
        for item in source.get("downwardAPI", {}).get("items", ()):
            files[item["path"]] = field_of(pod, item["fieldRef"]["fieldPath"])
        for kind in source.keys() & {"secret", "configMap"}:
            reference = source[kind]
            data = data_of(state, pod, kind, reference)
            for item in reference.get("items") or [{"key": key, "path": key} for key in data]:
                if item["key"] in data:
                    files[item["path"]] = data[item["key"]]
                elif not reference.get("optional"):
                    raise Missing(f"references non-existent {kind} key: {item['key']}")
    return files


def data_of(state: State, pod: Pod, kind: str, reference: Object) -> dict[str, str]:
    """Read a `secret` or a `configMap`. Raises Missing."""
    name = reference.get("secretName", reference.get("name", ""))
    found = state.get(SECRETS if kind == "secret" else CONFIGMAPS, pod.key.namespace, name)
    if found is None:
        if reference.get("optional"):
            return {}
        raise Missing(f'{kind.lower()} "{name}" not found')
    data = found.get("data") or {}
    return {key: base64.b64decode(text).decode() for key, text in data.items()} if kind == "secret" else data


def field_of(pod: Pod, path: str) -> str:
    metadata = pod.stored["metadata"]
    if entry := re.fullmatch(r"metadata\.(\w+)\['(.+)'\]", path):
        return metadata.get(entry[1], {}).get(entry[2], "")
    part, _, name = path.partition(".")
    return str(pod.stored.get(part, {}).get(name, ""))
