"""Backends that die and backends whose image can't be pulled."""

from __future__ import annotations

import pytest
from noctaya_kit.health import Health, argo_health, kstatus
from noctaya_scenarios.chat import Stream
from noctaya_scenarios.delivery import STAYS
from noctaya_scenarios.manifests import LONG, MISSING_IMAGE, SLOW
from noctaya_scenarios.scene import WAKE_SECONDS, ZERO_SECONDS, Scene

pytestmark = [pytest.mark.long, pytest.mark.fault]

ROOM = 2
BACKLOG = 24


def test_e9_e14_g23_a_backlog_survives_an_images_repair_a_killed_replica_and_a_rollout(scene: Scene) -> None:
    engine = {"STUB_SLOTS": str(ROOM), **SLOW}
    missing = scene.runtime(image=MISSING_IMAGE, **engine)
    client = scene.deploy(runtime=missing, scaling={"activationTimeout": "10m", "concurrency": ROOM, **STAYS})
    backlog = scene.stream_everywhere(client, count=BACKLOG, tokens=LONG)

    def await_answers(count: int) -> list[Stream]:
        def begun() -> list[Stream]:
            streams = [stream for stream in backlog if stream.tokens]
            return streams if len(streams) >= count else []

        return scene.until(begun, within=WAKE_SECONDS, what=f"{count} answers have begun")

    scene.await_condition("Degraded", "True", "ImagePullFailed")
    scene.runtime(**engine)  # at once: after a minute the held requests would be refused
    scene.await_event("ImagePullFailed")
    scene.await_condition("Degraded", "False", "Healthy")
    scene.await_condition("Ready", "True", "Available")
    scene.await_event("BackendRecovered")

    await_answers(ROOM)
    killed = scene.replica()
    # A Pod that is deleted by force runs for a moment more, and the Service's address still leads to it.
    # While it passes its health check, the gateways take it for another replica.
    peaks = [scene.stub(killed, healthy=False)["peak"]]
    scene.delete_pod(killed, grace=0)
    old = scene.await_another("backend", killed)
    begun = await_answers(2 * ROOM)
    peaks.append(scene.stub(old)["peak"])
    # A gateway or scaler that stalls for two seconds lets a replica have more than its room.
    assert min(peaks) == ROOM, "the gateways share the room"

    # The old replica's answers outlast its drain, and the new replica answers all that wait.
    scene.runtime(**{**engine, "STUB_TOKEN_DELAY": "1ms"})

    def has_old_ended() -> bool:
        if old not in scene.running_pods("backend"):
            return True
        peaks[-1] = scene.stub(old)["peak"]  # a gateway that stalls can still raise the peak
        return False

    scene.until(has_old_ended, within=WAKE_SECONDS, what="the old replica has ended")
    failed = [seen for seen in [stream.result(WAKE_SECONDS) for stream in backlog] if not seen.whole]
    assert len(failed) == sum(peaks), failed
    for seen in begun:
        assert (seen.status, seen.done, seen.failure) == (200, True, ""), seen
        assert [error["code"] for error in seen.errors] == ["backend_interrupted"]


@pytest.mark.release
def test_g9_an_activation_that_can_not_succeed_is_told_before_its_timeout(scene: Scene) -> None:
    client = scene.deploy(runtime=scene.runtime(image=MISSING_IMAGE), scaling={"activationTimeout": "10m"})
    # A gateway pauses after a failure of its own; which of them answers next is chance.
    streams = scene.stream_everywhere(client)
    for seen in [stream.result(180) for stream in streams]:
        assert [error["code"] for error in seen.errors] == ["activation_failed"], seen
        assert "pulled" in seen.errors[0]["message"] or "image" in seen.errors[0]["message"], seen.errors
    refused = client.ask(within=60)  # one that was held would get no answer for ten minutes
    assert (refused.status, refused.code) == (503, "activation_failed")
    assert 1 <= int(refused.headers["retry-after"]) <= 60

    scene.until(lambda: scene.replicas() == 0 and not scene.pods("backend"), within=ZERO_SECONDS, what="zero")
    scene.await_status(lambda status: "no replica runs" in status["conditions"][0]["message"])
    service = scene.api.get(scene.path())
    assert (kstatus(service), argo_health(service)) == (Health.FAILED, "Degraded")
    scene.runtime()
    scene.await_condition("Ready", "True", "ScaledToZero")
    scene.await_answer()
