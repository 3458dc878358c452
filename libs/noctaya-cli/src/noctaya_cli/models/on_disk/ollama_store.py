"""Reads Ollama's store: a manifest for each name, which lists blobs by their digests."""

import json
import os
import re
from collections.abc import Mapping
from dataclasses import dataclass
from difflib import get_close_matches
from pathlib import Path
from typing import Any, Final

from noctaya_cli.errors import OptionError
from noctaya_cli.state import home_directory

SCHEME: Final = "ollama://"
LAYER_TYPE: Final = "application/vnd.ollama.image."
LIBRARY: Final = ("registry.ollama.ai", "library")
"""The host and the namespace of a name that states none."""
SERVICE_STORES: Final = (
    "/usr/share/ollama/.ollama/models",
    "/var/lib/ollama/.ollama/models",
    "/var/lib/ollama/models",
    "/var/lib/ollama",
    "/var/snap/ollama/common/models",
)
"""Of the Linux service, as Ollama's script and the distributions install it."""
_MAX_JSON: Final = 1 << 20
_NAME: Final = re.compile(r"(?:(?:(\w[\w.:-]*)/)?(\w[\w.-]*)/)?(\w[\w.-]*)(?::(\w[\w.-]*))?", re.ASCII)
_DIGEST: Final = re.compile(r"sha256[:-]([0-9a-fA-F]{64})")


@dataclass(frozen=True, slots=True)
class Layer:
    """A blob of a model."""

    kind: str
    """Such as config, model, projector, adapter, template, system or params."""
    file: Path
    size: int


@dataclass(frozen=True, slots=True)
class OllamaModel:
    """A model in Ollama's store whose blobs are all there."""

    manifest: Path
    layers: tuple[Layer, ...]

    @property
    def name(self) -> str:
        """The shortest name by which Ollama knows it."""
        return name_of(self.manifest)

    @property
    def uri(self) -> str:
        """The source that names it."""
        return SCHEME + self.name

    def files(self, kind: str) -> list[Path]:
        """Its blobs of one kind."""
        return [each.file for each in self.layers if each.kind == kind]

    def settings(self, kind: str) -> dict[str, Any]:
        """Its `params` or its `config`. Raises OptionError."""
        return {name: value for file in self.files(kind) for name, value in _read_json(file).items()}


def stored_manifests(environment: Mapping[str, str], model: str = "*") -> dict[str, Path]:
    """The manifest for each name in lower case; of several stores, the first wins.

    `model` limits the search to the folders of that name, in any letter case.
    """
    folder = "".join(f"[{each.lower()}{each.upper()}]" if each.isalpha() else each for each in model)
    found: dict[str, Path] = {}
    for store in store_folders(environment):
        if os.access(store / "manifests", os.R_OK):
            for path in sorted(store.glob(f"manifests/*/*/{folder}/*")):
                if _NAME.fullmatch(name := name_of(path)):
                    found.setdefault(name.lower(), path)
    return found


def find_stored(name: str, environment: Mapping[str, str]) -> OllamaModel:
    """The model that Ollama knows by this name. Raises OptionError."""
    if not (parts := _NAME.fullmatch(name)):
        raise OptionError(f"{SCHEME}{name}: expected {SCHEME}NAME or NAME:TAG, as `ollama list` shows them")
    wanted = key_of(SCHEME + name)
    # The file system takes no longer name of a folder.
    if len(parts[3]) <= 255 and (manifest := stored_manifests(environment, parts[3]).get(wanted)):
        return read_stored(manifest)
    known = stored_manifests(environment)
    same = [each for each, path in known.items() if path.parent.name.lower() == parts[3].lower()]
    if close := same[:3] or get_close_matches(wanted[:200], known):
        advice = f"did you mean {' or '.join(SCHEME + name_of(known[each]) for each in close)}?"
    elif not (advice := why_closed(environment)):
        advice = f"`ollama pull {name}` gets it, and OLLAMA_MODELS names another store"
    raise OptionError(f"{SCHEME}{name} is not in Ollama's store ({_searched(environment)}); {advice}")


def key_of(source: str) -> str:
    """Return the key of `stored_manifests` for a source; empty if that is not an `ollama://` URI."""
    if not source.lower().startswith(SCHEME) or not (parts := _NAME.fullmatch(source[len(SCHEME) :])):
        return ""
    full = Path(parts[1] or LIBRARY[0], parts[2] or LIBRARY[1], parts[3], parts[4] or "latest")
    return name_of(full).lower()


def why_closed(environment: Mapping[str, str]) -> str:
    """Name a store that the user may not read, as a clause; empty if there is none."""
    closed = next(filter(_is_closed, store_folders(environment)), None)
    return f"you may not read {closed}, which usually takes membership in the group ollama" if closed else ""


def why_empty(environment: Mapping[str, str]) -> str:
    """Say where no model was found, and what to do about that."""
    if environment.get("OLLAMA_MODELS"):
        advice = "OLLAMA_MODELS must name the folder that holds `manifests` and `blobs`"
    else:
        advice = "if `ollama list` shows models, set OLLAMA_MODELS as it is set for Ollama's server"
    return f"Ollama's store ({_searched(environment)}) has no models; {why_closed(environment) or advice}"


def read_stored(manifest: Path) -> OllamaModel:
    """The model of a manifest. Raises OptionError if it is damaged, incomplete or has no GGUF weights."""
    name, blobs, document = name_of(manifest), manifest.parents[4] / "blobs", _read_json(manifest)
    try:
        listed = [{**document["config"], "mediaType": "config"}, *(document["layers"] or ())]
        model = OllamaModel(manifest, tuple(_layer(each, blobs) for each in listed))
    except (LookupError, TypeError) as error:
        raise OptionError(f"{SCHEME}{name}: {manifest} is not a manifest of Ollama") from error
    except ValueError as error:
        raise OptionError(f"{SCHEME}{name}: {error}; pull or create the model again") from error
    if not model.files("model"):
        raise OptionError(f"{model.uri} has no GGUF weights on this machine; it may be a cloud or MLX model")
    return model


def _layer(listed: Mapping[str, Any], blobs: Path) -> Layer:
    if not (digest := _DIGEST.fullmatch(listed["digest"])):
        raise ValueError(f"its manifest has the malformed digest {listed['digest'][:80]!r}")
    file = blobs / f"sha256-{digest[1]}"
    if not os.access(file, os.R_OK) or not file.is_file():
        raise ValueError(f"{file} is missing or can't be read")
    if (size := file.stat().st_size) < listed["size"]:
        raise ValueError(f"{file} is cut off")
    return Layer(str(listed["mediaType"]).removeprefix(LAYER_TYPE), file, size)


def _read_json(file: Path) -> dict[str, Any]:
    try:
        is_small = file.is_file() and file.stat().st_size <= _MAX_JSON
        document = json.loads(file.read_bytes()) if is_small else None
    except OSError as error:
        raise OptionError(f"{file} in Ollama's store can't be read: {error.strerror}") from error
    except (ValueError, RecursionError):
        document = None
    if not isinstance(document, dict):
        raise OptionError(f"{file} in Ollama's store is damaged; pull or create the model again")
    return document


def store_folders(environment: Mapping[str, str]) -> list[Path]:
    """List the folders in which Ollama may keep its models."""
    if stated := environment.get("OLLAMA_MODELS", "").strip().strip("\"'"):  # as Ollama reads it
        return [Path(os.path.expanduser(stated)).absolute()]  # noqa: PTH111 - never raises
    return [
        Path(environment.get("HOME") or home_directory(), ".ollama", "models"),
        *map(Path, SERVICE_STORES),
    ]


def _searched(environment: Mapping[str, str]) -> str:
    stores = store_folders(environment)
    return ", ".join(map(str, [*filter(os.path.isdir, stores)] or stores[:1]))


def _is_closed(store: Path) -> bool:
    try:
        os.scandir(store / "manifests").close()
    except OSError as error:
        return isinstance(error, PermissionError)
    return False


def name_of(manifest: Path) -> str:
    """Return the shortest name by which Ollama knows the model of a manifest."""
    host, namespace, model, tag = manifest.parts[-4:]
    prefix = f"{host}/{namespace}/" if host != LIBRARY[0] else f"{namespace}/".removeprefix(f"{LIBRARY[1]}/")
    return prefix + model + ("" if tag == "latest" else f":{tag}")
