"""The files of a model that an engine loads: how it finds a GGUF file."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from noctaya_api.gguf_names import LINKS_DIR, MODEL_LINK
from noctaya_api.model_source import ModelSource


@dataclass(frozen=True, kw_only=True)
class Container:
    """What the manifests say of the serving container, rendered."""

    command: tuple[str, ...]
    args: tuple[str, ...]
    override: tuple[str, ...]
    """The service's arguments."""
    settings: str
    """The names of its variables and the text of the Pod templates."""
    values: tuple[str, ...]
    """Of its variables."""


@dataclass(frozen=True, kw_only=True)
class ModelArguments:
    """The arguments of a runtime and of its service, and the variables that point to the model."""

    args: tuple[str, ...]
    override: tuple[str, ...]
    env: Mapping[str, str] = field(default_factory=dict)


def model_file(source: ModelSource, directory: str) -> str:
    """The value of `{{ .Model.File }}`, where `directory` holds the downloaded files or is empty."""
    if not directory or not source.names_gguf:
        return directory or source.path
    # Which file a quantisation means is known only after the download, so the agent leaves a link.
    return f"{directory}/{literal(source.file) or f'{LINKS_DIR}/{MODEL_LINK}'}"


def literal(text: str) -> str:
    """Text that the kubelet does not expand."""
    return text.replace("$", "$$")
