"""Every image, built; an engine that has them; what the files of the image under trial are."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from noctaya_engine import Built, images
from noctaya_engine.catalogue import IMAGES
from noctaya_engine.engine import Engine, opened

from .contents import Contents, identity_of, read
from .trials import TRIALS, Trial

BUILD_SECONDS = 1800
"""Whichever test comes first waits for the images of a tree that has changed."""


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        item.add_marker(pytest.mark.timeout(BUILD_SECONDS))


@pytest.fixture(scope="session")
def built() -> dict[str, Built]:
    """Every image as files."""
    return images.ensure()


@pytest.fixture(scope="session")
def bare_engine(built: dict[str, Built]) -> Iterator[Engine]:
    """What builds and runs images here."""
    with opened(report=print) as engine:
        yield engine


@pytest.fixture(scope="session")
def engine(bare_engine: Engine, built: dict[str, Built]) -> Engine:
    """An engine that has every image as it is in the files."""
    for name, image in built.items():
        if bare_engine.identity(IMAGES[name].full_reference) != identity_of(image.tar):
            bare_engine("load", f"--input={image.tar}")
    return bare_engine


@pytest.fixture(scope="module", params=TRIALS, ids=lambda trial: trial.image)
def trial(request: pytest.FixtureRequest) -> Trial:
    """Each image under trial."""
    chosen: Trial = request.param
    return chosen


@pytest.fixture(scope="module")
def contents(trial: Trial, built: dict[str, Built]) -> Iterator[Contents]:
    """What the image under trial consists of."""
    with read(built[trial.image].tar) as contents:
        yield contents
