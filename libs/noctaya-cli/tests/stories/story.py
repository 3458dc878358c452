"""A story is a models file and steps. Hypothesis makes it up, and it prints as a test."""

import asyncio
from dataclasses import dataclass
from typing import Any

from hypothesis import strategies as st
from noctaya_kit.simulation.clock import now
from noctaya_kit.simulation.processes import simulated

from . import rules
from .computer import switched_on
from .edits import MISTAKES, VALUES, Entry
from .programs import Fault
from .stage import Stage

Step = tuple[Any, ...]
"""`check`, `rest` or a method of `Stage`, and its arguments."""
ROUNDS = 2
_RULES = {"check": rules.check, "rest": rules.rest}


@dataclass(frozen=True)
class Story:
    models: dict[str, Entry]
    steps: list[Step]

    def as_test(self, name: str) -> str:
        steps = "".join(f"        {step!r},\n" for step in self.steps)
        return f"def test_{name}() -> None:\n    steps = [\n{steps}    ]\n    play({self.models!r}, steps)"


@simulated
async def play(models: dict[str, Entry], steps: list[Step], *, exact: bool = False) -> None:
    """Print the run's log between the steps. Raises Broken, and whatever ends the run."""
    async with switched_on(exact=exact) as computer:
        stage = Stage(computer, models)
        await stage.begin()
        for name, *arguments in steps:
            print(f"--- {now():.0f} s: {name}", *arguments)
            try:
                await (_RULES.get(name) or getattr(Stage, name))(stage, *arguments)
                await asyncio.sleep(0.3)
            finally:
                if computer.errors:
                    raise computer.errors[0]


def _step(name: str, *choices: list[Any]) -> st.SearchStrategy[Step]:
    return st.tuples(st.just(name), *map(st.sampled_from, choices))


def _changes(name: str) -> st.SearchStrategy[Step]:
    declared = [{field: value} for field, values in VALUES.items() for value in values]
    usual = [
        {"args": "--temp 0.5"},
        {"source": f"./{name}-tuned.gguf"},
        {"command": True},
        {"args": None, "program": None},
    ]
    return st.one_of(
        _step("edit", [name], declared),
        _step("edit", [name], usual),
        _step("export", [name], ["mv", "cp", "slow cp", "half a cp"]),
        st.sampled_from(
            [
                ("remove", name),
                ("alias", name),
                ("edit", "small", {}),
                ("change_key",),
                ("garble",),
                ("undo",),
            ]
        ),
    )


def _meanwhile(names: list[str]) -> st.SearchStrategy[Step]:
    faults = [(fault, name) for fault in ("crash", "hang") for name in names]
    return st.one_of(
        _step("send", names, [1, 20]),
        _step("ask", names),
        _step("go_bad", names, [each.value for each in Fault]) | _step("poison", names),
        _step("pause", [1, 3, 100, 5000]),
        st.sampled_from([*faults, ("crash_gateway",), ("restart", "SIGTERM"), ("restart", "power cut")]),
    )


def _with_variants(draw: st.DrawFn, name: str, steps: list[Step]) -> list[Step]:
    first, second = variants = [f"{name}-sql", f"{name}-legal"]
    choices = st.one_of(
        _step("train", variants, ["well", "halfway", "for another base"]),
        _step("send", variants, [1, 20]),
        _step("add_variants", [name], variants),
        _step("remove_variant", [name], variants),
    )
    mixed = list(steps)
    for _ in range(4):
        mixed.insert(draw(st.integers(0, len(mixed) - 2)), draw(choices))
    return [("add_variants", name, first, second), *mixed]


@st.composite
def stories(draw: st.DrawFn) -> Story:
    names = draw(st.sampled_from([["chat"], ["small"], ["chat", "coder"], ["chat", "small"]]))
    policies = st.sampled_from([{}, *({"updatePolicy": each} for each in ("Rollback", "Rollback", "Verify"))])
    features = st.sampled_from([{}, {}, {}, {"command": True}, {"sleepAfter": "1m"}, {"preload": True}])
    models = {name: draw(policies) | draw(features) for name in names}
    if names == ["small"]:
        models["small"] |= {"minReplicas": 2, "maxReplicas": 2}
    steps: list[Step] = [("check",)]
    for _ in range(ROUNDS):
        name = draw(st.sampled_from(names))
        changes = [draw(_changes(name)) for _ in range(draw(st.integers(1, 2)))]
        if draw(st.booleans()):
            field, value, _ = draw(st.sampled_from(MISTAKES))
            changes.append(("edit", name, {field: value}))
        others = [draw(_meanwhile(names)) for _ in range(draw(st.integers(1, 4)))]
        steps += [*draw(st.permutations(changes + others)), ("check",)]
        steps += draw(st.sampled_from([[], [("undo",)]]))
    if draw(st.booleans()) and "command" not in models[names[0]]:
        steps = _with_variants(draw, names[0], steps)
    return Story(models, [*steps, ("rest",)])
