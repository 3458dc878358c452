"""What an operator up to 0.11 has said only in words reaches a pass as fields."""

import pytest
from noctaya_api.v1alpha1.llmservice_status import LLMServiceStatus
from noctaya_core.update.states import with_outcome
from noctaya_operator.older_words import with_newer_fields

TIME = "2026-12-01T10:00:00Z"


def read(degraded="nothing is wrong", **parts):
    condition = {"type": "Degraded", "status": "True", "reason": "Any", "lastTransitionTime": TIME}
    stored = {"conditions": [condition | {"message": degraded}], **parts}
    return with_newer_fields(LLMServiceStatus.model_validate(stored))


def test_a_refused_pod():
    assert read("the gateway's Pod would be refused: no latest tags").refused_pod == "gateway"
    assert read("Pods of Deployment chat can't be created: denied").refused_pod is None


@pytest.mark.parametrize(
    ("message", "waits_for"),
    [
        ("no replica can start until the weights are downloaded again", "Weights"),
        ("other services had their turns for as long as requests waited", "Turn"),
        ("other services had the accelerators for as long as requests waited", "Turn"),
        ("container serving keeps crashing", None),
    ],
)
def test_the_wait_of_a_start(message, waits_for):
    start = {"outcome": "InProgress", "requested": TIME, "message": message}
    assert read(lastActivation=start).last_activation.waits_for == waits_for


def test_a_download_that_is_tried_again():
    running = {"state": "Running"}
    assert read("the download failed and is being tried again", prewarm=running).prewarm.retry
    assert not read(prewarm=running).prewarm.retry


def test_files_that_were_left_out():
    done = {"state": "Complete", "message": "the model is complete and verified; left out 2.0 GB"}
    assert read(prewarm=done).prewarm.remark == "LeftOut"


@pytest.mark.parametrize("cause", [None, "It crashed."])
@pytest.mark.parametrize(
    "outcome", ["answers instead.", "has failed in the same way, so the update is tried again."]
)
def test_a_rollback_keeps_its_message(cause, outcome):
    message = f"It crashed. The previous revision {outcome}"
    update = {"state": "RolledBack", "revision": "a", "since": TIME, "message": message, "cause": cause}
    assert with_outcome(read(update=update).update).message == message
