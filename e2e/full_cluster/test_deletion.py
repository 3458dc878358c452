"""O3: deletion ends whatever state services are in."""

from __future__ import annotations

import pytest
from noctaya_scenarios.manifests import LONG, MORE_THAN_ANY_NODE_HAS, SLOW, service_spec
from noctaya_scenarios.scene import WAKE_SECONDS, Scene

GONE_SECONDS = 240


@pytest.mark.release
def test_o3_deleting_a_namespace_with_services_in_every_state_ends(scene: Scene) -> None:
    client = scene.deploy("serving", runtime=scene.runtime(**SLOW))
    stream = client.stream(tokens=LONG)
    stream.await_tokens(within=WAKE_SECONDS)
    scene.create("new", **service_spec(scene.runtime()))
    scene.create("broken", **service_spec("no-such-runtime"))
    room = {"accelerators": MORE_THAN_ANY_NODE_HAS}
    scene.create("stuck", **service_spec(scene.runtime(), resources=room, scaling={"min": 1}))
    path = f"/api/v1/namespaces/{scene.namespace}"
    scene.api.delete(path)
    scene.until(lambda: scene.api.find(path) is None, within=GONE_SECONDS, what="the namespace is gone")
