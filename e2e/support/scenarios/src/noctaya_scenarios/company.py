"""A namespace as a platform team runs it: under six rules at once, and restored from a backup."""

import json
from dataclasses import dataclass
from typing import Final

from noctaya_kit import Object, Refused, path_of

from noctaya_scenarios.manifests import render
from noctaya_scenarios.release import REPOSITORY
from noctaya_scenarios.scene import READY_SECONDS, Scene

LABEL: Final = "cost-centre"
POLICIES: Final = REPOSITORY / "examples/security/network-policies-egress"
RESTORED_FIRST: Final = (
    *("PersistentVolumeClaim", "ServiceAccount", "Secret", "ConfigMap", "LimitRange"),
    *("Pod", "ReplicaSet", "Endpoints", "Service"),
)
"""The other kinds follow by name, so Deployments and HPAs come before services, and ScaledObjects after."""


@dataclass(frozen=True)
class Rules:
    scene: Scene
    registry: str

    def enforce(self, **changes: str) -> None:
        """Apply the rules, with another `quota`, `most`, `label` or `registry` if given."""
        self.scene.api.apply_all(self._objects(**changes))

        def quota_holds() -> bool:
            quota = self.scene.await_object("v1/resourcequotas", "team-quota")
            return bool(quota["status"]["hard"] == quota["spec"]["hard"])

        self.scene.until(quota_holds, within=READY_SECONDS, what="the quota holds")

    def close(self) -> None:
        """Delete the admission policies, which outlive the namespace."""
        for each in self._objects():
            if each["kind"].startswith("ValidatingAdmissionPolicy"):
                self.scene.api.delete(path_of(each))

    def _objects(self, **changes: str) -> list[Object]:
        name = self.scene.namespace
        values = {"quota": "16Gi", "most": "4Gi", "label": LABEL, "registry": self.registry} | changes
        policies = {"label_policy": f"{name}-label", "registry_policy": f"{name}-registry"}
        return render("company_rules", namespace=name, **policies, **values)


def back_up(scene: Scene) -> list[Object]:
    """List the namespace and its objects as a restore creates them, without the volumes' contents."""
    kinds = scene.kubectl("api-resources", "--namespaced", "--verbs=list,create", "--output=name").split()
    wanted = ",".join(kind for kind in kinds if not kind.startswith("events"))
    found = json.loads(scene.kubectl("get", wanted, "--output=json"))["items"]
    places = {kind: place for place, kind in enumerate(RESTORED_FIRST)}
    found.sort(key=lambda each: (places.get(each["kind"], len(places)), each["kind"].lower()))
    namespace = scene.api.get(f"/api/v1/namespaces/{scene.namespace}")
    return [_as_new(each) for each in (namespace, *found) if not _has_finished(each)]


def delete_namespace(scene: Scene) -> None:
    """Delete the namespace without a drain, and wait until it is gone."""
    path = f"/api/v1/namespaces/{scene.namespace}"
    scene.api.delete(path)

    def is_gone() -> bool:
        scene.api.request("DELETE", f"{path}/pods", {"gracePeriodSeconds": 0})
        return scene.api.find(path) is None

    scene.until(is_gone, within=READY_SECONDS, what="the namespace to go")


def restore(scene: Scene, backup: list[Object]) -> None:
    """Create each object, unless a controller was quicker or KEDA refuses it beside the restored HPA."""
    for each in backup:
        try:
            scene.api.create(each, fieldManager="restore")
        except Refused as error:
            if "already exists" not in str(error) and each["kind"] != "ScaledObject":
                raise


def _has_finished(saved: Object) -> bool:
    status = saved.get("status", {})
    return status.get("phase") == "Succeeded" or "completionTime" in status


def _as_new(saved: Object) -> Object:
    """Drop the uid, the owners, the status, and the node, address or volume that the cluster assigned."""
    kept = ("name", "namespace", "labels", "annotations", "finalizers")
    metadata = {key: value for key, value in saved["metadata"].items() if key in kept}
    metadata["annotations"] = {
        key: value
        for key, value in metadata.get("annotations", {}).items()
        if not key.startswith(("pv.kubernetes.io/", "volume.kubernetes.io/"))
    }
    new = {key: value for key, value in saved.items() if key != "status"} | {"metadata": metadata}
    if "spec" in saved and saved["spec"].get("clusterIP") != "None":
        assigned = ("nodeName", "volumeName", "clusterIP", "clusterIPs")
        new["spec"] = {key: value for key, value in saved["spec"].items() if key not in assigned}
    return new
