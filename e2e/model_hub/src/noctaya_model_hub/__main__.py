"""`python -m noctaya_model_hub`: the stand-in as a process or a container, filled over HTTP."""

import argparse
import asyncio
import signal
import sys

from .repository import Hub
from .serving import running_hub


def main() -> None:
    parser = argparse.ArgumentParser(prog="noctaya-model-hub")
    parser.add_argument("--host", default="", help="interface to listen on; every one by default")
    parser.add_argument("--port", type=int, default=8080, help="Hugging Face, ModelScope, registry, control")
    parser.add_argument("--cdn-port", type=int, default=8081, help="where large files come from")
    parser.add_argument("--s3-port", type=int, default=8082)
    options = parser.parse_args()
    try:
        asyncio.run(_serve(options.host, (options.port, options.cdn_port, options.s3_port)))
    except OSError as error:
        sys.exit(f"noctaya-model-hub: {error}")


async def _serve(host: str, ports: tuple[int, int, int]) -> None:
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    async with running_hub(Hub(), host=host, ports=ports, cdn_host="") as served:
        print(f"hub {served.url} cdn {served.cdn_url} s3 {served.s3_url}", flush=True)
        await stop.wait()


if __name__ == "__main__":
    main()
