"""Makes up the story of a seed, and shrinks one that fails."""

from collections.abc import Callable
from typing import TypeVar

from hypothesis import HealthCheck, Phase, given, seed, settings
from hypothesis.strategies import SearchStrategy

T = TypeVar("T")
Story = TypeVar("Story")


def drawn_from(stories: SearchStrategy[Story], number: int) -> Story:
    """The story of a seed. Hypothesis always begins with the simplest, so this is its second."""
    drawn = []

    @seed(number)
    @settings(
        max_examples=2,
        database=None,
        deadline=None,
        phases=[Phase.generate],
        suppress_health_check=list(HealthCheck),
    )
    @given(stories)
    def draw(story: Story) -> None:
        drawn.append(story)

    draw()
    return drawn[-1]


def without_needless(
    parts: list[T], build: Callable[[list[T]], Story], fails: Callable[[Story], bool]
) -> Story:
    for size in (4, 1) if len(parts) > 8 else (1,):
        for start in reversed(range(0, len(parts), size)):
            fewer = parts[:start] + parts[start + size :]
            if fails(build(fewer)):
                parts = fewer
    return build(parts)
