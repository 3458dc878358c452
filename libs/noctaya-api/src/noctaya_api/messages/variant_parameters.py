"""Which parameters a variant may have, and where each API has them. Pure."""

from __future__ import annotations

import difflib
import re
from collections.abc import Callable, Iterable, Mapping
from enum import StrEnum
from typing import Any, Final, NamedTuple


class Api(StrEnum):
    """An API for generating text, by its path."""

    CHAT = "/v1/chat/completions"
    COMPLETIONS = "/v1/completions"
    RESPONSES = "/v1/responses"
    MESSAGES = "/v1/messages"
    OLLAMA = "/api/chat"


class Edit(NamedTuple):
    """What a parameter means for a request. A place is a member, or `outer.inner` within an object."""

    values: Mapping[str, object]
    rivals: tuple[str, ...] = ()
    """The further places in which a client can set the same thing."""


class _Kind(NamedTuple):
    words: str
    fits: Callable[[Any], bool]


def _number(least: float, most: float) -> _Kind:
    return _Kind(
        f"a number from {least} to {most}",
        lambda value: type(value) in (int, float) and least <= value <= most,
    )


def _whole(least: int) -> _Kind:
    return _Kind(f"a whole number from {least}", lambda value: type(value) is int and least <= value < 2**63)


def _is_list_of(value: object, fits: Callable[[Any], bool]) -> bool:
    return isinstance(value, list | tuple) and all(map(fits, value))


def _is_function(value: object) -> bool:
    match value:
        case {"type": "function", "function": {"name": str()}}:
            return True
    return False


def _is_format(value: object) -> bool:
    match value:
        case {"type": "text" | "json_object"} | {"type": "json_schema", "json_schema": {"schema": {}}}:
            return True
    return False


_TEXT: Final = _Kind("text", lambda value: isinstance(value, str))
_TEXTS: Final = _Kind("a list of texts", lambda value: _is_list_of(value, _TEXT.fits))
_SWITCH: Final = _Kind("true or false", lambda value: isinstance(value, bool))
_OBJECT: Final = _Kind("a mapping", lambda value: isinstance(value, Mapping))
_LEVELS: Final = ("low", "medium", "high")
_TOOL_CHOICES: Final = {"auto": "auto", "none": "none", "required": "any"}
"""With Anthropic's word for each."""
_TEMPLATE: Final = "chat_template_kwargs"

_BEYOND_OPENAI: Final = {
    "top_k": _whole(-1),
    "min_p": _number(0, 1),
    "repetition_penalty": _number(0, 10),
    _TEMPLATE: _OBJECT,
}
"""vLLM, SGLang and llama.cpp take these too, and model cards recommend them."""
_KINDS: Final = {
    "think": _Kind("true, false, low, medium or high", lambda value: _SWITCH.fits(value) or value in _LEVELS),
    "temperature": _number(0, 2),
    "top_p": _number(0, 1),
    "seed": _whole(-1),
    "top_logprobs": _whole(0),
    "stop": _Kind("text or a list of texts", lambda value: _TEXT.fits(value) or _TEXTS.fits(value)),
    "response_format": _Kind("of the type text, json_object, or json_schema with a schema", _is_format),
    "tools": _Kind("a list of functions", lambda value: _is_list_of(value, _is_function)),
    "tool_choice": _Kind(
        "auto, none, required or a function", lambda value: str(value) in _TOOL_CHOICES or _is_function(value)
    ),
    "modalities": _TEXTS,
    **dict.fromkeys(("presence_penalty", "frequency_penalty"), _number(-2, 2)),
    **dict.fromkeys(("max_tokens", "max_completion_tokens", "n"), _whole(1)),
    **dict.fromkeys(("logprobs", "parallel_tool_calls", "store"), _SWITCH),
    **dict.fromkeys(("reasoning_effort", "verbosity", "service_tier", "user", "safety_identifier"), _TEXT),
    **dict.fromkeys(("prompt_cache_key", "prompt_cache_retention"), _TEXT),
    **dict.fromkeys(("logit_bias", "metadata", "audio", "prediction", "web_search_options"), _OBJECT),
    **_BEYOND_OPENAI,
}
_OTHER_NAMES: Final = {
    **dict.fromkeys(("num_predict", "n_predict"), "max_tokens"),
    "enable_thinking": "think",
    "format": "response_format",
    "stop_sequences": "stop",
}
"""What other APIs call a parameter, where the spelling doesn't lead to it."""
_OF_THE_CLIENT: Final = ("model", "messages", "stream", "stream_options")
_MAX_DEPTH: Final = 254
"""The most lists and mappings around a value in a parameter. Pydantic can't write more."""
_SURROGATE: Final = re.compile(r"[\ud800-\udfff]")


def parameter_problems(parameters: Mapping[str, object]) -> list[str]:
    """Say what is wrong with a variant's `defaults` or `overrides`; empty if nothing is."""
    problems = []
    for name, value in parameters.items():
        if name in _OF_THE_CLIENT:
            problems.append(f"{name} can be set only by the client")
        elif name not in _KINDS:
            problems.append(f"{name} is no parameter; {_advice(str(name))}")
        elif problem := _json_problem(value):
            problems.append(f"{name} {problem}")
        elif not _KINDS[name].fits(value):
            problems.append(f"{name} must be {_KINDS[name].words}")
    return problems


def _json_problem(value: object) -> str:
    """Say why a value can't be written as JSON; empty if it can."""
    level = [value]
    for _ in range(_MAX_DEPTH + 1):
        if any(isinstance(each, str) and _SURROGATE.search(each) for each in level):
            return "has half of a surrogate pair; write the character itself in place of its escape"
        level = [inner for each in level for inner in _parts_of(each)]
        if not level:
            return ""
    return f"is nested deeper than {_MAX_DEPTH} levels"


def _parts_of(value: object) -> Iterable[object]:
    if isinstance(value, Mapping):
        return (*value.keys(), *value.values())
    return value if isinstance(value, list | tuple) else ()


def _advice(name: str) -> str:
    close = difflib.get_close_matches(_OTHER_NAMES.get(name, name), _KINDS, n=1)
    return f"did you mean {close[0]}?" if close else "use think or a member of OpenAI's chat request"


def _same(*names: str) -> dict[str, str]:
    return {name: name for name in names}


_SAMPLING: Final = (
    *("temperature", "top_p", "top_k", "min_p", "seed", "stop"),
    *("presence_penalty", "frequency_penalty", "repetition_penalty"),
)
_PLACES: Final = {
    Api.CHAT: {**_same(*_KINDS), "think": "reasoning_effort"},
    Api.COMPLETIONS: _same(*_SAMPLING, "max_tokens", "n", "logit_bias", "user"),
    Api.RESPONSES: {
        **_same(*_SAMPLING, _TEMPLATE, "tools", "tool_choice", "parallel_tool_calls", "top_logprobs"),
        **_same("store", "metadata", "service_tier", "user", "safety_identifier"),
        **_same("prompt_cache_key", "prompt_cache_retention"),
        **dict.fromkeys(("think", "reasoning_effort"), "reasoning.effort"),
        "max_tokens": "max_output_tokens",
        "response_format": "text.format",
        "verbosity": "text.verbosity",
    },
    Api.MESSAGES: {
        **_same("temperature", "top_p", "top_k", "max_tokens", "tools", "tool_choice", _TEMPLATE),
        **dict.fromkeys(("think", "reasoning_effort"), "output_config.effort"),
        "stop": "stop_sequences",
    },
    Api.OLLAMA: {
        **{name: f"options.{name}" for name in _SAMPLING},
        **_same("tools", "logprobs", "top_logprobs"),
        **dict.fromkeys(("think", "reasoning_effort"), "think"),
        "repetition_penalty": "options.repeat_penalty",
        "max_tokens": "options.num_predict",
        "response_format": "format",
    },
}
"""Where each API has a parameter. For `think`, that is the place of its level."""

_BEYOND_RESPONSES: Final = ("seed", "stop", "presence_penalty", "frequency_penalty", *_BEYOND_OPENAI)
_PLAIN_SERVER: Final[dict[Api, Iterable[str]]] = {
    Api.CHAT: _BEYOND_OPENAI,
    Api.COMPLETIONS: _BEYOND_OPENAI,
    Api.RESPONSES: _BEYOND_RESPONSES,
    Api.MESSAGES: (_TEMPLATE,),
}
_IGNORED: Final[dict[str, dict[Api, Iterable[str]]]] = {
    "sglang": {Api.RESPONSES: ("seed",), Api.MESSAGES: (_TEMPLATE,)},
    "llamacpp": {Api.RESPONSES: ("response_format",)},
    "ollama": _PLAIN_SERVER,
    "remote": _PLAIN_SERVER,
}
"""The parameters that an engine does not read on an API."""
_RIVALS: Final = {
    "max_tokens": ("max_tokens", "max_completion_tokens", "n_predict"),
    "n": ("n_cmpl",),
    "response_format": ("response_format", "json_schema", "grammar", "structured_outputs", "regex", "ebnf"),
}
_SYNONYMS: Final = {"max_completion_tokens": "max_tokens"}
_THINKING_SWITCHES: Final = (f"{_TEMPLATE}.enable_thinking", f"{_TEMPLATE}.thinking")
"""Qwen's templates read the first, and DeepSeek's the second."""
_TEMPLATE_LEVEL: Final = f"{_TEMPLATE}.reasoning_effort"


def _place(name: str, api: Api, engine: str) -> str:
    """Return where a request has the parameter; empty if it has none."""
    if name in _IGNORED.get(engine, {}).get(api, ()):
        return ""
    place = _PLACES[api].get(_SYNONYMS.get(name, name), "")
    return "repeat_penalty" if (engine, place) == ("llamacpp", "repetition_penalty") else place


def unmapped(parameters: Iterable[str], engine: str) -> dict[str, tuple[str, ...]]:
    """Name the parameters that have no effect on an API of this engine, by the API's path."""
    names = tuple(parameters)
    lacking = {api.value: tuple(name for name in names if not _place(name, api, engine)) for api in Api}
    return {path: found for path, found in lacking.items() if found}


def edits_for(parameters: Mapping[str, Any], api: Api, engine: str) -> list[Edit]:
    """Map valid parameters to an API of an engine's family, or of a `remote` model."""
    edits = []
    for name, value in parameters.items():
        if not (place := _place(name, api, engine)):
            continue
        if name in ("think", "reasoning_effort"):
            edits.append(_thinking(False if value == "none" else value, place, api, engine))
        elif name == _TEMPLATE:
            edits += (Edit({f"{place}.{key}": item}) for key, item in value.items())
        else:
            rivals = _RIVALS.get(_SYNONYMS.get(name, name), ())
            edits.append(Edit({place: _in_form_of(api, name, value)}, rivals))
    return edits


def clients_choice(stated: Mapping[str, object]) -> dict[str, object]:
    """Read the parameter that a client means by its values in the places of one edit; empty if unclear."""
    for name in ("max_tokens", "n"):
        for count in filter(_KINDS[name].fits, map(stated.get, _RIVALS[name])):
            return {name: count}
    for switch in filter(_SWITCH.fits, map(stated.get, (*_THINKING_SWITCHES, "thinking"))):
        return {"think": switch}
    match stated.get("thinking"):
        case {"type": kind}:
            return {"think": kind != "disabled"}
    for place, level in stated.items():
        if place.endswith("effort"):
            return {"think": level if level in _LEVELS else level != "none"}
    return {}


def _thinking(think: bool | str, level_place: str, api: Api, engine: str) -> Edit:
    if api is not Api.CHAT and isinstance(think, str) and think not in _LEVELS:
        think = "low" if think == "minimal" else "high"
    if api is Api.OLLAMA:
        return Edit({level_place: think})
    values: dict[str, object] = {}
    if _place(_TEMPLATE, api, engine):
        values |= dict.fromkeys(_THINKING_SWITCHES, bool(think))
    elif api is Api.MESSAGES and engine != "remote":
        values["thinking"] = {"type": "enabled" if think else "disabled"}
    elif engine == "ollama":
        values[level_place] = "medium" if think else "none"
    if isinstance(think, str):
        values[_TEMPLATE_LEVEL if engine == "llamacpp" else level_place] = think
    return Edit(values, (level_place, "reasoning.effort", "thinking", _TEMPLATE_LEVEL, *_THINKING_SWITCHES))


def _in_form_of(api: Api, name: str, value: Any) -> object:  # noqa: PLR0911  one for each form
    match api, name, value:
        case _, "stop", str():
            return [value]
        case _, "tools", _:
            return [_in_form_of(api, "tool", tool) for tool in value]
        case Api.RESPONSES, "tool" | "tool_choice" | "response_format", {"type": kind}:
            return {**value.get(kind, {}), "type": kind}
        case Api.MESSAGES, "tool", {"function": function}:
            named = {key: function[key] for key in ("name", "description") if key in function}
            return {**named, "input_schema": function.get("parameters", {"type": "object"})}
        case Api.MESSAGES, "tool_choice", {"function": function}:
            return {"type": "tool", "name": function["name"]}
        case Api.MESSAGES, "tool_choice", _:
            return {"type": _TOOL_CHOICES[value]}
        case Api.OLLAMA, "response_format", {"type": "json_schema"}:
            return value["json_schema"]["schema"]
        case Api.OLLAMA, "response_format", {"type": kind}:
            return "json" if kind == "json_object" else None
    return value
