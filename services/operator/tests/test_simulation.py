"""A few stored stories of `./dev simulate`, and the search itself."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from typing import NoReturn

import pytest
from noctaya_operator.intent import access
from world.kubernetes.containers import Container
from world.programs import agent, lora
from world.search import Story, broken_rules
from world.search.edits import MEANINGFUL, fields_of
from world.search.manifests import KINDS
from world.search.shrinking import shrink
from world.search.stories import STEPS, story_of

STORIES = sorted(Path(__file__).with_name("world").glob("stories/*.jsonl"))
"""Between them, these have good and bad updates, turns, a schedule, inherited keys, damage and adapters."""


@pytest.mark.timeout(900)
def test_stored_stories_keep_the_rules() -> None:
    script = Path(__file__).with_name("simulate.py")
    command = [sys.executable, script, "--no-shrink", "--file", *STORIES]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert f"{len(STORIES)} of {len(STORIES)} stories passed" in done.stdout, done.stdout + done.stderr


def test_a_made_up_story_can_be_stored() -> None:
    story = story_of(1)
    assert len(story.steps) == STEPS
    assert Story.from_lines(story.as_lines()) == story


def test_each_meaningful_value_is_for_a_field_of_a_crd() -> None:
    assert MEANINGFUL.keys() <= {path for name in KINDS for path in fields_of(name)}


def test_a_careless_agent_breaks_the_rules_for_repairs(monkeypatch: pytest.MonkeyPatch) -> None:
    fetch, wait = agent._fetch, agent._wait

    async def fetch_twice(*arguments: object) -> None:
        await fetch(*arguments)
        await fetch(*arguments)

    async def ask_and_wait(container: Container) -> None:
        await agent._look_up(container, "")
        await wait(container)

    monkeypatch.setattr(agent, "_fetch", fetch_twice)
    monkeypatch.setattr(agent, "_wait", ask_and_wait)
    monkeypatch.setattr(agent, "_REPAIR", "UNKNOWN")
    monkeypatch.setattr(agent, "_SERVED_REVISION", "UNKNOWN")
    objects = {"chat": {"updatePolicy": "Rollback", "cache.prewarm": True}}
    steps = [
        ("pause", 3600),
        ("ask", "chat"),
        ("pause", 3600),
        ("push", "chat", "good"),
        ("damage", "chat", "patch"),
        ("damage", "chat", "cut_weights"),
    ]

    broken = broken_rules(Story("one GPU", objects, steps))

    assert {each.rule.partition(".")[0] for each in broken} == {"8", "9", "11", "12"}


def test_an_engine_that_ignores_adapters_breaks_the_rule_for_names(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lora.Vllm, "choose", lambda *_: [])

    broken = broken_rules(Story("one GPU", {"chat": {"variants": MEANINGFUL["variants"][0]}}, []))

    assert {each.rule for each in broken} == {"3. a name is answered without its adapter, or with another"}


def test_a_planted_fault_is_found_and_shrinks_to_a_test(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_: object) -> NoReturn:
        raise access.NoWayBack("of a planted fault")

    monkeypatch.setattr(access, "check_access", refuse)
    edit = ("edit", "engine", {"container.image": "example.com/engine:none"})
    objects = {"chat": {"updatePolicy": "Rollback"}}
    story = Story("one GPU", objects, [("pause", 10), ("undo",), ("pause", 900), edit])

    small = shrink(story, lambda smaller: bool(broken_rules(smaller)))

    assert small == Story("one GPU", objects, [("pause", 900), edit])
    with pytest.raises(AssertionError):
        exec(f"{small.as_test('it')}\ntest_it()", {"Story": Story, "broken_rules": broken_rules})
