"""What the v0.4 alpha leaves in a cluster for one service: `alpha.yaml`, written as the alpha wrote it."""

from __future__ import annotations

from pathlib import Path
from typing import Final

import yaml
from noctaya_kit import ApiClient, Object

MANAGER: Final = "noctaya-operator"
TOKEN: Final = "x" * 43
CREATED: Final = frozenset({"Secret", "PersistentVolumeClaim", "Job"})
"""Kinds that the alpha created and never applied."""


def leave_alpha(api: ApiClient, namespace: str) -> Object:
    """Returns the service."""
    text = Path(__file__).with_name("alpha.yaml").read_text()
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
        if obj["kind"] in CREATED:
            api.create(obj, fieldManager="manager")
        else:
            api.apply(obj, manager=MANAGER)
    return service
