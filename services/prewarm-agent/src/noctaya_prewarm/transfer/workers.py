"""The transfer: several threads fetch, hash and verify the files of a listing into a workspace."""

import http.client
import threading
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from noctaya_prewarm.cache.disk import explained
from noctaya_prewarm.cache.listing import RemoteFile
from noctaya_prewarm.cache.marker import MarkedFile
from noctaya_prewarm.cache.workspace import Workspace
from noctaya_prewarm.errors import IntegrityFault
from noctaya_prewarm.http.answers import ByteRange, Changed, Denied, NoRanges, judge
from noctaya_prewarm.http.dial import shown
from noctaya_prewarm.http.retry import Retryable, RetryPolicy
from noctaya_prewarm.http.transport import Answer, Client, Request
from noctaya_prewarm.http.trust import tls_context
from noctaya_prewarm.http.watch import Exchange, Watchdog
from noctaya_prewarm.process.run import Run
from noctaya_prewarm.sources.source import Source, denial
from noctaya_prewarm.transfer.part import Part, PartWriter
from noctaya_prewarm.transfer.work_queue import Halted, Piece, Task, WorkQueue
from noctaya_prewarm.version import installed_version

_BLOCK: Final = 256 * 1024

_AGENT = f"noctaya-prewarm/{installed_version()}"
# A second fetch tells damage on the way from a source that lies.
_MAX_MISMATCHES = 2


class Fetcher:
    """Fetches pieces over the connections of one thread, whatever the network does in between.

    Args:
        run: the run.
        source: says how to ask for a file.
        client: this thread's connections.
        watchdog: cuts what is too slow.
        gate: shared by all fetchers: no request is sent before its moment.
        check: called before each write; raises when work must end.
        sleep: pauses, and raises when work must end.
    """

    def __init__(
        self,
        run: Run,
        source: Source,
        client: Client,
        *,
        watchdog: Watchdog,
        gate: "Gate",
        check: Callable[[], None],
        sleep: Callable[[float], None],
    ) -> None:
        self._run = run
        self._source = source
        self._client = client
        self._watchdog = watchdog
        self._gate = gate
        self._check = check
        self._sleep = sleep

    def fetch(self, piece: Piece) -> None:
        """Write the whole piece.

        Raises:
            Changed, NoRanges: see `answers`.
            PrewarmError: it can't be had or written, or the run was aborted.
        """
        retries = RetryPolicy(self._run, sleep=self._sleep)
        denied: Request | None = None
        position = piece.start
        with piece.part.writer() as writer:
            while position < piece.end:
                self._check()
                self._sleep(self._gate.delay())
                before = piece.part.present
                try:
                    request = self._source.request(piece.task.file)
                    self._fetch_from(piece, request, position, writer)
                except Denied as problem:
                    # A rotated credential is read with the next request; the same one is not tried again.
                    if denied is not None and denied.credentials == request.credentials:
                        raise denial(self._source, problem) from None
                    denied = request
                except Retryable as failure:
                    if piece.ranged:
                        position = min(piece.end, piece.part.end_of_run(position))
                    if piece.part.present > before:
                        retries.succeeded()
                    if failure.after is not None:
                        self._gate.close_for(failure.after)
                    retries.failed(failure)
                else:
                    return

    def _fetch_from(self, piece: Piece, request: Request, position: int, writer: PartWriter) -> None:
        wanted = ByteRange(position, piece.end, piece.task.file.size, ranged=piece.ranged)
        with self._watchdog.exchange() as exchange:
            try:
                answer = self._ask(piece, request, wanted, exchange)
                judge(answer, wanted)
                self._read(piece, answer, position, writer, exchange)
            except BaseException:
                self._client.drop()
                raise
            self._client.finish()

    def _ask(self, piece: Piece, request: Request, wanted: ByteRange, exchange: Exchange) -> Answer:
        headers = dict(request.headers)
        if wanted.ranged:
            headers["Range"] = f"bytes={wanted.start}-{wanted.end - 1}"
        link = piece.task.link
        if link:
            # Kept only while it works: the next try asks the source for a fresh one.
            piece.task.link = ""
            answer = self._client.get(Request(url=link, headers=headers), exchange)
            if answer.status in {200, 206}:
                piece.task.link = link
            return replace(answer, redirected=True)
        answer = self._client.get(replace(request, headers=headers), exchange)
        if answer.redirected and answer.status in {200, 206}:
            piece.task.link = answer.url
        return answer

    def _read(
        self, piece: Piece, answer: Answer, position: int, writer: PartWriter, exchange: Exchange
    ) -> None:
        progress, name = self._run.progress, str(piece.task.file.path)
        # The start of a file that comes whole may be there already; it is read and not written again.
        known = position if piece.ranged else piece.part.end_of_run(0)
        while position < piece.end:
            limit = min(_BLOCK, (known if position < known else piece.end) - position)
            data = self._receive(answer, limit, exchange)
            if not data:
                why = "was too slow" if exchange.stalled else "ended"
                raise Retryable(f"{shown(answer.url)} {why} at byte {position} of {piece.end}")
            self._check()
            if position >= known:
                try:
                    new = writer.put(position, data)
                except OSError as error:
                    raise explained(error, piece.part.root) from error
                progress.add(new, name)
            position += len(data)
        if not piece.ranged and self._receive(answer, 1, exchange):
            raise Changed(f"{shown(answer.url)} has more than the {piece.end} bytes that were listed")

    def _receive(self, answer: Answer, limit: int, exchange: Exchange) -> bytes:
        # One read of the socket, however little it brings: what has arrived is written and counted at once.
        try:
            with exchange.waiting():
                data = answer.body.read1(limit)
        except (OSError, http.client.HTTPException, ValueError) as error:
            self._check()
            why = "was too slow" if exchange.stalled else f"broke off: {error}"
            raise Retryable(f"{shown(answer.url)} {why}") from error
        exchange.received += len(data)
        return data


class Gate:
    """Until when a source asked to be left alone, by one connection for all of them."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._opens = clock()

    def close_for(self, seconds: float) -> None:
        """No request for that long."""
        self._opens = max(self._opens, self._clock() + seconds)

    def delay(self) -> float:
        """Seconds until requests may be sent."""
        return max(0.0, self._opens - self._clock())


class Transfer:
    """One transfer into `workspace`.

    Args:
        run: the run.
        source: where the files come from.
        workspace: where they go.
        hold: called before each write; raises when the target is no longer ours.
    """

    def __init__(self, run: Run, source: Source, workspace: Workspace, *, hold: Callable[[], None]) -> None:
        self._run = run
        self._source = source
        self._workspace = workspace
        self._hold = hold
        self._accepted: list[MarkedFile] = []
        self._lock = threading.Lock()

    def fetch(self, files: list[RemoteFile]) -> list[MarkedFile]:
        """Fetch, verify and put in place every file of `files`.

        Raises:
            Changed: the source no longer has what was listed.
            PrewarmError: it can't be done, or the run was aborted.
        """
        settings = self._run.settings
        queue = WorkQueue(files, piece_size=settings.range_size, open_part=self._open_part)
        watchdog = Watchdog(
            window=settings.stall_timeout,
            min_rate=settings.min_rate,
            on_stall=self._run.progress.stalled,
            clock=self._run.clock,
        )
        context, gate = tls_context(settings.ca_file), Gate(self._run.clock)

        def work() -> None:
            client = Client(context=context, timeout=settings.stall_timeout, agent=_AGENT)
            fetcher = Fetcher(
                self._run,
                self._source,
                client,
                watchdog=watchdog,
                gate=gate,
                check=lambda: self._check(queue),
                sleep=lambda seconds: self._sleep(queue, seconds),
            )
            try:
                self._work(queue, fetcher)
            except Halted:
                pass  # somebody else failed, and has said so
            except Exception as error:  # noqa: BLE001  it is raised where the workers are joined
                queue.fail(error)
                watchdog.cut_all()
            finally:
                client.close()

        def halt() -> None:
            queue.fail(Halted())
            watchdog.cut_all()

        # Daemons: a write that is stuck in a dead file system must not keep the process from leaving.
        count = settings.connections
        workers = [threading.Thread(target=work, name=f"fetch-{n}", daemon=True) for n in range(count)]
        watchdog.start()
        self._run.add_waker(halt)
        try:
            for worker in workers:
                worker.start()
            for worker in workers:
                worker.join()
        finally:
            self._run.remove_waker(halt)
            watchdog.stop()
            queue.close_parts()
        self._run.check()
        if queue.error is not None:
            raise queue.error
        return self._accepted

    def _work(self, queue: WorkQueue, fetcher: Fetcher) -> None:
        last: Task | None = None
        while (piece := self._take(queue, last)) is not None:
            last = piece.task
            try:
                fetcher.fetch(piece)
            except NoRanges:
                queue.fetch_whole(piece.task)
            piece.part.catch_up()
            if queue.done(piece):
                self._finish(queue, piece)

    def _take(self, queue: WorkQueue, last: Task | None) -> Piece | None:
        try:
            return queue.take(last)
        except OSError as error:
            raise explained(error, self._workspace.partial.root) from error

    def _finish(self, queue: WorkQueue, piece: Piece) -> None:
        """Verify a complete part and move it to its place, or have it fetched once more."""
        task, part, file = piece.task, piece.part, piece.task.file
        try:
            found = part.digest()
            if file.digest is not None and found.value != file.digest.value:
                if task.mismatches + 1 >= _MAX_MISMATCHES:
                    part.discard()
                    raise IntegrityFault(
                        f"{file.path} was fetched {_MAX_MISMATCHES} times and is {found} instead of "
                        f"{file.digest}; the source serves something else than it lists"
                    )
                self._run.progress.take_back(part.discard())
                self._run.progress.retried()
                queue.restart(task)
                return
            status = part.sync()
            self._check(queue)
            marked = self._workspace.accept(file, part.path, found, status.st_mtime_ns)
            part.drop_journal()
            self._run.progress.finished(str(file.path))
        except OSError as error:
            raise explained(error, part.root) from error
        with self._lock:
            self._accepted.append(marked)
        part.close()
        task.part = None
        queue.close(task)

    def _open_part(self, file: RemoteFile) -> Part:
        return Part(self._run, self._workspace.partial, self._workspace.part_name(file), file)

    def _check(self, queue: WorkQueue) -> None:
        self._run.check()
        queue.check()
        self._hold()

    def _sleep(self, queue: WorkQueue, seconds: float) -> None:
        if seconds > 0:
            queue.halted.wait(min(seconds, self._run.remaining))
        self._run.check()
        queue.check()
