"""What a person does on the command line: ask what is wrong, keep a service up, put it to sleep."""

from __future__ import annotations

from typing import Any

import pytest
from noctaya_kit import during
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import LONG, SLOW, service_spec
from noctaya_scenarios.scene import WAKE_SECONDS, Scene

WAIT = ("--wait", f"--timeout={WAKE_SECONDS:.0f}s")


def test_doctor_names_what_is_wrong_and_what_to_do(lab: Lab, scene: Scene) -> None:
    scene.create("chat", **service_spec("no-such-runtime"))
    scene.await_condition("Degraded", "True", "RuntimeResolution")
    code, findings = lab.noctaya("doctor")
    assert code == 1
    name = f"{scene.namespace}/chat"
    (found,) = [each for each in findings if name in each["what"] and each["area"] == "services"]
    assert found["level"] == "problem"
    assert "no-such-runtime" in found["what"]
    assert "inferenceruntimes" in found["remedy"]
    good = {each["area"] for each in findings if each["level"] == "good"}
    assert {"kubernetes", "crds", "keda", "operator", "rights", "storage"} <= good


@pytest.mark.long
def test_a_service_is_pinned_without_a_request_then_sleeps_whatever_is_asked_then_wakes(
    lab: Lab, scene: Scene
) -> None:
    def told(*words: str) -> Any:
        code, found = lab.noctaya(*words, "chat", f"--namespace={scene.namespace}")
        assert code == 0, found
        return found

    client = scene.deploy(
        runtime=scene.runtime(**SLOW), scaling={"scaleDownStabilization": "5s", "drainTimeout": "20s"}
    )
    assert told("pin", *WAIT)["reached"] is True
    pod = scene.replica()
    assert scene.demand() == 0, "nobody asked the model for anything"
    # Twice as long as KEDA, which looks every 5 s, would have left it.
    during(lambda: scene.ready_pods("backend") == [pod], seconds=20, what="the pinned service stays up")
    scene.await_known(1)
    stream = client.stream(tokens=LONG)
    stream.await_tokens()
    assert "x-noctaya-cold-start" not in stream.headers
    told("sleep")
    scene.until(lambda: scene.replicas() == 0, within=60, what="no replica wanted")
    scene.hurry(pod)
    seen = stream.result(90)
    assert (seen.whole, seen.tokens) == (True, LONG), seen
    assert told("sleep", *WAIT)["reached"] is True
    scene.await_status(lambda found: (found["phase"], found["keep"]["state"]) == ("ScaledToZero", "Asleep"))
    scene.until(lambda: client.ask().code == "asleep", within=60, what="every request is refused")
    refused = client.ask()
    assert (refused.status, refused.code) == (503, "asleep")
    assert int(refused.headers["retry-after"]) >= 1
    scene.until(lambda: scene.demand() == 0, within=60, what="a refused request leaves no demand")
    told("wake", "--for=2m", *WAIT)
    assert client.ask().status == 200
