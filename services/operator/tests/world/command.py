"""Plays stories against the operator in a simulated cluster, and prints each failure as a short test."""

from __future__ import annotations

import argparse
import gc
import logging
import random
import re
import time
import traceback
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from itertools import chain, count, islice
from pathlib import Path

from noctaya_api.duration import parse_duration

from world.search.rules import Broken, broken_in, broken_rules
from world.search.shrinking import shrink
from world.search.stage import play
from world.search.stories import STEPS, story_of
from world.search.story import Story
from world.short.expectations import unmet
from world.short.recordings import RECORDINGS
from world.short.stories import ShortStory, pairs, singles


def main() -> int:
    options = _options()
    logging.disable(logging.NOTSET if options.trace else logging.WARNING)
    gc.freeze()
    gc.set_threshold(50_000)
    deadline = time.monotonic() + (options.time or float("inf"))
    is_short = options.singles is not None or options.pairs is not None
    passed = []
    for has_passed in _play_short(options) if is_short else _play_long(options):
        passed.append(has_passed)
        if time.monotonic() > deadline or (options.exitfirst and not has_passed):
            break
    if options.record:
        for recording in RECORDINGS:
            recording.store(each.name for each in singles())
    print(f"{sum(passed)} of {len(passed)} stories passed, in {time.process_time():.0f} CPU seconds")
    return 0 if all(passed) else 1


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="./dev simulate", description=__doc__)
    parser.add_argument("--time", type=parse_duration, help="begin no story after this time, such as 10m")
    parser.add_argument(
        "--stories",
        type=int,
        help="play so many stories: a sample of the short ones, or random ones from the last seed on",
    )
    parser.add_argument("-x", "--exitfirst", action="store_true", help="stop at the first story that fails")
    parser.add_argument(
        "--prompt", action="store_true", help="the operator reacts at once, which takes longer"
    )
    parser.add_argument("--trace", action="store_true", help="print what happens in the cluster")

    short = parser.add_argument_group("short stories", "A PATTERN is a regular expression for their names.")
    chosen = {"nargs": "?", "const": "", "type": _pattern, "metavar": "PATTERN"}
    short.add_argument("--singles", **chosen, help="play each edit and each fault, asleep and awake")
    short.add_argument("--pairs", **chosen, help="play them two at a time")
    short.add_argument("--record", action="store_true", help="accept the outcomes of the singles as they are")

    long = parser.add_argument_group("random stories", "These are played by default.")
    long.add_argument(
        "--seed",
        type=int,
        nargs="+",
        default=[random.randrange(10**6)],
        help="of the first story, or stories",
    )
    long.add_argument("--file", type=Path, nargs="+", help="play these stored stories instead")
    long.add_argument("--save", type=Path, metavar="FOLDER", help="store the story of each seed there")
    long.add_argument("--steps", type=int, default=STEPS, help="of each story; by default %(default)s")
    long.add_argument("--no-shrink", action="store_true", help="print a failure's whole story")
    options = parser.parse_args()
    if options.record and (options.singles is None or options.prompt):
        parser.error("--record needs --singles, and an operator that is not --prompt")
    return options


def _pattern(text: str) -> re.Pattern[str]:
    try:
        return re.compile(text)
    except re.error as error:
        raise argparse.ArgumentTypeError(f"{text!r} is no regular expression: {error}") from None


def _play_short(options: argparse.Namespace) -> Iterator[bool]:
    kinds = ((options.singles, singles()), (options.pairs, pairs()))
    stories = [each for pattern, kind in kinds for each in kind if pattern and pattern.search(each.name)]
    if not stories:
        raise SystemExit("no story has such a name")
    if options.stories is not None:
        stories = random.Random(options.seed[0]).sample(stories, min(options.stories, len(stories)))
    for short in stories:
        yield not _report(short.name, partial(_judge_short, short, options))


def _judge_short(short: ShortStory, options: argparse.Namespace) -> list[Broken]:
    record = play(short.story, busy=not options.prompt, trace=options.trace)
    found = broken_in(short.story, record)
    if len(short.incidents) == 1:
        found += unmet(short.incidents[0], record)
        for recording in RECORDINGS:
            if options.record:
                recording.accept(short.name, record)
            elif not options.prompt:
                found += recording.compare(short.name, record)
    return found


def _play_long(options: argparse.Namespace) -> Iterator[bool]:
    busy = not options.prompt
    for name, story in _long_stories(options):
        found = _report(f"{name}, {story.site}", partial(broken_rules, story, busy=busy, trace=options.trace))
        if found:
            shown = story if options.no_shrink else _shrunk(story, found[0], busy=busy)
            print(f"\n{shown.as_test(name, busy=busy)}\n", flush=True)
        yield not found


def _long_stories(options: argparse.Namespace) -> Iterator[tuple[str, Story]]:
    if options.file:
        yield from ((path.stem, Story.from_lines(path.read_text())) for path in options.file)
        return
    *first, last = options.seed
    has_limit = options.stories is not None or options.time is not None
    for seed in islice(chain(first, count(last)), options.stories) if has_limit else options.seed:
        story = story_of(seed, options.steps)
        if options.save:
            options.save.mkdir(parents=True, exist_ok=True)
            (options.save / f"seed-{seed}.jsonl").write_text(story.as_lines())
        yield f"seed {seed}", story


def _shrunk(story: Story, first: Broken, *, busy: bool) -> Story:
    def fails(smaller: Story) -> bool:
        return any(each.rule == first.rule for each in _findings(partial(broken_rules, smaller, busy=busy)))

    return shrink(replace(story, steps=story.steps[: first.step]), fails)


def _report(name: str, judge: Callable[[], list[Broken]]) -> list[Broken]:
    began = time.process_time()
    found = _findings(judge)
    verdict = f"{'FAILED' if found else 'ok'} ({time.process_time() - began:.1f} s)"
    print(f"{name}: {verdict}", *found, sep="\n  ", flush=True)
    return found


def _findings(judge: Callable[[], list[Broken]]) -> list[Broken]:
    try:
        return judge()
    except Exception as error:
        return [Broken(f"a program raises {type(error).__name__}", None, "", traceback.format_exc(-4))]
