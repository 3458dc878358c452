"""A stand-in for a model server. It ignores the arguments of engines, so their manifests can start it."""

import argparse
import asyncio
import os
import signal
import socket
import subprocess
import sys
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

from .server import Stub
from .settings import BadInput, Settings, integer, seconds

STUBBORN_WORKER = "import signal, time; signal.signal(signal.SIGTERM, signal.SIG_IGN); time.sleep(600)"
SGLANG_HEALTH_DELAY = 1.1  # its /health generates a token and checks for it a second later
SGLANG_SIGTERM_POLL = 5.0


def parse_options() -> argparse.Namespace:
    # Without -h, which would match llama.cpp's -hf.
    parser = argparse.ArgumentParser(
        prog="noctaya-model-stub", description=__doc__, add_help=False, allow_abbrev=False
    )
    parser.add_argument("--help", action="help", help="show this help and exit")

    def add(name: str, default: str | None, text: str, *aliases: str, parse: Any = lambda _, it: it) -> None:
        """Add the flag --stub-NAME, which defaults to the variable STUB_NAME."""
        variable, flags = f"STUB_{name.upper()}", [*aliases, f"--stub-{name.replace('_', '-')}"]
        parser.add_argument(
            *flags,
            dest=name,
            type=partial(parse, f"{flags[0]} ({variable})"),
            default=os.environ.get(variable) or default,
            help=f"{text} ({variable}; default: {default or 'none'})",
        )

    add("host", "127.0.0.1", "address to listen on", "--host")
    add("port", "8000", "0 takes a free port", "--port", parse=partial(integer, highest=65535))
    add("model", "stub", "name of the model", "--served-model-name", "--alias")
    add("engine", "", "imitate sglang or vllm", parse=partial(one_of, ["", "sglang", "vllm"]))
    add("shutdown_timeout", "0", "seconds to drain, as vllm", "--shutdown-timeout", parse=integer)
    add("startup_delay", "0s", "time until /health is 200", parse=seconds)
    add("token_delay", "50ms", "time before each token", parse=seconds)
    add("token_count", "16", "tokens of an answer", parse=partial(integer, lowest=1))
    add("exit_after", None, "crash after this time", parse=seconds)
    add("exit_code", "1", "exit code of that crash", parse=partial(integer, highest=255))
    add("ignore_sigterm", "false", "true or false", parse=partial(one_of, ["true", "false"]))
    add("worker", None, "start a worker that ignores SIGTERM, and write its pid to this file")
    options, others = parser.parse_known_args()
    if "-h" in others:
        parser.parse_args(["--help"])
    if mistyped := [word for word in others if word.startswith("--stub-")]:
        raise BadInput(f"there is no option {mistyped[0]}; --help lists them")
    if options.engine == "vllm":  # a Service named vllm sets this to a URL, and vLLM then fails to start
        integer("VLLM_PORT", os.environ.get("VLLM_PORT", "0"), highest=65535)
    return options


def one_of(choices: list[str], name: str, text: str) -> str:
    if text not in choices:
        raise BadInput(f"{name} must be one of {choices}, not {text!r}")
    return text


def settings_of(options: argparse.Namespace) -> Settings:
    generates = os.environ.get("SGLANG_ENABLE_HEALTH_ENDPOINT_GENERATION", "true").lower() in {"true", "1"}
    return Settings(
        **{name: value for name, value in vars(options).items() if hasattr(Settings, name)},
        pod=os.environ.get("HOSTNAME") or socket.gethostname(),
        health_delay=SGLANG_HEALTH_DELAY if options.engine == "sglang" and generates else 0.0,
        kept_requests=0,
    )


async def serve(options: argparse.Namespace) -> None:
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
    async with Stub(settings_of(options)) as stub:
        print(f"noctaya-model-stub: {options.model} on port {stub.port}", file=sys.stderr, flush=True)
        await stopped.wait()
        await stub.drain({"": 0, "vllm": options.shutdown_timeout, "sglang": 3600}[options.engine])


def main() -> None:
    try:
        options = parse_options()
    except BadInput as error:
        print(f"noctaya-model-stub: {error}", file=sys.stderr)
        sys.exit(2)
    if options.worker:
        worker = subprocess.Popen([sys.executable, "-c", STUBBORN_WORKER], start_new_session=True)
        Path(options.worker).write_text(str(worker.pid))
    run: Any = asyncio.run
    with suppress(ImportError):
        from uvloop import run  # noqa: PLC0415 - faster in benchmarks; the image does not have it
    run(serve(options))


if __name__ == "__main__":
    main()
