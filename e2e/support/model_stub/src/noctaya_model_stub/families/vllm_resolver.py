"""vLLM's filesystem resolver, which loads an adapter's folder at the first request for its name."""

import json
import os
import re
import sys
from pathlib import Path

from ..settings import Settings
from .plain import Refusal

CONFIG = "adapter_config.json"
WEIGHTS = "adapter_model.safetensors"
MAX_HEADER = 100_000_000
APPLIED = re.compile(r"(base_model\.model\.)?model\.layers\.\d+\.")
"""The names of tensors that reach a Llama's layers. vLLM skips others without an error."""
UNSUPPORTED = re.compile(r"\.pooler\.dense\.lora_")
"""A module of a checkpoint for which vLLM has no LoRA layer. It refuses the whole adapter."""


class Resolver:
    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self.paths: dict[str, str] = {}
        """The adapters that it has ever loaded, by name."""
        self._in_memory: dict[str, bool] = {}
        """Whether each of the last used ones changes the answer."""

    def weights(self, name: str) -> str | None:
        """Return the weights that answer under a name; None if no folder has an adapter for this model."""
        if not self._settings.resolver_folder:
            return None
        folder = Path(self._settings.resolver_folder, name)
        if name in self._in_memory:
            is_applied = self._in_memory.pop(name)
        elif name in self.paths:
            is_applied = self._reload(folder)
        elif self._is_for_this_model(folder):
            is_applied = self._load(folder)
        else:
            return None
        self.paths[name] = str(folder)
        self._in_memory[name] = is_applied
        if len(self._in_memory) > self._settings.kept_adapters:
            del self._in_memory[next(iter(self._in_memory))]
        return f"{self._settings.weights}+{folder}" if is_applied else self._settings.weights

    def _is_for_this_model(self, folder: Path) -> bool:
        try:
            config = json.loads((folder / CONFIG).read_bytes())
            return (config["peft_type"], config["base_model_name_or_path"]) == (
                "LORA",
                self._settings.weights,
            )
        except OSError:
            return False
        except (ValueError, KeyError) as error:
            raise Refusal(500, str(error)) from error

    def _load(self, folder: Path) -> bool:
        refusal = Refusal(400, f"LoRA adapter '{folder.name}' was found but could not be loaded.")
        try:
            config = json.loads((folder / CONFIG).read_bytes())
            rank = config["r"]
            with (folder / WEIGHTS).open("rb") as file:
                length = int.from_bytes(file.read(8), "little")
                tensors = json.loads(file.read(min(length, MAX_HEADER)))
        except (OSError, ValueError, KeyError) as error:
            raise refusal from error
        if rank > self._settings.max_rank or config.get("use_dora") or any(map(UNSUPPORTED.search, tensors)):
            raise refusal
        return any(map(APPLIED.match, tensors))

    def _reload(self, folder: Path) -> bool:
        """Read an evicted adapter. vLLM does so within a step, where an error ends the engine."""
        try:
            return self._load(folder)
        except Refusal:
            print(f"LoRAAdapterNotFoundError: no adapter found for {folder}", file=sys.stderr, flush=True)
            os._exit(1)
