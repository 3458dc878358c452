"""Ollama's store of models."""

import json
import re
from pathlib import Path
from typing import NamedTuple

from ..apis.answer import Object
from ..settings import BadInput, Settings

LIBRARY = "manifests/registry.ollama.ai/library"
NAME = re.compile(r"\w[\w.-]*:\w[\w.-]*", re.ASCII)


class Model(NamedTuple):
    weights: str
    parameters: Object


class Models:
    """Models by name. With a folder they are files, at the paths of Ollama's manifests."""

    def __init__(self, settings: Settings) -> None:
        self._folder = settings.models_folder and settings.models_folder / LIBRARY
        names = dict.fromkeys([settings.model, *settings.other_names], settings.weights)
        names |= {name: f"{settings.weights}+{path}" for name, path in settings.adapters.items()}
        self._in_memory = {full_name(name): Model(weights, {}) for name, weights in names.items()}

    def all(self) -> dict[str, Model]:
        """Models by `name:tag`."""
        if self._folder is None:
            return self._in_memory
        files = self._folder.glob("*/*")
        return {f"{file.parent.name}:{file.name}": Model(*json.loads(file.read_text())) for file in files}

    def find(self, name: str) -> str | None:
        """The stored spelling of a name, whose case doesn't matter."""
        return next((each for each in self.all() if each.lower() == full_name(name).lower()), None)

    def put(self, name: str, model: Model) -> None:
        name = self.find(name) or full_name(name)
        if not NAME.fullmatch(name):
            raise BadInput("invalid model name")
        if self._folder is None:
            self._in_memory[name] = model
            return
        file = Path(self._folder, *name.split(":"))
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(json.dumps(model))

    def remove(self, stored_name: str) -> None:
        if self._folder is None:
            del self._in_memory[stored_name]
        else:
            Path(self._folder, *stored_name.split(":")).unlink()


def full_name(name: str) -> str:
    return name if ":" in name else f"{name}:latest"
