"""Tells LoRA adapters on this machine from models."""

import os
from contextlib import suppress
from pathlib import Path

from noctaya_service.weights.adapter_files import Adapter, recognise

from noctaya_cli.errors import ModelUnavailable
from noctaya_cli.models.on_disk.folders import is_accessory
from noctaya_cli.models.on_disk.local_listing import list_path


def adapter_at(path: Path) -> Adapter | None:
    """Read the adapter in a folder or a GGUF file; None if the path holds anything else."""
    with suppress(OSError, ValueError, ModelUnavailable):
        if os.path.isdir(path) or is_accessory(path):  # noqa: PTH112 - never raises
            return recognise(list_path(path))
    return None
