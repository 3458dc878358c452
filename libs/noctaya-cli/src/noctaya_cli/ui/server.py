"""Serving the page on loopback until a signal, and opening it in the user's browser."""

from __future__ import annotations

import asyncio
import os
import secrets
import signal
import sys
import tempfile
import threading
import webbrowser
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import ExitStack, asynccontextmanager, contextmanager
from pathlib import Path
from typing import Final

from noctaya_service.process.http_server import HttpServer

from noctaya_cli.errors import ClusterError
from noctaya_cli.ui.app import Page
from noctaya_cli.ui.places import Places

HOST: Final = "127.0.0.1"
DRAIN_TIMEOUT: Final = 0.5
"""Seconds that requests get at the end."""


@asynccontextmanager
async def serving(places: Places, *, port: int) -> AsyncIterator[str]:
    """A running server; yields the page's address with its token. Raises ClusterError."""
    token = secrets.token_urlsafe(24)
    page = Page(places, token)
    server = HttpServer(page.app, listen=f"{HOST}:{port}")
    try:
        await server.start()
    except OSError as error:
        cause = os.strerror(error.errno) if error.errno else error
        raise ClusterError(f"can't listen on {HOST}:{port}: {cause}; choose another --port") from error
    try:
        yield f"http://{HOST}:{server.port}/#token={token}"
    finally:
        await server.drain(DRAIN_TIMEOUT)
        await page.close()


async def serve(places: Places, *, port: int, browse: bool, announce: Callable[[str], None]) -> None:
    """Serve until Ctrl-C, SIGTERM or SIGHUP. Raises ClusterError."""
    end = asyncio.Event()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if number != signal.SIGHUP or signal.getsignal(number) is not signal.SIG_IGN:  # nohup
            asyncio.get_running_loop().add_signal_handler(number, end.set)
    async with serving(places, port=port) as url:
        announce(url)
        with ExitStack() as stack:
            if browse:
                file = stack.enter_context(redirect_file(url))
                threading.Thread(target=webbrowser.open, args=(file.as_uri(),), daemon=True).start()
            await end.wait()


def has_desktop() -> bool:
    """Whether a browser would open in a window, and not take over this terminal."""
    return sys.platform == "darwin" or bool(os.environ.get("DISPLAY") or os.environ.get("WAYLAND_DISPLAY"))


@contextmanager
def redirect_file(url: str) -> Iterator[Path]:
    """A private file that leads to `url`. All users can read a browser's arguments, so it gets this one."""
    with tempfile.TemporaryDirectory(prefix="noctaya-ui-") as folder:
        file = Path(folder, "open.html")
        file.write_text(f'<!doctype html><meta http-equiv="refresh" content="0;url={url}">\n')
        yield file
