"""Reads a models file, and names each mistake with its line. Looks at no model."""

import os
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from noctaya_api._shared.gateway.aliases import Targets, is_model_name, parse_aliases
from noctaya_api._shared.manifests.files import UnusableFile, read_text
from noctaya_api.manifests import printable
from noctaya_api.structural import Path as FieldPath
from noctaya_api.yaml_documents import Document, YamlError
from pydantic import ValidationError

from noctaya_cli.models.errors import OptionError
from noctaya_cli.models.file.arguments import arguments_in, variables_in, with_home
from noctaya_cli.models.file.document import MAX_EXPANDED, TOO_LARGE, read_parts, typed_value
from noctaya_cli.models.file.fields import (
    MAX_MODELS,
    SLEEP_AFTER_NAMES,
    FileFields,
    ModelFields,
    Settings,
    suggestion,
)
from noctaya_cli.models.naming import distinct_label, services_meant, services_of

MAX_CHARACTERS: Final = 1 << 20
NO_KEYS: Final = "none"
DEFAULT_KEY_FILE: Final = "keys.txt"
_MAX_PROBLEMS: Final = 20
_KEYS_FIELD: Final = re.compile(r"(api[-_]?)?keys?([-_]?file)?", re.IGNORECASE)
_KEYS_OR_QUOTED: Final = re.compile(r"""'[^']*+'|"[^"]*+"|(?P<keys>(?<!\S)keys:(?!\S))""")
_MISPLACED_KEYS: Final = "write `keys:` at the start of its line, or the models ask for no key"
_EXPECTED_KEYS: Final = "expected one path, such as keys.txt, or none; `noctaya keys add NAME` makes a key"
_SWITCH_WORDS: Final = frozenset({"true", "false", "yes", "no", "on", "off"})
_ZERO_IDLE_TIME: Final = (
    "0 stops the model as soon as it is idle; write 0s if you mean that, or never to keep it loaded"
)
_MANIFEST_FIELD: Final = re.compile(r"""^[^#\n]*?\b(?:apiVersion|kind)["']?\s*:""", re.MULTILINE)
_OWN_FIELD: Final = re.compile(
    r"""^[ \t{]*["']?(?:models?|defaults|aliases|keys)["']?\s*:""", re.MULTILINE | re.IGNORECASE
)
_FOREIGN_WORDS: Final = {
    "use source": "model path uri url from file repo",
    "use context": "ctx nctx ctxsize numctx contextsize contextlength contextwindow maxmodellen",
    "use sleepAfter": "ttl keepalive idletimeout unloadafter",
    "use source and args; Noctaya writes the command": "cmd command flags parameters",
    "aliases go at the top of the file, as NAME: MODEL": "alias aliases",
    "`noctaya keys add NAME` makes a key, and names its file in keys": "apikey apikeys",
    "models that fit run together by themselves": "groups",
    "leave it out; Noctaya runs the engine": "proxy checkendpoint cmdstop healthchecktimeout startport",
    "use defaults, or YAML anchors in a section whose name begins with x-": "macros",
    "use preload: true": "hooks",
    "the model's name is the word before the colon; a comment can describe it": "name description",
}
_EXPECTED: Final = {
    "missing": "is required, such as hf://ORG/NAME or the path of a GGUF file",
    "dict_type": "expected lines of NAME: VALUE, without dashes and with a space after the colon",
    "model_type": "expected lines of FIELD: VALUE, without dashes and with a space after the colon",
    "string_type": "expected one path or URI",
    "string_too_short": "expected one path or URI",
    "bool_parsing": "expected true or false",
    "int_parsing": "expected a whole number",
    "too_long": f"expected at most {MAX_MODELS} models",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Entry:
    """One model of the file."""

    name: str
    """As it is written, and as clients ask for it."""
    source: str
    """As it is written; a relative path begins at the file's folder."""
    settings: Settings
    """With the file's defaults. Sizes are bytes, durations seconds; a standby of 0 is off."""
    place: str
    """`FILE:LINE`."""
    service: str
    """The name of its LLMService. If that differs from `name`, the latter is an alias."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ModelsFile:
    """A models file without mistakes."""

    path: Path
    entries: tuple[Entry, ...]
    aliases: Targets
    """The file's, and the entries' names that are not those of their services."""
    keys: Path | None
    is_open: bool = False
    """Whether it says `keys: none`. A file that only lacks `keys` may be half saved."""
    warnings: tuple[str, ...] = ()
    """Values that may be meant otherwise than they are read, each with its line."""

    def entry(self, name: str) -> Entry | None:
        """Find the entry that has this name in any case and punctuation."""
        label = distinct_label(name)
        return next((each for each in self.entries if label == distinct_label(each.name)), None)


def default_path() -> Path:
    """The file of commands that are given none."""
    return Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config") / "noctaya" / "models.yaml"


def path_in(file: Path, text: str) -> Path:
    """The absolute form of a path that is written in `file`."""
    return file.absolute().parent / with_home(text)


def is_models_file(path: Path) -> bool:
    """Whether a regular file is meant as a models file, even if it has mistakes. Manifests never are."""
    with suppress(OSError, ValueError):
        if path.is_file():
            text = read_text(path)[0].replace("\r", "\n")
            is_named = path.name == default_path().name
            return (is_named or bool(_OWN_FIELD.search(text))) and not _has_manifests(text)
    return False


def read_models_file(path: Path) -> ModelsFile:
    """Raises OptionError with a line for each mistake."""
    return parse_models_file(read_file_text(path), path)


def read_file_text(path: Path) -> str:
    """Read a models file's text in any of its encodings. Raises OptionError."""
    try:
        return read_text(path)[0]
    except OSError as error:
        raise OptionError(f"{path}: can't be read: {error.strerror or error}") from error
    except UnusableFile as error:
        raise OptionError(f"{path}: {error}") from error


def parse_models_file(text: str, path: Path) -> ModelsFile:
    """The file at `path`, if it held this text. Raises OptionError with a line for each mistake."""
    if len(text) > MAX_CHARACTERS:
        raise OptionError(f"{path}: a models file may have at most {MAX_CHARACTERS >> 20} MiB")
    try:
        documents = read_parts(text)
        if not documents:
            return ModelsFile(path=path, entries=(), aliases={}, keys=None)
        document, *further = documents
        if further:
            raise OptionError(f"{path}:{further[0].line_of(())}: remove the --- above; the file has one part")
        value = typed_value(document)
        if misplaced := [(place, _MISPLACED_KEYS) for place in _misplaced_keys(value)]:
            raise _mistakes(path, document, misplaced)
        fields = FileFields.model_validate(_without_empty_sections(value))
    except YamlError as error:
        raise OptionError(printable(f"{path}:{error.line}: {error.message}")) from error
    except ValidationError as error:
        problems = [(each["loc"], _message(each)) for each in error.errors()[:_MAX_PROBLEMS]]
        raise _mistakes(path, document, problems) from error
    if (
        len(fields.models) * size_of(fields.defaults) + sum(map(size_of, fields.models.values()))
        > MAX_EXPANDED
    ):
        raise _mistakes(path, document, [(("defaults",), TOO_LARGE)])
    if problems := [*_name_problems(fields), *_alias_problems(fields, path)]:
        raise _mistakes(path, document, problems)
    services = services_of(fields.models)
    entries = tuple(
        Entry(
            name=name,
            source=model.source.strip(),
            settings=_with_defaults(model, fields.defaults),
            place=f"{path}:{document.line_of(('models', name))}",
            service=services[name],
        )
        for name, model in fields.models.items()
    )
    aliases: dict[str, tuple[str, ...]] = {
        each.name: (each.service,) for each in entries if each.name != each.service
    }
    aliases |= {alias: tuple(dict.fromkeys(targets)) for alias, targets in _targets_of(fields).items()}
    keys = path_in(path, fields.keys) if fields.keys else None
    if keys is not None and str(fields.keys).lower() in _SWITCH_WORDS and not os.path.lexists(keys):
        raise _mistakes(path, document, [(("keys",), _EXPECTED_KEYS)])
    # A key file may be called `none`, and then it still protects the models.
    is_open = keys is not None and str(fields.keys).lower() == NO_KEYS and not os.path.lexists(keys)
    zeros = [(place, _ZERO_IDLE_TIME) for place in _zero_idle_times(value)]
    return ModelsFile(
        path=path,
        entries=entries,
        aliases=aliases,
        keys=None if is_open else keys,
        is_open=is_open,
        warnings=_with_lines(path, document, zeros),
    )


def too_like(other: str) -> str:
    """Say why a name can't stand beside the name `other`."""
    return f"is too like {other}; names must differ in more than case, accents and punctuation"


def settings_here(file: ModelsFile, entry: Entry) -> Settings:
    """Return an entry's settings for this machine, on which relative paths begin at the file's folder."""
    folder, settings = file.path.absolute().parent, entry.settings
    paths = {"args": arguments_in(folder, settings.args), "env": variables_in(folder, settings.env)}
    return settings.model_copy(update=paths)


def size_of(settings: Settings) -> int:
    """Count the characters of the engine's arguments and variables."""
    return sum(len(each) + 1 for each in (*settings.args, *settings.env, *settings.env.values()))


def _has_manifests(text: str) -> bool:
    """Tell manifests from a models file with `kind:` in a value, or with a model of that name."""
    if not _MANIFEST_FIELD.search(text):
        return False
    if len(text) > MAX_CHARACTERS or re.search(r"^(apiVersion|kind)\s*:", text, re.MULTILINE):
        return True
    try:
        values = [each.value for each in read_parts(text)]
    except YamlError:
        return not re.search("^(models|defaults):", text, re.MULTILINE)
    return any(not isinstance(each, dict) or each.keys() & {"apiVersion", "kind"} for each in values)


def _targets_of(fields: FileFields) -> dict[str, tuple[str, ...]]:
    """Return the services of each alias."""
    aliases = parse_aliases(fields.aliases).targets
    meant = services_meant((each for targets in aliases.values() for each in targets), fields.models)
    return {alias: tuple(meant[each] for each in targets) for alias, targets in aliases.items()}


def _misplaced_keys(document: Any) -> Iterator[FieldPath]:
    """Find each `keys` that has slipped into another section, where it would pass for a name or a value."""
    sections = document if isinstance(document, dict) else {}
    models = sections["models"] if isinstance(sections.get("models"), dict) else {}
    for section, content in sections.items():
        for name, value in content.items() if isinstance(content, dict) else ():
            if section == "aliases" and all(str(each) in models for each in _as_list(value)):
                continue
            is_source = not isinstance(value, str) or "://" in value or value.lower().endswith(".gguf")
            if _KEYS_FIELD.fullmatch(name) and (name == "keys" or not is_source):
                yield section, name
            else:
                yield from _inner_keys(value, (section, name))


def _zero_idle_times(document: Mapping[str, Any]) -> Iterator[FieldPath]:
    """Find each `sleepAfter: 0`, by which llama-swap means never, and Ollama at once."""
    sections: dict[FieldPath, Any] = {("defaults",): document.get("defaults")}
    sections |= {("models", name): each for name, each in (document.get("models") or {}).items()}
    for place, settings in sections.items():
        if isinstance(settings, dict):
            yield from ((*place, name) for name in SLEEP_AFTER_NAMES if settings.get(name) == "0")


def _inner_keys(value: Any, place: FieldPath) -> Iterator[FieldPath]:
    if isinstance(value, dict):
        for name, each in value.items():
            yield from [(*place, name)] if name == "keys" else _inner_keys(each, (*place, name))
    elif place[-1] == "args" and _has_keys_line(str(value)):
        yield place


def _has_keys_line(args: str) -> bool:
    """Tell whether a line begins with `keys:`, or did so before `args: >` joined the lines."""
    if any(line.lstrip().startswith("keys:") for line in args.splitlines()):
        return True
    return args.lstrip().startswith("-") and any(part["keys"] for part in _KEYS_OR_QUOTED.finditer(args))


def _as_list(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]


def _without_empty_sections(value: Any) -> Any:
    """An empty `keys` stays, as a mistake: the models would be open. `x-` sections only hold anchors."""
    if not isinstance(value, dict):
        return value
    empty = {"models": {}, "defaults": {}, "aliases": {}, "keys": ""}
    sections = {name: each for name, each in value.items() if not name.startswith("x-")}
    return {name: empty.get(name) if each is None else each for name, each in sections.items()}


def _with_defaults(model: ModelFields, defaults: Settings) -> Settings:
    own = {name: getattr(model, name) for name in model.model_fields_set - {"source"}}
    return defaults.model_copy(
        update=own | {"args": (*defaults.args, *model.args), "env": defaults.env | model.env}
    )


def _name_problems(fields: FileFields) -> Iterator[tuple[FieldPath, str]]:
    first: dict[str, str] = {}
    settings = {*_field_names(ModelFields), *SLEEP_AFTER_NAMES}
    for name, model in fields.models.items():
        if not is_model_name(name) or "*" in name or "," in name:
            yield ("models", name), "a name needs visible characters, and no * or comma; patterns are aliases"
        elif name in settings and "/" not in model.source and "." not in model.source:
            yield ("models", name), "is a field, not a model; check its indentation"
        elif (other := first.setdefault(distinct_label(name), name)) != name:
            yield ("models", name), too_like(other)


def _alias_problems(fields: FileFields, path: Path) -> Iterator[tuple[FieldPath, str]]:
    aliases, services = parse_aliases(fields.aliases), set(services_of(fields.models).values())
    for alias, problem in aliases.problems.items():
        yield ("aliases", alias), problem.replace("an LLMService", "a model").replace("LLMService", "model")
    # The models in a folder are named after their files, which are not known here.
    has_folder = any(os.path.isdir(path_in(path, each.source)) for each in fields.models.values())  # noqa: PTH112
    for alias, found in _targets_of(fields).items():
        targets = aliases.targets[alias]
        missing = [name for name, service in zip(targets, found, strict=True) if service not in services]
        if missing and not has_folder:
            advice = suggestion(missing[0], list(fields.models)) if services else "add it first"
            yield ("aliases", alias), f"there is no model {missing[0]}; {advice}"
        elif (alias in services or alias in fields.models) and alias not in targets:
            yield ("aliases", alias), "a model has this name already"


def _field_names(fields: type[Settings | FileFields]) -> list[str]:
    return [str(each.alias) for each in fields.model_fields.values()]


def _message(error: Mapping[str, Any]) -> str:
    if tuple(error["loc"]) == ("keys",):
        return _EXPECTED_KEYS
    if tuple(error["loc"]) == ("models",) and error["type"] == "dict_type":
        return "expected a line NAME: SOURCE for each model, without a dash, such as chat: hf://Qwen/Qwen3-8B"
    if error["type"] != "extra_forbidden":
        message = _EXPECTED.get(error["type"], str(error["msg"]).removeprefix("Value error, "))
        # Arguments and variables may hold secrets, and so may a file that was named by mistake.
        is_setting = len(error["loc"]) > 1 and error["loc"][-1] not in {"args", "env"}
        is_shown = is_setting and isinstance(error["input"], str)
        return f"{error['input'][:40]!r}: {message}" if is_shown else message
    *parents, name = error["loc"]
    known = _field_names({"models": ModelFields}.get(parents[0], Settings) if parents else FileFields)
    if not parents and name in {*_field_names(Settings), *SLEEP_AFTER_NAMES}:
        return "belongs under defaults, or under a model"
    if parents and name in SLEEP_AFTER_NAMES:
        return "is given twice, in two spellings"
    word = re.sub("[-_]", "", name.lower())
    is_singular = f"{word}s" in known or f"{word}es" in known
    hints = (hint for hint, words in _FOREIGN_WORDS.items() if word in words.split() and not is_singular)
    return f"unknown field; {next(hints, '') or suggestion(name, known)}"


def _mistakes(path: Path, document: Document, problems: list[tuple[FieldPath, str]]) -> OptionError:
    return OptionError("\n".join(_with_lines(path, document, problems)))


def _with_lines(path: Path, document: Document, problems: list[tuple[FieldPath, str]]) -> tuple[str, ...]:
    return tuple(
        printable(f"{path}:{document.line_of(place)}: {'.'.join(map(str, place)) or 'the file'}: {message}")
        for place, message in problems[:_MAX_PROBLEMS]
    )
