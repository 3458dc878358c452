"""Fills a model's listing from its small files and GGUF headers, wherever they lie."""

import json
import posixpath
import re
from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass, field
from typing import Any, Final

from noctaya_api.gguf_names import shards

from noctaya_service.weights.adapter_files import CONFIG, peft_folders
from noctaya_service.weights.gguf_header import (
    MAX_HEADER_BYTES,
    MAX_TEMPLATE_BYTES,
    MAX_TENSORS,
    TEMPLATE_KEY,
    Header,
    Stream,
    UnknownVersion,
    impostor,
    read_header,
)
from noctaya_service.weights.listing import ListedFile, ModelListing
from noctaya_service.weights.shard_index import MAX_INDEX_BYTES, unindexed_weights

MAX_CONFIG_BYTES: Final = 4 * 2**20
_MAX_TOKENIZER_BYTES: Final = 8 * 2**20
"""Its settings list the added tokens, of which a speech model has tens of thousands."""
_MAX_DEPTH: Final = 32
_MAX_SHARDS: Final = 64
"""Each costs a request."""
_POINTER_SIZES: Final = range(120, 200)
"""Of the text that Git LFS leaves in place of a file."""
_TOKENIZER_KEYS: Final = ("auto_map", "model_max_length", "response_template")
_WEIGHTS: Final = re.compile(r"model[^/]*\.safetensors|pytorch_model[^/]*\.bin")
_ID: Final = re.compile(r"[0-9]{1,9}")
_LAYER_NUMBER: Final = re.compile(r"(?<=\.)\d+(?=\.)")

Opener = Callable[[str], AbstractContextManager[Stream]]


def read_details(listing: ModelListing, sizes: Mapping[str, int], open_file: Opener) -> ModelListing:
    """The listing with what its files say. `sizes` has the bytes of each file that can be opened.

    A file that makes no sense is left out and named in `damaged`. Errors of `open_file` pass through.
    """
    files = _Files(sizes, open_file)
    details = {"config": files.object("config.json"), "params": files.object("params.json")}
    if folders := peft_folders(sizes):
        # It is read apart from the others, since a damaged adapter beside a model does the model no harm.
        details["adapter_config"] = _Files(sizes, open_file).object(posixpath.join(folders[0], CONFIG)) or {}
    headers = _gguf_details(files, listing)
    notes = [f"{path} can't be read: {why}" for path, why in files.damaged.items()]
    if details["config"] is not None or details["params"] is not None:
        details |= _checkpoint_details(files)
        details["unindexed"] = unindexed = _unindexed(files, listing)
        pointers = filter(_may_be_pointer, listing.files)
        for file in [file for file in pointers if file.path not in unindexed][:1]:
            if what := impostor(files.content(file.path, MAX_CONFIG_BYTES) or b""):
                files.damaged[file.path] = f"it is {what}"
    problems = {"damaged": files.damaged, "notes": (*listing.notes, *notes, *files.notes)}
    return listing.model_copy(update=details | headers | problems)


@dataclass(frozen=True, kw_only=True)
class Tokenizer:
    """What a trainer may have changed in a tokenizer."""

    chat_template: str = ""
    added: Mapping[str, int] = field(default_factory=dict)
    """The ID of each added token."""
    end_token: str = ""
    end_ids: frozenset[int] = frozenset()
    """Of all tokens that end an answer."""


def read_tokenizer(sizes: Mapping[str, int], open_file: Opener) -> Tokenizer:
    """Read all but a tokenizer's vocabulary, and skip damaged files. Errors of `open_file` pass through."""
    files = _Files(sizes, open_file)
    settings = files.object("tokenizer_config.json", _MAX_TOKENIZER_BYTES) or {}
    added = _added_tokens(files, settings)
    end_token = _token_text(settings.get("eos_token"))
    generation = files.object("generation_config.json") or files.object("config.json") or {}
    stated = generation.get("eos_token_id")
    end_ids = [added.get(end_token), *(stated if isinstance(stated, list) else [stated])]
    template = _chat_template(files, settings).replace("\r\n", "\n")  # Jinja treats both alike
    return Tokenizer(
        chat_template=template.strip(),
        added=added,
        end_token=end_token,
        end_ids=frozenset(each for each in end_ids if type(each) is int),
    )


def _token_text(token: object) -> str:
    text = token.get("content") if isinstance(token, dict) else token
    return text if isinstance(text, str) else ""


def _added_tokens(files: "_Files", settings: Mapping[str, Any]) -> dict[str, int]:
    """Each generation of Transformers keeps them in another file."""
    added = files.object("added_tokens.json") or {}
    if isinstance(by_id := settings.get("added_tokens_decoder"), dict):
        added |= {_token_text(token): number for number, token in by_id.items()}
    listed = files.leading_list("tokenizer.json", "added_tokens")
    added |= {_token_text(token): token.get("id") for token in listed if isinstance(token, dict)}
    return {text: int(number) for text, number in added.items() if text and _ID.fullmatch(str(number))}


class _Files:
    """Reads files that may be absent or damaged."""

    def __init__(self, sizes: Mapping[str, int], open_file: Opener) -> None:
        self.damaged: dict[str, str] = {}
        self.notes: list[str] = []
        self._sizes = sizes
        self._open = open_file

    def header(self, path: str) -> Header | None:
        if path not in self._sizes:
            return None
        with self._open(path) as stream:
            try:
                return read_header(stream, self._sizes[path])
            except UnknownVersion as error:
                self.notes.append(f"the metadata of {path} can't be read: {error}")
            except ValueError as error:
                self.damaged[path] = str(error)
        return None

    def content(self, path: str, limit: int) -> bytes | None:
        if path not in self._sizes:
            return None
        if not 0 <= self._sizes[path] <= limit:
            self.damaged[path] = f"it is larger than {limit} bytes"
            return None
        with self._open(path) as stream:
            return stream.read(self._sizes[path])

    def leading_list(self, path: str, key: str) -> list[Any]:
        """A list near the start of a large JSON file; empty if there is none."""
        if path not in self._sizes:
            return []
        start = b""
        with self._open(path) as stream:
            for count in (64 * 1024, MAX_CONFIG_BYTES):
                start += stream.read(count)
                text = start.decode(errors="replace")
                if found := re.search(rf'"{key}"\s*:\s*(?=\[)', text):
                    with suppress(ValueError, RecursionError):
                        return list(json.JSONDecoder().raw_decode(text, found.end())[0])
        return []

    def document(self, path: str, kind: type, limit: int = MAX_CONFIG_BYTES) -> Any:
        if (content := self.content(path, limit)) is None:
            return None
        try:
            return parse_document(content, kind)
        except ValueError as error:
            self.damaged[path] = str(error)
            return None

    def object(self, path: str, limit: int = MAX_CONFIG_BYTES) -> Any:
        return self.document(path, dict, limit)


def _unindexed(files: _Files, listing: ModelListing) -> tuple[str, ...]:
    sizes = {file.path: file.size for file in listing.files}
    found = unindexed_weights(sizes, lambda path: files.content(path, MAX_INDEX_BYTES) or b"")
    return tuple(sorted(found))


def _may_be_pointer(file: ListedFile) -> bool:
    return file.size in _POINTER_SIZES and _WEIGHTS.fullmatch(file.path) is not None


def _checkpoint_details(files: _Files) -> dict[str, Any]:
    tokenizer = files.object("tokenizer_config.json", _MAX_TOKENIZER_BYTES) or {}
    details = {
        "chat_template": _chat_template(files, tokenizer),
        "tokenizer": {key: tokenizer[key] for key in _TOKENIZER_KEYS if key in tokenizer},
    }
    modules = files.document("modules.json", list) or []
    details["modules"] = tuple(str(each.get("type")) for each in modules if isinstance(each, dict))
    details["sentence_config"] = {
        **(files.object("config_sentence_transformers.json") or {}),
        **(files.object("sentence_bert_config.json") or {}),
    }
    return details


def _chat_template(files: _Files, tokenizer: Mapping[str, Any]) -> str:
    """The template for requests with tools. As in Transformers, a file of its own comes first."""
    for path in ("additional_chat_templates/tool_use.jinja", "chat_template.jinja"):
        if content := files.content(path, MAX_TEMPLATE_BYTES):
            return content.decode(errors="replace")
    template = tokenizer.get("chat_template") or (files.object("chat_template.json") or {}).get(
        "chat_template"
    )
    if isinstance(template, list):
        template = {
            str(each.get("name")): each.get("template") for each in template if isinstance(each, dict)
        }
    if isinstance(template, dict):
        template = template.get("tool_use") or template.get("default")
    return template if isinstance(template, str) and len(template) <= MAX_TEMPLATE_BYTES else ""


def _gguf_details(files: _Files, listing: ModelListing) -> dict[str, Any]:
    if (header := files.header(listing.model_file)) is None:
        return {}
    templates = header.templates
    return {
        "gguf": header.scalars,
        "gguf_arrays": header.arrays,
        "gguf_text_counts": header.text_counts,
        "gguf_chat_template": templates.get(f"{TEMPLATE_KEY}.tool_use") or templates.get(TEMPLATE_KEY, ""),
        "gguf_tensors": _tensors(files, header, shards(listing.model_file)[1:]),
        "gguf_parameters": header.parameters if len(shards(listing.model_file)) == 1 else 0,
        "projector": (files.header(listing.projector_file) or Header()).scalars,
    }


def _tensors(files: _Files, first: Header, others: tuple[str, ...]) -> dict[str, int]:
    """The tensors of all shards, summed over the layers; empty unless every header was read."""
    if len(others) >= _MAX_SHARDS:
        return {}
    tensors, count, length = list(first.tensors.items()), first.tensor_count, first.length
    for path in others:
        # The limits of one file hold for all together, so that many shards can't multiply the work.
        if count >= MAX_TENSORS or length > MAX_HEADER_BYTES or (header := files.header(path)) is None:
            return {}
        tensors += header.tensors.items()
        count, length = count + header.tensor_count, length + header.length
    sizes: Counter[str] = Counter()
    for name, size in tensors:
        sizes[_LAYER_NUMBER.sub("*", name)] += size
    return dict(sizes)


def parse_document(content: bytes, kind: type) -> Any:
    """A JSON object or list. Raises ValueError."""
    if what := impostor(content[:64]):
        raise ValueError(f"it is {what}")
    try:
        # Some configurations hold Infinity, which Python writes and JSON doesn't have.
        document = json.loads(content, parse_constant=lambda _: None)
    except RecursionError:
        raise ValueError("it is nested too deeply") from None
    except ValueError as error:
        raise ValueError(f"it is no JSON ({error})") from None
    if not isinstance(document, kind):
        raise ValueError(f"it is no JSON {'object' if kind is dict else 'list'}")  # noqa: TRY004  of content
    level: list[Any] = [document]
    for _ in range(_MAX_DEPTH):
        containers = (each for each in level if isinstance(each, (dict, list)))
        level = [item for each in containers for item in (each.values() if isinstance(each, dict) else each)]
    if level:
        raise ValueError("it is nested too deeply")
    json.dumps(document, ensure_ascii=False).encode()  # refuses halves of surrogate pairs
    return document
