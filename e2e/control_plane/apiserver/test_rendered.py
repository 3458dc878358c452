"""Every object the renderers make, given to a real API server: nothing unknown, nothing invalid, no drift."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml
from noctaya_kit import ApiClient, Object, path_of
from noctaya_operator.cluster.drift import drifted

pytestmark = pytest.mark.slow

GOLDEN = Path(__file__).parents[3] / "services" / "operator" / "tests" / "render" / "golden"
MANAGER = "noctaya-operator"


def recordings() -> list[Path]:
    return sorted(GOLDEN.glob("*/*.yaml"))


def recording_id(file: Path) -> str:
    return f"{file.parent.name}/{file.stem}"


def load(file: Path, namespace: str) -> Object:
    obj: Object = yaml.load(file.read_text(), yaml.CSafeLoader)
    obj["metadata"]["namespace"] = namespace
    return obj


def namespace_of(api: ApiClient, file: Path) -> str:
    """One namespace for each recorded service."""
    name = f"rendered-{file.parent.name.replace('_', '-')}"
    if not api.find(f"/api/v1/namespaces/{name}"):
        api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
    return name


@pytest.mark.parametrize("file", recordings(), ids=recording_id)
def test_o9_a_rendered_object_is_valid_and_once_stored_no_drift(api: ApiClient, file: Path) -> None:
    obj = load(file, namespace_of(api, file))
    stored = api.apply(obj, manager=MANAGER, fieldValidation="Strict")
    assert not drifted(obj, stored)
    again = api.apply(obj, manager=MANAGER)
    assert again.get("spec") == stored.get("spec")
    assert again["metadata"].get("generation") == stored["metadata"].get("generation")


def test_o9_a_backend_made_at_zero_is_no_drift_once_applied(api: ApiClient, namespace: str) -> None:
    backend = load(GOLDEN / "minimal" / "Deployment-chat.yaml", namespace)
    at_zero = {**backend, "spec": {**backend["spec"], "replicas": 0}}
    api.create(at_zero, fieldManager="noctaya-operator-create")
    stored = api.apply(backend, manager=MANAGER)
    assert stored["spec"]["replicas"] == 0
    assert not drifted(backend, stored)
    scale = api.merge(f"{path_of(backend)}/scale", {"spec": {"replicas": 2}}, manager="keda")
    assert scale["spec"]["replicas"] == 2
    assert api.apply(backend, manager=MANAGER)["spec"]["replicas"] == 2
