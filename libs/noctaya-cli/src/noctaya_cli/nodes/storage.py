"""Finds the StorageClasses whose claims would stay Pending, and the class that a cache uses. Pure."""

from collections.abc import Mapping, Sequence
from enum import Enum, auto
from typing import Any, Final

from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy

_DRIVERS: Final = "csi.volume.kubernetes.io/nodeid"
"""In this annotation the kubelet names the CSI drivers that run on its node.

A CSIDriver object proves nothing: EKS may list one without running the driver.
"""
_EBS: Final = "ebs.csi.aws.com"
_AUTO_MODE: Final = "ebs.csi.eks.amazonaws.com"
_MIGRATED: Final = {
    "kubernetes.io/aws-ebs": _EBS,
    "kubernetes.io/gce-pd": "pd.csi.storage.gke.io",
    "kubernetes.io/azure-disk": "disk.csi.azure.com",
    "kubernetes.io/azure-file": "file.csi.azure.com",
    "kubernetes.io/cinder": "cinder.csi.openstack.org",
    "kubernetes.io/vsphere-volume": "csi.vsphere.vmware.com",
}
"""The CSI driver that does the work of each former in-tree provisioner."""
_NO_PROVISIONER: Final = "kubernetes.io/no-provisioner"
_FOLDER_DRIVERS: Final = frozenset({"nfs", "efs", "smb", "hostpath"})
"""Words in the names of CSI drivers whose volumes are folders of any size."""


class Growth(Enum):
    """Whether a class's volumes can hold more than they were made for."""

    EXPANDS = auto()
    FIXED = auto()
    UNKNOWN = auto()
    """The claim can't grow, but its size may not be enforced, as with local-path."""


def growth_of(storage_class: Mapping[str, Any]) -> Growth:
    """Tell whether a class's volumes can grow."""
    if storage_class.get("allowVolumeExpansion"):
        return Growth.EXPANDS
    provisioner = str(storage_class.get("provisioner") or "")
    words = _MIGRATED.get(provisioner, provisioner).split(".")
    return Growth.FIXED if "csi" in words and _FOLDER_DRIVERS.isdisjoint(words) else Growth.UNKNOWN


def provisioning_problem(storage_class: Mapping[str, Any], nodes: Sequence[Mapping[str, Any]]) -> str:
    """Say why a class may get no volumes, and what to do; empty if nothing is known against it."""
    subject = f"the StorageClass {storage_class['metadata']['name']}"
    provisioner = str(storage_class.get("provisioner") or "")
    if provisioner == _NO_PROVISIONER:
        return (
            f"{subject} has no provisioner; if none of its volumes is available and large enough, "
            "create a PersistentVolume for each cache, or use another class"
        )
    driver = _MIGRATED.get(provisioner, provisioner)
    # Other provisioners, such as local-path, leave no trace on the nodes.
    if not nodes or "csi" not in driver.split(".") or _runs(driver, nodes):
        return ""
    remedy = "install that driver, or use another class"
    if driver == _EBS and _runs(_AUTO_MODE, nodes):
        remedy = f"in EKS Auto Mode, use a class with the provisioner {_AUTO_MODE}"
    elif driver == _EBS:
        remedy = "install the add-on aws-ebs-csi-driver, or use another class"
    return f"{subject} needs the CSI driver {driver}, which no node runs; {remedy}"


def class_in_use(service: Mapping[str, Any], default: str) -> str:
    """Name the class from which a service's cache gets its volumes; empty if it asks for none."""
    cache = (service.get("spec") or {}).get("cache") or {}
    named, strategy = cache.get("storageClassName"), cache.get("strategy", CacheStrategy.NODE_LOCAL_PVC)
    if strategy == CacheStrategy.PER_REPLICA:  # without a class it uses the node's disk
        return str(named or "")
    is_claim = strategy in {CacheStrategy.NODE_LOCAL_PVC, CacheStrategy.SHARED_PVC}
    return str(named or default) if is_claim and not cache.get("claimName") else ""


def _runs(driver: str, nodes: Sequence[Mapping[str, Any]]) -> bool:
    annotations = (node["metadata"].get("annotations") or {} for node in nodes)
    return any(f'"{driver}"' in each.get(_DRIVERS, "") for each in annotations)
