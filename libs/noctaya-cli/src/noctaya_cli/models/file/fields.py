"""The fields of a models file. Each value arrives as the text that was written, so `on` and `0.90` stay."""

import re
from collections.abc import Callable
from contextlib import suppress
from difflib import get_close_matches
from typing import Annotated, Any, Final

from noctaya_api._shared.gateway.aliases import is_model_name
from noctaya_api._shared.weights.hub_page import read_address
from noctaya_api.remote_models import url_problem
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from pydantic import (
    AliasChoices,
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    PlainValidator,
    WithJsonSchema,
    model_validator,
)
from pydantic.alias_generators import to_camel

from noctaya_cli.errors import OptionError
from noctaya_cli.models.engines import PROGRAMS, parse_engine
from noctaya_cli.models.settings.arguments import variables_of, words_of
from noctaya_cli.models.settings.selector import labels_of
from noctaya_cli.text.amounts import (
    MAX_CONCURRENCY,
    MAX_REPLICAS,
    YEAR,
    bytes_of,
    idle_seconds_of,
    seconds_of,
    tokens_of,
)

MAX_MODELS: Final = 1000
DEFAULT_SLEEP_AFTER: Final = 3600.0
_SCALAR: Final = {"type": ["string", "number", "boolean"]}
SLEEP_AFTER_NAMES: Final = ("sleepAfter", "sleep_after", "sleep-after")
FALLBACK_FIELDS: Final = ("fallback", "fallbackAfter", "overflowAfter", "requestsToWake")
"""The settings that a model can have, but `defaults` can't."""
_MAX_URL_LENGTH: Final = 2048
_REQUEST_PATH: Final = re.compile(r"/(chat/completions|completions|responses|messages|embeddings|models)$")
_OFF: Final = frozenset({"false", "off", "no", "never", "none", "0"})
_TASK_WORDS: Final = {
    "chat": Task.GENERATE,
    "embedding": Task.EMBED,
    "embeddings": Task.EMBED,
    "reranking": Task.RERANK,
    "transcription": Task.TRANSCRIBE,
}


def suggestion(word: str, known: list[str]) -> str:
    """The known word that was probably meant, or else the choices."""
    spellings = {each.lower(): each for each in known}
    if close := get_close_matches(word[:100].lower(), spellings, n=1):
        return f"did you mean {spellings[close[0]]}?"
    return f"choose from {', '.join(known[:12])}"


def _engine(value: Any) -> Family:
    try:
        return parse_engine(str(value))
    except OptionError:
        raise ValueError(f"unknown engine; {suggestion(str(value), list(PROGRAMS))}") from None


def _task(value: Any) -> Task:
    word = str(value).lower()
    with suppress(ValueError):
        return _TASK_WORDS.get(word) or Task(word)
    raise ValueError(f"unknown task; {suggestion(word, list(Task))}")


def _tokens(value: Any) -> int | None:
    return None if str(value).lower() == "auto" else tokens_of(str(value))


def _concurrency(value: Any) -> int | None:
    if (text := str(value).lower()) == "auto":
        return None
    if re.fullmatch("[0-9]{1,9}", text) and 1 <= int(text) <= MAX_CONCURRENCY:
        return int(text)
    raise ValueError(f"expected a number of requests from 1 to {MAX_CONCURRENCY}, or auto")


def _min_replicas(value: Any) -> int:
    return _replicas(value, least=0)


def _max_replicas(value: Any) -> int:
    return _replicas(value, least=1)


def _replicas(value: Any, *, least: int) -> int:
    if re.fullmatch("[0-9]{1,9}", text := str(value)) and least <= int(text) <= MAX_REPLICAS:
        return int(text)
    raise ValueError(f"expected a whole number of replicas from {least} to {MAX_REPLICAS}")


def replicas_problem(
    least: int | None, most: int | None, *, has_standby: bool, spell: Callable[[str], str]
) -> str:
    """Say why a model can't have these replicas; empty if it can. `spell` writes a field's name."""
    minimum, maximum = spell("minReplicas"), spell("maxReplicas")
    if least and least > (most or 1):
        limit = f"{maximum} {most}" if most else f"{maximum}, which is 1 unless given"
        return f"{minimum} {least} is above {limit}; set {maximum} to {least} or more"
    if has_standby and most and most > 1:
        return f"{spell('standby')} works with one replica; turn it off, or set {maximum} to 1"
    return ""


def _bytes(value: Any) -> int:
    with suppress(ValueError):
        if 1 << 26 <= (size := bytes_of(str(value))) <= 1 << 50:
            return size
    raise ValueError("expected a size of at least 64Mi with its unit, such as 6Gi or 6.5GB")


def sleep_after_of(value: Any) -> float:
    """Read an idle time as seconds. Raises ValueError."""
    return 0.0 if value == "0" else _duration(str(value), idle_seconds_of, other="never")


def _standby(value: Any) -> float:
    return 0.0 if str(value).lower() in _OFF else _duration(str(value), seconds_of, other="false")


def _duration(text: str, parse: Callable[[str], float], *, other: str) -> float:
    if re.fullmatch(r"[0-9]{1,9}(\.[0-9]{1,9})?", text):
        raise ValueError(f"the number has no unit; write {text}s for seconds, or {text}m for minutes")
    with suppress(ValueError):
        if 0 <= (seconds := parse(text)) <= YEAR and seconds.is_integer():
            return seconds
    raise ValueError(
        f"expected a duration in whole seconds up to 365 days, such as 30m, 8h or 2d, or {other}"
    )


def _one_fallback(value: Any) -> str | None:
    if value is None or isinstance(value, str):
        return value
    raise ValueError("expected the name of one model of this file; a model has only one fallback")


def _fallback_after(value: Any) -> float:
    if re.fullmatch(r"[0-9]{1,9}(\.[0-9]{1,9})?", text := str(value)) and float(text):
        raise ValueError(f"the number has no unit; write {text}s for seconds")
    with suppress(ValueError):
        if 0 <= (seconds := seconds_of(text)) <= YEAR:
            return seconds
    raise ValueError("expected a duration, such as 500ms, 2s or 1m")


def _url(value: Any) -> str:
    """Check a base URL. No message repeats the URL, which may hold a key."""
    url = re.sub("(?i)^https?:", lambda scheme: scheme[0].lower(), str(value).strip().rstrip("/"))
    if len(url) > _MAX_URL_LENGTH:
        raise ValueError(f"a URL may have at most {_MAX_URL_LENGTH} characters")
    if read_address(url) or re.match(r"(hf|modelscope|s3|ollama)://|[/~.]", url):
        raise ValueError("this is the place of a model's files; use source in place of url")
    if problem := url_problem(url):
        has_extras = url.startswith("http") and not {"@", "?"}.isdisjoint(url) and "api-version=" not in url
        raise ValueError(problem + ("; a key belongs in a file, which keyFile names" if has_extras else ""))
    if found := _REQUEST_PATH.search(url):
        raise ValueError(f"leave out {found[0]}; the URL is the base of the API, which often ends in /v1")
    return url


def _remote_name(value: Any) -> str | None:
    if value is None or (isinstance(value, str) and is_model_name(value)):
        return value
    raise ValueError("expected the model's name on that server")


class _Fields(BaseModel):
    model_config = ConfigDict(
        frozen=True, extra="forbid", alias_generator=to_camel, use_attribute_docstrings=True
    )


class Settings(_Fields):
    """The settings of a model. Noctaya chooses those that are left out."""

    @model_validator(mode="before")
    @classmethod
    def _without_emptied(cls, value: Any) -> Any:
        """Leave out a field without a value, such as `args:` above lines that were commented out."""
        if not isinstance(value, dict):
            return value
        names = {*map(to_camel, Settings.model_fields), *SLEEP_AFTER_NAMES}
        known = names - {"preload"}  # its null cancels the default
        return {name: each for name, each in value.items() if each is not None or name not in known}

    engine: Annotated[Family | None, BeforeValidator(_engine), WithJsonSchema({"enum": list(PROGRAMS)})] = (
        None
    )
    """The engine; by default the best one for the model."""
    task: Annotated[Task | None, BeforeValidator(_task), WithJsonSchema({"enum": [*Task, *_TASK_WORDS]})] = (
        None
    )
    """What the model is for, if its files don't say."""
    context: Annotated[int | None, BeforeValidator(_tokens, int | str)] = None
    """The context in tokens, such as 65536 or 64k."""
    concurrency: Annotated[int | None, BeforeValidator(_concurrency, int | str)] = None
    """How many requests the model works on at once, such as 4. Further requests wait their turn."""
    min_replicas: Annotated[int | None, BeforeValidator(_min_replicas, int | str)] = None
    """How many replicas run even without requests; 0 by default."""
    max_replicas: Annotated[int | None, BeforeValidator(_max_replicas, int | str)] = None
    """How many replicas may run when the model is busy; 1 by default."""
    args: Annotated[
        tuple[str, ...],
        BeforeValidator(words_of),
        WithJsonSchema({"type": ["array", "string"], "items": _SCALAR}),
    ] = ()
    """Arguments for the engine. A model's arguments are appended to those under defaults."""
    env: Annotated[
        dict[str, str],
        BeforeValidator(variables_of),
        WithJsonSchema({"type": ["object", "array", "string"], "additionalProperties": _SCALAR}),
    ] = Field(default_factory=dict)
    """Environment variables for the engine. A model's variables are added to those under defaults."""
    memory: Annotated[int | None, BeforeValidator(_bytes, str)] = None
    """The memory that the model takes on each accelerator, or on CPUs in RAM, such as 6Gi."""
    sleep_after: Annotated[float | None, BeforeValidator(sleep_after_of, str | bool)] = Field(
        default=None, validation_alias=AliasChoices(*SLEEP_AFTER_NAMES)
    )
    """Idle time until the model stops or goes on standby, such as 30m, 2 days or never; 1h by default."""
    standby: Annotated[float | None, BeforeValidator(_standby, str | bool)] = None
    """Experimental: how long an idle vLLM or SGLang model stays in host memory, such as 8h, or false."""
    preload: bool | None = None
    """Whether the model starts without a request, if it fits."""
    priority: Annotated[int, Field(gt=-(2**31), lt=2**31)] = 0
    """Models with a higher number get room first and yield it last."""
    node_selector: Annotated[
        dict[str, str] | None,
        BeforeValidator(labels_of),
        WithJsonSchema({"type": ["object", "array", "string"], "additionalProperties": _SCALAR}),
    ] = None
    """On a cluster: the labels of the nodes to run on. A model's labels replace those under defaults."""
    accelerator_memory: Annotated[int | None, BeforeValidator(_bytes, str)] = None
    """On a cluster: the memory of each accelerator, such as 24G, if the nodes' labels name no card."""
    isolate_engine: bool | None = None
    """On a cluster: whether a NetworkPolicy admits only the gateway to the engine; false by default."""
    fallback: Annotated[str | None, BeforeValidator(_one_fallback)] = None
    """Another model of this file, remote or not, which answers while this model can't."""
    fallback_after: Annotated[float | None, BeforeValidator(_fallback_after, str | int)] = None
    """How long a request waits for this model before the fallback answers, such as 2s; 0 by default."""
    overflow_after: Annotated[float | None, BeforeValidator(_fallback_after, str | int)] = None
    """How long a request waits for this busy model before the fallback answers, such as 5s; off if absent."""
    requests_to_wake: Annotated[int, Field(ge=1, le=1000)] | None = None
    """So many requests within ten minutes start this model; 1 by default. The fallback answers meanwhile."""


class ModelFields(Settings):
    """A model with settings of its own."""

    source: Annotated[str, Field(min_length=1)]
    """An hf://, modelscope://, s3:// or ollama:// URI, a GGUF file, or a folder."""


class RemoteFields(_Fields):
    """A model on another server with OpenAI's API."""

    url: Annotated[str, BeforeValidator(_url)]
    """The base URL of that API, such as https://api.example.com/v1."""
    model: Annotated[str | None, BeforeValidator(_remote_name)] = None
    """The model's name on that server; by default its name here."""
    context: Annotated[int | None, BeforeValidator(_tokens, int | str)] = None
    """The model's context in tokens, such as 128k, which clients are told."""
    key_file: Annotated[str, Field(min_length=1)] | None = None
    """The path of a file with the key for that server, relative to the models file."""


def means_url(field: str) -> bool:
    """Tell whether a field has the name that other programs use for `url`."""
    return re.sub("[-_]", "", field.lower()) in {"baseurl", "apibase", "endpoint"}


def is_remote(value: Any) -> bool:
    """Tell whether a model of the file is written as a remote model."""
    if not isinstance(value, dict):
        return False
    return "url" in value or ("source" not in value and any(means_url(str(each)) for each in value))


def _model(value: Any) -> ModelFields | RemoteFields:
    if is_remote(value):
        return RemoteFields.model_validate(value)
    long_form = {"source": value} if isinstance(value, str) else {} if value is None else value
    return ModelFields.model_validate(long_form)


_Model = Annotated[ModelFields | RemoteFields, PlainValidator(_model, str | ModelFields | RemoteFields)]


class FileFields(_Fields):
    """The models that `noctaya run` serves and `noctaya deploy` brings to a cluster."""

    model_config = ConfigDict(title="Noctaya's models file")

    models: dict[str, _Model] = Field(default_factory=dict, max_length=MAX_MODELS)
    """Each model's source or settings, under the name that clients ask for."""
    defaults: Settings = Field(default_factory=Settings)
    """Settings for all models."""
    aliases: dict[
        str, Annotated[Any, WithJsonSchema({"type": ["string", "array"], "items": {"type": "string"}})]
    ] = Field(default_factory=dict)
    """Further names or patterns. Each maps to a model, or to a list whose first awake model answers."""
    keys: Annotated[str, Field(min_length=1)] | None = None
    """The path of the key file, relative to the models file. By default, or with none, no key is needed."""
