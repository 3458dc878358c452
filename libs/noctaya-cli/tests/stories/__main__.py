"""Plays made-up stories against `noctaya run`, and prints each failure as a short test."""

import argparse
import gc
import io
import logging
import random
import sys
import time
from contextlib import redirect_stdout

from noctaya_kit.simulation.search import drawn_from, without_needless

from .stage import Broken
from .story import Story, play, stories


def failure_of(story: Story, *, trace: bool = False) -> tuple[str, ...]:
    """The broken rule, and what was seen; empty if all rules hold."""
    try:
        with redirect_stdout(sys.stdout if trace else io.StringIO()):
            play(story.models, story.steps)
    except Broken as error:
        return error.args
    except Exception as error:
        return f"the run raises {type(error).__name__}", str(error)
    return ()


def shrink(story: Story, rule: str) -> Story:
    def fails(smaller: Story) -> bool:
        return bool(smaller.models) and rule in failure_of(smaller)

    story = without_needless(story.steps, lambda steps: Story(story.models, steps), fails)
    return without_needless(list(story.models.items()), lambda kept: Story(dict(kept), story.steps), fails)


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev simulate-run", description=__doc__)
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="of the first story")
    parser.add_argument("--stories", type=int, default=1, help="play so many stories")
    parser.add_argument("--no-shrink", action="store_true", help="print a failure's whole story")
    parser.add_argument("--trace", action="store_true", help="print the steps and the run's log")
    options = parser.parse_args()
    logging.disable(logging.NOTSET if options.trace else logging.WARNING)
    gc.freeze()
    passed = 0
    for seed in range(options.seed, options.seed + options.stories):
        story = drawn_from(stories(), seed)
        if failure := failure_of(story, trace=options.trace):
            print(f"seed {seed} FAILED", *failure, sep=": ", flush=True)
            story = story if options.no_shrink else shrink(story, failure[0])
            print(f"\n{story.as_test(f'seed_{seed}')}\n", flush=True)
        passed += not failure
    print(f"{passed} of {options.stories} stories passed, in {time.process_time():.0f} CPU seconds")
    return int(passed < options.stories)


if __name__ == "__main__":
    sys.exit(main())
