"""The stub as a process: how it starts, and how it stops at a signal."""

import argparse
import asyncio
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path
from typing import Any

from .device import HEARTBEAT, Allocation, Device, OutOfMemory
from .memory import fail_start, take_at_start
from .ollama_client import run_command
from .options import parse_options, settings_of
from .server import Stub
from .settings import BadInput
from .startup import start_core

STUBBORN_WORKER = "import time; time.sleep(600)"
CORE = f"""
import os, sys, time
descriptor, pipe, life = int(sys.argv[1]), int(sys.argv[2]), float(sys.argv[3])
dismissed = os.read(pipe, 1)
end = time.monotonic() + (0 if dismissed else life)
while time.monotonic() < end:
    os.utime(descriptor)
    time.sleep({HEARTBEAT})
"""
"""A child that ends when it is sent a byte, or some time after its parent is gone."""
SGLANG_SIGTERM_POLL = 5.0
SGLANG_DRAIN = 3600


async def serve(options: argparse.Namespace, allocation: Allocation | None = None) -> None:
    stopped, loop = asyncio.Event(), asyncio.get_running_loop()
    began = loop.time()

    def on_sigterm() -> None:
        next_poll = SGLANG_SIGTERM_POLL - (loop.time() - began) % SGLANG_SIGTERM_POLL
        if options.ignore_sigterm == "false":
            loop.call_later(next_poll if options.engine == "sglang" else 0, stopped.set)

    loop.add_signal_handler(signal.SIGINT, stopped.set)
    loop.add_signal_handler(signal.SIGTERM, on_sigterm)
    if options.exit_after is not None:
        loop.call_later(options.exit_after, os._exit, options.exit_code)
    stub = Stub(settings_of(options), allocation)
    while allocation and allocation.device.is_held(options.model, "start") and not stopped.is_set():  # noqa: ASYNC110 - a file
        await asyncio.sleep(HEARTBEAT)
    if options.family == "vllm" and options.startup_delay:  # it listens only when its model is loaded
        with suppress(TimeoutError):
            async with asyncio.timeout(options.startup_delay):
                await stopped.wait()
    async with stub:
        print(f"noctaya-model-stub: {options.model} on port {stub.port}", file=sys.stderr, flush=True)
        if options.family == "ollama":  # start scripts read the port from this line
            print(f'msg="Listening on {options.host}:{stub.port}"', file=sys.stderr, flush=True)
        await stopped.wait()
        if options.engine == "sglang":
            await stub.drain(SGLANG_DRAIN)
        elif options.engine == "vllm":
            await stub.drain(options.shutdown_timeout)
            await stub.hang()


@contextmanager
def on_device(options: argparse.Namespace) -> Iterator[Allocation | None]:
    """Take the fake device, if there is one, for as long as a process of this engine lives."""
    if not options.device_dir:
        yield None
        return
    allocation = Allocation(Device(Path(options.device_dir)), options.model, free_delay=options.free_delay)
    try:
        take_at_start(allocation, options)
    except OutOfMemory as error:
        fail_start(options, error)
    with nullcontext() if options.core is None else engine_core(allocation, options.core):
        yield allocation
        allocation.end_cleanly()


def start_ignoring(signals: Iterable[int], command: list[str], **options: Any) -> subprocess.Popen[bytes]:
    """Start a child that ignores these signals at once: the stub may be ready before the child runs."""

    def ignore() -> None:
        for number in signals:
            signal.signal(number, signal.SIG_IGN)

    return subprocess.Popen(command, preexec_fn=ignore, **options)  # noqa: PLW1509 - ignore takes no lock


@contextmanager
def engine_core(allocation: Allocation, life: float) -> Iterator[None]:
    """As vLLM's EngineCore: a child that holds the device and inherits only the standard streams."""
    read_end, write_end = os.pipe()
    passed = [allocation.descriptor, read_end]
    command = [sys.executable, "-IS", "-c", CORE, *map(str, passed), str(life)]
    with start_ignoring((signal.SIGTERM, signal.SIGINT), command, pass_fds=passed) as core:
        allocation.hand_to_core(core.pid)
        dismissed = threading.Event()

        def exit_if_it_crashes() -> None:
            core.wait()
            if not dismissed.is_set():
                os._exit(1)

        threading.Thread(target=exit_if_it_crashes, daemon=True).start()
        try:
            yield
        finally:
            dismissed.set()
            os.write(write_end, b"x")


def main() -> None:
    try:
        options = parse_options()
    except BadInput as error:
        print(f"noctaya-model-stub: {error}", file=sys.stderr)
        sys.exit(2)
    if options.family == "ollama" and options.words[:1] not in ([], ["serve"]):
        run_command(options.words, host=options.host, port=options.port)
        return
    start_core(options)
    if options.worker:
        command = [sys.executable, "-c", STUBBORN_WORKER]
        worker = start_ignoring((signal.SIGTERM,), command, start_new_session=True)
        Path(options.worker).write_text(str(worker.pid))
    run: Any = asyncio.run
    with suppress(ImportError):
        from uvloop import run  # noqa: PLC0415 - faster in benchmarks; the image does not have it
    with on_device(options) as allocation:
        run(serve(options, allocation))


if __name__ == "__main__":
    main()
