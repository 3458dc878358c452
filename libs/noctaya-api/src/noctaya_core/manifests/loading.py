"""Manifest files to models, with every problem named: file, line, document, object and field.

Stricter than the models alone and as strict as kubectl: a field that doesn't exist is an error, not
ignored, because it is nearly always a typing mistake. Objects of other APIs may stand in the same files;
they are noted and left alone.
"""

from __future__ import annotations

import contextlib
import os
import re
import shlex
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path as FilePath
from typing import Any, Final

from noctaya_api.names import (
    API_VERSION,
    GROUP,
    INFERENCE_RUNTIME_KIND,
    LLMGATEWAY_KIND,
    LLMSERVICE_KIND,
)
from noctaya_api.structural import Path, Schema, format_path, structural_schema, unknown_fields
from noctaya_api.v1alpha1 import InferenceRuntime, LLMGateway, LLMService
from noctaya_service.text import printable as _printable
from noctaya_service.text.yaml_documents import Document, YamlError, read_documents
from pydantic import ValidationError

from noctaya_core.manifests import files as _files
from noctaya_core.manifests.field_hints import unknown_field
from noctaya_core.manifests.files import (
    UnusableFile,
    is_kustomization,
    manifest_files,
    read_kustomization,
    read_text,
    subfolders,
)
from noctaya_core.manifests.preflight import Finding, preflight_keys, preflight_runtime, preflight_service
from noctaya_core.pod_template.spelling import unknown_pod_fields

LARGEST_FILE: Final = _files.LARGEST_FILE
"""Bytes of one file."""


@dataclass(frozen=True, kw_only=True)
class Note:
    """Something to say about a place in a manifest."""

    file: str
    message: str
    line: int = 0
    """Line from 1; 0 when the file as a whole is meant."""
    document: int = 0
    """Document from 1; 0 when the file as a whole is meant."""
    object: str = ""
    """`Kind/name`, as far as known."""
    field: str = ""
    """Path such as `spec.container.env[0].name`."""

    def __str__(self) -> str:
        place = f"{self.file}:{self.line}" if self.line else self.file
        if self.document:
            place += f" (document {self.document})"
        where = " ".join(part for part in (place, self.object, self.field) if part)
        return printable(f"{where}: {self.message}")


class ManifestError(ValueError):
    """At least one manifest is wrong; `problems` holds everything that was found, in reading order."""

    def __init__(self, problems: Iterable[Note]) -> None:
        self.problems = tuple(problems)
        super().__init__("\n".join(str(problem) for problem in self.problems))


@dataclass(frozen=True, kw_only=True)
class Manifests:
    """The objects of a set of files, in reading order."""

    services: tuple[LLMService, ...]
    runtimes: tuple[InferenceRuntime, ...]
    notes: tuple[Note, ...]
    """What was left alone: objects that are not Noctaya's, subdirectories, kustomizations."""
    places: Mapping[str, str] = field(default_factory=dict)
    """Where each object stands, as `file:line`, by `Kind/name`; the first when namespaces share a name."""
    gateways: tuple[LLMGateway, ...] = ()
    objects: Mapping[tuple[str, str, str], _Object] = field(default_factory=dict, repr=False)
    """Where the fields of each object stand, by kind, namespace and name."""
    namespace_labels: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """The labels of the Namespaces among the files, by their names."""

    def note(self, item: LLMService | InferenceRuntime | LLMGateway, message: str, path: Path = ()) -> Note:
        """Something to say about a field of one of these objects, with its file and line."""
        return self.objects[_identity(item)].note(message, path)


_Model = LLMService | InferenceRuntime | LLMGateway
_MODELS: Final[Mapping[str, type[_Model]]] = {
    LLMSERVICE_KIND: LLMService,
    INFERENCE_RUNTIME_KIND: InferenceRuntime,
    LLMGATEWAY_KIND: LLMGateway,
}
# Metadata is known to the API server, not to the schemas; these are the fields a manifest may carry.
_METADATA: Final[Schema] = {
    "properties": {
        name: {}
        for name in (
            "name",
            "namespace",
            "labels",
            "annotations",
            "generateName",
            "uid",
            "generation",
            "resourceVersion",
            "creationTimestamp",
            "deletionTimestamp",
            "deletionGracePeriodSeconds",
            "finalizers",
            "ownerReferences",
            "managedFields",
            "selfLink",
        )
    }
}


def load_manifests(paths: Iterable[FilePath | str], *, recursive: bool = False) -> Manifests:
    """Read files, directories of .yaml, .yml and .json files, and standard input for `-`.

    `recursive` reads the subdirectories too. Raises ManifestError with every problem of every file.
    """
    loading = _Loading()
    for path in map(FilePath, paths):
        if is_kustomization(path):
            loading.notes.append(Note(file=str(path), message=_not_built(path.parent)))
        elif path == _files.STANDARD_INPUT or not os.path.isdir(path):  # noqa: PTH112
            loading.read(path)
        else:
            loading.read_tree(path, recursive=recursive)
    if loading.problems:
        raise ManifestError(loading.problems)
    return Manifests(
        services=tuple(loading.services),
        runtimes=tuple(loading.runtimes),
        notes=tuple(loading.notes),
        gateways=tuple(loading.gateways),
        objects=loading.objects,
        namespace_labels=loading.namespace_labels,
        places={note.object: f"{note.file}:{note.line}" for note in reversed(loading.seen.values())},
    )


def _not_built(folder: FilePath) -> str:
    build = f"kubectl kustomize {shlex.quote(str(folder))}"
    return f"kustomize is not applied here; to check what it builds, run: {build} | noctaya validate -"


@dataclass(kw_only=True)
class _Object:
    """One object of a document, which for a List is one of its items."""

    file: str
    document: Document
    prefix: Path
    value: dict[str, Any]

    @property
    def identity(self) -> str:
        metadata = self.value.get("metadata")
        name = metadata.get("name") if isinstance(metadata, dict) else None
        return "/".join(str(part) for part in (self.value.get("kind"), name) if part)

    def note(self, message: str, path: Path = ()) -> Note:
        return Note(
            file=self.file,
            line=self.document.line_of((*self.prefix, *path)),
            document=self.document.number,
            object=self.identity,
            field=format_path(path),
            message=message,
        )


@dataclass(kw_only=True)
class _Loading:
    problems: list[Note] = field(default_factory=list)
    notes: list[Note] = field(default_factory=list)
    services: list[LLMService] = field(default_factory=list)
    runtimes: list[InferenceRuntime] = field(default_factory=list)
    gateways: list[LLMGateway] = field(default_factory=list)
    seen: dict[tuple[str, str, str], Note] = field(default_factory=dict)
    objects: dict[tuple[str, str, str], _Object] = field(default_factory=dict)
    namespace_labels: dict[str, dict[str, str]] = field(default_factory=dict)

    def read_tree(self, root: FilePath, *, recursive: bool) -> None:
        self._read_folder(root)
        if recursive:
            for folder in subfolders(root):
                self._read_folder(folder)
        elif skipped := next(subfolders(root), None):
            message = f"subdirectories such as {skipped.relative_to(root)} are not read"
            self.notes.append(Note(file=str(root), message=f"{message}; name them, or use validate -R"))

    def _read_folder(self, folder: FilePath) -> None:
        """Read a folder's files. One message stands for the problems of kustomize's patches."""
        try:
            files = manifest_files(folder)
        except OSError as error:
            self.problems.append(Note(file=str(folder), message=f"can't be read: {error.strerror or error}"))
            return
        overlay, has_patches = read_kustomization(folder), False
        for file in files:
            before = len(self.problems)
            self.read(file)
            if overlay and overlay.changes_objects and file.name not in overlay.resources:
                has_patches = has_patches or len(self.problems) > before
                del self.problems[before:]
        if overlay and overlay.changes_objects:
            note = Note(file=str(overlay.file), message=_not_built(folder))
            (self.problems if has_patches else self.notes).append(note)

    def read(self, file: FilePath) -> None:
        try:
            text, damaged = read_text(file)
            for document in read_documents(text):
                if damaged:
                    _refuse_undecodable(document, (), document.value)
                self._document(str(file), document, (), document.value)
        except YamlError as problem:
            self.problems.append(Note(file=str(file), line=problem.line, message=problem.message))
        except OSError as error:
            self.problems.append(Note(file=str(file), message=f"can't be read: {error.strerror or error}"))
        except UnusableFile as problem:
            self.problems.append(Note(file=str(file), message=str(problem)))

    def _document(self, file: str, document: Document, prefix: Path, value: Any) -> None:
        if not isinstance(value, dict):
            line = document.line_of(prefix)
            message = "a manifest must be an object with apiVersion and kind"
            self.problems.append(Note(file=file, line=line, document=document.number, message=message))
            return
        found = _Object(file=file, document=document, prefix=prefix, value=value)
        kind, items = str(value.get("kind")), value.get("items") or []
        if kind != "List" and kind.removesuffix("List") not in {*_MODELS} - {kind}:
            self._object(found)
        elif not isinstance(items, list):
            self.problems.append(found.note("must be a list of objects", ("items",)))
        else:
            for index, item in enumerate(items):
                self._document(file, document, (*prefix, "items", index), item)

    def _object(self, found: _Object) -> None:
        version, kind = found.value.get("apiVersion"), found.value.get("kind")
        missing = [name for name in ("apiVersion", "kind") if not isinstance(found.value.get(name), str)]
        if missing:
            self.problems.extend(found.note("is required and must be text", (name,)) for name in missing)
        elif version == API_VERSION and kind in _MODELS:
            self._model(found, _MODELS[str(kind)])
        elif kind in _MODELS:
            self.problems.append(found.note(f"{version} should be {API_VERSION}", ("apiVersion",)))
        elif str(version).split("/")[0] == GROUP:
            *others, last = _MODELS
            known = f"{', '.join(others)} and {last}"
            self.problems.append(found.note(f"{kind} is no kind of {version}; known are {known}", ("kind",)))
        else:
            self.notes.append(found.note(f"ignored: {version} is not an API of Noctaya"))
            metadata = found.value.get("metadata")
            labels = metadata.get("labels") if isinstance(metadata, dict) else None
            if (version, kind) == ("v1", "Namespace") and isinstance(labels, dict):
                name = found.identity.partition("/")[2]
                self.namespace_labels[name] = {str(key): str(value) for key, value in labels.items()}

    def _model(self, found: _Object, model: type[_Model]) -> None:
        schema = _schema(model)
        # A cluster ignores the status of what is applied, and another version may have written it.
        wanted = {name: part for name, part in found.value.items() if name != "status"}
        problems = [
            found.note(unknown_field(model.__name__, schema, path), path)
            for path in unknown_fields(schema, wanted)
        ]
        try:
            parsed = _parse(model, found.value, without_status=wanted)
        except ValidationError as error:
            problems += [found.note(_message(item), item["loc"]) for item in error.errors()]
        else:
            problems += [found.note(message, path) for path, message in _preflight(parsed)]
            problems += self._misspelt_pod_fields(found, parsed)
            problems += self._duplicate(found, parsed)
            if isinstance(parsed, LLMService):
                self.services.append(parsed)
            elif isinstance(parsed, LLMGateway):
                self.gateways.append(parsed)
            else:
                self.runtimes.append(parsed)
        self.problems += problems

    def _misspelt_pod_fields(self, found: _Object, parsed: _Model) -> list[Note]:
        if isinstance(parsed, LLMGateway) or not parsed.spec.pod_template:
            return []
        problems = []
        for inner, similar in unknown_pod_fields(parsed.spec.pod_template):
            path = ("spec", "podTemplate", *inner)
            if similar:
                problems.append(found.note(f"unknown field; did you mean {similar}?", path))
            else:
                self.notes.append(found.note("unknown to this version; the cluster may refuse it", path))
        return problems

    def _duplicate(self, found: _Object, parsed: _Model) -> list[Note]:
        here = found.note("")
        first = self.seen.setdefault(_identity(parsed), here)
        self.objects.setdefault(_identity(parsed), found)
        if first is here:
            return []
        message = f"the same object stands at {first.file}:{first.line} already"
        return [found.note(message, ("metadata", "name"))]


@cache
def _schema(model: type[_Model]) -> Schema:
    schema = structural_schema(model)
    schema["properties"]["metadata"] = _METADATA
    return schema


def _identity(item: _Model) -> tuple[str, str, str]:
    return item.kind, "" if isinstance(item, InferenceRuntime) else item.namespace, item.name


def _parse(model: type[_Model], value: dict[str, Any], *, without_status: dict[str, Any]) -> _Model:
    """The object, with its status if that can be read. Raises ValidationError."""
    if "status" in value:
        with contextlib.suppress(ValidationError):
            return model.model_validate(value)
    return model.model_validate(without_status)


def _refuse_undecodable(document: Document, path: Path, value: Any) -> None:
    if isinstance(value, dict | list) and path[-1:] != ("status",):
        for step, item in value.items() if isinstance(value, dict) else enumerate(value):
            _refuse_undecodable(document, (*path, step), item)
    elif isinstance(value, str) and _files.UNDECODABLE in value:
        raise YamlError("is not UTF-8 text; save the file as UTF-8", line=document.line_of(path))


def _preflight(parsed: _Model) -> Iterable[Finding]:
    if isinstance(parsed, LLMService):
        return preflight_service(parsed)
    return preflight_runtime(parsed) if isinstance(parsed, InferenceRuntime) else preflight_keys(parsed)


def _message(item: Mapping[str, Any]) -> str:
    if item["type"] == "missing":
        return "is required"
    if item["type"] == "string_type" and isinstance(item["input"], int | float):
        kind = str(item["input"]).lower() if isinstance(item["input"], bool) else "a number"
        return f"must be a valid string, but Kubernetes reads it as {kind}; put it in quotes"
    if (
        item["type"] == "int_type"
        and isinstance(item["input"], str)
        and re.fullmatch("-?[0-9]+", item["input"])
    ):
        return "must be a valid integer; remove the quotes"
    if item["type"] == "bool_type" and item["input"] in ("true", "false"):
        return "must be a valid boolean; remove the quotes"
    message = str(item["msg"]).removeprefix("Value error, ")
    return message.replace("Input should be", "must be").replace("Input must be", "must be")


def printable(text: str) -> str:
    """One line for a terminal: control characters of a manifest written out, the end of a huge value cut."""
    return _printable.printable(text)
