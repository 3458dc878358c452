"""Which files an artifact will become: decided from the manifest alone, before anything is written.

A layer is a file if it has a title (`oras push`), a path (CNCF ModelPack) or a media type that implies a name
(Ollama, Docker Model Runner). Otherwise it is an archive: a directory that oras packed, a part of a model, or
a layer of an image.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath
from typing import Final

from noctaya_prewarm.cache.safe_path import safe_path, shown, unique_paths
from noctaya_prewarm.errors import Refused
from noctaya_prewarm.oci.manifest import (
    ANNOTATION_FILEPATH,
    ANNOTATION_TAR_DIGEST,
    ANNOTATION_TITLE,
    ANNOTATION_UNPACK,
    Layer,
    Manifest,
    parse_digest,
)

_EMPTY: Final = "application/vnd.oci.empty.v1+json"
_ARCHIVES: Final = (".tar", ".tar+gzip", ".tar.gzip", ".tar+zstd", ".tar.zstd")
_IMAGE_CONFIGS: Final = (
    "application/vnd.oci.image.config.v1+json",
    "application/vnd.docker.container.image.v1+json",
)
_MODEL_FORMATS: Final = ("application/vnd.cncf.model.", "application/vnd.docker.ai.")
"""Their tools, unlike oras, give only archives the media type of an archive."""
_OLOT_PATH: Final = "olot.layer.content.inlayerpath"

_OLLAMA: Final = "application/vnd.ollama.image."
_DOCKER: Final = "application/vnd.docker.ai."
# The weights sort before every other *.gguf, for engines that take the first.
_PROJECTOR: Final = "model.mmproj.gguf"
_ADAPTER: Final = "adapters/adapter.gguf"
_NAMES: Final = {
    _OLLAMA + "model": "model.gguf",
    _OLLAMA + "projector": _PROJECTOR,
    _OLLAMA + "adapter": _ADAPTER,
    _OLLAMA + "draft": "draft/draft.gguf",
    _OLLAMA + "template": "template",
    _OLLAMA + "prompt": "template",
    _OLLAMA + "system": "system",
    _OLLAMA + "params": "params",
    _OLLAMA + "messages": "messages",
    _OLLAMA + "license": "LICENSE",
    _DOCKER + "gguf.v3": "model.gguf",
    _DOCKER + "gguf.v3.mmproj": _PROJECTOR,
    _DOCKER + "mmproj": _PROJECTOR,
    _DOCKER + "gguf.v3.lora": _ADAPTER,
    _DOCKER + "safetensors": "model.safetensors",
    _DOCKER + "chat.template.jinja": "chat_template.jinja",
    _DOCKER + "license": "LICENSE",
}


@dataclass(frozen=True, kw_only=True)
class PlainFile:
    """A layer that is a file."""

    path: PurePosixPath
    layer: Layer


@dataclass(frozen=True, kw_only=True)
class Archive:
    """A layer that is an archive of files.

    Attributes:
        folder: directory that all of its members must be in; the empty path is the whole target.
        tar_digest: SHA-256 of the archive before compression, or empty.
    """

    layer: Layer
    folder: PurePosixPath
    tar_digest: str = ""


@dataclass(frozen=True, kw_only=True)
class Content:
    """What an artifact unpacks to."""

    files: tuple[PlainFile, ...]
    archives: tuple[Archive, ...]
    layers: tuple[Archive, ...] = ()
    """Archives that together are the file system of an image, the oldest first."""

    @property
    def total(self) -> int:
        """Bytes of all layers."""
        return sum(one.layer.size for one in self.files) + self.packed

    @property
    def packed(self) -> int:
        """Bytes of the layers that are unpacked."""
        return sum(one.layer.size for one in (*self.archives, *self.layers))


def plan_content(manifest: Manifest, *, is_tar: Callable[[Layer], bool] = lambda _: True) -> Content:
    """Decide what each layer becomes.

    Args:
        manifest: of an artifact or an image.
        is_tar: whether a layer begins as a tar archive does, which is not known before the pull.

    Raises:
        Refused: a name is not harmless, two layers are to be the same file, a layer can't be named or read,
            or there is nothing at all.
    """
    files: list[PlainFile] = []
    archives: list[Archive] = []
    layers: list[Archive] = []
    names = default_names(manifest.layers)
    for layer in manifest.layers:
        if _is_image_layer(layer, manifest, is_tar):
            layers.append(Archive(layer=layer, folder=PurePosixPath()))
        elif isinstance(planned := _plan_layer(layer, names.get(layer.number)), PlainFile):
            files.append(planned)
        elif planned is not None:
            archives.append(planned)
    if not files and not archives and not layers:
        raise Refused("the artifact holds no file")
    unique_paths(one.path for one in files)
    return Content(files=tuple(files), archives=tuple(archives), layers=tuple(layers))


def _is_image_layer(layer: Layer, manifest: Manifest, is_tar: Callable[[Layer], bool]) -> bool:
    notes, title = layer.annotations, layer.annotations.get(ANNOTATION_TITLE)
    if not layer.media_type.endswith(_ARCHIVES) or notes.get(ANNOTATION_UNPACK) == "true":
        return False
    if layer.media_type.startswith(_MODEL_FORMATS):
        # olot lists the layers of its modelcar once more as a ModelPack, with titles and without paths.
        return title is not None and ANNOTATION_FILEPATH not in notes
    if manifest.config_type not in _IMAGE_CONFIGS:
        return False
    if title is None or _OLOT_PATH in notes:
        return True
    # For registries that take only images, oras pushes plain files under the configuration of an image.
    if title.endswith((".tar", ".tar.gz", ".tgz", ".tar.zst")):
        return False
    return not layer.media_type.endswith(".tar") or is_tar(layer)


def _plan_layer(layer: Layer, default_name: str | None) -> PlainFile | Archive | None:
    if layer.media_type.endswith("+encrypted"):
        raise Refused(f"{layer} is encrypted; push the model without encryption")
    title = layer.annotations.get(ANNOTATION_TITLE)
    packed = layer.media_type.endswith(_ARCHIVES)
    if title is not None and layer.annotations.get(ANNOTATION_UNPACK) == "true":
        # `oras push REFERENCE .` gives its folder the title ".".
        path = PurePosixPath() if title == "." else safe_path(title, what=f"title of layer {layer.number}")
        digest = layer.annotations.get(ANNOTATION_TAR_DIGEST)
        tar_digest = "" if digest is None else parse_digest(digest, f"the unpacked layer {layer.number}")
        return Archive(layer=layer, folder=path, tar_digest=tar_digest)
    if packed and (title is None or layer.media_type.startswith(_MODEL_FORMATS)):
        return Archive(layer=layer, folder=PurePosixPath())
    if title is not None:
        return PlainFile(path=safe_path(title, what=f"title of layer {layer.number}"), layer=layer)
    filepath = layer.annotations.get(ANNOTATION_FILEPATH, default_name)
    if filepath is not None:
        return PlainFile(path=safe_path(filepath, what=f"path of layer {layer.number}"), layer=layer)
    if layer.media_type == _EMPTY:
        return None
    raise Refused(
        f"layer {layer.number} of type {shown(layer.media_type)} has no title that says which file it is; "
        "push the artifact with oras, which writes titles"
    )


def default_names(layers: Sequence[Layer]) -> dict[int, str]:
    """A file name for each layer of a known type, by its number.

    Several layers of one kind are numbered in their order, as llama.cpp and transformers number shards.
    """
    groups: dict[str, list[int]] = {}
    for layer in layers:
        if layer.media_type in _NAMES:
            groups.setdefault(_NAMES[layer.media_type], []).append(layer.number)
    return {
        number: _numbered(name, position, len(numbers))
        for name, numbers in groups.items()
        for position, number in enumerate(numbers, 1)
    }


def _numbered(name: str, position: int, count: int) -> str:
    if count == 1:
        return name
    stem, dot, suffix = name.rpartition(".") if "." in name else (name, "", "")
    return f"{stem}-{position:05}-of-{count:05}{dot}{suffix}"
