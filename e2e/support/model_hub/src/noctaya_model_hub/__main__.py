"""`python -m noctaya_model_hub`: the stand-in as a process or a container, filled over HTTP."""

import argparse
import asyncio
import os
import signal
import sys
from pathlib import Path

from .repository import Hub
from .serving import running_hub


def main() -> None:
    parser = argparse.ArgumentParser(prog="noctaya-model-hub")
    parser.add_argument(
        "--host",
        default=os.environ.get("HUB_HOST") or "127.0.0.1",
        help="address to listen on; default: $HUB_HOST or 127.0.0.1",
    )
    parser.add_argument("--port", type=int, default=8080, help="Hugging Face, ModelScope, registry, control")
    parser.add_argument("--cdn-port", type=int, default=8081, help="where large files come from")
    parser.add_argument("--s3-port", type=int, default=8082)
    parser.add_argument("--cdn-host", default="", help="the CDN's name in links; default: the hub's")
    parser.add_argument("--folder", type=Path, help="serve each ORGANISATION/NAME below it, from memory")
    parser.add_argument("--s3-key", action="append", default=[], metavar="ID:SECRET", help="a key for S3")
    options = parser.parse_args()
    if options.folder and not options.folder.is_dir():
        parser.error(f"--folder: {options.folder} is not a folder")
    try:
        asyncio.run(_serve(_filled_hub(options), options))
    except OSError as error:
        sys.exit(f"noctaya-model-hub: {error}")


def _filled_hub(options: argparse.Namespace) -> Hub:
    hub = Hub()
    hub.s3_keys.update(key.partition(":")[::2] for key in options.s3_key)
    for model in options.folder.glob("*/*/") if options.folder else ():
        paths = filter(Path.is_file, model.rglob("*"))
        files = {path.relative_to(model).as_posix(): path.read_bytes() for path in paths}
        hub.create(model.relative_to(options.folder).as_posix(), files)
    return hub


async def _serve(hub: Hub, options: argparse.Namespace) -> None:
    stop, ports = asyncio.Event(), (options.port, options.cdn_port, options.s3_port)
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    async with running_hub(hub, host=options.host, ports=ports, cdn_host=options.cdn_host) as served:
        print(f"hub {served.url} cdn {served.cdn_url} s3 {served.s3_url}", flush=True)
        await stop.wait()


if __name__ == "__main__":
    main()
