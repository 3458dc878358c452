"""Shrinks a story to what its failure needs.

A play takes seconds, and Hypothesis's shrinker would need hundreds. This one drops whole rounds first.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from noctaya_kit.simulation.search import without_needless

from world.search.story import Story


def shrink(story: Story, fails: Callable[[Story], bool]) -> Story:
    """`story` ends with the step at which it fails."""
    beginnings = [index + 1 for index, step in enumerate(story.steps[:-1]) if step == ("undo",)]
    endings = (replace(story, steps=story.steps[index:]) for index in reversed(beginnings))
    story = next(filter(fails, endings), story)
    for name in list(story.objects):
        objects = {other: changes for other, changes in story.objects.items() if other != name}
        smaller = Story(story.site, objects, [step for step in story.steps if name not in step])
        story = smaller if fails(smaller) else story
    story = without_needless(story.steps, lambda steps: replace(story, steps=steps), fails)
    features = [(name, path) for name, changes in story.objects.items() for path in changes]
    story = without_needless(features, lambda kept: _with_features(story, kept), fails)
    plainer = replace(story, site="one GPU")
    return plainer if plainer == story or fails(plainer) else story


def _with_features(story: Story, kept: list[tuple[str, str]]) -> Story:
    objects = {
        name: {path: value for path, value in changes.items() if (name, path) in kept}
        for name, changes in story.objects.items()
    }
    return replace(story, objects=objects)
