"""Downloads of weights for a run, in the background. Services with the same weights share a download.

The prewarm agent does the work, as a guarded child process.
"""

import asyncio
import json
import os
import tempfile
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Final

import httpx
from noctaya_api.model_source import parse_model_source
from noctaya_api.v1alpha1.llmservice_status import PrewarmState, PrewarmStatus
from noctaya_service.weights.hub_cache import repository_folder
from rich.filesize import decimal

from noctaya_cli.errors import ModelUnavailable
from noctaya_cli.local.facts.ending import Exit
from noctaya_cli.local.plan.service_plan import Download
from noctaya_cli.local.replicas.child import Child, CommandFailed, spawn_guarded
from noctaya_cli.models.on_disk.hub_cache import agent_environment
from noctaya_cli.models.on_disk.mounts import MountHangs, read_briefly
from noctaya_cli.weights.inspection import AGENT_COMMAND, agent_failure, agent_notes
from noctaya_cli.weights.weights_cache import (
    has_left_out,
    hold_again,
    marked_files,
    read_links,
)

PROGRESS_INTERVAL: Final = 0.25
"""Seconds between two reports of progress."""
STOP_GRACE: Final = 5.0
"""Seconds that a cancelled agent gets to save its journal and release its lease."""
_PREFIX: Final = "NOCTAYA_PREWARM_"


@dataclass(frozen=True, slots=True, kw_only=True)
class DownloadProgress:
    """One moment of a download. Amounts are bytes; `total` is 0 until the files are listed."""

    state: str = "Starting"
    """The agent's word: Starting, Waiting (for another run), Listing, Downloading, Verifying, Promoting."""
    done: int = 0
    total: int = 0
    rate: int = 0
    """Bytes a second."""
    eta: int | None = None
    """Seconds that remain; None while unknown."""


def is_complete(download: Download) -> bool:
    """Whether every file is there as it was verified. Needs no network.

    If the engine may need a file that an earlier download left out, only the agent can tell.
    """
    hub = download.hub_cache
    may_ask = hub is not None and not (hub.offline or hub.prefer_offline)
    if (links := read_links(download.directory)) and (not links.current or (links.provisional and may_ask)):
        return False
    may_lack = bool(download.arguments) and has_left_out(download.directory)
    return marked_files(download.directory) is not None and not may_lack


def may_need_no_download(download: Download) -> bool:
    """Whether Hugging Face's cache has anything of the model, so that the agent may only have to link it."""
    if download.hub_cache is None:
        return False
    repository = parse_model_source(download.uri).repository
    with suppress(MountHangs):
        return read_briefly(os.path.isdir, repository_folder(download.hub_cache.directory, repository))
    return False


def describe_location(download: Download) -> str:
    """Where the files of a complete model lie, as a sentence."""
    links = None
    with suppress(MountHangs):
        links = read_briefly(read_links, download.directory)
    if links is None:
        return f"weights from {download.directory}"
    rest = f", and {decimal(links.downloaded)} that it lacks from {download.directory}"
    return f"weights from Hugging Face's cache in {links.cache}{rest if links.downloaded else ''}"


async def fetch_weights(
    download: Download, *, progress: Callable[[DownloadProgress], None], update: bool = False
) -> str:
    """Download and verify what is missing; returns the agent's notes, if any. Raises ModelUnavailable.

    After a cancellation or a crash, the next call resumes. A second run waits for the first.
    With `update`, a complete model is replaced if its source has changed.
    """
    command = [*AGENT_COMMAND, "download", f"--source={download.uri}", f"--target={download.directory}"]
    command += [f"--include={pattern}" for pattern in download.files.include]
    command += [f"--exclude={pattern}" for pattern in download.files.exclude]
    command += download.arguments
    command += ["--update"] if update else []
    command += download.hub_cache.arguments if download.hub_cache else []
    try:
        with tempfile.TemporaryDirectory(prefix="noctaya-download-") as scratch:
            log = Path(scratch, "log")
            agent = await spawn_guarded(command, env=_environment(download), log=log)
            ended = await _supervise(agent, log, progress)
            text = await asyncio.to_thread(log.read_text, errors="replace")
    except (OSError, CommandFailed) as error:
        raise ModelUnavailable(
            "Failed", f"the program that downloads models can't be started: {error}"
        ) from error
    if not ended.clean:
        raise agent_failure(text, code=ended.code or -(ended.signal or 0))
    return "; ".join(agent_notes(text))


def _environment(download: Download) -> dict[str, str]:
    return agent_variables(ENDPOINT=download.endpoint, REGION=download.region, SECRET_DIR=download.secret)


def agent_variables(**given: object) -> dict[str, str]:
    """Return the agent's environment, with those of the `given` settings that have a value."""
    settings = {
        "LISTEN_ADDR": "127.0.0.1:0",
        "TERMINATION_LOG": os.devnull,
        "LOG_LEVEL": "info",  # the port of its progress is in its log
        "PRUNE": "false",  # all models of this machine share the cache
        **given,
    }
    ours = {f"{_PREFIX}{name}": str(value) for name, value in settings.items() if value}
    # The agent's defaults suit an unattended Job. Here a user waits, and should soon learn of a dead network.
    return {f"{_PREFIX}RETRY_LIMIT": "2m", **agent_environment(os.environ), **ours}


async def _supervise(agent: Child, log: Path, progress: Callable[[DownloadProgress], None]) -> Exit:
    """Report progress until the agent ends. It is gone when this returns or raises."""
    async with supervised(agent) as ending:
        progress(DownloadProgress())
        async with httpx.AsyncClient(trust_env=False, verify=False) as client:  # noqa: S501 - no TLS on loopback
            port = 0
            while not (await asyncio.wait([ending], timeout=PROGRESS_INTERVAL))[0]:
                port = port or _progress_port(log)
                if port and (current := await _read_progress(client, port)):
                    progress(current)
        return ending.result()


@asynccontextmanager
async def supervised(agent: Child) -> AsyncIterator[asyncio.Future[Exit]]:
    """Give the agent's end to wait for. If it still runs afterwards, it is stopped."""
    ending = asyncio.ensure_future(agent.wait())
    try:
        yield ending
    finally:
        agent.terminate()
        try:
            await asyncio.wait([ending], timeout=STOP_GRACE)
        finally:
            agent.kill()
            await ending


def _progress_port(log: Path) -> int:
    """The port that the agent has announced; 0 until then."""
    for line in log.read_bytes().splitlines():
        with suppress(ValueError, KeyError, TypeError):
            return int(json.loads(line)["http_port"])
    return 0


async def _read_progress(client: httpx.AsyncClient, port: int) -> DownloadProgress | None:
    try:
        now = (await client.get(f"http://127.0.0.1:{port}/progress")).json()
        return DownloadProgress(
            state=now["state"],
            done=now["bytesDone"],
            total=now["bytesTotal"],
            rate=now["bytesPerSecond"],
            eta=now["etaSeconds"],
        )
    except (httpx.HTTPError, ValueError, KeyError):
        return None  # the agent is just ending


@dataclass(eq=False, slots=True)
class Transfer:
    """Weights that are not there yet, and how far they are."""

    download: Download
    progress: DownloadProgress = field(default_factory=DownloadProgress)
    error: ModelUnavailable | None = None
    notes: str = ""
    """What the agent remarked on a download that is complete."""
    downloading: bool = True
    """False as long as the agent may find every file in Hugging Face's cache."""

    def status(self) -> PrewarmStatus:
        """As `status.prewarm` has it in a cluster."""
        if self.error is not None:
            return PrewarmStatus(
                state=PrewarmState.FAILED, reason=self.error.reason, message=self.error.message
            )
        progress = self.progress
        return PrewarmStatus(
            state=PrewarmState.RUNNING,
            bytes_done=progress.done,
            bytes_total=progress.total or None,
            bytes_per_second=progress.rate or None,
            eta_seconds=progress.eta,
        )


class Downloads:
    """Fetches the weights that are wanted. `changed` is called when one progresses, ends or fails."""

    def __init__(self, changed: Callable[[], None]) -> None:
        self._changed = changed
        self._complete: set[Download] = set()
        self._missing: dict[Download, Transfer] = {}
        self._tasks: dict[Transfer, asyncio.Task[None]] = {}

    def missing(self, download: Download | None) -> Transfer | None:
        """The transfer of wanted weights; None when they are there."""
        return None if download is None else self._missing.get(download)

    def want(self, downloads: Iterable[Download]) -> None:
        """Start those that are missing, also after a failure, and cancel all others."""
        wanted = dict.fromkeys(downloads)
        self._complete &= wanted.keys()
        for download, transfer in list(self._missing.items()):
            if download not in wanted or transfer.error is not None:
                self._cancel(self._missing.pop(download))
        for download in wanted:
            if download in self._complete or download in self._missing:
                continue
            with suppress(MountHangs):  # then the agent waits for the files, in its own process
                if read_briefly(is_complete, download):
                    self._complete.add(download)
            if download not in self._complete:
                self._start(download)

    def check(self, download: Download) -> None:
        """Fetch weights again that were complete, if a file has gone or changed since."""
        try:
            is_lost = download in self._complete and read_briefly(marked_files, download.directory) is None
        except MountHangs:  # the replica's start reports it
            return
        if is_lost:
            self._complete.remove(download)
            with suppress(OSError):  # the agent reports a cache that can't be written
                hold_again(download.directory)
            self._start(download)
            self._changed()

    def stop(self) -> None:
        """Cancel all; their files stay, for the next run."""
        for transfer in self._missing.values():
            self._cancel(transfer)

    async def close(self) -> None:
        """Cancel all, and wait until their processes are gone."""
        self.stop()
        await asyncio.gather(*self._tasks.values(), return_exceptions=True)

    def kill(self) -> None:
        """Cancel all once more, which ends their processes without waiting."""
        for task in self._tasks.values():
            task.cancel()

    def _start(self, download: Download) -> None:
        transfer = self._missing[download] = Transfer(
            download, downloading=not may_need_no_download(download)
        )
        task = self._tasks[transfer] = asyncio.create_task(self._fetch(transfer), name=download.uri)
        task.add_done_callback(partial(self._tasks.pop, transfer))

    def _cancel(self, transfer: Transfer) -> None:
        if (task := self._tasks.get(transfer)) is not None and not task.cancelling():
            task.cancel()

    async def _fetch(self, transfer: Transfer) -> None:
        def report(progress: DownloadProgress) -> None:
            transfer.progress = progress
            transfer.downloading |= progress.state == "Downloading"
            self._changed()

        try:
            transfer.notes = await fetch_weights(transfer.download, progress=report)
        except ModelUnavailable as error:
            transfer.error = error
        else:
            del self._missing[transfer.download]
            self._complete.add(transfer.download)
        self._changed()
