"""The short stories of `./dev simulate`, and the search itself."""

from __future__ import annotations

import inspect
import re
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from noctaya_operator.decide.copies import effects
from noctaya_operator.decide.repair import retry
from noctaya_operator.judge.copies.inventory import Inventory
from world.damage import Cache
from world.kubernetes.containers import Container
from world.outside import Defect, Outside
from world.programs import agent, lora
from world.search import Story, broken_rules
from world.search.edits import MEANINGFUL, fields_of
from world.search.faults import Faults
from world.search.manifests import KEEP, KINDS, changed, minimal, need_not_yield
from world.search.shrinking import shrink
from world.search.sites import SITES
from world.search.stage import first_manifests, play
from world.search.stories import STEPS, story_of
from world.search.story import Changes
from world.short import excuses, outcomes
from world.short.expectations import unmet
from world.short.incident import ASLEEP, AWAKE
from world.short.recordings import RECORDINGS, Recording
from world.short.stories import ShortStory, singles

STEPS_IN_USE = [step for each in singles() for step in each.story.steps]


def simulate(*options: str) -> None:
    command = [sys.executable, Path(__file__).with_name("simulate.py"), *options]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    failures = [line for line in done.stdout.splitlines() if ": ok (" not in line]
    assert done.returncode == 0, "\n".join([*failures, done.stderr])


@pytest.mark.timeout(1200)
@pytest.mark.parametrize("state", [ASLEEP, AWAKE])
def test_each_edit_and_each_fault_keeps_the_rules(state: str) -> None:
    simulate("--singles", f"{state}$")


@pytest.mark.release
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("state", [ASLEEP, AWAKE])
def test_their_pairs_keep_the_rules(state: str) -> None:
    simulate("--pairs", f"{state}$")


@pytest.mark.parametrize("name", ["engine", "shared", "chat"])
def test_each_field_is_edited_in_a_story(name: str) -> None:
    edits = [step[2] for step in STEPS_IN_USE if step[0] == "edit" and KINDS[step[1]] is KINDS[name]]
    edited = {path for changes in edits for path in paths_in(changes)}
    # The fields of a probe are those of Kubernetes.
    fields = {path for path in fields_of(name) if not re.match(r"health\.\w+\.", path)}

    assert not {path for path in fields if not any(f"{each}.".startswith(f"{path}.") for each in edited)}


def paths_in(changes: Changes) -> Iterator[str]:
    for path, value in changes.items():
        yield path
        if isinstance(value, dict):
            yield from (f"{path}.{inner}" for inner in paths_in(value))


def test_each_fault_happens_in_a_story() -> None:
    outside = Outside()
    text = repr([each.story for each in singles()])
    defects = {each.defect for name, each in (outside.images | outside.sources).items() if repr(name) in text}

    assert actions_of(Faults) <= {step[0] for step in STEPS_IN_USE}
    assert actions_of(Cache) == {step[2] for step in STEPS_IN_USE if step[0] == "damage"}
    assert set(Defect) <= defects
    assert set(SITES) == {each.setup.site for each in singles()}


def actions_of(kind: type) -> set[str]:
    methods = inspect.getmembers(kind, inspect.isfunction)
    return {name for name, each in methods if name[0] != "_" and each.__annotations__["return"] == "None"}


def test_the_api_server_accepts_each_edit_of_a_story() -> None:
    for short in singles():
        manifests = first_manifests(short.story)
        for _, name, changes in (step for step in short.story.steps if step[0] == "edit"):
            assert changed(manifests[name], changes) != manifests[name], short.name


def test_outcomes_belong_to_stories() -> None:
    for recording in RECORDINGS:
        assert list(recording.stories) == [each.name for each in singles()]


@pytest.mark.parametrize(
    ("outcome", "differs"),
    [
        (["answers: new in 40 s"], False),
        (["answers: new in 90 s"], True),
        (["answers: old in 27 s"], True),
        ([], True),
    ],
)
def test_an_outcome_may_differ_only_by_a_few_seconds(outcome: list[str], differs: bool) -> None:
    assert any(outcomes.differences(outcome, ["answers: new in 27 s"])) == differs


def test_an_abridged_recording_loses_nothing(tmp_path: Path) -> None:
    stories = {
        "first": ["a: 1", "b: 2", "c: 3", "d.e.f: 5", "d.e.g: 6"],
        "second": ["a: 1", "b: x: y", "d: 4"],
    }
    file = tmp_path / "writes.txt"
    recording = Recording(file, outcomes.outcome_of, abridges=True)
    recording.stories = stories
    recording.store(stories)

    assert file.read_text().count("a: 1") == 1
    assert Recording(file, outcomes.outcome_of).stories == stories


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


def test_a_careless_operator_breaks_the_rules_for_copies(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("noctaya_operator.judge.copies.judgment.PATIENCE", 200)
    monkeypatch.setattr(Inventory, "is_complete", lambda inventory, _: inventory.content is not None)
    monkeypatch.setattr(effects, "_unwanted", lambda inventory: {1}.intersection(inventory.others))
    objects = {"chat": {"cache.prewarm": True, "cache.maxCopies": 2}}
    story = Story("two nodes with disks", objects, [("pause", 1000), ("cordon", "chat"), ("ask", "chat")])

    assert {each.rule.partition(".")[0] for each in broken_rules(story)} >= {"19", "20", "21"}


@pytest.mark.parametrize(
    ("holder", "waiting", "keeps"),
    [
        ({"scaling.priority": -1}, {}, False),
        ({"scaling.minRunTime": "10m", "scaling.yieldAfterIdle": "45s"}, {}, False),
        ({KEEP: "asleep"}, {}, False),
        ({"scaling.min": 1}, {"scaling.priority": 1}, False),
        ({"scaling.min": 1}, {}, True),
        ({KEEP: "awake"}, {"scaling.priority": 1}, True),
        ({}, {"scaling.turns": False}, True),
    ],
)
def test_only_some_settings_excuse_a_rival(holder: Changes, waiting: Changes, keeps: bool) -> None:
    assert need_not_yield(changed(minimal("code"), holder), changed(minimal("chat"), waiting)) == keeps


def test_an_excuse_covers_only_the_requests_that_it_explains() -> None:
    short = single("Rollback: node down, awake")
    record = play(short.story)
    only_the_cut = replace(short.incidents[0], unanswered=(excuses.engine_ended,))

    (broken,) = unmet(only_the_cut, record)

    assert "activation_failed" in broken.evidence


@pytest.mark.release
@pytest.mark.parametrize(
    ("name", "target", "value", "rule"),
    [
        (
            "llama-server: hangs under streams that stay",
            "noctaya_gateway.engines.progress._SOURCES",
            {},
            "23",
        ),
        ("passing faults: driver is reinstalled", f"{retry.__name__}._may_retry", lambda *_: False, "24"),
    ],
)
def test_a_program_that_waits_for_ever_breaks_a_rule(
    monkeypatch: pytest.MonkeyPatch, name: str, target: str, value: object, rule: str
) -> None:
    monkeypatch.setattr(target, value)

    assert rule in {each.rule.partition(".")[0] for each in broken_rules(single(name).story)}


def single(name: str) -> ShortStory:
    return next(each for each in singles() if each.name.startswith(name))


def test_a_planted_fault_is_found_and_shrinks_to_a_test(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lora.Vllm, "choose", lambda *_: [])
    edit = ("edit", "chat", {"variants": MEANINGFUL["variants"][0]})
    story = Story("one GPU", {"chat": {}}, [("pause", 10), ("undo",), ("pause", 900), edit])

    small = shrink(story, lambda smaller: bool(broken_rules(smaller)))

    assert small == Story("one GPU", {"chat": {}}, [edit])
    with pytest.raises(AssertionError):
        exec(f"{small.as_test('it')}\ntest_it()", {"Story": Story, "broken_rules": broken_rules})
