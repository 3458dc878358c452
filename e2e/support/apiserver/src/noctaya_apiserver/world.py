"""Helpers for tests of the operator: create services, wait for their status, read their objects."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import Any, Final

from noctaya_kit import WAIT_SECONDS, ApiClient, Object, until

from .control_plane import ControlPlane
from .follower import Follower
from .keda_stand_in import SCALED_OBJECTS, report_ready
from .nodes import FakeNode

API: Final = "serving.noctaya.io/v1alpha1"
COLLECTIONS: Final = (
    ("apps/v1", "deployments"),
    ("v1", "services"),
    ("v1", "persistentvolumeclaims"),
    ("v1", "secrets"),
    ("batch/v1", "jobs"),
    ("policy/v1", "poddisruptionbudgets"),
    ("networking.k8s.io/v1", "networkpolicies"),
    ("keda.sh/v1alpha1", "scaledobjects"),
)
"""The kinds that the operator makes."""


class World:
    """One namespace of one API server, seen by its administrator."""

    def __init__(self, api: ApiClient, namespace: str) -> None:
        self.api = api
        self.namespace = namespace

    def service(self, name: str = "chat", **spec: Any) -> Object:
        """An LLMService manifest of this namespace; keyword arguments are fields of its spec."""
        base = {"model": {"source": {"uri": "hf://org/model"}}, "runtime": {"name": "engine"}}
        metadata = {"name": name, "namespace": self.namespace}
        return {"apiVersion": API, "kind": "LLMService", "metadata": metadata, "spec": base | spec}

    def create(self, name: str = "chat", **spec: Any) -> Object:
        return self.api.create(self.service(name, **spec))

    def path(self, name: str = "chat") -> str:
        return f"/apis/{API}/namespaces/{self.namespace}/llmservices/{name}"

    def change(self, name: str = "chat", **spec: Any) -> Object:
        return self.api.merge(self.path(name), {"spec": spec})

    def delete(self, name: str = "chat", *, propagation: str = "Background") -> None:
        self.api.delete(self.path(name), propagation=propagation)

    def status(self, name: str = "chat") -> Object:
        return self.api.get(self.path(name)).get("status") or {}

    def await_condition(
        self, kind: str, status: str, reason: str, name: str = "chat", *, within: float = WAIT_SECONDS
    ) -> Object:
        return self.await_status(
            lambda found: condition_of(found, kind) == (status, reason), name, within=within
        )

    def await_phase(self, phase: str, name: str = "chat", *, within: float = WAIT_SECONDS) -> Object:
        return self.await_status(lambda found: found.get("phase") == phase, name, within=within)

    def await_status(
        self, holds: Callable[[Object], bool], name: str = "chat", *, within: float = WAIT_SECONDS
    ) -> Object:
        """Wait until the status of the newest generation is as wanted."""

        def look() -> Object | None:
            found = self.api.get(self.path(name))
            status: Object = found.get("status") or {}
            current = status.get("observedGeneration") == found["metadata"]["generation"]
            return status if current and holds(status) else None

        what = f"the status of {self.namespace}/{name}"
        return until(look, within=within, what=what, seen=lambda: self.status(name))

    def get(self, kind_path: str, name: str) -> Object | None:
        """An object by `group/version/plural`, None when it is not there."""
        return self.api.find(self._path(kind_path, name))

    def await_object(self, kind_path: str, name: str, *, within: float = WAIT_SECONDS) -> Object:
        return until(lambda: self.get(kind_path, name), within=within, what=f"{kind_path} {name}")

    def await_gone(self, kind_path: str, name: str, *, within: float = WAIT_SECONDS) -> None:
        until(lambda: self.get(kind_path, name) is None, within=within, what=f"{kind_path} {name} gone")

    def objects(self, *, of: str | None = None) -> dict[str, Object]:
        """Everything of the kinds the operator makes, by `plural/name`; `of` a service only."""
        found = {}
        for version, plural in COLLECTIONS:
            for item in self.api.items(self._path(f"{version}/{plural}")):
                owners = item["metadata"].get("ownerReferences") or [{}]
                if of is None or owners[0].get("name") == of:
                    found[f"{plural}/{item['metadata']['name']}"] = item
        return found

    def events(self, name: str = "chat") -> list[Object]:
        """Events about a service, oldest first."""
        found = self.api.items(f"/apis/events.k8s.io/v1/namespaces/{self.namespace}/events")
        about = [event for event in found if event["regarding"].get("name") == name]
        return sorted(about, key=lambda event: str(event["eventTime"]))

    def await_right(self, user: str, verb: str, group: str, resource: str) -> None:
        """Wait until a user may do this here. The API server learns of roles and bindings a moment late."""
        asked = {"namespace": self.namespace, "verb": verb, "group": group, "resource": resource}
        review = {"spec": {"user": user, "resourceAttributes": asked}}
        path = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
        until(lambda: self.api.request("POST", path, review)["status"]["allowed"], what=f"a right of {user}")

    def _path(self, kind_path: str, name: str = "") -> str:
        version, _, plural = kind_path.rpartition("/")
        root = "apis" if "/" in version else "api"
        path = f"/{root}/{version}/namespaces/{self.namespace}/{plural}"
        return f"{path}/{name}" if name else path


def condition_of(status: Mapping[str, Any], kind: str) -> tuple[str, str]:
    """Status and reason of a condition; blank when it is not there."""
    for condition in status.get("conditions") or []:
        if condition["type"] == kind:
            return condition["status"], condition["reason"]
    return "", ""


def runtime(name: str = "engine", *, image: str = "example.com/engine:1", **spec: Any) -> Object:
    """An InferenceRuntime manifest that needs no accelerator; keyword arguments are fields of its spec."""
    container = {"image": image, "args": ["{{ .Model.Path }}"], "port": {}}
    base = {"family": "custom", "vendor": "cpu", "container": container}
    return {"apiVersion": API, "kind": "InferenceRuntime", "metadata": {"name": name}, "spec": base | spec}


@contextmanager
def stand_ins(plane: ControlPlane) -> Iterator[None]:
    """Run the stand-ins for kubelet, scheduler and KEDA."""
    node = FakeNode(plane.client().request)
    node.register()
    kubelet = Follower(plane.client(), "/api/v1/pods", node.seen)
    keda = Follower(plane.client(), SCALED_OBJECTS, partial(report_ready, plane.client()))
    with ExitStack() as stack:
        for follower in (kubelet, keda):
            follower.start()
            stack.callback(follower.stop)
        yield
