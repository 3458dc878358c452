"""Which files an image is made of, and that nothing is built for others."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from noctaya_engine import catalogue, engine, images
from noctaya_engine.catalogue import IMAGES, Image
from noctaya_parts import ToolError, ToolMissing

DOCKERFILE = """\
FROM scratch AS build
COPY one.txt folder/ /
FROM scratch
COPY --from=build / /
"""


@pytest.fixture
def image(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Image:
    """An image of a repository of its own, and a machine on which nothing can be built."""
    repository = tmp_path / "repository"
    (repository / "folder").mkdir(parents=True)
    (repository / "folder/two.txt").write_text("two")
    (repository / "one.txt").write_text("one")
    (repository / "Dockerfile").write_text(DOCKERFILE)
    monkeypatch.setattr(catalogue, "ROOT", repository)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv(engine.VARIABLE, "none")
    image = Image("trial", "noctaya.invalid/noctaya/trial:1", ".")
    monkeypatch.setitem(IMAGES, "trial", image)
    return image


def test_every_file_that_is_copied_counts(image: Image) -> None:
    assert list(image.files()) == ["Dockerfile", "folder/two.txt", "one.txt"]


def test_nothing_starts_for_an_image_that_is_there_until_one_of_its_files_changes(image: Image) -> None:
    repository = image.dockerfile.parent
    planned = images.planned(image, report=print)
    planned.tar.parent.mkdir(parents=True)
    planned.tar.touch()
    (repository / "other.txt").write_text("not in the image")
    assert images.ensure("trial") == {"trial": planned}
    (repository / "folder/two.txt").write_text("three")
    with pytest.raises(ToolMissing, match="must be one of docker, podman"):
        images.ensure("trial")


def test_an_unknown_image_is_refused_with_the_names_there_are() -> None:
    with pytest.raises(ToolError, match="no image 'gatway'; there are operator, gateway"):
        images.ensure("gatway")


def test_files_of_the_repository_s_own_images_exist() -> None:
    for image in IMAGES.values():
        assert all((catalogue.ROOT / name).exists() for name in image.inputs), image.inputs


@pytest.mark.parametrize("name", sorted(IMAGES.keys() - {"oras"}))
def test_an_image_is_rebuilt_for_its_own_package_and_for_the_library_if_it_requires_that(name: str) -> None:
    image = IMAGES[name]
    stage = rf"^FROM tools AS {name}-source\nENV .*FOLDER={image.folder}\s"
    assert re.search(stage, image.dockerfile.read_text(), re.MULTILINE)
    requires_library = '"noctaya-api' in (catalogue.ROOT / image.folder / "pyproject.toml").read_text()
    sources = {entry.removesuffix("/src") for entry in image.inputs if entry.endswith("/src")}
    assert sources == {image.folder, *([catalogue.LIBRARY] if requires_library else [])}
