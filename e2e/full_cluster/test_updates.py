"""A model that has served answers after a bad edit. The engine is llama.cpp's server, with tiny weights."""

from __future__ import annotations

import pytest
from noctaya_scenarios import faults
from noctaya_scenarios.delivery import DELIVERY_SECONDS
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.scarcity import ANSWER_SECONDS
from noctaya_scenarios.scene import WAKE_SECONDS, Scene
from noctaya_scenarios.traffic import Traffic
from noctaya_scenarios.turns import Turns
from noctaya_scenarios.updates import (
    BAD_FLAG,
    BAD_WEIGHTS,
    NO_IMAGE,
    NO_SOURCE,
    BadEdit,
    Models,
    served_models,
)

pytestmark = pytest.mark.long

MODELS = ("red", "green", "blue")
AWAKE = {"scaleDownStabilization": "1h"}


def test_three_models_on_one_accelerator_survive_bad_edits(scene: Scene) -> None:
    with served_models(scene, MODELS, has_one_url=True, updatePolicy="Rollback") as models:
        break_sleeping_models(models)
        correct_the_weights(models, "blue")
        break_under_traffic(models, "blue", BAD_FLAG, weights="second")


@pytest.mark.release
def test_sleeping_models_with_their_own_gateways_survive_bad_edits(scene: Scene) -> None:
    with served_models(scene, MODELS, has_one_url=False, updatePolicy="Rollback") as models:
        break_sleeping_models(models)
        correct_the_weights(models, "blue")


@pytest.mark.release
@pytest.mark.parametrize("has_one_url", [False, True], ids=["own-gateway", "llmgateway"])
def test_an_awake_model_without_room_survives_each_bad_edit(scene: Scene, has_one_url: bool) -> None:
    with served_models(
        scene, ["chat"], has_one_url=has_one_url, updatePolicy="Rollback", scaling=AWAKE
    ) as models:
        for edit in (BAD_FLAG, NO_IMAGE, NO_SOURCE, BAD_WEIGHTS):
            models.apply("chat")
            break_under_traffic(models, "chat", edit)
        with traffic_at(models, "chat") as traffic:
            correct_the_weights(models, "chat")
            traffic.stop_and_check(at_least=10)


def break_sleeping_models(models: Models) -> None:
    edits = {"red": BAD_FLAG, "green": NO_IMAGE, "blue": NO_SOURCE}
    for name, edit in edits.items():
        models.await_state(name, "Verified")
        models.scene.await_zero(name)
        models.apply(name, **edit.changes)
    # Only a start shows these two faults. The download shows the third.
    models.await_untried("red")
    models.await_untried("green")
    for name, edit in edits.items():
        models.assert_answers(name)
        models.assert_rolled_back(name, edit)

    # The weights that served must outlast a second bad edit too.
    models.scene.await_zero("blue")
    models.apply("blue", **BAD_WEIGHTS.changes)
    models.await_untried("blue")
    models.assert_answers("blue")
    models.assert_rolled_back("blue", BAD_WEIGHTS)


def correct_the_weights(models: Models, name: str) -> None:
    """Go on from a rollback of BAD_WEIGHTS, with a replica that stays to be inspected."""
    rolled_back = models.await_state(name, "RolledBack")
    models.apply(name, scaling=AWAKE, **BAD_WEIGHTS.changes)
    models.await_state(name, "RolledBack")  # the new scaling is in force once the status has seen it
    models.assert_answers(name)
    assert models.await_state(name, "RolledBack") == rolled_back, "an edit of the scaling tries nothing again"
    assert models.loaded(name) == "first"
    assert "first" in models.cached(name)

    models.apply(name, weights="second", scaling=AWAKE)
    assert models.await_state(name, "Verified")["lastGood"]["source"] == "hf://org/second"
    models.assert_answers(name)
    assert models.loaded(name) == "second"
    models.scene.await_condition("Degraded", "False", "Healthy", name)
    models.scene.until(
        lambda: models.cached(name) == {"second"}, within=DELIVERY_SECONDS, what="only the new weights"
    )


def break_under_traffic(models: Models, name: str, edit: BadEdit, *, weights: str = "first") -> None:
    models.await_state(name, "Verified")
    with traffic_at(models, name) as traffic:
        models.apply(name, scaling=AWAKE, **({"weights": weights} | edit.changes))
        models.assert_rolled_back(name, edit)
        assert models.loaded(name) == weights
        traffic.stop_and_check(at_least=traffic.outcomes.total() + 10)


def traffic_at(models: Models, name: str) -> Traffic:
    return Traffic(models.client(name), model=name, clients=2, streams=1, pause=0.3, within=WAKE_SECONDS)


@pytest.mark.release
@pytest.mark.parametrize("policy", ["Replace", "Rollback"])
def test_the_previous_manifest_brings_the_previous_weights_back(scene: Scene, policy: str) -> None:
    with served_models(scene, ["chat"], has_one_url=False, updatePolicy=policy, scaling=AWAKE) as models:
        first = scene.replica()
        models.apply("chat", weights="second")
        second = scene.await_another("backend", first)
        assert models.loaded("chat") == "second"

        models.apply("chat")  # this manifest has no cache.replace
        scene.await_another("backend", second)
        assert models.loaded("chat") == "first"
        models.assert_answers("chat")
        scene.await_condition("Degraded", "False", "Healthy")


@pytest.mark.alone
@pytest.mark.fault
@pytest.mark.release
def test_a_request_is_answered_though_the_operator_is_killed_during_an_update(
    lab: Lab, scene: Scene, turns: Turns
) -> None:
    def kill_the_leader() -> None:
        faults.kill_containers(scene.reach, scene.until(lab.leader, within=WAKE_SECONDS, what="a leader"))

    with turns.alone(), served_models(scene, ["chat"], has_one_url=False, updatePolicy="Rollback") as models:
        models.await_state("chat", "Verified")
        scene.await_zero()
        models.apply("chat", **BAD_WEIGHTS.changes)
        models.await_state("chat", "Downloading", "Untried")
        kill_the_leader()

        models.await_untried("chat")
        waiting = models.client("chat").stream(model="chat")
        models.await_state("chat", "Trying", "RolledBack")
        kill_the_leader()

        models.await_state("chat", "RolledBack")
        kill_the_leader()

        assert waiting.result(ANSWER_SECONDS).whole, waiting
        models.assert_rolled_back("chat", BAD_WEIGHTS)
        correct_the_weights(models, "chat")
        lab.await_operators()
