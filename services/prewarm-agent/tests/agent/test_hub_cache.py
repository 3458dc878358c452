"""Files that the real huggingface_hub has downloaded are linked, and its cache stays as it is."""

import json
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx2
import huggingface_hub
import pytest
from noctaya_model_hub import Effect, Hub, Match, Served
from noctaya_prewarm.errors import NetworkFault, NotAuthorised
from noctaya_prewarm.inspection import inspect
from noctaya_prewarm.process.run import Run
from noctaya_prewarm.selection.choice import Wanted
from noctaya_prewarm.sources.origin import Reuse
from noctaya_prewarm.transfer.download import download

from .kit import marker_of, settings

FIRST, SECOND = "model-00001-of-00002.safetensors", "model-00002-of-00002.safetensors"
INDEX = "model.safetensors.index.json"
MODEL = {
    "config.json": '{"model_type": "test"}',
    "tokenizer.json": "{}",
    "chat_template.jinja": "template",
    INDEX: json.dumps({"weight_map": {"a": FIRST, "b": SECOND}}),
    FIRST: "first",
    SECOND: "second",
}
SPLIT = ["Q8_0/a-Q8_0-00001-of-00002.gguf", "Q8_0/a-Q8_0-00002-of-00002.gguf"]
GGUFS = ["a-Q4_K_M.gguf", *SPLIT, "mmproj-F16.gguf", "mmproj-Q8_0.gguf"]


@dataclass
class Machine:
    """Hugging Face's cache, and the agent's target beside it."""

    hub: Hub
    served: Served
    cache: Path
    target: Path

    def fill(self, *files: str, repository: str = "org/m", **options: Any) -> Path:
        """Download single files, as Transformers does, or else a snapshot. Returns the snapshot's folder."""
        huggingface_hub.set_client_factory(lambda: httpx2.Client(follow_redirects=True))
        options = {"cache_dir": self.cache, "endpoint": self.served.url, "token": False, **options}
        if not files:
            return Path(str(huggingface_hub.snapshot_download(repository, **options)))
        paths = [str(huggingface_hub.hf_hub_download(repository, file, **options)) for file in files]
        return Path(paths[0].removesuffix(files[0]))

    def fetch(
        self,
        source: str = "hf://org/m",
        *,
        offline: bool = False,
        prefer_offline: bool = False,
        **options: Any,
    ) -> Run:
        run, before = Run(settings(self.served, retry_limit=0.1)), self._state()
        self.hub.requests.clear()
        try:
            reuse = Reuse(cache=self.cache, offline=offline, prefer_offline=prefer_offline)
            download(run, source=source, target=self.target, reuse=reuse, **options)
        finally:
            assert self._state() == before
            assert not (offline and self.requests)
        return run

    @property
    def requests(self) -> list[str]:
        return [request.path for request in self.hub.requests]

    @property
    def files(self) -> dict[str, str]:
        return {file.path: (self.target / file.path).read_text() for file in marker_of(self.target).files}

    @property
    def downloaded(self) -> set[str]:
        return {path for path in self.files if not (self.target / path).is_symlink()}

    def _state(self) -> dict[Path, tuple[int, ...]]:
        """A write or a hard link changes a file's ctime, and a lock file that comes and goes its folder's."""
        found = {path: path.lstat() for path in self.cache.rglob("*")}
        return {path: (each.st_ctime_ns, each.st_mtime_ns, each.st_nlink) for path, each in found.items()}


@pytest.fixture
def machine(hub: Hub, served: Served, target: Path, tmp_path: Path) -> Iterator[Machine]:
    hub.create("org/m", {**MODEL, "README.md": "text", "original/consolidated.pth": "copy"})
    hub.create("org/g", {name: name for name in GGUFS})
    yield Machine(hub, served, tmp_path / "hub", target)
    huggingface_hub.close_session()


@pytest.mark.parametrize("offline", [False, True])
@pytest.mark.parametrize("symlinks", [False, True])
def test_a_snapshot_needs_no_request_although_main_has_moved(
    machine: Machine, monkeypatch: pytest.MonkeyPatch, offline: bool, symlinks: bool
) -> None:
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_DISABLE_SYMLINKS", not symlinks)
    snapshot = machine.fill(allow_patterns=list(MODEL))
    assert (snapshot / FIRST).is_symlink() == symlinks
    machine.hub.repositories["org/m"].commit({**MODEL, FIRST: "newer"})
    machine.fetch("hf://ORG/m", offline=offline)
    assert (machine.files, machine.downloaded, machine.requests) == (MODEL, set(), [])


def test_single_files_start_offline_and_are_completed_online_at_their_commit(machine: Machine) -> None:
    machine.fill(*(MODEL.keys() - {"chat_template.jinja"}))
    machine.hub.repositories["org/m"].commit({**MODEL, FIRST: "newer"})
    machine.fetch(offline=True)
    assert machine.files.keys() == MODEL.keys() - {"chat_template.jinja"}
    machine.fetch()
    assert (machine.files, machine.downloaded) == (MODEL, {"chat_template.jinja"})
    machine.fetch()
    assert not machine.requests


@pytest.mark.parametrize("listed", [False, True])
@pytest.mark.parametrize(
    ("damage", "name"),
    [("absent", SECOND), ("dangling", FIRST), ("unfinished", SECOND), ("dangling", "tokenizer.json"),
     ("absent", "config.json"), ("empty", FIRST)],
)  # fmt: skip
def test_an_incomplete_snapshot_is_refused_offline_and_completed_online(
    machine: Machine, listed: bool, damage: str, name: str
) -> None:
    link = (machine.fill() if listed else machine.fill(*MODEL)) / name
    blob = link.resolve()
    blob.unlink()
    if damage in {"absent", "unfinished"}:
        link.unlink()
    if damage == "unfinished":
        Path(f"{blob}.incomplete").write_text(MODEL[name])
    if damage == "empty":
        blob.touch()
    with pytest.raises(NetworkFault, match=f"lacks {name}, and offline mode is on"):
        machine.fetch(offline=True)
    machine.fetch()
    assert (MODEL.items() <= machine.files.items(), machine.downloaded) == (True, {name})


def test_a_missing_tokenizer_is_downloaded_although_offline_is_preferred(machine: Machine) -> None:
    machine.fill(*(MODEL.keys() - {"tokenizer.json"}))
    machine.fetch(prefer_offline=True)
    assert (machine.files, machine.downloaded) == (MODEL, {"tokenizer.json"})


def test_a_configuration_alone_is_no_model_and_pins_no_commit(machine: Machine) -> None:
    with pytest.raises(NetworkFault, match="it is not in Hugging Face's cache"):
        machine.fetch(offline=True)
    machine.fill("config.json")
    with pytest.raises(NetworkFault, match="lacks the weights"):
        machine.fetch(offline=True)
    machine.hub.repositories["org/m"].commit({**MODEL, FIRST: "newer"})
    machine.fetch()
    assert (machine.files[FIRST], machine.downloaded) == ("newer", set(MODEL))


@pytest.mark.parametrize("symlinks", [False, True])
def test_revisions_are_kept_apart_and_share_equal_files(
    machine: Machine, monkeypatch: pytest.MonkeyPatch, symlinks: bool
) -> None:
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_DISABLE_SYMLINKS", not symlinks)
    repository = machine.hub.repositories["org/m"]
    commit = repository.refs["v1"] = repository.refs["main"]
    machine.fill(revision="v1")
    repository.commit({**MODEL, FIRST: "newer"})  # of the same size
    for revision in ("v1", commit):
        machine.fetch(f"hf://org/m@{revision}", offline=True)
        assert machine.files[FIRST] == "first"
    with pytest.raises(NetworkFault, match=f"no revision main of it, only @{commit}"):
        machine.fetch(offline=True)
    machine.fetch()
    assert (machine.files[FIRST], machine.downloaded) == ("newer", {FIRST})


def test_the_links_follow_the_cache(machine: Machine) -> None:
    machine.fill()
    machine.fetch(offline=True)
    machine.hub.repositories["org/m"].commit({**MODEL, FIRST: "newer", "config.json": "{}"})
    machine.fill("config.json")
    assert "stay in use" in machine.fetch(offline=True).notes[0]
    assert machine.files[FIRST] == "first"

    snapshot = machine.fill()
    machine.fetch(offline=True)
    assert machine.files[FIRST] == "newer"
    (snapshot / "config.json").write_text('{"edited": true}')
    machine.fetch()
    assert (machine.files["config.json"], machine.requests) == ('{"edited": true}', [])

    shutil.rmtree(machine.cache)
    with pytest.raises(NetworkFault, match="it is not in"):
        machine.fetch(offline=True)
    machine.fetch()
    assert machine.downloaded == set(MODEL)


@pytest.mark.parametrize("obstacle", ["unreachable", "gated", "deleted"])
def test_a_hub_that_fails_is_needed_only_for_an_incomplete_model(machine: Machine, obstacle: str) -> None:
    snapshot = machine.fill(*(MODEL.keys() - {"chat_template.jinja"}))
    if obstacle == "unreachable":
        machine.hub.faults.add(Match(), Effect(status=503))
    elif obstacle == "gated":
        machine.hub.repositories["org/m"].gated = True
    else:
        machine.hub.repositories.clear()
    listing = inspect(
        Run(settings(machine.served)), source="hf://org/m", wanted=Wanted(), reuse=Reuse(cache=machine.cache)
    )
    assert listing.config == {"model_type": "test"}
    assert "the hub could not be asked" in machine.fetch().notes[-1]
    assert (machine.files[SECOND], machine.downloaded) == ("second", set())
    assert obstacle != "unreachable" or len(machine.requests) == 1
    (snapshot / SECOND).resolve().unlink()
    with pytest.raises((NetworkFault, NotAuthorised)):
        machine.fetch()


@pytest.mark.parametrize("listed", [False, True])
def test_gguf_models_by_quantisation_and_by_file(machine: Machine, listed: bool) -> None:
    def fill(*files: str) -> None:
        if listed:
            machine.fill(repository="org/g", allow_patterns=list(files))
        else:
            machine.fill(*files, repository="org/g")

    fill(SPLIT[0], "mmproj-Q8_0.gguf")
    for source in ("hf://org/g:Q8_0", f"hf://org/g/{SPLIT[0]}", "hf://org/g", "hf://org/g:Q4_K_M"):
        with pytest.raises(NetworkFault, match="offline mode is on"):
            machine.fetch(source, offline=True)
    machine.fetch("hf://org/g:Q8_0")
    assert (set(machine.files), machine.downloaded) == ({*SPLIT, "mmproj-Q8_0.gguf"}, {SPLIT[1]})
    assert (machine.target / ".noctaya-gguf/model.gguf").read_text() == SPLIT[0]

    fill(SPLIT[1])
    machine.fetch(f"hf://org/g/{SPLIT[0]}", offline=True)
    assert (set(machine.files), machine.downloaded) == (set(SPLIT), set())
    machine.fetch("hf://org/g:Q4_K_M")
    assert machine.downloaded == {"a-Q4_K_M.gguf"}


def test_patterns_choose_among_the_cached_files(machine: Machine) -> None:
    machine.fill(allow_patterns=list(MODEL))
    machine.fetch(include=("*.safetensors", "config.json"))
    assert (set(machine.files), machine.requests) == ({FIRST, SECOND, "config.json"}, [])
    with pytest.raises(NetworkFault, match=r"lacks original/consolidated\.pth"):
        machine.fetch(include=("*",), offline=True)
    machine.fetch(keep=("*",), offline=True)  # an unknown engine may need any file, or none of the others
    assert machine.files == MODEL
    machine.fetch(keep=("*",))
    assert machine.downloaded == {"original/consolidated.pth"}


STALE = {f"model-0000{number}-of-00003.safetensors": "stale" for number in (1, 2, 3)}
TRAINING = {"last-checkpoint/model.safetensors": "copy", "last-checkpoint/optimizer.pt": "state"}


def test_leftovers_of_training_are_fetched_only_when_named(machine: Machine) -> None:
    machine.hub.create("org/tuned", MODEL | STALE | TRAINING)
    machine.fetch("hf://org/tuned")
    assert machine.files == MODEL
    machine.fetch("hf://org/tuned", keep=("last-checkpoint/",))
    assert machine.files == MODEL | TRAINING


def test_a_download_that_has_leftovers_stays_as_it_is(machine: Machine) -> None:
    machine.hub.create("org/tuned", MODEL | STALE | TRAINING)
    machine.fetch("hf://org/tuned", keep=("*",))
    machine.fetch("hf://org/tuned")
    assert (machine.files, machine.requests) == (MODEL | STALE | TRAINING, [])


def test_a_snapshot_is_complete_without_leftovers(machine: Machine) -> None:
    machine.hub.create("org/tuned", MODEL | STALE | TRAINING)
    machine.fill(repository="org/tuned", allow_patterns=[*MODEL, min(STALE)])
    machine.fetch("hf://org/tuned")
    assert (machine.files, machine.requests) == (MODEL, [])


def test_an_update_follows_the_new_index(machine: Machine) -> None:
    machine.fetch()
    index = {INDEX: json.dumps({"weight_map": {name: name for name in STALE}})}
    machine.hub.repositories["org/m"].commit(MODEL | STALE | index)
    machine.fetch(update=True)
    assert machine.files.items() >= (STALE | index).items()


def test_the_small_modules_of_an_embedder_are_copies_that_follow_their_originals(machine: Machine) -> None:
    pooling = "1_Pooling/config.json"
    modules = {pooling: "mean", "2_Dense/config.json": "{}", "2_Dense/model.safetensors": "head"}
    machine.hub.repositories["org/m"].commit(MODEL | modules)
    snapshot = machine.fill()
    machine.fetch(offline=True)
    assert machine.downloaded == modules.keys()

    (machine.target / pooling).unlink()
    (machine.target / pooling).symlink_to(snapshot / pooling)  # as earlier releases left it
    machine.fetch(offline=True)
    assert machine.downloaded == modules.keys()

    (snapshot / pooling).write_text("last token")
    machine.fetch(offline=True)
    assert machine.files[pooling] == "last token"
