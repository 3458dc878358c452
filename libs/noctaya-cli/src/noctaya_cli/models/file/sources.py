"""The models that a source names, on the command line or in a models file."""

import hashlib
import os
import re
import sys
from collections import Counter, defaultdict
from collections.abc import Collection, Container, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from difflib import get_close_matches
from itertools import takewhile
from pathlib import Path
from typing import Final

from noctaya_api.aliases import is_model_name
from noctaya_api.hub_page import read_address
from noctaya_api.model_source import ModelSource, ModelSourceError, Scheme, parse_model_source
from noctaya_service.text.labels import MAX_NAME_LENGTH
from noctaya_service.weights.adapter_files import CONFIG

from noctaya_cli.errors import OptionError
from noctaya_cli.models.file.command import start_problem
from noctaya_cli.models.file.numbered_names import name_in, numbered, numbered_names, remembered
from noctaya_cli.models.file.reading import Entry, ModelsFile, command_here, settings_here, size_of
from noctaya_cli.models.file.values import MAX_EXPANDED, TOO_LARGE
from noctaya_cli.models.naming import full_name, service_name
from noctaya_cli.models.on_disk.adapters import adapter_at
from noctaya_cli.models.on_disk.folders import models_in_folder
from noctaya_cli.models.on_disk.mounts import MountHangs, hung_paths, named_paths
from noctaya_cli.models.on_disk.ollama_store import (
    SCHEME,
    OllamaModel,
    find_stored,
    store_folders,
    stored_manifests,
)
from noctaya_cli.models.on_disk.other_sources import (
    OLLAMA_NAME,
    advice_on_file,
    advice_on_name,
    name_on_ollama_page,
)
from noctaya_cli.models.settings.arguments import with_home

GGUF_MAGIC: Final = b"GGUF"
MANIFEST_SUFFIXES: Final = frozenset({".yaml", ".yml", ".json"})
_WEIGHT_SUFFIXES: Final = frozenset({".safetensors", ".bin", ".onnx", ".pt", ".pth"})
_REPOSITORY: Final = re.compile(r"\w[\w.-]*/\w[\w.-]*(?:[:@][\w.-]+)?")
_MISTYPED_URI: Final = re.compile(r"((?:hf|modelscope|s3)(?=:/?[\w.-]+/.)|ollama):/?(\w.*)")
_CHECKPOINT_FILE: Final = re.compile(
    r"[^/]+\.(?:json|md)|(?:pytorch_)?model(?:-\d+-of-\d+)?\.(?:safetensors|bin)"
)
"""The page of such a file stands for its repository's model."""
_WINDOWS_PATH: Final = re.compile(r"([A-Za-z]):[\\/](.*)")
_NO_PATTERN: Final = "there is no such file or folder; in place of a pattern, give a folder of models"
_IS_API: Final = (
    "this is the address of an API, not of a model's files; a remote model has it as `url` in the models "
    "file, which `noctaya add URL --model NAME` writes"
)


@dataclass(frozen=True, slots=True)
class Located:
    """A model that a source names."""

    model: ModelSource | Path | OllamaModel
    name: str
    """For its service."""
    label: str
    """Its URI or absolute path."""
    is_one_of_many: bool = False
    """Whether it was found in a folder beside others, and so not asked for by name."""
    place: str = ""
    """Its path from that folder's name on."""
    alias: str = ""
    """The name of such a model's file, if its service can't have that name and no other model wants it."""
    folder: Path | None = None
    """The folder that was searched for it."""
    former: tuple[str, ...] = ()
    """Its numbered names, unless they are its own. Another model may have one of them; see `former_names`."""


def canonical_uri(source: str) -> str:
    """Spell a hub's or a bucket's URI in one way. Any other source stays as it is."""
    try:
        return parse_model_source(source).canonical_uri
    except ModelSourceError:
        return source


def resolve_source(text: str, base: Path | None = None) -> list[Located]:
    """The models of a source, at least one; a relative path begins at `base`. Raises OptionError."""
    if not text or "\0" in text:
        raise OptionError("expected a source, such as hf://ORG/NAME or the path of a GGUF file")
    path = (base or Path()) / with_home(text)
    if found := find_models(text, path):
        return found
    if not os.path.exists(path):  # noqa: PTH110 - never raises
        raise OptionError(f"{path}: there is no such file or folder")
    if inner := min(path.glob(f"*/{CONFIG}"), default=None):
        raise OptionError(f"{path}: has adapters in its subfolders; name one, such as {inner.parent}")
    lack = "has no GGUF file, and no config.json beside weights" if path.is_dir() else "is not a GGUF file"
    raise OptionError(f"{path}: {lack}")


def command_problem(file: ModelsFile, entry: Entry) -> str:
    """Say why a run from this shell could not start an entry's command; empty if it could."""
    return start_problem(command_here(file, entry), settings_here(file, entry).env, run_path())


def run_path() -> str:
    """Return the PATH of a run from this shell, which also looks beside its own interpreter."""
    return os.pathsep.join((*os.get_exec_path(), str(Path(sys.executable).parent)))


class EntryModels:
    """Finds the models of a file's entries. The names in a folder depend on the folders before it."""

    def __init__(self, file: ModelsFile) -> None:
        self._base = file.path.absolute().parent
        self._services = {each.service for each in file.models}
        self._taken = {*file.aliases, *file.bases}
        self._numbered = set(file.aliases)
        self._unseen = iter(file.entries)
        self._folders: dict[str, list[Located]] = {}
        self._hung: set[Path] = set()

    def probe(self, entries: Iterable[Entry], *, is_start: bool) -> None:
        """Find the entries whose files hang, so that `of` refuses them instead of waiting."""
        self._hung = hung_paths((path for entry in entries for path in self._paths(entry)), is_start=is_start)

    def _paths(self, entry: Entry) -> list[Path]:
        named = named_paths((*entry.settings.engine_args, *entry.settings.env.values()))
        if entry.source.lower().startswith(SCHEME):
            return [*store_folders(os.environ), *named]
        return named if "://" in entry.source else [self._base / with_home(entry.source), *named]

    def _resolve(self, entry: Entry) -> list[Located]:
        if hung := self._hung.intersection(self._paths(entry)):
            raise OptionError(str(MountHangs(min(hung))))
        return resolve_source(entry.source, self._base)

    def of(self, entry: Entry) -> list[Located]:
        """Return an entry's models, under names that no other model or alias has. Raises OptionError."""
        found = self._resolve(entry)
        if found[0].folder is None:
            return [replace(found[0], name=entry.service)]
        if len(found) > 1 and entry.settings.variants:
            raise OptionError(
                f"`variants` need one model, and this folder has {len(found)}; name one as `source`"
            )
        if len(found) * size_of(entry.settings) > MAX_EXPANDED:
            raise OptionError(TOO_LARGE)
        if entry.name not in self._folders:
            for earlier in takewhile(lambda each: each.name != entry.name, self._unseen):
                with suppress(OptionError):
                    if "://" not in earlier.source:
                        self._add(self._resolve(earlier), earlier)
            self._add(found, entry)
        return self._folders[entry.name]

    def _add(self, models: Sequence[Located], entry: Entry) -> None:
        if (folder := models[0].folder) is None:
            return
        names = numbered_names(folder)
        if len(names) == 1:
            names = dict.fromkeys([entry.service], *names.values())
        else:
            names = numbered(names.items(), self._numbered | (self._services - {entry.service}))
            self._numbered.update(names)
        named = self._name(models, entry) if len(models) > 1 else [replace(models[0], name=entry.service)]
        self._folders[entry.name] = _with_former(named, names, folder, entry.service)

    def _name(self, models: Sequence[Located], entry: Entry) -> list[Located]:
        names = {entry.service, *(each.name for each in models)}
        taken = (names & self._taken) | ((names - {entry.service}) & self._services)
        counts = Counter(each.alias for each in models)
        free = {alias for alias, count in counts.items() if count == 1 and alias not in self._taken}
        models = [each if each.alias in free else replace(each, alias="") for each in models]
        named = _of_entry(models, entry, taken)
        self._taken.update(name for each in named for name in (each.name, each.alias))
        return named


def with_former_names(models: Sequence[Located]) -> list[Located]:
    """Give the models of a folder on the command line their numbered names."""
    folder = models[0].folder
    return _with_former(models, numbered_names(folder), folder, "") if folder else list(models)


def former_names(models: Mapping[str, Located], taken: Collection[str]) -> dict[str, str]:
    """Return the service for each numbered name that is free. `models` are by their services."""
    used = {*taken, *models, *(each.alias for each in models.values())}
    claims = [(name, service) for service, each in models.items() for name in each.former]
    return {name: service for name, service in reversed(claims) if name not in used}


def _with_former(
    models: Sequence[Located], names: Mapping[str, Path], folder: Path, entry: str
) -> list[Located]:
    if len(models) == 1:  # nothing to remember for the usual folder of one model
        names = {name: path for name, path in names.items() if name != models[0].name}
    by_file = defaultdict[object, list[str]](list)
    for name, path in remembered(names, folder, entry).items():
        by_file[path].append(name)
    return [
        replace(each, former=tuple(name for name in by_file[each.model] if name != each.name))
        for each in models
    ]


def find_models(argument: str, path: Path) -> list[Located]:
    """The models of a URI or at `path`. Raises OptionError if there are none and it was meant as a model."""
    exists = os.path.exists(path)  # noqa: PTH110 - never raises
    if not exists and argument.lower().startswith(SCHEME):
        return [_located(find_stored(argument[len(SCHEME) :], os.environ))]
    if name := name_on_ollama_page(argument):
        raise OptionError(advice_on_name(name))
    if not exists and ("://" in argument or _hub_uri(argument)):
        return [_located(_source(_hub_uri(argument) or argument))]
    if exists and path.is_dir():
        folder = Path(os.path.abspath(path))  # noqa: PTH100 - keeps links
        found = _in_folder(folder)
        is_searched = [each.model for each in found] != [folder]
        return [replace(each, folder=folder) for each in found] if is_searched else found
    if is_gguf(path):
        return [_located(path.absolute())]
    if problem := _problem(argument, path, exists=exists):
        raise OptionError(f"{argument}: {problem}")
    return []


def is_gguf(path: Path) -> bool:
    """Whether a regular file begins as GGUF files do; the blobs of Ollama's store have no suffix."""
    with suppress(OSError):
        if path.is_file():  # reading a pipe would take its manifests away
            with path.open("rb") as file:
                return file.read(len(GGUF_MAGIC)) == GGUF_MAGIC
    return False


def _located(model: ModelSource | Path | OllamaModel) -> Located:
    label = str(model) if isinstance(model, Path) else model.uri
    return Located(model, service_name(label), label)


def _in_folder(folder: Path) -> list[Located]:
    try:
        paths = models_in_folder(folder)
    except OSError as error:
        raise OptionError(f"{folder}: can't be read: {error.strerror}") from error
    if not paths and adapter_at(folder):
        paths = [folder]
    if len(paths) == 1:
        return [_located(paths[0])]
    counts, found = Counter(path.name for path in paths if path != folder), []
    for path in paths:
        if path == folder:
            found.append(_located(folder))
            continue
        name = name_in(folder, path, counts)
        place = str(path.relative_to(folder.parent))
        service, whole = service_name(name), full_name(name)
        alias = whole if whole != service and is_model_name(whole) else ""
        found.append(Located(path, service, str(path), is_one_of_many=True, place=place, alias=alias))
    return _named_apart(found, ())


def _of_entry(models: Iterable[Located], entry: Entry, taken: Container[str]) -> list[Located]:
    """Name the models of an entry's folder. The model that is the folder itself has the entry's name."""
    named = [each if each.is_one_of_many else replace(each, name=entry.service) for each in models]
    return _named_apart(named, taken)


def _named_apart(models: Sequence[Located], taken: Container[str]) -> list[Located]:
    """End each name that is taken, or that several models want, with a digest of the model's place.

    A number would pass to other weights when a file comes or goes.
    """
    counts, named = Counter(each.name for each in models), []
    for each in models:
        is_contested = each.is_one_of_many and (counts[each.name] > 1 or each.name in taken)
        digest = hashlib.sha256(os.fsencode(each.place)).hexdigest()[:6]
        name = f"{each.name[: MAX_NAME_LENGTH - 7].rstrip('-')}-{digest}"
        named.append(replace(each, name=name) if is_contested else each)
    return named


def _problem(argument: str, path: Path, *, exists: bool) -> str:
    """What is wrong with an argument that was probably meant as a model."""
    if not exists:
        with suppress(OSError, ValueError):
            return f"is a link to {path.readlink()}, which does not exist"
        if drive := _WINDOWS_PATH.fullmatch(argument):
            in_wsl = f"/mnt/{drive[1].lower()}/" + drive[2].replace("\\", "/")
            return f"there is no such file or folder; in WSL, this Windows path is {in_wsl}"
        is_pattern = "*" in argument and path.suffix not in MANIFEST_SUFFIXES
        return _NO_PATTERN if is_pattern else _advice_on_missing(argument, path)
    if path.suffix.lower() == ".gguf":
        return "is not a GGUF file" if os.access(path, os.R_OK) else "can't be read"
    return _advice_on_present(path)


def _advice_on_present(path: Path) -> str:
    if (advice := advice_on_file(path)) or path.suffix not in _WEIGHT_SUFFIXES:
        return advice
    if os.path.exists(path.with_name("config.json")):  # noqa: PTH110 - never raises
        return f"give its folder, {path.parent}/"
    return "is not a GGUF file, and has no config.json beside it; give its whole repository as hf://ORG/NAME"


def _advice_on_missing(argument: str, path: Path) -> str:
    if uri := _MISTYPED_URI.fullmatch(argument):
        return f"there is no such file or folder; did you mean {uri[1]}://{uri[2]}?"
    if argument.lower().removesuffix(":latest") in stored_manifests(os.environ):
        return f"there is no such file or folder; for the model in Ollama's store, write {SCHEME}{argument}"
    with suppress(OSError, ValueError):
        beside = [each.name for each in path.parent.iterdir() if each.suffix == path.suffix]
        if close := get_close_matches(path.name, beside, n=1, cutoff=0.85):
            return f"there is no such file or folder; did you mean {path.with_name(close[0])}?"
    if path.suffix.lower() == ".gguf":
        return "there is no such file; a file on Hugging Face is hf://ORG/NAME/FILE.gguf"
    if path.suffix not in MANIFEST_SUFFIXES and _REPOSITORY.fullmatch(argument):
        return f"there is no such file or folder; for the model on Hugging Face, write hf://{argument}"
    is_name = path.suffix not in MANIFEST_SUFFIXES | _WEIGHT_SUFFIXES and OLLAMA_NAME.fullmatch(argument)
    return f"there is no such file or folder. {advice_on_name(argument)}" if is_name else ""


def _hub_uri(address: str) -> str:
    """Return the URI for the address of a model's page on a hub, or nothing. Raises OptionError."""
    if (page := read_address(address)) is None:
        return ""
    if page.files and not _CHECKPOINT_FILE.fullmatch(page.files):
        raise OptionError(
            f"{address} names {page.files}, but only a GGUF file or a quantisation can be chosen from a "
            f"repository; give the address of a GGUF file, or write {page.uri} for its main model"
        )
    if page.mirror:
        variable = "HF_ENDPOINT" if page.uri.startswith("hf:") else "MODELSCOPE_ENDPOINT"
        raise OptionError(f"{address} is on a mirror; write {page.uri}, and name the mirror in {variable}")
    return page.uri


def _source(uri: str) -> ModelSource:
    # Buckets of two servers may share a name, so the server is part of the key in the cache.
    server = os.environ.get("AWS_ENDPOINT_URL_S3") or os.environ.get("AWS_ENDPOINT_URL", "")
    try:
        source = parse_model_source(uri, endpoint=server if uri.lower().startswith("s3:") else "")
    except ModelSourceError as error:
        scheme, _, name = uri.partition("://")
        if get_close_matches(scheme.lower(), ["ollama"]):
            raise OptionError(f"{uri}: did you mean {SCHEME}{name}?") from error
        if scheme.lower() in {"http", "https"} and "/v1" in name:
            raise OptionError(_IS_API) from None  # without the URL, which may hold a key
        raise OptionError(str(error)) from error
    if source.scheme in {Scheme.PVC, Scheme.OCI}:
        raise OptionError(f"{uri}: {source.scheme}:// needs a cluster; here, give the path of the weights")
    return source
