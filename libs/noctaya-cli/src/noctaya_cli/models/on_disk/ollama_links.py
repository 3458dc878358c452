"""Fills a private store for Ollama with links to the blobs of one model in the user's store.

A server on the user's store would delete blobs of downloads in progress, and `ollama create` writes to blobs
or copies them. As a program, this takes MANIFEST NAME [MODELFILE_LINE...] and fills OLLAMA_MODELS.
"""

import hashlib
import json
import os
import re
import sys
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from noctaya_cli.errors import OptionError
from noctaya_cli.models.on_disk.ollama_store import LAYER_TYPE, LIBRARY, Layer, OllamaModel, read_stored

_LINE: Final = re.compile(
    r'(?:PARAMETER\s+(?P<name>\w+)|(?P<kind>SYSTEM|TEMPLATE))\s+(?P<quote>"""|"|)(?P<value>.*)(?P=quote)',
    re.IGNORECASE | re.DOTALL,
)
_SCALAR: Final = re.compile(r"-?(0|[1-9][0-9]{0,18})(\.[0-9]+)?(e-?[0-9]{1,2})?|true|false")


def changed_layers(model: OllamaModel, lines: Iterable[str]) -> dict[str, str]:
    """The new content of each kind of layer that lines of a Modelfile change. Raises OptionError."""
    texts, parameters = parse_lines(model.uri, lines)
    return texts | {"params": json.dumps(model.settings("params") | parameters)}


def parse_lines(uri: str, lines: Iterable[str]) -> tuple[dict[str, str], dict[str, Any]]:
    """Read the texts and the parameters in lines of a Modelfile. Pure; raises OptionError."""
    texts, parameters = dict[str, str](), dict[str, Any]()
    for line in lines:
        if not (found := _LINE.fullmatch(line.strip())):
            raise OptionError(
                f"{line}: {uri} takes PARAMETER, SYSTEM and TEMPLATE lines with a value; "
                "for others, make a model with `ollama create`"
            )
        if found["kind"]:
            texts[found["kind"].lower()] = found["value"]
        elif found["name"] == "stop":
            parameters.setdefault("stop", []).append(found["value"])
        elif _SCALAR.fullmatch(found["value"].lower()):
            parameters[found["name"]] = json.loads(found["value"].lower())
        else:
            raise OptionError(f"{line}: expected a number such as 0.7, true or false")
    return texts, parameters


def stated_texts(lines: Iterable[str]) -> dict[str, str]:
    """Find the `template` and the `system` prompt among any lines of a Modelfile. Pure."""
    matches = (_LINE.fullmatch(line.strip()) for line in lines)
    return {found["kind"].lower(): found["value"] for found in matches if found and found["kind"]}


def link_model(model: OllamaModel, store: Path, name: str, lines: Iterable[str]) -> None:
    """Put the model into `store` under this name. Raises OptionError or OSError."""
    blobs, changed = store / "blobs", changed_layers(model, lines)
    if blobs.resolve() == model.layers[0].file.parent.resolve():
        raise OptionError(f"{store} is only read; remove OLLAMA_MODELS from the settings of {name}")
    blobs.mkdir(parents=True, exist_ok=True)
    layers = [each for each in model.layers if each.kind not in changed]
    for layer in layers:
        with suppress(FileExistsError):
            (blobs / layer.file.name).symlink_to(layer.file)
    for kind, text in changed.items():
        content = os.fsencode(text)
        _replace(file := blobs / f"sha256-{hashlib.sha256(content).hexdigest()}", content)
        layers.append(Layer(kind, file, len(content)))
    config, *listed = (
        {"mediaType": LAYER_TYPE + each.kind, "digest": each.file.name.replace("-", ":"), "size": each.size}
        for each in layers
    )
    manifest = {
        "schemaVersion": 2,
        "mediaType": "application/vnd.docker.distribution.manifest.v2+json",
        "config": config | {"mediaType": "application/vnd.docker.container.image.v1+json"},
        "layers": listed,
    }
    _replace(store.joinpath("manifests", *LIBRARY, name, "latest"), json.dumps(manifest).encode())


def _replace(file: Path, content: bytes) -> None:
    """A plain write would follow a link into the user's store."""
    file.parent.mkdir(parents=True, exist_ok=True)
    partial = file.with_name(f".{os.getpid()}")
    partial.write_bytes(content)
    partial.replace(file)


if __name__ == "__main__":
    try:
        link_model(
            read_stored(Path(sys.argv[1])), Path(os.environ["OLLAMA_MODELS"]), sys.argv[2], sys.argv[3:]
        )
    except (OptionError, OSError) as error:
        sys.exit(f"Error: {error}")
