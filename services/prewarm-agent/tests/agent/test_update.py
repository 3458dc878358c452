"""`download --update`: a complete model follows its source, and stays whole until then."""

from pathlib import Path

import pytest
from noctaya_model_hub import Effect, Hub, Match, Pattern, Served
from noctaya_prewarm.errors import PrewarmError

from .kit import FILES, MIB, REPOSITORY, SOURCE, assert_whole, fetch, marker_of


@pytest.mark.parametrize("scheme", ["hf", "modelscope"])
def test_only_an_update_fetches_a_new_commit_and_only_its_changed_files(
    served: Served, hub: Hub, target: Path, scheme: str
) -> None:
    source = f"{scheme}://{REPOSITORY}"
    fetch(served, target, source=source)
    before, weights = marker_of(target), (target / "model.safetensors").stat().st_ino
    fetch(served, target, source=source, update=True)
    hub.repositories[REPOSITORY].commit(
        {"model.safetensors": FILES["model.safetensors"], "config.json": "{}"}
    )
    fetch(served, target, source=source)
    assert marker_of(target) == before
    fetch(served, target, source=source, update=True)
    assert_whole(target, hub)
    assert (target / "model.safetensors").stat().st_ino == weights


def test_a_failed_update_leaves_the_model_whole(served: Served, hub: Hub, target: Path) -> None:
    fetch(served, target)
    before = marker_of(target)
    hub.repositories[REPOSITORY].commit({**FILES, "model.safetensors": Pattern(size=2 * MIB, seed=8)})
    hub.faults.add(Match(route="resolve", path="*.safetensors"), Effect(status=404))
    with pytest.raises(PrewarmError):
        fetch(served, target, update=True)
    hub.faults.clear()
    hub.faults.add(Match(calls={1}), Effect(status=503))
    assert "was not checked for a newer version" in fetch(served, target, update=True).notes[0]
    assert marker_of(target) == before
    assert all((target / file.path).stat().st_mtime_ns == file.mtime_ns for file in before.files)
    fetch(served, target, update=True)
    assert_whole(target, hub)


def test_a_commit_that_changes_no_chosen_file_is_no_update(served: Served, hub: Hub, target: Path) -> None:
    fetch(served, target, exclude=("*.md",))
    before = marker_of(target)
    hub.repositories[REPOSITORY].commit({**FILES, "README.md": "news"})
    fetch(served, target, exclude=("*.md",), update=True)
    assert marker_of(target) == before


def test_a_named_commit_needs_no_request(served: Served, hub: Hub, target: Path) -> None:
    source = f"{SOURCE}@{hub.repositories[REPOSITORY].refs['main']}"
    fetch(served, target, source=source)
    count = len(hub.requests)
    fetch(served, target, source=source, update=True)
    assert len(hub.requests) == count
