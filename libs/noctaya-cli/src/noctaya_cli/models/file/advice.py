"""The messages for a models file's fields that are unknown, misplaced, or of the wrong type."""

import re
from collections.abc import Mapping
from typing import Any, Final

from noctaya_api.structural import Path as FieldPath

from noctaya_cli.models.file.fields import (
    FALLBACK_FIELDS,
    MAX_MODELS,
    SETTING_FIELDS,
    SLEEP_AFTER_NAMES,
    CommandFields,
    FileFields,
    ModelFields,
    RemoteFields,
    SettingFields,
    VariantFields,
    is_remote,
    means_url,
)
from noctaya_cli.models.settings.declared import FILE_SETTINGS
from noctaya_cli.models.settings.kinds import suggestion

_SECRET_FIELD: Final = re.compile("key|token|secret|auth|password", re.IGNORECASE)
_MAY_HOLD_SECRETS: Final = frozenset({"args", "command", "env", "url", "keyFile"})
_MISPLACED_KEYS: Final = (
    "write `keys:` at the start of its line; indented, it would leave the models open to anyone"
)
_MISPLACED_KEY_FILE: Final = "belongs under its remote model; indent it as far as that model's `url`"
EXPECTED_KEYS: Final = "expected one path, such as keys.txt, or none; `noctaya keys add NAME` makes a key"
_FOREIGN_WORDS: Final = {
    "use source": "model path uri from file repo",
    "use url for a remote model": "baseurl apibase endpoint",
    "use context": "ctx nctx ctxsize numctx contextsize contextlength contextwindow maxmodellen",
    "use acceleratorMemory for the size of a card, or memory for the model's share of it": "gpumemory vram",
    "use minReplicas and maxReplicas": "replicas replicacount min max minscale maxscale scaling",
    "use concurrency": "parallel nparallel numparallel np slots maxnumseqs maxrunningrequests "
    "concurrencylimit maxconcurrentrequests",
    "use sleepAfter": "ttl keepalive keepwarm idletimeout unloadafter",
    "use source and args; Noctaya writes the command": "flags parameters",
    "use source and args, or command for a server of your own": "cmd",
    "use healthPath, beside command": "checkendpoint",
    "it belongs under a model that has command in place of source": "command healthpath",
    "aliases go at the top of the file, as NAME: MODEL": "alias aliases",
    "`noctaya keys add NAME` makes a key, and names its file in keys": "apikey apikeys",
    "models that fit run together by themselves": "groups",
    "leave it out; Noctaya runs the engine": "proxy cmdstop healthchecktimeout startport",
    "use defaults, or YAML anchors in a section whose name begins with x-": "macros",
    "use variants, as in variants: {sql: {adapter: ./sql-lora}}": "adapter adapters lora loras loramodules",
    "use variants, as in variants: {cool: {overrides: {temperature: 0}}}": "filters setparams overrides",
    "use preload: true": "hooks",
    "the model's name is the word before the colon; a comment can describe it": "name description",
}
_EXPECTED: Final = {
    "missing": "is required, such as hf://ORG/NAME or the path of a GGUF file",
    "dict_type": "expected lines of NAME: VALUE, without dashes and with a space after the colon",
    "model_type": "expected lines of FIELD: VALUE, without dashes and with a space after the colon",
    "string_type": "expected one path or URI",
    "string_too_short": "expected one path or URI",
    "too_long": f"expected at most {MAX_MODELS} models",
}


def keys_advice(place: FieldPath, document: Any) -> str:
    """Say where a field belongs that looks like `keys`."""
    return _MISPLACED_KEY_FILE if _is_remote_key_file(str(place[-1]), document) else _MISPLACED_KEYS


def _is_remote_key_file(field: str, document: Any) -> bool:
    """Tell whether a stray field is the `keyFile` that a remote model lacks, and not the file's `keys`."""
    models = document["models"].values() if isinstance(document.get("models"), dict) else ()
    is_lacking = any(is_remote(each) and "keyFile" not in each for each in models)
    return is_lacking and re.sub("[-_]", "", field.lower()) == "keyfile"


def _field_names(fields: type[SettingFields | RemoteFields | FileFields]) -> list[str]:
    return [str(each.alias) for each in fields.model_fields.values()]


def field_message(error: Mapping[str, Any], document: Any) -> str:
    """Put one of pydantic's errors into the user's words."""
    if tuple(error["loc"]) == ("keys",):
        return EXPECTED_KEYS
    if tuple(error["loc"]) == ("models",) and error["type"] == "dict_type":
        return "expected a line NAME: SOURCE for each model, without a dash, such as chat: hf://Qwen/Qwen3-8B"
    if error["type"] != "extra_forbidden":
        message = _EXPECTED.get(error["type"], str(error["msg"]).removeprefix("Value error, "))
        # Arguments and variables may hold secrets, and so may a file that was named by mistake.
        is_setting = len(error["loc"]) > 1 and error["loc"][-1] not in _MAY_HOLD_SECRETS
        is_shown = is_setting and isinstance(error["input"], str)
        return f"{error['input'][:40]!r}: {message}" if is_shown else message
    match error["loc"]:
        case ["models", _, "variants", variant, field]:
            return _not_for_variant(variant, field)
        case ["variants"] | ["defaults", "variants"]:
            return "belongs under a model"
    return _unknown_field(error["loc"], document)


def _unknown_field(place: FieldPath, document: Any) -> str:
    *parents, name = map(str, place)
    if parents[:1] == ["models"] and is_remote(document["models"][parents[1]]):
        return _not_for_remote(name)
    if parents[:1] == ["models"] and name == "keyFile":
        return "is for a remote model, which has url in place of source"
    if parents[:1] == ["models"] and name == "source":
        return "a model has either source or command; for another build of its engine, use program"
    known = _field_names({"models": ModelFields}.get(parents[0], SettingFields) if parents else FileFields)
    if parents[:1] == ["models"] and "command" in document["models"][parents[1]]:
        known = _field_names(CommandFields)
    if not parents and (advice := _right_place(name, document)):
        return advice
    if parents and name in SLEEP_AFTER_NAMES:
        return "is given twice, in two spellings"
    word = re.sub("[-_]", "", name.lower())
    is_singular = f"{word}s" in known or f"{word}es" in known
    hints = (hint for hint, words in _FOREIGN_WORDS.items() if word in words.split() and not is_singular)
    return f"unknown field; {next(hints, '') or suggestion(name, known)}"


def setting_meant_by(option: str) -> str | None:
    """Name the setting for which other programs have this option, such as concurrency for --parallel."""
    word = re.sub("[-_]", "", option.lower())
    for name, each in FILE_SETTINGS.items():
        if word in _FOREIGN_WORDS.get(f"use {each.name}", "").split():
            return name
    return None


def _right_place(field: str, document: Any) -> str:
    """Say where a model's field belongs that stands at the top of the file; empty for another word."""
    if field in {*FALLBACK_FIELDS, "source", "url", "command", "healthPath"}:
        return "belongs under a model"
    if field in SETTING_FIELDS:
        return "belongs under defaults, or under a model"
    return _MISPLACED_KEY_FILE if _is_remote_key_file(field, document) else ""


def _not_for_remote(field: str) -> str:
    if field == "source":
        return "a model has either source, to run here, or url, to be a remote model"
    if field in {*SETTING_FIELDS, "variants"}:
        return "does not apply to a remote model, which is always awake and has no engine here"
    if means_url(field):
        return "unknown field; use url"
    if _SECRET_FIELD.search(field):
        return "unknown field; save the key in a file of its own, and give that file's path as keyFile"
    return f"unknown field; {suggestion(field, _field_names(RemoteFields))}"


def _not_for_variant(variant: str, field: str) -> str:
    if variant in VariantFields.model_fields:
        return f"{variant} belongs under a variant's name; check its indentation"
    if field in SETTING_FIELDS:
        return "belongs under the model, whose engine all its variants share"
    if field in {"source", "lora", "path", "uri", "url"}:
        return "unknown field; use adapter"
    advice = suggestion(field, list(VariantFields.model_fields))
    return f"unknown field; a request's parameters belong under defaults or overrides; {advice}"
