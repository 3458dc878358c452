"""E13: API keys and their rotation."""

from __future__ import annotations

import pytest
from noctaya_scenarios.chat import Client
from noctaya_scenarios.delivery import STAYS
from noctaya_scenarios.scene import Scene, at_every_gateway
from noctaya_scenarios.traffic import Traffic

ROTATION_SECONDS = 180
"""The kubelet brings a changed Secret within about a minute and a half."""


def gets_everywhere(client: Client, status: int) -> bool:
    return at_every_gateway(lambda: client.get("/v1/models").status == status)


@pytest.mark.long
@pytest.mark.release
def test_e13_keys_guard_a_service_through_a_cold_start_and_rotate_without_a_restart(scene: Scene) -> None:
    scene.secret("keys", keys="first-key\n")
    keys = {"authentication": {"secretRef": {"name": "keys", "key": "keys"}}}
    client = scene.deploy(endpoint=keys, scaling=STAYS)
    uid = scene.api.get(scene.path())["metadata"]["uid"]
    gateways = scene.running_pods("gateway")
    assert client.get("/healthz").status == 200
    for stranger in (client, client.with_key("wrong")):
        refused = stranger.ask()
        assert (refused.status, refused.code) == (401, "invalid_api_key")
    assert scene.demand() == 0, "a request without a key caused demand"
    first, second = client.with_key("first-key"), client.with_key("second-key")
    assert first.ask().status == 200
    with Traffic(first, clients=1) as traffic:
        scene.secret("keys", keys="first-key\nsecond-key\n")
        scene.until(
            lambda: gets_everywhere(second, 200),
            within=ROTATION_SECONDS,
            what="the second key is taken by every gateway",
        )
        traffic.stop_and_check(at_least=10)
    with Traffic(second, clients=1) as traffic:
        scene.secret("keys", keys="second-key\n")
        scene.until(
            lambda: gets_everywhere(first, 401),
            within=ROTATION_SECONDS,
            what="the first key is refused by every gateway",
        )
        traffic.stop_and_check(at_least=10)
    assert scene.api.get(scene.path())["metadata"]["uid"] == uid
    assert scene.running_pods("gateway") == gateways
