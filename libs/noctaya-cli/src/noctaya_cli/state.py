"""Where the command keeps what it remembers on this machine."""

import os
from pathlib import Path
from typing import Final

NO_HOME: Final = Path("/nonexistent")
"""The home that Debian gives to users without one. Nothing is found there, and they can't create it."""


def home_directory() -> Path:
    """Find the user's home. A service may have neither HOME nor an entry in the list of users."""
    try:
        return Path.home()
    except RuntimeError:
        return NO_HOME


def how_to_move(variable: str) -> str:
    """Say what to do about a folder that can't be written, and that `variable` moves."""
    if home_directory() == NO_HOME and not os.environ.get(variable):
        return f"this user has no home, so set HOME or {variable} to a folder that it can write to"
    return f"set {variable} to a folder that you can write to"


def state_directory() -> Path:
    """Where runs keep their logs: $XDG_STATE_HOME/noctaya, by default ~/.local/state/noctaya."""
    base = os.environ.get("XDG_STATE_HOME", "")
    return (Path(base) if base else home_directory() / ".local" / "state") / "noctaya"
