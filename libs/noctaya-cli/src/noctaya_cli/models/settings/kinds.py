"""The kinds of values that settings have. Each value arrives as the text that was written.

Every command imports this module for its help, so the parsers import what is slow to load.
"""

# ruff: noqa: PLC0415

import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from difflib import get_close_matches
from typing import TYPE_CHECKING, Any, Final

from noctaya_api.duration import parse_duration
from noctaya_api.v1alpha1.task import Task

from noctaya_cli.models.settings.declaration import Kind
from noctaya_cli.text.amounts import YEAR, bytes_of, duration_text, idle_seconds_of, seconds_of, tokens_of
from noctaya_cli.text.naming import namespace_name

if TYPE_CHECKING:
    from noctaya_api.v1alpha1.inference_runtime import Family

SWITCH_WORDS: Final = {
    **dict.fromkeys(("true", "yes", "on", "1", "t", "y"), True),
    **dict.fromkeys(("false", "no", "off", "0", "f", "n"), False),
}
WHOLE_CONTEXT: Final = -1
"""The value of `context: 0`, which asks for the model's limit. A setting that is left out has 0."""
_OFF: Final = frozenset({"false", "off", "no", "never", "none"})
_NUMBER: Final = r"[0-9]{1,9}(\.[0-9]{1,9})?"
_SCALAR: Final = {"type": ["string", "number", "boolean"]}
_ONE_OR_MORE: Final = {"type": [*_SCALAR["type"], "array"], "items": _SCALAR, "minItems": 1}
_PAIRS: Final = {"type": ["object", "array", "string"], "additionalProperties": _SCALAR}
_TASK_WORDS: Final = {
    "chat": Task.GENERATE,
    "embedding": Task.EMBED,
    "embeddings": Task.EMBED,
    "reranking": Task.RERANK,
    "transcription": Task.TRANSCRIBE,
}


def suggestion(word: str, known: list[str]) -> str:
    """Name the known word that was probably meant, or else the choices."""
    spellings = {each.lower(): each for each in known}
    if close := get_close_matches(word[:100].lower(), spellings, n=1):
        return f"did you mean {spellings[close[0]]}?"
    return f"choose from {', '.join(known[:12])}"


def _any_of(*types: str) -> dict[str, object]:
    return {"anyOf": [{"type": each} for each in types]}


def number(
    least: int,
    most: int,
    what: str = "a whole number",
    *,
    may_be_auto: bool = False,
    schema: Mapping[str, object] | None = None,
) -> Kind[int]:
    """Make the kind of the whole numbers between two limits."""

    def parse(value: Any) -> int | None:
        if may_be_auto and str(value).lower() == "auto":
            return None
        with suppress(ValueError):
            if least <= (found := int(re.sub(r"\.0+$", "", str(value).strip()))) <= most:
                return found
        raise ValueError(f"expected {what} from {least} to {most}{', or auto' if may_be_auto else ''}")

    return Kind(parse, "NUMBER", schema or _any_of("integer", "string"), limits=(least, most))


def _registry(value: Any) -> str:
    registry = str(value).rstrip("/")
    host = r"localhost|[a-z0-9-]+(\.[a-z0-9-]+)+|([a-z0-9.-]+|\[[0-9a-f:]+\]):[0-9]{1,5}"
    if value and not re.fullmatch(rf"({host})(/[a-z0-9][a-z0-9._-]*)*", registry):
        raise ValueError("expected a registry's host and an optional path, such as registry.example.com/team")
    return registry


def _path(value: Any) -> str:
    if not isinstance(value, str) or "\0" in value:
        raise ValueError("expected the path of a file or a folder")
    return value


def _program(value: Any) -> str:
    if not isinstance(value, str) or not value.strip().isprintable():
        raise ValueError("expected the path of one program; its flags go in args")
    return value.strip()


def _cluster_name(value: Any) -> str | None:
    if not isinstance(value, str):
        raise ValueError("expected one name of lower-case letters, digits and dashes")  # noqa: TRY004
    with suppress(ValueError):  # its message repeats the value, which the models file's errors show too
        return namespace_name(value)
    raise ValueError("not a valid name: use lower-case letters, digits and dashes")


def _update_policies() -> list[str]:
    from noctaya_api.v1alpha1.llmservice_update import UpdatePolicy

    return [each.value for each in UpdatePolicy]


def _update_policy(value: Any) -> str:
    word = str(value).capitalize()
    if word not in _update_policies():
        raise ValueError(f"unknown policy; {suggestion(word, _update_policies())}")
    return word


def _switch(value: Any) -> bool:
    if (word := str(value).lower()) not in SWITCH_WORDS:
        raise ValueError("expected true or false")
    return SWITCH_WORDS[word]


def _engines() -> list[str]:
    from noctaya_cli.models.engines import PROGRAMS

    return list(PROGRAMS)


def _engine(value: Any) -> "Family":
    from noctaya_cli.models.engines import ENGINE_NAMES

    if (word := str(value).lower()) not in ENGINE_NAMES:
        raise ValueError(f"unknown engine; {suggestion(word, _engines())}")
    return ENGINE_NAMES[word]


def _task(value: Any) -> Task:
    word = str(value).lower()
    with suppress(ValueError):
        return _TASK_WORDS.get(word) or Task(word)
    raise ValueError(f"unknown task; {suggestion(word, list(Task))}")


def _tokens(value: Any) -> int | None:
    return None if str(value).lower() == "auto" else tokens_of(str(value))


def _context(value: Any) -> int | None:
    return WHOLE_CONTEXT if str(value) == "0" else _tokens(value)


def tokens_or_integer(text: str) -> int | None:
    """Extend a number of tokens to integers such as +4096."""
    with suppress(ValueError):
        if 1 <= int(text) <= 1 << 30:
            return int(text)
    return _context(text)


def _bytes(value: Any) -> int:
    with suppress(ValueError):
        if 1 << 26 <= (size := bytes_of(str(value))) <= 1 << 50:
            return size
    raise ValueError("expected a size of at least 64Mi with its unit, such as 6Gi or 6.5GB")


def _bytes_or_off(value: Any) -> int:
    return 0 if str(value).lower() in {*_OFF, "0"} else _bytes(value)


def _idle_time(value: Any) -> str:
    return duration_text(0 if value == "0" else _duration(str(value), idle_seconds_of, other="never"))


def _standby(value: Any) -> str:
    if str(value).lower() in {*_OFF, "0"}:
        return ""
    return duration_text(_duration(str(value), seconds_of, other="false") or None)


def _duration(text: str, parse: Callable[[str], float], *, other: str) -> float:
    if re.fullmatch(_NUMBER, text):
        raise ValueError(f"the number has no unit; write {text}s for seconds, or {text}m for minutes")
    with suppress(ValueError):
        if 0 <= (seconds := parse(text)) <= YEAR and seconds.is_integer():
            return seconds
    raise ValueError(
        f"expected a duration in whole seconds up to 365 days, such as 30m, 8h or 2d, or {other}"
    )


def _one_fallback(value: Any) -> str:
    if isinstance(value, str):
        return value
    raise ValueError("expected the name of one model of this file; a model has only one fallback")


def _wait(value: Any) -> float:
    if re.fullmatch(_NUMBER, text := str(value)) and float(text):
        raise ValueError(f"the number has no unit; write {text}s for seconds")
    with suppress(ValueError):
        if 0 <= (seconds := seconds_of(text)) <= YEAR:
            return seconds
    raise ValueError("expected a duration, such as 500ms, 2s or 1m")


def _fallback_after(value: Any) -> str:
    if str(value).lower() in _OFF:
        raise ValueError("expected a duration, such as 2s; without `fallback`, requests wait for this model")
    return duration_text(_wait(value) or None)


def _overflow_after(value: Any) -> str | None:
    return None if str(value).lower() in _OFF else duration_text(_wait(value))


def with_fractions(kind: Kind[str], *, least: float) -> Callable[[str], str | None]:
    """Extend a kind of duration to fractions of a second."""

    def parse(text: str) -> str | None:
        with suppress(ValueError):
            if least <= (seconds := seconds_of(text)) <= YEAR:
                return duration_text(seconds)
        return kind.parse(text)

    return parse


def standby_as_typed(text: str) -> str:
    """Keep a spelling that manifests take too, such as 90s, since clusters store a digest of it."""
    with suppress(ValueError):
        if 1 <= parse_duration(text) <= YEAR:
            return text
    return _standby(text)


def _words(value: Any) -> tuple[str, ...]:
    from noctaya_cli.models.settings.arguments import words_of

    return tuple(words_of(value))


def _variables(value: Any) -> Mapping[str, str]:
    from noctaya_cli.models.settings.arguments import variables_of

    return variables_of(value)


def _labels(value: Any) -> str:
    from noctaya_cli.models.settings.selector import parse_selector, selector_text

    return selector_text(parse_selector(value))


def _common_labels(value: Any) -> str:
    from noctaya_api.v1alpha1._common_metadata import MAX_KEYS, is_key, is_reserved

    from noctaya_cli.models.settings.selector import labels_of, selector_text

    labels = labels_of(value, example="team=ml, with up to 63 letters, digits, -, _ and . on each side")
    if len(labels) > MAX_KEYS:
        raise ValueError(f"expected at most {MAX_KEYS} labels")
    for key in labels:
        if not is_key(key):
            raise ValueError(f"{key[:80]} is not a key such as team or example.com/cost-centre")
        if is_reserved(key) or key == "gateway":  # by which `deploy` puts a service behind an LLMGateway
            raise ValueError(f"{key} steers Noctaya, Kubernetes or another controller; choose another key")
    return selector_text(labels)


def _taints(texts: list[str]) -> str:
    from noctaya_cli.models.settings.selector import parse_toleration

    taints = sorted({taint for text in texts for taint in text.split(",")})
    for taint in taints:
        parse_toleration(taint)
    return ",".join(taints)


SWITCH: Final = Kind(_switch, "", _any_of("boolean", "null"))
TEXT: Final = Kind(str, "TEXT")
REGISTRY: Final = Kind(_registry, "HOST")
PATH: Final = Kind(_path, "PATH", _any_of("string", "null"))
PROGRAM: Final = PATH._replace(parse=_program)
OBJECT_NAME: Final = Kind(str, "NAME")
"""The name of a Kubernetes object, which the command checks."""
CLUSTER_NAME: Final[Kind[str]] = Kind(_cluster_name, "NAME", _any_of("string", "null"))
"""Such a name that the models file may give too."""
MODEL_NAME: Final = Kind(_one_fallback, "NAME", _any_of("string", "null"))
ENGINE: Final = Kind(_engine, "NAME", choices=_engines)
TASK: Final = Kind(_task, "NAME", choices=lambda: [*Task, *_TASK_WORDS])
UPDATE_POLICY: Final = Kind(_update_policy, "POLICY", choices=_update_policies)
TOKENS: Final[Kind[int]] = Kind(_tokens, "TOKENS", _any_of("integer", "string"))
CONTEXT: Final = TOKENS._replace(parse=_context)
SIZE: Final = Kind(_bytes, "SIZE")
"""In bytes."""
SIZE_OR_OFF: Final = Kind(_bytes_or_off, "SIZE", _any_of("string", "boolean", "integer"))
IDLE_TIME: Final = Kind(_idle_time, "DURATION", _any_of("string", "boolean"))
"""As all durations, a text that manifests take, such as 1h30m."""
DURATION_OR_OFF: Final = Kind(_standby, "DURATION", _any_of("string", "boolean"))
WAIT: Final = Kind(_fallback_after, "DURATION", _any_of("string", "integer"))
WAIT_OR_NEVER: Final[Kind[str]] = Kind(_overflow_after, "DURATION", WAIT.schema)
PRIORITY: Final = number(
    1 - 2**31,
    2**31 - 1,
    schema={"type": "integer", "default": 0, "exclusiveMinimum": -(2**31), "exclusiveMaximum": 2**31},
)
REQUESTS: Final = number(
    1, 1000, schema={"anyOf": [{"maximum": 1000, "minimum": 1, "type": "integer"}, {"type": "null"}]}
)
WORDS: Final = Kind(_words, "ARGUMENT", {"type": ["array", "string"], "items": _SCALAR, "default": []})
VARIABLES: Final = Kind(_variables, "NAME=VALUE", _PAIRS, may_repeat=True)
LABELS: Final = Kind(_labels, "KEY=VALUE", _PAIRS | {"additionalProperties": _ONE_OR_MORE}, may_repeat=True)
"""As KEY=VALUE or `KEY in (A,B)`, sorted and separated by commas."""
COMMON_LABELS: Final = Kind(_common_labels, "KEY=VALUE", _PAIRS, may_repeat=True)
TAINTS: Final = Kind(_taints, "KEY[=VALUE]", may_repeat=True)
"""As `kubectl taint` takes them, sorted and separated by commas."""
