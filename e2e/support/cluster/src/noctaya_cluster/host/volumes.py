"""Makes persistent volumes of folders: `python -m noctaya_cluster.host.volumes KUBECONFIG FOLDER`.

A claim of one of our storage classes gets a volume once a pod that uses it has a node: for this node alone in
class `standard`, for both in `noctaya-shared`. A volume whose claim is gone goes with its folder.
"""

import shutil
import sys
import time
from pathlib import Path
from typing import Any, Final

import httpx
from noctaya_kit import ApiClient, Object, Refused

CLASSES: Final = ("standard", "noctaya-shared")
CLAIMS: Final = "/api/v1/persistentvolumeclaims"
VOLUMES: Final = "/api/v1/persistentvolumes"
SELECTED: Final = "volume.kubernetes.io/selected-node"
PAUSE: Final = 0.2
AT_THE_LATEST: Final = "5"
"""Seconds until the next look without a change of a claim. A released volume goes then."""


def main(kubeconfig: Path, folder: Path) -> None:
    """Look at all claims and volumes whenever a claim changes, until killed."""
    api = ApiClient.of_kubeconfig(kubeconfig)
    while True:
        try:
            version = provide(api, folder)
            next(api.watch(CLAIMS, resourceVersion=version, timeoutSeconds=AT_THE_LATEST), None)
        except (Refused, httpx.TransportError) as error:  # the API server is paused, restarts or was quicker
            print(f"{type(error).__name__}: {error}", flush=True)
        time.sleep(PAUSE)


def provide(api: ApiClient, folder: Path) -> str:
    """Make what is missing, and remove what is over. Returns the version of the claims that it has seen."""
    claims = api.get(CLAIMS)
    for claim in claims["items"]:
        placed = SELECTED in claim["metadata"].get("annotations", {})
        ours = claim["spec"].get("storageClassName") in CLASSES
        if ours and placed and claim["status"]["phase"] == "Pending":
            volume = volume_for(claim, folder)
            path = Path(volume["spec"]["hostPath"]["path"])
            path.mkdir(exist_ok=True, parents=True)
            path.chmod(0o777)  # pods of any user, as with every provisioner of folders
            api.apply(volume)
    for volume in api.items(VOLUMES):
        name = volume["metadata"]["name"]
        if volume["status"]["phase"] in {"Released", "Failed"} and _is_in(folder, volume):
            shutil.rmtree(folder / name, ignore_errors=True)
            api.delete(f"{VOLUMES}/{name}")
    return str(claims["metadata"]["resourceVersion"])


def erase_disk(api: ApiClient, node: str, folder: Path) -> None:
    """Remove the data of a node's own volumes. Their objects stay, as they do when a cloud takes a node."""
    for volume in api.items(VOLUMES):
        if _is_in(folder, volume) and volume["spec"].get("nodeAffinity") == _only_on(node):
            shutil.rmtree(folder / volume["metadata"]["name"])


def _is_in(folder: Path, volume: Object) -> bool:
    return bool(volume["spec"].get("hostPath", {}).get("path") == str(folder / volume["metadata"]["name"]))


def _only_on(node: str) -> Object:
    place = {"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}
    return {"required": {"nodeSelectorTerms": [{"matchExpressions": [place]}]}}


def volume_for(claim: Object, folder: Path) -> Object:
    """A volume that only this claim can have."""
    metadata, wanted = claim["metadata"], claim["spec"]
    name = f"pvc-{metadata['uid']}"
    reference = {key: metadata[key] for key in ("namespace", "name", "uid")}
    spec: dict[str, Any] = {
        "capacity": {"storage": wanted["resources"]["requests"]["storage"]},
        "accessModes": wanted["accessModes"],
        "storageClassName": wanted["storageClassName"],
        "hostPath": {"path": str(folder / name), "type": "Directory"},
        "claimRef": {"apiVersion": "v1", "kind": "PersistentVolumeClaim", **reference},
    }
    if wanted["storageClassName"] == "standard":
        spec["nodeAffinity"] = _only_on(metadata["annotations"][SELECTED])
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec}


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
