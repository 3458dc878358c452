"""The fields of a models file. Each value arrives as the text that was written, so `on` and `0.90` stay."""

import re
import shlex
from collections.abc import Callable
from contextlib import suppress
from difflib import get_close_matches
from typing import Annotated, Any, Final

from noctaya_api.duration import parse_duration
from noctaya_api.quantity import parse_quantity
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, WithJsonSchema
from pydantic.alias_generators import to_camel

from noctaya_cli.models.engines import PROGRAMS, parse_engine
from noctaya_cli.models.errors import OptionError

MAX_MODELS: Final = 1000
DEFAULT_SLEEP_AFTER: Final = 3600.0
_SCALAR: Final = {"type": ["string", "number", "boolean"]}
_FLAG_AND_VALUE: Final = re.compile(r"--?[A-Za-z][\w.-]*\s")
_OFF: Final = frozenset({"false", "off", "no"})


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
        return Task.GENERATE if word == "chat" else Task(word)
    raise ValueError(f"unknown task; {suggestion(word, list(Task))}")


def _tokens(value: Any) -> int:
    if found := re.fullmatch(r"([1-9][0-9]{0,7})(k?)", str(value).lower().replace("_", "")):
        return int(found[1]) * (1024 if found[2] else 1)
    raise ValueError("expected a number of tokens, such as 32768 or 32k")


def _bytes(value: Any) -> int:
    with suppress(ValueError):
        if 1 << 26 <= (size := int(parse_quantity("".join(str(value).split()).removesuffix("B")))) <= 1 << 50:
            return size
    raise ValueError("expected a size of at least 64Mi with its unit, such as 6Gi")


def _seconds(most: str, *, may_be_off: bool = False) -> Callable[[Any], float]:
    def parse(value: Any) -> float:
        if may_be_off and str(value).lower() in _OFF:
            return 0.0
        with suppress(ValueError):
            seconds = parse_duration("".join(str(value).split()))
            if 0 <= seconds <= parse_duration(most) and seconds.is_integer():
                return seconds
        raise ValueError(f"expected a duration of at most {most} in h, m or whole s, such as 30m")

    return parse


def _words(value: Any) -> list[str]:
    """A command line is split as a shell would; lines of a Modelfile stay whole."""
    if isinstance(value, str):
        is_flags = value.lstrip().startswith("-")
        return shlex.split(value.replace("\\\n", "")) if is_flags else value.strip().splitlines()
    if not isinstance(value, list) or not all(isinstance(each, str) for each in value):
        raise ValueError("expected a list of words, such as [--threads, 4]; put JSON in quotes")
    return [word for each in value for word in (shlex.split(each) if _FLAG_AND_VALUE.match(each) else [each])]


def _variables(value: Any) -> dict[str, str]:
    if isinstance(value, list) and all(isinstance(each, str) and "=" in each for each in value):
        value = dict(each.split("=", 1) for each in value)
    if not isinstance(value, dict) or not all(isinstance(each, str | None) for each in value.values()):
        raise ValueError("expected variables with their values, such as {OMP_NUM_THREADS: 4}")
    for name in value:
        if not re.fullmatch(r"[A-Za-z_]\w*", name, re.ASCII):
            raise ValueError(f"{name!r} is not a variable's name; write NAME: value")
    return {name: each or "" for name, each in value.items()}


class _Fields(BaseModel):
    model_config = ConfigDict(
        frozen=True, extra="forbid", alias_generator=to_camel, use_attribute_docstrings=True
    )


class Settings(_Fields):
    """The settings of a model. Noctaya chooses those that are left out."""

    engine: Annotated[Family | None, BeforeValidator(_engine), WithJsonSchema({"enum": list(PROGRAMS)})] = (
        None
    )
    """The engine; by default the best one for the model."""
    task: Annotated[Task | None, BeforeValidator(_task), WithJsonSchema({"enum": [*Task, "chat"]})] = None
    """What the model is for, if its files don't say."""
    context: Annotated[int | None, BeforeValidator(_tokens, int | str)] = None
    """The context in tokens, such as 65536 or 64k."""
    args: Annotated[
        tuple[str, ...],
        BeforeValidator(_words),
        WithJsonSchema({"type": ["array", "string"], "items": _SCALAR}),
    ] = ()
    """Arguments for the engine, after those of the defaults."""
    env: Annotated[
        dict[str, str],
        BeforeValidator(_variables),
        WithJsonSchema({"type": ["object", "array"], "additionalProperties": _SCALAR}),
    ] = Field(default_factory=dict)
    """Environment variables for the engine, beside those of the defaults."""
    memory: Annotated[int | None, BeforeValidator(_bytes, str)] = None
    """The memory that the model takes on each accelerator, or on CPUs in RAM, such as 6Gi."""
    sleep_after: Annotated[float | None, BeforeValidator(_seconds("8760h"), str)] = None
    """Idle time until the model stops or goes on standby; 1h by default."""
    standby: Annotated[float | None, BeforeValidator(_seconds("8760h", may_be_off=True), str | bool)] = None
    """Experimental: how long an idle vLLM or SGLang model stays in host memory, such as 8h, or false."""
    preload: bool | None = None
    """Whether the model starts without a request, if it fits."""
    priority: Annotated[int, Field(gt=-(2**31), lt=2**31)] = 0
    """Models with a higher number get room first and yield it last."""


class ModelFields(Settings):
    """A model with settings of its own."""

    source: Annotated[str, Field(min_length=1)]
    """An hf://, modelscope://, s3:// or ollama:// URI, a GGUF file, or a folder."""


def _long_form(value: Any) -> Any:
    return {"source": value} if isinstance(value, str) else {} if value is None else value


class FileFields(_Fields):
    """The models that `noctaya run` serves and `noctaya deploy` brings to a cluster."""

    model_config = ConfigDict(title="Noctaya's models file")

    models: dict[str, Annotated[ModelFields, BeforeValidator(_long_form, str | ModelFields)]] = Field(
        default_factory=dict, max_length=MAX_MODELS
    )
    """Each model's source or settings, under the name that clients ask for."""
    defaults: Settings = Field(default_factory=Settings)
    """Settings for all models."""
    aliases: dict[
        str, Annotated[Any, WithJsonSchema({"type": ["string", "array"], "items": {"type": "string"}})]
    ] = Field(default_factory=dict)
    """Further names or patterns, each for a model, or for the first of a list that is awake."""
    keys: Annotated[str, Field(min_length=1)] | None = None
    """The file with the API keys, relative to the models file, or none. By default no key is needed."""
