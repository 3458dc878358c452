"""Start llama.cpp's native server on one model and stop it on SIGTERM, after its last answer.

Loading happens in one call of the engine that holds the interpreter lock, so no Python signal handler can
run meanwhile. Until the model is loaded SIGTERM therefore keeps its default action (the process ends at
once, nothing is in flight yet); as process 1 of a container the default action would be to ignore it, so
there a handler is installed from the start and takes effect when the load is over.

The native server breaks running answers off when it stops. So SIGTERM waits for them; a second signal, or
SIGINT, does not.
"""

import os
import re
import signal
import sys
import threading
import urllib.request
from types import FrameType

from noctaya_llamacpp.options import OptionError, Options, parse_options

BAD_OPTION = 2
QUIET = 2  # the engine's verbosity: warnings and errors
LOOK = 0.1  # seconds between looks whether the last answer has ended
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))
AT_WORK = re.compile(rb"^llamacpp:requests_(?:processing|deferred) [1-9]", re.MULTILINE)


def main() -> None:
    try:
        options = parse_options(sys.argv[1:])
        serve(options)
    except OptionError as error:
        log(str(error))
        sys.exit(BAD_OPTION)


def log(message: str) -> None:
    print(f"noctaya-llamacpp: {message}", file=sys.stderr, flush=True)


def busy(address: str) -> bool:
    """Whether requests run or wait, by the server's own metrics."""
    try:
        with DIRECT.open(f"{address}/metrics", timeout=5) as answer:
            return AT_WORK.search(answer.read()) is not None
    except OSError:
        return False


def serve(options: Options) -> None:
    """Load the model and serve until SIGTERM or SIGINT."""
    stopped, hurried = threading.Event(), threading.Event()

    def stop(number: int, _frame: FrameType | None) -> None:
        if stopped.is_set() or number == signal.SIGINT:
            hurried.set()
        stopped.set()

    if os.getpid() == 1:
        signal.signal(signal.SIGTERM, stop)
    import xllamacpp  # noqa: PLC0415 - 35 ms that a wrong option need not wait for

    parameters = xllamacpp.CommonParams()
    parameters.model.path = str(options.model)
    parameters.model_alias = {options.alias}
    parameters.hostnames = [options.host]
    parameters.port = options.port
    parameters.n_parallel = options.parallel
    parameters.n_ctx = options.context * options.parallel
    parameters.cpuparams.n_threads = options.threads
    parameters.cpuparams_batch.n_threads = options.threads
    parameters.endpoint_metrics = True
    parameters.ui = False
    parameters.verbosity = QUIET
    log(f"loading {options.model.name}")
    try:
        server = xllamacpp.Server(parameters)
    except RuntimeError as error:
        raise OptionError(f"the engine can't load {options.model}: {error}") from error
    signal.signal(signal.SIGTERM, stop)
    signal.signal(signal.SIGINT, stop)
    log(f"serving {options.alias} on {server.listening_address}")
    stopped.wait()
    log("stopping")
    while busy(server.listening_address) and not hurried.wait(LOOK):
        pass
    del server


if __name__ == "__main__":
    main()
