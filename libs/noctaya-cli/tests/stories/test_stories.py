"""Seeded stories of `./dev simulate-run`, stories that once failed, and the search itself."""

import pytest
from noctaya_cli.local.service import LocalService
from noctaya_kit.simulation.search import drawn_from

from .__main__ import failure_of, shrink
from .edits import MISTAKES, VALUES, Entry
from .programs import Build
from .story import Story, play, stories

CHECK = ("check",)
ROLLBACK = {"updatePolicy": "Rollback"}


@pytest.mark.parametrize("seed", range(1, 8))
def test_a_seeded_story_keeps_the_rules(seed: int) -> None:
    story = drawn_from(stories(), seed)
    play(story.models, story.steps)


def test_each_setting_has_values_to_try() -> None:
    assert [field for field, values in VALUES.items() if not values] == []


def test_a_planted_fault_is_found_and_shrinks(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(LocalService, "update", lambda *_: None)
    story = Story({"chat": {}}, [("pause", 3), ("change_key",), CHECK])
    rule, _ = failure_of(story)
    assert shrink(story, rule).steps == [("change_key",), CHECK]


@pytest.mark.parametrize(("field", "value"), [each[:2] for each in MISTAKES])
def test_the_previous_settings_answer_after_a_mistake(field: str, value: str) -> None:
    play({"chat": ROLLBACK}, [CHECK, ("edit", "chat", {field: value}), CHECK])


@pytest.mark.parametrize("how", ["mv", "cp", "slow cp"])
def test_a_new_export_is_served(how: str) -> None:
    play({"chat": {}}, [CHECK, ("export", "chat", how), ("ask", "chat"), CHECK])


def test_a_waiting_request_gets_the_key_of_the_engine_that_answers() -> None:
    """The run gives a key to its own llama-server, and none to a command."""
    play({"chat": ROLLBACK}, [CHECK, ("edit", "chat", {"command": True, "args": "--tmep 0.5"}), CHECK])


@pytest.mark.parametrize("entry", [{}, {"command": True}])
@pytest.mark.parametrize(
    "build", [pytest.param(Build.NEVER_ANSWERS, marks=pytest.mark.release), Build.ANSWERS_500]
)
def test_a_program_that_only_passes_its_health_checks_turns_the_status_red(
    build: Build, entry: Entry
) -> None:
    play({"chat": {"program": f"./{build}/llama-server", **entry}}, [CHECK, ("rest",)])
