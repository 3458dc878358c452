"""The description that a gateway gets of a service's model."""

from contextlib import suppress
from typing import Final

from noctaya_api import names
from noctaya_api.keep import Keep
from noctaya_api.messages.model_description import (
    LARGEST_COUNT,
    MOST_WORDS,
    NEVER,
    NO_DESCRIPTION,
    NO_END,
    ModelDescription,
    parse_description,
)
from noctaya_api.v1alpha1 import LLMService
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmservice_scaling import Scaling
from pydantic import ValidationError
from pydantic_core import from_json

from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.families.vllm import FALLBACK_TOOL_PARSER
from noctaya_core.engine.settings import CommandLine, Option
from noctaya_core.scaling.keep_warm import warm_stay

LARGEST_ANNOTATION: Final = 4096
"""Bytes of its known members. Hundreds of services share a ConfigMap of 1 MiB."""
_MEMBERS: Final = {
    each for name, field in ModelDescription.model_fields.items() for each in (name, field.alias)
}
_TOOL_PARSER: Final = Option("--tool-call-parser")
_FLAGS: Final = (
    (Option("--mmproj", "-mm"), "vision"),
    (_TOOL_PARSER, "tools"),
    # Users name a template to get tools.
    (Option("--chat-template", variable="LLAMA_ARG_CHAT_TEMPLATE"), "tools"),
    (Option("--chat-template-file", variable="LLAMA_ARG_CHAT_TEMPLATE_FILE"), "tools"),
    (Option("--reasoning-parser"), "thinking"),
)


def describe_model(service: LLMService, family: Family, line: CommandLine) -> ModelDescription:
    """Describe a model by the service's annotation and its engine's flags.

    The runtime and the flags win, since they may have been edited after the annotation was written.
    """
    known = _read(service.metadata.annotations.get(names.ANNOTATION_DESCRIPTION, ""))
    if _size(_without_prompts(known)) > LARGEST_ANNOTATION:
        known = NO_DESCRIPTION
    if known.engine not in {"", family}:
        known = known.model_copy(update={"engine": str(family), "capabilities": None, "flagged": ()})
    context = min(FAMILIES[family].settings(line).context, LARGEST_COUNT)
    stated: dict[str, object] = {"context": context or known.context}
    adapter_flag = FAMILIES[family].naming.adapter_flag
    if known.digest and adapter_flag and line.has(Option(adapter_flag)):
        stated["names_adapters"] = True
    has = known.capabilities or known.flagged
    given = {option for option, _ in _FLAGS if line.has(option)}
    if known.capabilities and line.value(_TOOL_PARSER) == FALLBACK_TOOL_PARSER:
        given.discard(_TOOL_PARSER)  # it is no edit
    if more := [word for option, word in _FLAGS if word not in has and option in given]:
        words = dict.fromkeys(each for each in (*has, *more) if each != "completion")
        stated |= {"capabilities": None, "flagged": tuple(words)[:MOST_WORDS]}
    return known.model_copy(update=stated)


def description_environment(service: LLMService, family: Family, line: CommandLine) -> dict[str, str]:
    """Return the gateway's variable with the model's description; empty if nothing is known."""
    described = describe_model(service, family, line)
    if _size(described) > LARGEST_ANNOTATION:
        described = _without_prompts(described)
    return {} if described == NO_DESCRIPTION else {names.ENV_MODEL_DESCRIPTION: described.text()}


def description_warnings(service: LLMService) -> list[str]:
    """Say why the service's annotation or a member of it is ignored; empty if nothing is ignored."""
    text = service.metadata.annotations.get(names.ANNOTATION_DESCRIPTION, "")
    try:
        known = parse_description(text)
    except ValidationError as error:
        first = error.errors()[0]
        cause = ": ".join((*map(str, first["loc"][:1]), first["msg"]))
    else:
        if (size := _size(_without_prompts(known))) <= LARGEST_ANNOTATION:
            unknown = [member for member in from_json(text or "{}") if member not in _MEMBERS]
            return [
                f"the annotation {names.ANNOTATION_DESCRIPTION} has the unknown member {member[:60]!r}"
                for member in unknown[:3]
            ]
        cause = f"it has {size} bytes, and the limit is {LARGEST_ANNOTATION}"
    return [f"the annotation {names.ANNOTATION_DESCRIPTION} is ignored: {cause}"]


def idle_seconds(scaling: Scaling) -> int:
    """Compute the time for which an idle model stays loaded."""
    if scaling.standby is not None:  # the model leaves its device after the stabilization
        seconds = scaling.scale_down_stabilization.seconds
    else:
        seconds = NEVER if scaling.min else max(scaling.scale_down_stabilization.seconds, warm_stay(scaling))
    return min(round(seconds), NEVER)


def with_idle_time(variables: dict[str, str], scaling: Scaling) -> dict[str, str]:
    """Put the idle time into the description among a gateway's variables."""
    known = _read(variables.get(names.ENV_MODEL_DESCRIPTION, ""))
    described = known.model_copy(update={"sleep_after": idle_seconds(scaling)})
    return variables | {names.ENV_MODEL_DESCRIPTION: described.text()}


def with_pin(description: ModelDescription, keep: Keep | None) -> ModelDescription:
    """Put the end of a pin into a description."""
    if keep is None or keep.asleep:
        return description
    end = NO_END if keep.until is None else min(round(keep.until.timestamp()), NO_END)
    return description.model_copy(update={"pinned_until": end})


def _without_prompts(description: ModelDescription) -> ModelDescription:
    return description.model_copy(update={"template": "", "system": ""})


def _size(description: ModelDescription) -> int:
    return len(description.text().encode())


def _read(text: str) -> ModelDescription:
    """Read a description, and ignore an invalid one."""
    with suppress(ValueError):
        return parse_description(text)
    return NO_DESCRIPTION
