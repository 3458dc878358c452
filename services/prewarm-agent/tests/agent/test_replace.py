"""A model that works stays until its successor is complete, or is readable and needs its room."""

import errno
import os
import signal
from collections.abc import Callable
from itertools import count
from pathlib import Path
from typing import Any

import pytest
from noctaya_kit.preloaded import ForkedChild
from noctaya_model_hub import Effect, Hub, Match, Pattern, Served
from noctaya_prewarm.cache.verify import verify
from noctaya_prewarm.errors import BadSettings, IntegrityFault, NoSpace, NotAuthorised, NotFound, PrewarmError
from noctaya_prewarm.process.run import Run
from noctaya_prewarm.resolution import resolve
from noctaya_prewarm.selection.choice import Wanted

from .kit import MIB, assert_whole, fetch, settings

NEXT: dict[str, Any] = {
    "config.json": "{}",
    "tokenizer.json": "{}",
    "model-1-of-2.safetensors": Pattern(size=2 * MIB, seed=1),
    "model-2-of-2.safetensors": Pattern(size=2 * MIB, seed=2),
}
Limit = Callable[[int], None]


@pytest.fixture
def old(hub: Hub, served: Served, tmp_path: Path) -> Path:
    """Download a model of 5 MiB, and offer successors of 4 MiB."""
    hub.create("org/next", NEXT)
    hub.create("org/gated", NEXT, tokens=["right"], gated=True)
    hub.create("org/card", {"README.md": "The weights will follow."})
    hub.bucket("weights", {f"next/{name}": content for name, content in NEXT.items()})
    folder = tmp_path / "models/hf-000000000000000a"
    fetch(served, folder)
    return folder


@pytest.fixture
def new(old: Path) -> Path:
    return old.with_name("hf-000000000000000b")


@pytest.fixture
def limit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Limit:
    """Give the cache a size in MiB."""

    def used() -> int:
        return sum(path.stat().st_size for path in tmp_path.rglob("*") if path.is_file())

    return lambda size: monkeypatch.setattr(
        "noctaya_prewarm.cache.disk.free_bytes", lambda _: size * MIB - used()
    )


def replace_by(served: Served, target: Path, source: str = "hf://org/next", **options: Any) -> Run:
    endpoint = served.s3_url if source.startswith("s3") else served.url
    return fetch(served, target, source=source, endpoint=endpoint, prune=True, **options)


def assert_works(model: Path) -> None:
    verify(Run(settings()), marker=model / ".noctaya-ready", deep=True)


@pytest.mark.parametrize("size", [6, 100])
def test_after_a_series_of_bad_edits_the_old_model_is_back_without_a_request(
    hub: Hub, served: Served, old: Path, limit: Limit, size: int
) -> None:
    limit(size)
    hub.faults.add(Match(route="s3-get", path="next/tokenizer.json"), Effect(status=403))
    sources = [f"{scheme}://org/{name}" for scheme in ("hf", "modelscope") for name in ("typo", "gated")]
    sources += ["hf://org/next@typo", "hf://org/next:Q4_K_M", "s3://weights/typo", "s3://weights/next"]
    for number, source in enumerate(sources):
        with pytest.raises((NotFound, NotAuthorised)):
            replace_by(served, old.with_name(f"hf-{number:016}"), source)
        assert_works(old)
    fetch(served, old, prune=True, endpoint=f"{served.url}/gone")
    assert_whole(old, hub)


def test_with_room_for_both_the_old_model_goes_last(hub: Hub, served: Served, old: Path, new: Path) -> None:
    hub.faults.add(Match(route="cdn"), Effect(flip_at=MIB))
    with pytest.raises(IntegrityFault):
        replace_by(served, new)
    assert_works(old)
    hub.faults.clear()
    replace_by(served, new)
    assert_whole(new, hub, repository="org/next")


@pytest.mark.parametrize("source", ["hf://org/next", "modelscope://org/next", "s3://weights/next"])
def test_a_readable_model_gets_the_room(
    hub: Hub, served: Served, new: Path, limit: Limit, source: str
) -> None:
    limit(6)
    replace_by(served, new, source)
    assert_whole(new, hub, repository="org/next")


def test_a_model_that_can_never_fit_deletes_nothing(
    hub: Hub, served: Served, old: Path, new: Path, limit: Limit
) -> None:
    limit(6)
    hub.create("org/huge", {"model.safetensors": Pattern(size=8 * MIB)})
    with pytest.raises(NoSpace, match=r"they stay; make the cache larger by at least 2\.0 MiB"):
        replace_by(served, new, "hf://org/huge")
    assert_works(old)


def test_an_unfinished_download_goes_before_a_model(
    hub: Hub, served: Served, old: Path, new: Path, limit: Limit
) -> None:
    limit(10)
    unfinished = old.with_name("hf-000000000000000c.partial")
    unfinished.mkdir()
    (unfinished / "part").write_bytes(os.urandom(4 * MIB))
    hub.faults.add(Match(route="cdn"), Effect(flip_at=MIB))
    with pytest.raises(IntegrityFault):
        replace_by(served, new)
    assert not unfinished.exists()
    assert_works(old)


def test_a_quota_that_the_file_system_hides_is_freed_too(
    hub: Hub, served: Served, old: Path, new: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write = os.pwrite

    def within_quota(handle: int, data: bytes, offset: int) -> int:
        if offset > MIB and old.exists():
            raise OSError(errno.EDQUOT, "Disk quota exceeded")
        return write(handle, data, offset)

    monkeypatch.setattr(os, "pwrite", within_quota)
    replace_by(served, new)
    assert_whole(new, hub, repository="org/next")


@pytest.mark.parametrize(
    ("options", "missing"),
    [
        ({"include": ("*.json",)}, "weights"),
        ({"source": "hf://org/card"}, "weights"),
        ({"include": ("*.safetensors",)}, "its configuration"),
        ({"exclude": ("tokenizer*",)}, "its tokenizer"),
        ({"exclude": ("model-2*",)}, "model-2-of-2.safetensors"),
    ],
)
def test_a_part_of_a_model_replaces_nothing(
    served: Served, old: Path, new: Path, limit: Limit, options: dict[str, Any], missing: str
) -> None:
    limit(5)
    with pytest.raises(NoSpace, match=f"lacks {missing}"):
        replace_by(served, new, **options)
    limit(100)
    for _ in range(2):  # the second run lists nothing
        assert replace_by(served, new, **options).notes[0].endswith(f"lacks {missing}")
    assert_works(old)


def test_the_check_before_a_claim_is_deleted_fails_for_a_part_of_a_model(served: Served) -> None:
    with pytest.raises(NotFound, match="lacks weights"):
        resolve(
            Run(settings(served, prune=True)), source="hf://org/model", wanted=Wanted(include=("*.json",))
        )


def test_a_target_keeps_its_model_until_another_source_has_arrived(
    hub: Hub, served: Served, old: Path
) -> None:
    hub.faults.add(Match(route="cdn"), Effect(flip_at=MIB))
    for name in ("typo", "gated", "next"):
        with pytest.raises(PrewarmError):
            fetch(served, old, source=f"hf://org/{name}")
        assert_works(old)
    hub.faults.clear()
    fetch(served, old, source="hf://org/next")
    assert_whole(old, hub, repository="org/next")


@pytest.mark.slow
@pytest.mark.parametrize("stride", [40, pytest.param(3, marks=pytest.mark.release)])
def test_one_of_the_two_models_works_after_every_kill(
    hub: Hub, served: Served, old: Path, new: Path, monkeypatch: pytest.MonkeyPatch, stride: int
) -> None:
    monkeypatch.syspath_prepend(Path(__file__).parent)
    log = old.parent.parent / "log"
    env = {
        "NOCTAYA_PREWARM_ENDPOINT": served.s3_url,
        "NOCTAYA_PREWARM_LISTEN_ADDR": "127.0.0.1:0",
        "NOCTAYA_PREWARM_TERMINATION_LOG": os.devnull,
        "NOCTAYA_PREWARM_LEASE": "5s",
        "NOCTAYA_PREWARM_PRUNE": "true",
    }
    for step in count(stride, stride):
        arguments = [str(step), "0", "download", "--source=s3://weights/next", f"--target={new}"]
        code = ForkedChild("killed_agent:main", arguments, log=log, env=env).wait(120)
        assert_works(old if (old / ".noctaya-ready").exists() else new)
        if code != -signal.SIGKILL:
            break
    assert code == 0, log.read_text()
    assert_whole(new, hub, repository="org/next")


def test_an_update_takes_the_room_of_a_failed_edit_and_never_that_of_the_kept_model(
    served: Served, old: Path, new: Path, limit: Limit
) -> None:
    limit(10)
    fetch(served, old.with_name("hf-000000000000000c"), source="hf://org/next")
    fetch(served, new, source="hf://org/next", keep_only=str(old))
    assert sorted(old.parent.iterdir()) == [old, new]

    limit(6)
    with pytest.raises(NoSpace, match="larger by at least"):
        fetch(served, old.with_name("hf-000000000000000d"), source="hf://org/next", keep_only=str(old))
    assert_works(old)


def test_the_old_model_goes_without_the_source(hub: Hub, served: Served, old: Path, new: Path) -> None:
    fetch(served, new, source="hf://org/next")
    hub.faults.add(Match(), Effect(status=403))
    fetch(served, new, source="hf://org/next", keep_only=str(new))
    assert list(old.parent.iterdir()) == [new]


def test_a_wrong_name_for_the_kept_model_removes_nothing(served: Served, old: Path, new: Path) -> None:
    with pytest.raises(BadSettings, match="same cache"):
        fetch(served, new, source="hf://org/next", keep_only=old.name)
    fetch(served, new, source="hf://org/next", keep_only=str(old.with_name("hf-000000000000000c")))
    assert_works(old)


@pytest.mark.parametrize("is_interrupted", [False, True])
def test_an_outdated_copy_needs_no_room_for_two_revisions(
    hub: Hub, served: Served, new: Path, limit: Limit, is_interrupted: bool
) -> None:
    hub.create("org/copied", NEXT)
    source = "hf://org/copied"
    fetch(served, new, source=source, spare=True)
    hub.repositories["org/copied"].commit(NEXT | {"model-1-of-2.safetensors": Pattern(size=2 * MIB, seed=3)})
    run = Run(settings(served))
    resolve(run, source=source, wanted=Wanted())
    commit = run.revision
    limit(7)  # this counts the hard link to the unchanged shard as a second file
    with pytest.raises(NoSpace):
        fetch(served, new, source=source, revision=commit)
    assert_works(new)
    if is_interrupted:
        hub.faults.add(Match(route="cdn"), Effect(flip_at=MIB))
        with pytest.raises(IntegrityFault):
            fetch(served, new, source=source, revision=commit, spare=True)
        hub.faults.clear()
    assert fetch(served, new, source=source, revision=commit, spare=True).revision == commit
    assert_works(new)


def test_an_outdated_copy_needs_no_room_for_two_models(
    served: Served, old: Path, new: Path, limit: Limit
) -> None:
    limit(6)
    with pytest.raises(NoSpace):
        fetch(served, new, source="hf://org/next", keep_only=str(new))
    fetch(served, new, source="hf://org/next", spare=True)
    assert list(old.parent.iterdir()) == [new]
    assert_works(new)
