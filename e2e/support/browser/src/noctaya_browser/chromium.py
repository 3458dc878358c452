"""This machine's Chromium, started so that it reaches nothing but loopback, also as `NAME.example`."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager

from noctaya_parts.debian import ensure_packages
from playwright.sync_api import Browser, sync_playwright

NAMES = ("chromium", "chromium-browser", "google-chrome")
HOST_RULES = "MAP *.example 127.0.0.1, MAP localhost 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"
FLAGS = (
    "--disable-gpu",
    "--disable-quic",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-first-run",
    "--no-proxy-server",
    f"--host-resolver-rules={HOST_RULES}",
)


def ensure_chromium() -> str:
    """Its path. Without one on the PATH, Debian's package is installed. Raises ToolMissing."""
    if not any(map(shutil.which, NAMES)):
        ensure_packages("chromium")
    return next(filter(None, map(shutil.which, NAMES)))


@contextmanager
def chromium() -> Iterator[Browser]:
    """A headless browser with an empty profile."""
    path = ensure_chromium()
    with (
        sync_playwright() as playwright,
        playwright.chromium.launch(executable_path=path, args=FLAGS) as browser,
    ):
        yield browser
