"""Reading a file that another process is still writing."""

import json
from pathlib import Path
from typing import Any


def json_lines(path: Path) -> list[dict[str, Any]]:
    """The records of a JSON Lines file so far, without an unfinished last line. Empty if there is no file."""
    *whole, _ = (path.read_bytes() if path.exists() else b"").split(b"\n")
    return [json.loads(line) for line in whole]
