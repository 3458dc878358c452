"""Creates the objects of one service as the v0.4 alpha did."""

from typing import Final

import yaml
from noctaya_kit import ApiClient, Object

from .control_plane import FILES

TOKEN: Final = "x" * 43


def leave_alpha(api: ApiClient, namespace: str) -> Object:
    """Returns the service."""
    text = (FILES / "alpha.yaml").read_text()
    runtime, manifest, *owned = yaml.safe_load(text.replace("NAMESPACE", namespace))
    api.apply(runtime)
    service = api.create(manifest)
    owner = {
        "apiVersion": service["apiVersion"],
        "kind": service["kind"],
        "name": service["metadata"]["name"],
        "uid": service["metadata"]["uid"],
        "controller": True,
        "blockOwnerDeletion": True,
    }
    for obj in owned:
        obj["metadata"] |= {"namespace": namespace, "ownerReferences": [owner]}
        if obj["kind"] in {"Secret", "PersistentVolumeClaim", "Job"}:  # the alpha never applied these
            api.create(obj, fieldManager="manager")
        else:
            api.apply(obj, manager="noctaya-operator")
    return service
