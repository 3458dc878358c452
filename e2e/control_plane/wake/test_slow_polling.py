"""A service that the real KEDA polls rarely wakes and goes back to sleep, whichever process restarts."""

from __future__ import annotations

import httpx
import pytest
from noctaya_api import names
from noctaya_apiserver.nodes import now
from noctaya_kit import Object, until
from noctaya_operator.decide.autoscaling import SLOW_POLLING_SECONDS
from noctaya_wake import Fleet, container

SCALED = "keda.sh/v1alpha1/scaledobjects"
BEFORE_A_POLL = SLOW_POLLING_SECONDS / 2
pytestmark = pytest.mark.xdist_group("restarts")


@pytest.mark.slow
@pytest.mark.timeout(750)
def test_pushes_replace_polls_across_restarts(one_gateway: Fleet, monkeypatch: pytest.MonkeyPatch) -> None:
    fleet = one_gateway
    api, world, operator = fleet.api, fleet.world(), fleet.operators["models"]
    metadata = {"name": "all", "namespace": world.namespace}
    gateway = {"apiVersion": names.API_VERSION, "kind": names.LLMGATEWAY_KIND, "metadata": metadata}
    api.create({**gateway, "spec": {"replicas": 1}})
    fleet.create("chat", scaling={"scaleDownStabilization": "30s"})

    def scaled() -> Object:
        return world.await_object(SCALED, "chat", within=240)

    def slow() -> bool:
        return bool(scaled()["spec"]["pollingInterval"] == SLOW_POLLING_SECONDS)

    until(slow, within=400, what="slow polling", every=1)
    before = scaled()["spec"]
    (scaler,) = fleet.node.containers("models", {names.LABEL_SCALER: ""})
    with monkeypatch.context() as patch:
        # A restarted container keeps the address of its Pod.
        patch.setattr(container, "free_ports", lambda count: list(scaler.ports.values()))
        scaler.child.kill()
        until(
            lambda: set(fleet.node.containers("models", {names.LABEL_SCALER: ""})) - {scaler},
            within=240,
            what="a restarted scaler",
        )
    # Unlike a kubelet, this node does not report restarts by itself.
    pod = api.get(f"/api/v1/namespaces/models/pods/{scaler.pod}")
    pod["status"]["conditions"] = [{**old, "status": "False"} for old in pod["status"]["conditions"]]
    pod["status"]["containerStatuses"][0]["state"] = {"running": {"startedAt": now()}}
    fleet.node.loaded(pod)
    until(lambda: scaled()["spec"] != before, within=BEFORE_A_POLL, what="a reason to reconnect")

    def slow_without_operator() -> bool:
        """A poll may have failed before the gateway reported to the new scaler."""
        if not slow():
            return False
        operator.kill()
        if slow():
            return True
        operator.start()
        return False

    until(slow_without_operator, within=240, what="slow polling again", every=1)
    fleet.keda.kill()
    fleet.keda.start()
    url = f"http://{fleet.node.resolve('all.models.svc', names.SERVICE_PORT)}/v1/chat/completions"
    question = {"model": "chat", "messages": [{"role": "user", "content": "Hi"}]}
    active_times = set()
    with httpx.Client(trust_env=False, timeout=BEFORE_A_POLL) as http:

        def keda_follows_use() -> bool:
            http.post(url, json=question).raise_for_status()
            active_times.add(scaled().get("status", {}).get("lastActiveTime"))
            return len(active_times) > 3

        until(keda_follows_use, within=BEFORE_A_POLL, what="lastActiveTime from pushes", every=1)
    assert slow()
    # The usual interval lasts only until the service is quiet again, but a watch misses no change.
    collection = "/apis/keda.sh/v1alpha1/namespaces/models/scaledobjects"
    version = api.get(collection)["metadata"]["resourceVersion"]
    operator.start()
    changes = (event["object"]["spec"] for event in api.watch(collection, resourceVersion=version))
    assert any(spec["pollingInterval"] < SLOW_POLLING_SECONDS for spec in changes)
    changes.close()
    until(lambda: fleet.replicas("chat") == 0, within=BEFORE_A_POLL, what="zero replicas", every=1)
