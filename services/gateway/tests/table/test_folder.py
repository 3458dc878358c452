"""Times are those of the event loop's virtual clock: waiting takes no time, and a busy machine makes no
difference."""

from __future__ import annotations

import asyncio
import os
import shutil
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
import uvloop
from noctaya_gateway.documents import folder as folder_module
from noctaya_gateway.documents.contents import Added, Change, Changed, Removed
from noctaya_gateway.documents.document import Problem, ServiceDocument
from noctaya_gateway.documents.folder import ServiceFolder
from noctaya_gateway.documents.reader import read_services
from noctaya_kit import eventually
from noctaya_service.process import file_events

from .described import DEFAULTS

pytestmark = pytest.mark.looptime


class Followed:
    """A folder that is being followed, and what it told."""

    def __init__(self, path: Path) -> None:
        self.folder = ServiceFolder(path, defaults=DEFAULTS)
        self.told: asyncio.Queue[tuple[Change, ...]] = asyncio.Queue()

    async def next(self) -> list[str]:
        """The next changes, which have to come within a second."""
        async with asyncio.timeout(1):
            return summary(await self.told.get())

    async def silence(self) -> None:
        """Nothing changes for a minute."""
        await asyncio.sleep(60)
        assert self.told.empty(), summary(self.told.get_nowait())


def summary(changes: tuple[Change, ...]) -> list[str]:
    signs = {Added: "+", Changed: "~", Removed: "-"}
    return [f"{signs[type(change)]}{change.document.name}" for change in changes]


@asynccontextmanager
async def following(path: Path, *expected: str, **options: Any) -> AsyncIterator[Followed]:
    followed = Followed(path)
    assert summary(await followed.folder.read()) == list(expected)
    task = asyncio.create_task(followed.folder.follow(followed.told.put_nowait, **options))
    try:
        yield followed
    finally:
        task.cancel()
        await asyncio.wait([task])


async def test_new_changed_and_deleted_documents_take_effect_within_a_second(tmp_path: Path) -> None:
    (tmp_path / "a.yaml").write_text("name: a\n---\nname: b\n")
    async with following(tmp_path, "+a", "+b") as followed:
        (tmp_path / "c.json").write_text('{"name": "c"}')
        assert await followed.next() == ["+c"]
        (tmp_path / "a.yaml").write_text("name: a\n---\nname: b\nmaxQueue: 3\n")
        assert await followed.next() == ["~b"]
        (tmp_path / "a.yaml").unlink()
        assert await followed.next() == ["-a", "-b"]
        assert followed.folder.problems == ()


async def test_only_files_of_yaml_and_json_count(tmp_path: Path) -> None:
    for name in ("a.yaml~", ".a.yaml.swp", ".hidden.yaml", "a.txt"):
        (tmp_path / name).write_text("name: a\n")
    (tmp_path / "folder.yaml").mkdir()
    (tmp_path / "B.YML").write_text("name: b\n")
    os.mkfifo(tmp_path / "pipe.yaml")
    (tmp_path / "loop.yaml").symlink_to("loop.yaml")
    async with following(tmp_path, "+b") as followed:
        await followed.silence()
        assert followed.folder.problems == (
            f"{tmp_path}/loop.yaml: can't be read: Too many levels of symbolic links",
            f"{tmp_path}/folder.yaml: can't be read: it is no file",
            f"{tmp_path}/pipe.yaml: can't be read: it is no file",
        )


async def test_a_file_is_read_once_it_stands_still(tmp_path: Path) -> None:
    async with following(tmp_path) as followed:
        with (tmp_path / "a.yaml").open("w") as file:
            for line in ("name: a\n", "aliases:\n", "- gpt\n", "---\n", "name: b\n", "# end\n"):
                file.write(line)
                file.flush()
                await asyncio.sleep(0.2)
        assert await followed.next() == ["+a", "+b"]
        assert followed.folder.problems == ()


async def test_a_broken_file_is_reported_once_and_says_what_it_said_before(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    path = tmp_path / "a.yaml"
    path.write_text("name: a\n---\nname: b\n")
    async with following(tmp_path, "+a", "+b") as followed:
        path.write_text("name: a\nmaxQueue: 0\n---\nname: b\nmaxQueue: 7\n")
        assert await followed.next() == ["~b"]
        path.write_text("name: a\n---\nname: [\n")
        await followed.silence()
        (problem,) = followed.folder.problems
        assert problem.startswith(f"{path}:4: while parsing a flow node")
        path.write_text("")
        await followed.silence()
        assert followed.folder.problems == (f"{path}: is empty; to take its services away delete the file",)
        path.write_text("name: a\n")
        assert await followed.next() == ["-b"]
        assert followed.folder.problems == ()
    reported = [vars(record)["problem"].removeprefix(str(path)) for record in caplog.records]
    assert [line[:12] for line in reported] == [":2: maxQueue", ":4: while pa", ": is empty; "]


async def test_a_fault_in_a_name_takes_no_service_away(tmp_path: Path) -> None:
    path = tmp_path / "a.yaml"
    path.write_text("name: a\n---\nname: b\n")
    async with following(tmp_path, "+a", "+b") as followed:
        path.write_text("name: A\n---\nname: b\nmaxQueue: 7\n")
        assert await followed.next() == ["~b"]
        await followed.silence()


class Volume:
    """A folder as the kubelet writes it: all files anew at each change, reached through one link."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.files: dict[str, str] = {}
        self._version = 0

    def write(self, **texts: str | None) -> None:
        """Change these files, and delete those without a text."""
        self.swap(**texts)
        self.link()

    def swap(self, **texts: str | None) -> None:
        """The first half of a write, after which new files have no link yet."""
        self.files |= {name.replace("_", "."): text for name, text in texts.items() if text is not None}
        gone = [name.replace("_", ".") for name, text in texts.items() if text is None]
        for name in gone:
            del self.files[name]
        self._version += 1
        new = self.path / f"..{self._version}"
        new.mkdir()
        for name, text in self.files.items():
            (new / name).write_text(text)
        (self.path / "..data_tmp").symlink_to(new.name)
        (self.path / "..data_tmp").rename(self.path / "..data")

    def link(self) -> None:
        for name in self.files:
            if not (self.path / name).is_symlink():
                (self.path / name).symlink_to(f"..data/{name}")
        for link in self.path.iterdir():
            if not link.exists():
                link.unlink()
        if self._version > 1:
            shutil.rmtree(self.path / f"..{self._version - 1}")


async def test_a_volume_that_is_swapped_takes_effect_at_once(tmp_path: Path) -> None:
    volume = Volume(tmp_path)
    volume.write(a_yaml="name: a\n", b_json='{"name": "b"}', shard_revision="1\n", b_failure="no such image")
    async with following(tmp_path, "+a", "+b") as followed:
        assert followed.folder.revisions == {"shard": "1"}
        volume.write(a_yaml="name: a\nmaxQueue: 5\n---\nname: c\n", shard_revision="2")
        assert await followed.next() == ["~a", "+c"]
        assert followed.folder.revisions == {"shard": "2"}
        volume.write(b_json=None, shard_revision="3")
        assert await followed.next() == ["-b"]
        assert followed.folder.revisions == {"shard": "3"}
        assert followed.folder.problems == ()


async def test_a_swap_waits_a_moment_for_the_key_of_a_remote_model(tmp_path: Path) -> None:
    def remote(key: str) -> str:
        return f"{{name: b, remoteUrl: 'https://{key}.example.com/v1', engineApiKeyFile: '{tmp_path / key}'}}"

    (path := tmp_path / "services").mkdir()
    volume = Volume(path)
    volume.write(a_yaml="name: a\n", shard_revision="1")
    async with following(path, "+a") as followed:
        volume.write(a_yaml="{name: a, fallback: b}", b_yaml=remote("late"), shard_revision="2")
        await asyncio.sleep(1.5)
        assert (followed.told.empty(), followed.folder.revisions) == (True, {"shard": "1"})
        (tmp_path / "late").write_text("key")
        assert await followed.next() == ["~a", "+b"]
        volume.write(b_yaml=remote("missing"))
        await asyncio.sleep(2)
        assert await followed.next() == ["~b"]


async def test_of_a_swap_that_changes_no_document_is_told_too(tmp_path: Path) -> None:
    """Other files of the volume are read by others, who need not look all the time."""
    volume, swapped = Volume(tmp_path), asyncio.Event()
    volume.write(a_json='{"name": "a"}')

    async def tell() -> None:
        swapped.set()

    folder = ServiceFolder(tmp_path, defaults=DEFAULTS)
    await folder.read()
    following = asyncio.create_task(folder.follow(lambda changes: None, tell))
    for text in ("10.0.0.1", "10.0.0.1 10.0.0.2", None):
        await asyncio.sleep(30)
        swapped.clear()
        volume.write(a_running=text)
        async with asyncio.timeout(1):
            await swapped.wait()
    following.cancel()
    await asyncio.wait([following])


async def test_a_new_file_is_announced_when_its_link_comes_after_the_swap(tmp_path: Path) -> None:
    volume, readable = Volume(tmp_path), asyncio.Event()
    volume.write(a_json='{"name": "a"}')

    async def read_replicas() -> None:
        if (tmp_path / "a.running").exists():
            readable.set()

    async with following(tmp_path, "+a", on_swap=read_replicas):
        volume.swap(a_running="10.0.0.1")
        await asyncio.sleep(5)
        volume.link()
        async with asyncio.timeout(1):
            await readable.wait()
        readable.clear()
        await asyncio.sleep(60)
        assert not readable.is_set()


async def test_a_revision_waits_for_the_links_of_its_documents(tmp_path: Path) -> None:
    """The operator sends a service's clients here once the revision is reported."""
    volume = Volume(tmp_path)
    volume.write(a_json='{"name": "a"}', shard_revision="1")
    async with following(tmp_path, "+a") as followed:
        volume.swap(a_json='{"name": "a", "maxQueue": 2}', b_json='{"name": "b"}', shard_revision="2")
        assert await followed.next() == ["~a"]
        assert followed.folder.revisions == {"shard": "1"}
        volume.link()
        assert await followed.next() == ["+b"]
        assert followed.folder.revisions == {"shard": "2"}


async def test_a_revision_is_that_of_the_documents_in_force(tmp_path: Path) -> None:
    """While a change is still to be taken up, what was there before is told."""
    (tmp_path / "a.json").write_text('{"name": "a"}')
    (tmp_path / "x.revision").write_text("1")
    async with following(tmp_path, "+a") as followed:
        (tmp_path / "x.revision").write_text("2")
        (tmp_path / "a.json").write_text('{"name": "a", "maxQueue": 2}')
        seen = []
        while followed.told.empty():
            seen.append(followed.folder.revisions["x"])
            await asyncio.sleep(0.01)
        assert set(seen) == {"1"}
        assert followed.folder.revisions == {"x": "2"}


async def test_a_revision_written_after_the_listing_brings_its_documents(tmp_path: Path, monkeypatch) -> None:
    (tmp_path / "x.revision").write_text("2")
    (tmp_path / "b.json").write_text('{"name": "b"}')
    listings = [["x.revision"], ["x.revision", "b.json"]]
    monkeypatch.setattr(ServiceFolder, "_list", lambda _: listings.pop(0))
    assert summary(await ServiceFolder(tmp_path, defaults=DEFAULTS).read()) == ["+b"]


async def test_what_has_the_same_content_is_not_parsed_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The kubelet writes all files of a volume anew when one of them changes."""
    parsed = []

    def counted(content: bytes, **options: Any) -> Iterator[ServiceDocument | Problem]:
        parsed.append(content)
        return read_services(content, **options)

    monkeypatch.setattr(folder_module, "read_services", counted)
    volume = Volume(tmp_path)
    names = sorted(f"s{number}" for number in range(100))
    volume.write(**{f"{name}_json": f'{{"name": "{name}"}}' for name in names})
    async with following(tmp_path, *(f"+{name}" for name in names)) as followed:
        parsed.clear()
        volume.write(s7_json='{"name": "s7", "maxQueue": 7}', s8_failure="it keeps crashing")
        assert await followed.next() == ["~s7"]
        await followed.silence()
        assert parsed == [b'{"name": "s7", "maxQueue": 7}']


async def test_a_service_that_moves_to_another_file_does_not_change(tmp_path: Path) -> None:
    (tmp_path / "a.yaml").write_text("name: a\n")
    async with following(tmp_path, "+a") as followed:
        (tmp_path / "a.yaml").rename(tmp_path / "b.yaml")
        await followed.silence()
        (tmp_path / "b.yaml").write_text("# moved\n\nname: a\n")
        await followed.silence()
        (tmp_path / "b.yaml").unlink()
        assert await followed.next() == ["-a"]


async def test_a_file_that_an_editor_puts_aside_for_a_moment_keeps_its_service(tmp_path: Path) -> None:
    path = tmp_path / "a.yaml"
    path.write_text("name: a\n")
    async with following(tmp_path, "+a") as followed:
        for _ in range(20):
            path.rename(tmp_path / "a.yaml~")
            await asyncio.sleep(0.3)
            path.write_text("name: a\n")
            await asyncio.sleep(0.3)
        await followed.silence()


async def test_a_folder_that_vanishes_changes_nothing(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    path, aside = tmp_path / "services", tmp_path / "aside"
    path.mkdir()
    (path / "a.yaml").write_text("name: a\n")
    async with following(path, "+a") as followed:
        path.rename(aside)
        await followed.silence()
        assert followed.folder.problems == (
            f"{path}: the folder is not there; the services stay as they are",
        )
        (aside / "b.yaml").write_text("name: b\n")
        aside.rename(path)
        assert await followed.next() == ["+b"]
        assert followed.folder.problems == ()
    assert len(caplog.records) == 1


async def test_two_documents_for_one_service_are_reported_and_the_first_counts(tmp_path: Path) -> None:
    first, second = tmp_path / "b.yaml", tmp_path / "a.yaml"
    first.write_text("name: x\n")
    async with following(tmp_path, "+x") as followed:
        second.write_text("# again\nname: x\nmaxQueue: 9\n")
        await followed.silence()
        assert followed.folder.problems == (
            f"{second}:2: the service default/x is described at {first}:1 already, which counts",
        )
        first.unlink()
        assert await followed.next() == ["~x"]
        assert followed.folder.problems == ()


async def test_a_file_that_could_not_be_read_is_tried_again(tmp_path: Path) -> None:
    """Also when it says what it said before."""
    path, aside = tmp_path / "a.json", tmp_path / "aside"
    path.write_text('{"name": "a"}')
    async with following(tmp_path, "+a") as followed:
        path.rename(aside)
        path.mkdir()
        await followed.silence()
        assert followed.folder.problems == (f"{path}: can't be read: it is no file",)
        path.rmdir()
        aside.rename(path)
        await followed.silence()
        assert followed.folder.problems == ()


async def test_a_large_file_is_read_beside_the_event_loop(tmp_path: Path) -> None:
    text = "\n---\n".join(f"name: s{number}\naliases: [{'n' * 500}]" for number in range(40))
    (tmp_path / "a.yaml").write_text(text)
    assert len(await ServiceFolder(tmp_path, defaults=DEFAULTS).read()) == 40


@pytest.mark.looptime(False)
def test_at_rest_a_thousand_files_are_not_looked_at(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Steps are counted, since seconds depend on the machine."""
    for number in range(1000):
        (tmp_path / f"{number}.json").write_text(f'{{"name": "s{number}"}}')
    looks = 0
    stamp = folder_module._stamp

    def counted(path: str | Path) -> object:
        nonlocal looks
        looks += 1
        return stamp(path)

    async def scenario() -> None:
        nonlocal looks
        followed = Followed(tmp_path)
        assert len(await followed.folder.read()) == 1000
        looks = 0
        task = asyncio.create_task(followed.folder.follow(followed.told.put_nowait))
        await eventually(lambda: looks > 1000)  # once, for what has changed before the watch began
        looks = 0
        await asyncio.sleep(1)
        assert looks == 0
        (tmp_path / "500.json").write_text('{"name": "s500", "maxQueue": 3}')
        assert summary(await followed.told.get()) == ["~s500"]
        task.cancel()
        await asyncio.wait([task])

    monkeypatch.setattr(folder_module, "_stamp", counted)
    monkeypatch.setattr(file_events, "SLOW_POLL", 3600)  # what changes is heard of
    run(scenario)


def run(scenario: Callable[[], Awaitable[None]]) -> None:
    """On the event loop of the gateway, which hears of changes."""

    async def main() -> None:
        await scenario()

    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        runner.run(main())
