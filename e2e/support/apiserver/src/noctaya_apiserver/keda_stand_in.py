"""Stand-in for KEDA. It uses KEDA's field manager, so that tests can see who owns `spec.replicas`."""

from typing import Final

from noctaya_kit import ApiClient, Object, path_of

from .nodes import now

MANAGER: Final = "keda"
SCALED_OBJECTS: Final = "/apis/keda.sh/v1alpha1/scaledobjects"


def report_ready(client: ApiClient, scaled_object: Object) -> None:
    metadata = scaled_object["metadata"]
    if "deletionTimestamp" not in metadata and not scaled_object.get("status", {}).get("conditions"):
        status = _status(Ready="True", Active="False", Fallback="False", Paused="False")
        # With the version, a late event can't undo what a test has reported since.
        body = {"metadata": {"resourceVersion": metadata["resourceVersion"]}, "status": status}
        client.merge(f"{path_of(scaled_object)}/status", body, manager=MANAGER)


def report_conditions(client: ApiClient, path: str, **conditions: str) -> None:
    client.merge(f"{path}/status", {"status": _status(**conditions)}, manager=MANAGER)


def _status(**conditions: str) -> Object:
    written = [
        {"type": name, "status": status, "reason": "ScaledObjectReported", "message": f"{name} is {status}"}
        for name, status in conditions.items()
    ]
    return {"conditions": written, "lastActiveTime": now()}


def scale(client: ApiClient, *, namespace: str, deployment: str, replicas: int) -> None:
    """Set the replicas as KEDA does, through the Deployment's scale."""
    path = f"/apis/apps/v1/namespaces/{namespace}/deployments/{deployment}/scale"
    client.merge(path, {"spec": {"replicas": replicas}}, manager=MANAGER)
