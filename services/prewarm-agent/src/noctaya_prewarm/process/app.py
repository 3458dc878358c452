"""The process: a loop that serves progress and takes signals, and one thread that does the command's work."""

import asyncio
import logging
import math
import os
import signal
import sys
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from threading import Thread
from typing import NoReturn

from noctaya_service.process.http_server import HttpServer
from noctaya_service.process.lifecycle import Stop
from noctaya_service.process.lifecycle import run as run_loop
from noctaya_service.process.metrics import new_registry

from noctaya_prewarm.errors import Interrupted, PrewarmError
from noctaya_prewarm.process.progress import State
from noctaya_prewarm.process.run import Run
from noctaya_prewarm.process.settings import AgentSettings
from noctaya_prewarm.process.status_server import ProgressCollector, StatusApp
from noctaya_prewarm.process.termination import describe, write_termination

Command = Callable[[Run], None]
_REPORT_EVERY = 10.0
# A read from a dead network file system can't be woken; the process leaves without it.
_LAST_GRACE = 10.0
# The kubelet reports no exit while it pulls an image, so the operator reads a sidecar's result from us.
_LINGER = 30.0

logger = logging.getLogger(__name__)


def execute(command: Command, *, settings: AgentSettings, serve: bool, sidecar: bool = False) -> int:
    """Run `command` to its end, the deadline or a signal, and leave the termination message.

    Args:
        command: what to do; it runs in a thread of its own.
        settings: the checked environment.
        serve: whether progress is served and the deadline applies, as for all but quick commands and waits.
        sidecar: serve the result for a while; after a success, then sleep until stopped.

    Returns:
        The exit code.
    """
    run = Run(settings, limited=serve)
    error = run_loop(_supervise(run, command, serve=serve, sidecar=sidecar))
    return 0 if error is None else error.code


def _conclude(run: Run, error: PrewarmError | None) -> None:
    """Write the termination message, and log it."""
    run.progress.enter(State.DONE if error is None else State.FAILED)
    content = describe(run, error)
    write_termination(run.settings.termination_log, content)
    level = logging.INFO if error is None else logging.ERROR
    fields = {key: content[key] for key in content if key != "message"}
    if run.notes and error is None:
        # `noctaya run` shows them. A termination message has no room to repeat them.
        fields["notes"] = list(run.notes)
    logger.log(level, str(content["message"]), extra=fields)


def _sleep_until_stopped() -> NoReturn:
    """Become a bare interpreter, which holds no port and little memory.

    The kubelet would restart a sidecar that exits, and its Pod would not be ready meanwhile.
    """
    # A blocked signal stays pending across the exec, and also reaches process 1.
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT, signal.SIGTERM})
    logging.shutdown()
    program = "import signal; signal.sigwait({signal.SIGINT, signal.SIGTERM})"
    os.execv(sys.executable, [sys.executable, "-I", "-S", "-c", program])  # noqa: S606


async def _supervise(run: Run, command: Command, *, serve: bool, sidecar: bool) -> PrewarmError | None:
    stop = Stop()
    stop.install()
    loop = asyncio.get_running_loop()
    done: asyncio.Future[PrewarmError | None] = loop.create_future()
    registry = new_registry()
    registry.register(ProgressCollector(run.progress))
    status = StatusApp(run.progress, registry)
    server = await _start_server(run, status) if serve else None
    # A thread of one's own and not of a pool: work that is stuck in a dead file system must not keep the
    # process from leaving.
    work = Thread(target=_work, args=(run, command, done, loop), name="work", daemon=True)
    stopping = asyncio.create_task(_on_stop(stop, run), name="stop")
    deadline = loop.call_later(run.remaining, run.expire) if math.isfinite(run.remaining) else None
    run.add_waker(partial(_leave_soon, run, done, loop))
    reporting = asyncio.create_task(_report(run), name="report")
    work.start()
    try:
        error = await done
        _conclude(run, error)
        if sidecar:
            status.result = describe(run, error)
            reporting.cancel()
            stopped, _ = await asyncio.wait([stopping], timeout=_LINGER)
            if error is None and not stopped:
                _sleep_until_stopped()
        return error
    finally:
        if deadline is not None:
            deadline.cancel()
        for task in (stopping, reporting):
            task.cancel()
            with suppress(asyncio.CancelledError):
                await task
        if server is not None:
            await server.drain(0.5)


def _work(
    run: Run,
    command: Command,
    done: "asyncio.Future[PrewarmError | None]",
    loop: asyncio.AbstractEventLoop,
) -> None:
    error: PrewarmError | None = None
    try:
        command(run)
    except PrewarmError as failure:
        error = failure
    except BaseException as failure:  # whatever it was, the termination message must tell it
        logger.exception("unexpected error")
        error = PrewarmError(f"unexpected error: {type(failure).__name__}: {failure}")
    loop.call_soon_threadsafe(_settle, done, error)


def _settle(done: "asyncio.Future[PrewarmError | None]", error: PrewarmError | None) -> None:
    if not done.done():
        done.set_result(error)


def _leave_soon(
    run: Run, done: "asyncio.Future[PrewarmError | None]", loop: asyncio.AbstractEventLoop
) -> None:
    loop.call_soon_threadsafe(loop.call_later, _LAST_GRACE, _settle, done, run.error)


async def _on_stop(stop: Stop, run: Run) -> None:
    await stop.wait()
    run.abort(Interrupted("stopped by a signal; what has arrived stays, the next run goes on from there"))


async def _report(run: Run) -> None:
    while True:
        await asyncio.sleep(_REPORT_EVERY)
        now = run.progress.snapshot().as_json()
        if cause := now.pop("message", ""):  # logging refuses an extra field of that name
            now["retrying"] = cause
        logger.info("progress", extra=now)


async def _start_server(run: Run, status: StatusApp) -> HttpServer | None:
    server = HttpServer(status, listen=run.settings.listen_addr)
    try:
        await server.start()
    except OSError as error:
        logger.warning(
            "progress is not served; set NOCTAYA_PREWARM_LISTEN_ADDR to a free address",
            extra={"address": run.settings.listen_addr, "why": str(error)},
        )
        return None
    logger.info("serving", extra={"http_port": server.port})
    return server
