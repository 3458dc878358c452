"""A models file as specs for `deploy`. Reads neither a hub nor the cluster."""

import os
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

from noctaya_api.model_source import ModelSourceError, Scheme, parse_model_source

from noctaya_cli.models.errors import OptionError
from noctaya_cli.models.file.key_file import read_key_file
from noctaya_cli.models.file.reading import Entry, ModelsFile
from noctaya_cli.models.templates import literal
from noctaya_cli.planner.spec import ModelSpec, entry_spec

DEFAULT_GATEWAY: Final = "models"


@dataclass(frozen=True, kw_only=True)
class FileRequest:
    """A models file with the options of the command line."""

    file: ModelsFile
    options: ModelSpec
    """What holds for all models. Its gateway is empty unless the user named one."""
    models: tuple[ModelSpec, ...]
    keys: bytes | None = field(repr=False)
    """The content of the key file."""

    @property
    def gateway(self) -> str:
        """The name of the LLMGateway."""
        return self.options.gateway or DEFAULT_GATEWAY


def file_request(file: ModelsFile, options: ModelSpec, endpoint_of: Callable[[str], str]) -> FileRequest:
    """Raises OptionError with a line for each entry that no cluster can serve, and OptionError for keys."""
    shared = replace(options, gateway=options.gateway or DEFAULT_GATEWAY)
    problems = [
        f"{entry.place}: {entry.name}: {problem}"
        for entry in file.entries
        if (problem := _problem(entry, shared.gateway, file.path.parent))
    ]
    if problems:
        raise OptionError("\n".join((*problems, "nothing was changed")))
    return FileRequest(
        file=file,
        options=options,
        models=tuple(_spec(entry, shared, endpoint_of(entry.source)) for entry in file.entries),
        keys=read_key_file(file.keys) if file.keys else None,
    )


def source_problem(source: str, folder: Path = Path()) -> str:
    """Why `deploy` can't take a model from there, and what to do; empty if it can."""
    is_path = (
        source.startswith(("/", ".", "~"))
        or source.lower().endswith(".gguf")
        or os.path.lexists(folder / source)
    )
    if (is_path and "://" not in source) or source.lower().startswith(("ollama://", "file://")):
        return (
            f"a cluster can't read {source} from this machine; name the model on a hub, as in "
            "hf://ORG/NAME or hf://ORG/NAME-GGUF:Q4_K_M, or upload it and give s3://BUCKET/PATH"
        )
    try:
        scheme = parse_model_source(source, allow_tags=True).scheme
    except ModelSourceError as error:
        return str(error)
    if scheme in {Scheme.OCI, Scheme.PVC}:
        return f"the size of a {scheme}:// model can't be read from here; write a manifest"
    return ""


def _problem(entry: Entry, gateway: str, folder: Path) -> str:
    if entry.service == gateway:
        return "the LLMGateway has this name; rename the model, or give another --gateway"
    return source_problem(entry.source, folder)


def _spec(entry: Entry, options: ModelSpec, endpoint: str) -> ModelSpec:
    spec = entry_spec(options, entry.settings, uri=entry.source, name=entry.service)
    # The stored digests are of the words as the manifests have them.
    env = {name: literal(value) for name, value in spec.env.items()}
    return replace(spec, endpoint=endpoint, engine_args=tuple(map(literal, spec.engine_args)), env=env)
