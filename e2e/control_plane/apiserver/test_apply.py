"""What the operator's client relies on in a server-side apply."""

from __future__ import annotations

import pytest
from noctaya_apiserver import ControlPlane
from noctaya_kit import Object
from noctaya_operator import kinds
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.errors import Conflict
from noctaya_operator.kube.resources import resource_of

pytestmark = pytest.mark.slow

SERVICE = {"apiVersion": "v1", "kind": "Service", "spec": {"ports": [{"port": 1}]}}
SCALED_OBJECT = {
    "apiVersion": "keda.sh/v1alpha1",
    "kind": "ScaledObject",
    "spec": {"scaleTargetRef": {"name": "one"}, "triggers": [{"type": "cron", "metadata": {}}]},
}


@pytest.mark.parametrize("body", [SERVICE, SCALED_OBJECT], ids=["built in", "custom"])
async def test_o2_a_new_object_keeps_its_text_and_replaces_no_other(
    plane: ControlPlane, namespace: str, body: Object
) -> None:
    def annotated(note: str) -> Object:
        return {**body, "metadata": {"name": "one", "namespace": namespace, "annotations": {"note": note}}}

    text = "\U0001f999 \u6a21\u578b \x7f\x85\x9f\u2028\ufeff\uffff\t\n\\"
    client = await KubeClient.connect(plane.kubeconfig(), resources=kinds.ALL)
    try:
        await client.apply_new(annotated(text), field_manager="first")
        with pytest.raises(Conflict):
            await client.apply_new(annotated("taken over"), field_manager="second")
        stored = await client.get(resource_of(body, kinds.ALL), namespace, "one")
    finally:
        await client.close()
    assert stored["metadata"]["annotations"] == {"note": text}
