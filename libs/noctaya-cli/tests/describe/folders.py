"""Models in folders, described as `noctaya run` describes them."""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from noctaya_cli.models.describe import describe
from noctaya_cli.models.on_disk.local_listing import list_path
from noctaya_core.engine.description import Model

from ..gguf_files import gguf_bytes


def described(folder: Path, files: Mapping[str, Any]) -> Model:
    """Write files and describe them. A number stands for so many zeros, a list or mapping for its JSON."""
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        data = bytes(content) if isinstance(content, (bytes, int)) else json.dumps(content).encode()
        (folder / name).write_bytes(data)
    return describe(list_path(folder))


def checkpoint(config: Mapping[str, Any]) -> dict[str, Any]:
    return {"config.json": config, "model.safetensors": 1000}


def gguf(architecture: str, own: Mapping[str, Any], tensors: Mapping[str, int] | None = None) -> bytes:
    """A GGUF file with the architecture's name before each key but the general ones and the tokenizer's."""
    named = {
        key if key.startswith(("general.", "tokenizer.")) else f"{architecture}.{key}": value
        for key, value in own.items()
    }
    return gguf_bytes({"general.architecture": architecture, **named}, tensors)
