"""Downloads of some of a source's files, and caches that hold other files than would be chosen now."""

import shutil
from pathlib import Path
from typing import Any

import pytest
from noctaya_model_hub import Effect, Hub, Match, Served
from noctaya_prewarm.errors import NoSpace, NotAuthorised
from noctaya_prewarm.process.termination import describe
from noctaya_prewarm.transfer.workers import Transfer

from .kit import fetch, marker_of

MODEL = "hf://org/m"
COPIES: dict[str, Any] = {"config.json": "{}", "model.safetensors": "new", "pytorch_model.bin": "old"}
GGUFS: dict[str, Any] = {
    "Q8_0/m-Q8_0-00001-of-00002.gguf": "first",
    "Q8_0/m-Q8_0-00002-of-00002.gguf": "second",
    "m-Q4_K_M.gguf": "small",
    "mmproj-F16.gguf": "projector",
}


def marked(target: Path) -> set[str]:
    return {file.path for file in marker_of(target).files}


def downloaded(hub: Hub) -> set[str]:
    return {request.path for request in hub.requests.of("resolve")}


def download_as_releases_did(hub: Hub, served: Served, target: Path) -> None:
    """Every file, under a marker without patterns."""
    hub.create("org/m", COPIES)
    fetch(served, target, source=MODEL, keep=("*",))
    assert (marked(target), marker_of(target).left_out) == (set(COPIES), ())
    hub.requests.clear()


def test_m7_the_last_message_names_what_was_left_out(hub: Hub, served: Served, target: Path) -> None:
    hub.create("org/m", COPIES)
    run = fetch(served, target, source=MODEL)
    assert downloaded(hub) == marked(target) == {"config.json", "model.safetensors"}
    assert "(pytorch_model.bin)" in str(describe(run, None)["message"])
    assert describe(run, None)["remark"] == "LeftOut"


def test_m7_a_complete_cache_keeps_all_its_files_even_through_a_repair(
    hub: Hub, served: Served, target: Path
) -> None:
    download_as_releases_did(hub, served, target)
    fetch(served, target, source=MODEL)
    assert not hub.requests.of("info")
    (target / "config.json").unlink()
    fetch(served, target, source=MODEL)
    assert (downloaded(hub), marked(target)) == ({"config.json"}, set(COPIES))


def test_an_interrupted_cache_of_all_files_needs_no_new_download(
    hub: Hub, served: Served, target: Path
) -> None:
    download_as_releases_did(hub, served, target)
    (target / ".noctaya-ready").unlink()
    (target / "pytorch_model.bin").unlink()
    target.rename(f"{target}.partial")
    fetch(served, target, source=MODEL)
    assert (downloaded(hub), marked(target)) == (set(), {"config.json", "model.safetensors"})


def test_a_second_engine_adds_its_file_to_a_shared_cache(hub: Hub, served: Served, target: Path) -> None:
    hub.create("org/m", GGUFS)
    fetch(served, target, source=MODEL)
    hub.requests.clear()
    fetch(served, target, source=MODEL, keep=("*Q8_0-00001-of-00002.gguf", "*absent.bin"))
    assert (downloaded(hub), marked(target)) == (set(list(GGUFS)[:2]), set(GGUFS))
    hub.requests.clear()
    fetch(served, target, source=MODEL, keep=("*Q8_0-00001-of-00002.gguf", "*absent.bin"))
    assert not hub.requests.of("info")


@pytest.mark.parametrize("route", ["info", "resolve"])
def test_m7_a_repair_that_failed_once_still_keeps_all_files(
    hub: Hub, served: Served, target: Path, route: str
) -> None:
    download_as_releases_did(hub, served, target)
    (target / "config.json").unlink()
    hub.faults.add(Match(route=route), Effect(status=403))
    with pytest.raises(NotAuthorised):
        fetch(served, target, source=MODEL)
    hub.faults.clear()
    fetch(served, target, source=MODEL)
    assert marked(target) == set(COPIES)


@pytest.mark.parametrize("obstacle", ["info", "resolve", "disk"])
def test_a_file_that_cannot_be_added_leaves_the_model_complete(
    hub: Hub, served: Served, target: Path, obstacle: str
) -> None:
    hub.create("org/m", GGUFS)
    fetch(served, target, source=MODEL)
    before = marker_of(target)
    if obstacle != "disk":
        hub.faults.add(Match(route=obstacle), Effect(status=403))
    with pytest.raises((NotAuthorised, NoSpace)):
        fetch(served, target, source=MODEL, keep=("*Q8_0*",), disk_margin=2**60 if obstacle == "disk" else 0)
    assert marker_of(target) == before
    assert (target / "m-Q4_K_M.gguf").read_text() == "small"
    hub.faults.clear()
    fetch(served, target, source=MODEL, keep=("*Q8_0*",))
    assert marked(target) == set(GGUFS)


@pytest.mark.parametrize("scheme", ["hf", "modelscope"])
def test_a_model_in_use_stays_whole_while_a_file_is_added(
    hub: Hub, served: Served, target: Path, scheme: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    hub.create("org/m", GGUFS)
    fetch(served, target, source=f"{scheme}://org/m")
    before = marker_of(target)
    transfer = Transfer.fetch
    meanwhile = []

    def watched(self: Transfer, files: Any) -> Any:
        meanwhile.append((marker_of(target), len(files)))
        return transfer(self, files)

    monkeypatch.setattr(Transfer, "fetch", watched)
    fetch(served, target, source=f"{scheme}://org/m", keep=("*Q8_0*",), in_use=True)
    assert meanwhile == [(before, 2)]
    assert marked(target) == set(GGUFS)


@pytest.mark.parametrize(("is_rewritten", "content"), [(False, "small"), (True, "newer")])
def test_a_model_in_use_keeps_its_commit_if_the_hub_has_it(
    hub: Hub, served: Served, target: Path, is_rewritten: bool, content: str
) -> None:
    hub.create("org/m", GGUFS)
    fetch(served, target, source=MODEL)
    newer = GGUFS | {"m-Q4_K_M.gguf": "newer"}
    if is_rewritten:
        del hub.repositories["org/m"]
        hub.create("org/m", newer)
    else:
        hub.repositories["org/m"].commit(newer)
    fetch(served, target, source=MODEL, keep=("*Q8_0*",), in_use=True)
    assert (target / "m-Q4_K_M.gguf").read_text() == content
    assert marked(target) == set(GGUFS)


def test_a_model_that_a_failed_addition_has_changed_is_not_marked(
    hub: Hub, served: Served, target: Path
) -> None:
    hub.create("org/m", GGUFS)
    fetch(served, target, source=MODEL)
    hub.repositories["org/m"].commit(GGUFS | {"m-Q4_K_M.gguf": "a newer and larger one"})
    hub.faults.add(Match(route="resolve", path="Q8_0/m-Q8_0-00002-of-00002.gguf"), Effect(status=403))
    with pytest.raises(NotAuthorised):
        fetch(served, target, source=MODEL, keep=("*Q8_0*",), connections=1)
    assert Path(f"{target}.partial/m-Q4_K_M.gguf").read_text() == "a newer and larger one"
    assert not target.exists()


@pytest.mark.parametrize("scheme", ["hf", "modelscope"])
def test_a_quantisation_is_linked_under_known_names(
    hub: Hub, served: Served, target: Path, scheme: str
) -> None:
    hub.create("org/m", GGUFS)
    hub.repositories["org/m"].refs["v1"] = hub.repositories["org/m"].refs["main"]
    hub.repositories["org/m"].commit({"README.md": "moved"})
    for _ in range(2):  # the second time after a copy that lost the links
        fetch(served, target, source=f"{scheme}://org/m:q8_0@v1")
        assert marked(target) == set(GGUFS) - {"m-Q4_K_M.gguf"}
        links = {path.name: path.read_text() for path in (target / ".noctaya-gguf").rglob("*.gguf")}
        assert links == {
            "model.gguf": "first",
            "model-00001-of-00002.gguf": "first",
            "model-00002-of-00002.gguf": "second",
            "mmproj.gguf": "projector",
        }
        shutil.rmtree(target / ".noctaya-gguf")


@pytest.mark.parametrize("location", ["hf://org/m", "modelscope://org/m", "s3://models/m"])
def test_a_file_brings_its_shards(hub: Hub, served: Served, target: Path, location: str) -> None:
    hub.create("org/m", GGUFS)
    hub.bucket("models", {f"m/{name}": content for name, content in GGUFS.items()})
    endpoint = served.s3_url if location.startswith("s3") else served.url
    fetch(served, target, source=f"{location}/Q8_0/m-Q8_0-00001-of-00002.gguf", endpoint=endpoint)
    assert sorted(path.read_text() for path in target.rglob("*.gguf")) == ["first", "second"]
