"""A machine, its models and what happens to them, drawn from a seed. Times are short, to keep runs quick."""

from collections import Counter
from dataclasses import dataclass, replace
from itertools import combinations
from random import Random
from typing import Any, Literal

from noctaya_cli.fit.size import Capacity, Memory, Size
from noctaya_kit.simulation.hardware import footprint, pools_of

GIB = 1 << 30
MIN_RUN, MAX_WAIT = 2.0, 3.0
LONGEST_LOAD, LONGEST_ANSWER, LONGEST_STOP, LONGEST_PIN = 2.0, 4.0, 1.0, 10.0
SLEEP_AFTER = 20.0


@dataclass(frozen=True)
class Step:
    pause: float
    action: Literal["ask", "kill", "pin"]
    model: str
    seconds: float
    """Of the answer or the pin."""


@dataclass(frozen=True)
class Scenario:
    capacity: Capacity
    models: dict[str, dict[str, Any]]
    """The arguments of `Simulation.add`."""
    steps: list[Step]
    busy: list[str]
    """Models that are asked without a pause until all steps have ended."""


def draw(seed: int, *, actions: tuple[str, ...] = ("ask",), wrong: bool = False) -> Scenario:
    """With `wrong`, some engines take more or less than their size says, but still fit alone."""
    chance = Random(seed)
    capacity = _machine(chance)
    models = {f"m{number}": _model(capacity, chance, wrong=wrong) for number in range(chance.randint(2, 6))}
    steps = [
        Step(
            pause=chance.choice([0, 0, 0.1, 1, 5]) * chance.random(),
            action=(action := chance.choice(["ask", "ask", "ask", *actions])),
            model=chance.choice(list(models)),
            seconds=chance.random() * (LONGEST_ANSWER if action == "ask" else LONGEST_PIN),
        )
        for _ in range(chance.randint(4, 14))
    ]
    return Scenario(capacity, models, steps, busy=chance.sample(list(models), chance.choice([0, 0, 1, 2])))


def fitting_together(scenario: Scenario) -> Scenario:
    """With only as many of its models as have a place at the same time, and no stop for idleness."""
    capacity, taken, models = scenario.capacity, Counter[int](), {}
    pools = pools_of(capacity)
    for name, model in scenario.models.items():
        places = combinations(range(len(capacity.devices)), model["accelerators"]) if model["size"] else ()
        for devices in places:
            together = taken + footprint(model["size"], devices, capacity)
            if all(amount <= pools[pool].usable for pool, amount in together.items()):
                taken, models[name] = together, model | {"maximum": 1, "sleep_after": 3600}
                break
    steps = [step for step in scenario.steps if step.model in models]
    return Scenario(capacity, models, steps, [name for name in scenario.busy if name in models])


def with_room_for_another_program(scenario: Scenario) -> Scenario:
    """With models that fit alone while another program has a quarter of each accelerator."""
    most = min((each.usable for each in scenario.capacity.devices), default=0) * 5 // 8
    models = dict(scenario.models)
    for name, model in models.items():
        if size := model["size"]:
            size = replace(size, device=min(size.device, most))
            models[name] = model | {"size": size, "actual": size}
    return replace(scenario, models=models)


def _machine(chance: Random) -> Capacity:
    def memory(*totals: int) -> Memory:
        return Memory(total=chance.choice(totals) * GIB, foreign=chance.choice([0, 0, GIB]))

    host = memory(32, 64, 256)
    kind = chance.choice(["accelerators"] * 4 + ["shared", "cpus"])
    if kind == "accelerators":
        return Capacity(devices=tuple(memory(8, 24, 24, 48) for _ in range(chance.randint(1, 4))), host=host)
    return (
        Capacity(devices=(host,), host=host, shares_host_memory=True)
        if kind == "shared"
        else Capacity(host=host)
    )


def _model(capacity: Capacity, chance: Random, *, wrong: bool) -> dict[str, Any]:
    def part(of: int) -> int:
        return int(of * chance.choice([0.1, 0.3, 0.6, 1]) * chance.uniform(0.5, 1))

    usable, host = sorted((each.usable for each in capacity.devices), reverse=True), capacity.host.usable
    count = min(len(usable), chance.choice([0, 1, 1, 1, 1, 1, 2, 3]))
    if not count:
        actual = Size(host=part(host))
    elif capacity.shares_host_memory:
        actual = Size(device=part(host))
    else:
        actual = Size(device=part(chance.choice(usable[count - 1 :])), host=chance.choice([0, 0, part(host)]))
    size: Size | None = actual
    if count and chance.random() < 0.15:
        size = actual = None
    elif wrong and (factor := chance.choice([0.3, 0.7, 1, 1.2])) != 1:
        most = usable[count - 1] if count else 0
        size = replace(actual, device=min(most, int(actual.device * factor)), host=int(actual.host * factor))
    return {
        "accelerators": count,
        "vendor": "nvidia" if count else "cpu",
        "size": size,
        "actual": actual,
        "load": chance.uniform(0.2, LONGEST_LOAD),
        "stop": chance.choice([0, 0.2, LONGEST_STOP]),
        "priority": chance.choice([0, 0, 0, 1]),
        "maximum": chance.choice([1, 1, 1, 2]),
        "min_run": MIN_RUN,
        "max_wait": MAX_WAIT,
        "sleep_after": SLEEP_AFTER,
    }
