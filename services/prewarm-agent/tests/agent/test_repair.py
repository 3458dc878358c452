"""`check` finds damage, and a download with the setting `repair` undoes only that."""

import os
import time
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from noctaya_api.model_source import parse_model_source
from noctaya_model_hub import Effect, Hub, Match, Served
from noctaya_prewarm.cache import disk
from noctaya_prewarm.cache.check import check
from noctaya_prewarm.errors import BadSettings, NoSpace, PrewarmError
from noctaya_prewarm.process.run import Run
from noctaya_prewarm.process.termination import describe
from noctaya_prewarm.sources.source import open_source

from .kit import FILES, REPOSITORY, SOURCE, WEIGHTS, assert_whole, content_of, fetch, marker_of, settings

MODEL = "model.safetensors"
MARKER = ".noctaya-ready"


@pytest.fixture
def target(tmp_path: Path) -> Path:
    (tmp_path / "models").mkdir()
    return tmp_path / "models" / "hf-0123456789abcdef"


def findings(target: Path | None, kernels: Path | None = None, *, loaded_at: int = 0) -> object:
    run = Run(settings())
    check(run, marker=target and target / MARKER, kernels=kernels, loaded_at=loaded_at)
    return describe(run, None).get("findings", "")


def rot(path: Path) -> None:
    """Change a file's content, but neither its size nor its time."""
    before = path.stat()
    with path.open("r+b") as file:
        file.write(b"rotten")
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def files_of(target: Path) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in target.rglob("*") if path.is_file()}


@pytest.mark.parametrize("scheme", ["hf", "modelscope"])
@pytest.mark.parametrize("has_marker", [True, False])
def test_a_repair_keeps_added_files_and_sets_changed_ones_aside(
    served: Served, target: Path, scheme: str, has_marker: bool
) -> None:
    source = f"{scheme}://{REPOSITORY}"
    fetch(served, target, source=source)
    intact = (target / "tokenizer/vocab.txt").stat().st_ino
    (target / "template.jinja").write_text("added")
    assert findings(target) == ""
    (target / "config.json").write_text("patched")
    assert findings(target) == "patched"
    rot(target / MODEL)
    if not has_marker:
        (target / MARKER).unlink()
    assert findings(target) == "damaged"

    fetch(served, target, source=source, repair=True)
    assert findings(target) == ""
    assert (target / MODEL).read_bytes() == content_of(WEIGHTS)
    assert (target / "template.jinja").read_text() == "added"
    assert [path.read_text() for path in target.glob("config.json.changed-*")] == ["patched"]
    assert (target / "tokenizer/vocab.txt").stat().st_ino == intact
    assert list(target.parent.iterdir()) == [target]


@pytest.mark.parametrize(("name", "finding"), [(MODEL, "damaged"), ("config.json", "patched")])
def test_an_edit_with_which_the_model_has_loaded_is_no_damage(
    served: Served, target: Path, name: str, finding: str
) -> None:
    fetch(served, target)
    edited = int(time.time()) + 100
    rot(target / name)
    assert findings(target, loaded_at=edited + 1) == finding

    os.utime(target / name, (edited, edited))
    assert findings(target, loaded_at=edited - 1) == finding
    assert findings(target, loaded_at=edited + 1) == ""

    (target / name).unlink()
    os.utime(target, (edited, edited))
    assert findings(target, loaded_at=edited - 1) == finding
    assert findings(target, loaded_at=edited + 1) == ""


def test_a_repair_takes_the_commit_that_served(served: Served, hub: Hub, target: Path) -> None:
    commit = fetch(served, target).revision
    hub.repositories[REPOSITORY].commit({**FILES, MODEL: b"bad"})
    rot(target / MODEL)
    emptied = target.with_name("emptied")
    fetch(served, target, repair=True)
    fetch(served, emptied, repair=True, served_revision=commit)
    for each in (target, emptied):
        assert marker_of(each).revision == commit
        assert (each / MODEL).read_bytes() == content_of(WEIGHTS)


def test_a_revision_that_is_gone_gives_way_to_the_present_files(
    served: Served, hub: Hub, target: Path
) -> None:
    source = f"modelscope://{REPOSITORY}"
    fetch(served, target, source=source)
    hub.repositories[REPOSITORY].commit({MODEL: b"newer", "config.json": "{}"})
    (target / MODEL).unlink()
    assert "no longer has revision" in fetch(served, target, source=source, repair=True).notes[-1]
    assert_whole(target, hub)


@pytest.mark.parametrize("failing", [Match(), Match(route="resolve")])
def test_a_full_cache_loses_its_damaged_weights_only_to_a_source_that_answers(
    served: Served, hub: Hub, target: Path, monkeypatch: pytest.MonkeyPatch, failing: Match
) -> None:
    fetch(served, target)
    hub.faults.add(failing, Effect(status=503))
    fetch(served, target, repair=True, retry_limit=0.1)  # an intact model needs no source
    rot(target / MODEL)
    before = files_of(target)
    monkeypatch.setattr(disk, "free_bytes", lambda _: 0 if (target / MODEL).exists() else 2**30)
    with pytest.raises(PrewarmError):
        fetch(served, target, repair=True, retry_limit=0.1)
    assert files_of(target) == before

    hub.faults.clear()
    fetch(served, target, repair=True)
    assert_whole(target, hub)


@pytest.mark.parametrize("is_smaller", [False, True])
def test_a_full_cache_keeps_weights_that_were_edited(
    served: Served, hub: Hub, target: Path, monkeypatch: pytest.MonkeyPatch, is_smaller: bool
) -> None:
    fetch(served, target)
    edited = (target / MODEL).read_bytes() + b"tuned"
    if is_smaller:
        header = b'{"w": {"dtype": "U8", "shape": [5], "data_offsets": [0, 5]}}'
        edited = len(header).to_bytes(8, "little") + header + b"tuned"
    (target / MODEL).write_bytes(edited)
    os.utime(target / MODEL, (1, 1))
    monkeypatch.setattr(disk, "free_bytes", lambda _: 0 if (target / MODEL).exists() else 2**30)
    with pytest.raises(NoSpace):
        fetch(served, target, repair=True)
    assert (target / MODEL).read_bytes() == edited

    (target / MODEL).write_bytes(edited[:70])
    fetch(served, target, repair=True)
    assert_whole(target, hub)


def test_the_lost_links_of_a_gguf_come_back(served: Served, hub: Hub, target: Path) -> None:
    hub.create("org/gguf", {"model-Q4_K_M.gguf": b"GGUF"})
    fetch(served, target, source="hf://org/gguf:Q4_K_M")
    link = target / ".noctaya-gguf/model.gguf"
    link.unlink()
    assert findings(target) == "damaged"
    fetch(served, target, source="hf://org/gguf:Q4_K_M", repair=True)
    assert link.read_bytes() == b"GGUF"


def test_kernels_go_only_if_the_weights_are_intact(served: Served, target: Path, tmp_path: Path) -> None:
    ours, theirs = tmp_path / "compiled/vllm-1", tmp_path / "compiled/vllm-2"
    for each in (ours, theirs):
        (each / "graph").mkdir(parents=True)
    assert findings(target, ours) == "damaged"
    fetch(served, target)
    assert findings(target, ours) == "kernels"
    assert findings(target, ours) == ""
    assert list(ours.parent.iterdir()) == [theirs]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can act as two users")
@pytest.mark.parametrize("mode", [0o755, 0o700])
def test_kernels_of_another_user_name_their_owner_who_can_remove_them(mode: int) -> None:
    def checked_by(user: int) -> dict[str, object]:
        run = Run(settings())
        os.seteuid(user)
        try:
            check(run, marker=None, kernels=kernels)
        finally:
            os.seteuid(0)
        return describe(run, None)

    with TemporaryDirectory(dir="/tmp") as cache:  # pytest's folders are closed to other users
        kernels = Path(cache, "compiled/vllm-1")
        (kernels / "graph").mkdir(parents=True)
        for path in (kernels, *kernels.parents[:2]):
            os.chown(path, 1000, 1000)
            path.chmod(mode)
        report = checked_by(65532)
        assert report["obstacle"] == f"{kernels} can't be removed: Permission denied"
        assert report["owner"] == 1000
        assert checked_by(1000)["findings"] == "kernels"


def test_nothing_but_kernels_is_removed(tmp_path: Path) -> None:
    weights = tmp_path / "weights/model"
    (weights / "shard").mkdir(parents=True)
    (tmp_path / "compiled").symlink_to(weights.parent)
    assert findings(None, tmp_path / "compiled/model") == ""
    with pytest.raises(BadSettings):
        findings(None, weights)
    assert (weights / "shard").exists()


def test_an_engines_own_client_replaces_the_weights_that_were_set_aside(
    served: Served, tmp_path: Path
) -> None:
    from huggingface_hub import hf_hub_download  # it reads the environment on import

    edited = int(time.time()) + 100

    def load() -> Path:
        return Path(hf_hub_download(REPOSITORY, MODEL, endpoint=served.url, cache_dir=tmp_path / "hf/hub"))

    def checked() -> list[str]:
        run = Run(settings())
        check(run, marker=None, kernels=None, repository=REPOSITORY, loaded_at=edited + 1, cache=tmp_path)
        return run.findings

    open_source(parse_model_source(SOURCE), settings(served))  # turns the client's telemetry off
    weights = load()
    assert checked() == []
    rot(weights)
    assert load().read_bytes() != content_of(WEIGHTS)
    assert checked() == ["set-aside"]
    assert load().read_bytes() == content_of(WEIGHTS)

    weights.write_bytes(b"a patch that has served")
    os.utime(weights, (edited, edited))
    assert checked() == []


def test_a_download_whose_files_were_all_emptied_is_repaired(served: Served, target: Path) -> None:
    fetch(served, target)
    for path in files_of(target):
        path.write_bytes(b"")
    assert findings(target, loaded_at=int(time.time()) + 100) == ""
    assert findings(target) == "damaged"

    fetch(served, target, repair=True)
    assert findings(target) == ""
    assert (target / MODEL).read_bytes() == content_of(WEIGHTS)


def test_the_empty_marker_of_the_alpha_is_no_damage(tmp_path: Path) -> None:
    target = tmp_path / f"sha256-{'0' * 64}"
    target.mkdir()
    (target / MARKER).touch()
    assert findings(target) == ""
