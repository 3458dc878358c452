"""Plays made-up stories against the operator, and prints each failure as a short test."""

from __future__ import annotations

import argparse
import gc
import logging
import random
import time
import traceback
from collections.abc import Iterator
from dataclasses import replace
from itertools import chain, count, islice
from pathlib import Path

from noctaya_api.duration import parse_duration

from world.search.rules import Broken, broken_rules
from world.search.shrinking import shrink
from world.search.stories import STEPS, story_of
from world.search.story import Story


def main() -> int:
    options = _options()
    logging.disable(logging.NOTSET if options.trace else logging.WARNING)
    gc.freeze()
    gc.set_threshold(50_000)
    deadline = time.monotonic() + (options.time or float("inf"))
    outcomes = []
    for name, story in _stories(options):
        outcomes.append(_try(name, story, options))
        if time.monotonic() > deadline:
            break
    print(f"{sum(outcomes)} of {len(outcomes)} stories passed, in {time.process_time():.0f} CPU seconds")
    return 0 if all(outcomes) else 1


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="./dev simulate", description=__doc__)
    parser.add_argument("--time", type=parse_duration, help="begin no story after this time, such as 10m")
    parser.add_argument(
        "--stories",
        type=int,
        help="play so many stories; by default one for each seed, unless --time is given",
    )
    parser.add_argument(
        "--seed",
        type=int,
        nargs="+",
        default=[random.randrange(10**6)],
        help="of the first story, or stories",
    )
    parser.add_argument("--file", type=Path, nargs="+", help="play these stored stories instead")
    parser.add_argument("--save", type=Path, metavar="FOLDER", help="store the story of each seed there")
    parser.add_argument("--steps", type=int, default=STEPS, help="of each story; by default %(default)s")
    parser.add_argument("--no-shrink", action="store_true", help="print a failure's whole story")
    parser.add_argument(
        "--prompt", action="store_true", help="the operator reacts at once, which takes longer"
    )
    parser.add_argument("--trace", action="store_true", help="print what happens in the cluster")
    options = parser.parse_args()
    if options.stories is None and options.time is None:
        options.stories = len(options.seed)
    return options


def _stories(options: argparse.Namespace) -> Iterator[tuple[str, Story]]:
    if options.file:
        yield from ((path.stem, Story.from_lines(path.read_text())) for path in options.file)
        return
    *first, last = options.seed
    for seed in islice(chain(first, count(last)), options.stories):
        story = story_of(seed, options.steps)
        if options.save:
            options.save.mkdir(parents=True, exist_ok=True)
            (options.save / f"seed-{seed}.jsonl").write_text(story.as_lines())
        yield f"seed {seed}", story


def _try(name: str, story: Story, options: argparse.Namespace) -> bool:
    busy = not options.prompt
    began = time.process_time()
    found = _findings(story, busy=busy, trace=options.trace)
    outcome = f"{'FAILED' if found else 'ok'} ({time.process_time() - began:.0f} s)"
    print(f"{name}, {story.site}: {outcome}", *found, sep="\n  ", flush=True)
    if not found:
        return True
    if not options.no_shrink:
        first = found[0]
        story = shrink(
            replace(story, steps=story.steps[: first.step]),
            lambda smaller: any(each.rule == first.rule for each in _findings(smaller, busy=busy)),
        )
    print(f"\n{story.as_test(name, busy=busy)}\n", flush=True)
    return False


def _findings(story: Story, **options: bool) -> list[Broken]:
    try:
        return broken_rules(story, **options)
    except Exception as error:
        return [
            Broken(f"a program raises {type(error).__name__}", len(story.steps), "", traceback.format_exc(-4))
        ]
