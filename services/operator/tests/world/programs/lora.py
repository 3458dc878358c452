"""Which adapters an engine applies to a request. Like the real ones, it doesn't check that they fit."""

from __future__ import annotations

from noctaya_operator.kube.objects import Object

from world.files import File
from world.kubernetes.containers import Container, Exit
from world.outside import Adapter


class Refused(Exception):
    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


class Vllm:
    """It loads a folder when a request first names it, and again after an eviction."""

    def __init__(self, container: Container, model: str, names: list[str]) -> None:
        self.paths: dict[str, str] = {}
        """Of the adapters that it knows, by name."""
        self._container = container
        self._model = model
        self._names = names
        self._in_memory: dict[str, Adapter] = {}
        self._root = container.env.get("VLLM_LORA_RESOLVER_CACHE_DIR", "")
        mounts = [each["mountPath"] for each in container.spec.get("volumeMounts", ())]
        if self._root not in {"", *mounts} and not container.files_at(self._root):
            raise Exit(1, "ValueError: VLLM_LORA_RESOLVER_CACHE_DIR must be set to a valid directory")

    def pages(self) -> dict[str, object]:
        return _model_list("vllm", self._names, self.paths)

    def choose(self, path: str, members: Object) -> list[Adapter]:
        """Raises Refused, or Exit if the request kills the engine."""
        name = members.get("model", self._names[0])
        if name in self._names:
            return []
        if name not in self.paths:
            self.paths[name] = self._resolve(name)
        adapter = self._in_memory.pop(name, None) or _read(self._container, self.paths[name]).adapter
        self._in_memory[name] = adapter
        slots = self._container.value("--max-loras", "1")
        if len(self._in_memory) > int(self._container.value("--max-cpu-loras", slots)):
            del self._in_memory[next(iter(self._in_memory))]
        return [] if adapter.is_broken else [adapter]

    def _resolve(self, name: str) -> str:
        container = self._container
        folder = f"{self._root}/{name}"
        is_on = "--enable-lora" in container.words and "VLLM_ALLOW_RUNTIME_LORA_UPDATING" in container.env
        found = [file.adapter for file in container.files_at(folder) if file.base == self._model]
        if not (is_on and found):
            raise Refused(404, f"The model `{name}` does not exist.")
        if found[0].is_refused or found[0].rank > int(container.value("--max-lora-rank", "16")):
            raise Refused(400, f"LoRA adapter '{name}' was found but could not be loaded.")
        return folder


class LlamaCpp:
    """It loads its adapters at the start, numbers them, and ignores a request's `model`."""

    def __init__(self, container: Container, model: str, names: list[str]) -> None:
        entries = [entry for value in container.values("--lora-scaled") for entry in value.split(",")]
        scaled = [entry.rsplit(":", 1) for entry in entries]
        self.paths = {number: path for number, (path, _) in enumerate(scaled)}
        self._scales = {number: float(scale) for number, (_, scale) in enumerate(scaled)}
        self._loaded = [_read(container, path).adapter for path in self.paths.values()]
        self._names = container.value("--alias", model).split(",")

    def pages(self) -> dict[str, object]:
        listed = [
            {"id": each, "path": path, "scale": self._scales[each]} for each, path in self.paths.items()
        ]
        return _model_list("llamacpp", self._names, {}) | {"/lora-adapters": listed}

    def choose(self, path: str, members: Object) -> list[Adapter]:
        asked = () if path == "/v1/messages" else members.get("lora", ())
        scales = {each["id"]: each["scale"] for each in asked} or self._scales
        return [adapter for number, adapter in enumerate(self._loaded) if scales.get(number)]


class Sglang:
    """It loads its adapters at the start. The base answers to each name without a colon."""

    def __init__(self, container: Container, model: str, names: list[str]) -> None:
        self.paths = dict(value.split("=") for value in container.values("--lora-paths"))
        self._loaded = {name: _read(container, path).adapter for name, path in self.paths.items()}
        self._names = names

    def pages(self) -> dict[str, object]:
        return _model_list("sglang", self._names, self.paths)

    def choose(self, path: str, members: Object) -> list[Adapter]:
        _, _, name = members.get("model", "").partition(":")
        if not name:
            return []
        if name not in self._loaded:
            raise Refused(400, f"Got LoRA adapter that has never been loaded: {name}")
        return [self._loaded[name]]


BY_FAMILY = {"vllm": Vllm, "llamacpp": LlamaCpp, "sglang": Sglang}
Lora = Vllm | LlamaCpp | Sglang


def _read(container: Container, path: str) -> File:
    for file in container.files_at(path):
        if file.adapter.start_error:
            raise Exit(1, file.adapter.start_error.format(path))
        return file
    raise Exit(1, f"failed to load the LoRA adapter {path}")


def _model_list(engine: str, names: list[str], adapters: dict[str, str]) -> dict[str, object]:
    entries = [{"id": name} for name in names] + [{"id": name, "parent": names[0]} for name in adapters]
    return {"/v1/models": {"object": "list", "data": [entry | {"owned_by": engine} for entry in entries]}}
