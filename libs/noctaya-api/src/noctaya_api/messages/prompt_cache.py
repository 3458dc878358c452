"""What a run and its gateway share about llama-server's prompt cache on disk.

A model's folder has one folder for each fingerprint of weights, adapters, build, arguments and environment.
An engine's `--slot-save-path` is the folder of its own fingerprint, so it can't read another engine's files.
A conversation is `NAME.slot`, which the engine wrote, and `NAME.json`, which says what the file holds.

The run and the gateway exchange three files for each engine, in a folder that only that run uses:

    PORT.json      the run writes an `EngineRecord` before each process starts
    PORT.unsaved   the gateway creates it when the engine gets its first request
    PORT.saving    the run renames PORT.unsaved after the drain, and the gateway deletes it after the save
"""

from pathlib import Path
from typing import Final

from pydantic import BaseModel

RECORD_SUFFIX: Final = ".json"
UNSAVED_SUFFIX: Final = ".unsaved"
SAVING_SUFFIX: Final = ".saving"
SLOT_SUFFIX: Final = ".slot"
OUTLINE_SUFFIX: Final = ".json"

SAVE_SECONDS: Final = 15.0
"""The deadline for all saves before a stop, or before one request."""
KEEP_SECONDS: Final = 24 * 3600.0
"""A file expires this long after its modification time."""


class EngineRecord(BaseModel, frozen=True):
    """Where one process of llama-server saves its slots."""

    process: str
    """Differs for each start, since a restart keeps the port."""
    folder: Path
    """The engine's `--slot-save-path`. Its parent is the model's folder, and its suffix names its owner."""
    budget: int
    """Bytes for all files of this owner in the model's folder."""
    token_bytes: int
    """An estimate of the bytes that a token takes in a file."""
    host_cache: int
    """Bytes of the engine's own prompt cache in host memory."""
