"""Plays the benchmark's measure N2 in the simulated cluster, and prints its figures as JSON."""

from __future__ import annotations

import json
import random
import sys

from noctaya_operator.kube.objects import Object
from world import Node, Weights, World, simulated

NODES = 3
MODELS = [f"model-{letter}" for letter in "abcdef"]
PAUSE = 30
"""Seconds from an answer to the next request."""
UNTIL_ASLEEP = 1000
CACHES = {
    "SharedPVC": {"strategy": "SharedPVC", "storageClassName": "shared"},
    "one copy": {},
    "three copies": {"maxCopies": NODES},
}


@simulated
async def ask_at_random(cache: Object, requests: int) -> dict[str, float]:
    """Send the same requests for each kind of cache, one after another."""
    async with World([Node(f"gpu-{number}") for number in range(NODES)]) as world:
        for name in MODELS:
            await world.create(name, cache=cache | {"prewarm": True})
        await world.settle(UNTIL_ASLEEP)
        seconds = 0.0
        for name in random.Random(1).choices(MODELS, k=requests):
            answer = await world.ask(name)
            assert answer.ok, answer
            seconds += answer.seconds
            await world.settle(PAUSE)
        journal = world.state.journal
        return {
            "starts": len(journal.starts),
            "downloads": len(journal.downloads),
            "mean": seconds / requests,
        }


@simulated
async def time_wakes() -> dict[str, float]:
    """Find what a wake takes beyond an ordinary one, while a training job has the GPU that was last used."""
    async with World([Node("gpu-1"), Node("gpu-2")]) as world:
        await world.create(cache={"prewarm": True, "maxCopies": 2})
        await world.ask()
        await world.settle(UNTIL_ASLEEP)
        answers = [await world.ask()]
        for _ in range(2):
            world.vacate()
            await world.settle(UNTIL_ASLEEP)
            world.occupy(answers[-1].pod.node.name)
            answers.append(await world.ask())
            assert answers[-1].ok, answers[-1]
        ordinary, new, complete = (each.seconds for each in answers)
        return {
            "ordinary": ordinary,
            "new": new - ordinary - Weights.download_seconds,
            "complete": complete - ordinary,
        }


if __name__ == "__main__":
    turns = {name: ask_at_random(cache, int(sys.argv[1])) for name, cache in CACHES.items()}
    json.dump({"wakes": time_wakes(), "turns": turns}, sys.stdout)
