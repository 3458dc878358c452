"""What a gateway knows of a model before its engine has started.

The planner writes it into an annotation of the LLMService. The operator and `noctaya run` pass it on in one
setting of the gateway. Zero and the empty string stand for unknown.
"""

from typing import Annotated, Final

from pydantic import BaseModel, ConfigDict, Field
from pydantic.alias_generators import to_camel

from noctaya_api.aliases import MAX_NAME_LENGTH

NEVER: Final = 8760 * 3600
"""The longest idle time in seconds, which stands for a model that never sleeps."""
NO_END: Final = 253_370_764_800
"""The beginning of the year 9999 in Unix seconds, which stands for a pin without an end."""
LONGEST_PARAMETERS: Final = 2048
LONGEST_PROMPT: Final = 32 * 1024
"""Characters of a template or a system prompt."""
LARGEST_COUNT: Final = 2**53
"""Ollama's clients refuse a whole list of models for one number that they can't hold."""
MOST_WORDS: Final = 16

_Count = Annotated[int, Field(ge=0, le=LARGEST_COUNT)]
_Text = Annotated[str, Field(max_length=MAX_NAME_LENGTH)]
_Texts = Annotated[tuple[_Text, ...], Field(max_length=MOST_WORDS)]


class ModelDescription(BaseModel):
    """A model as its engine serves it. Members that a later release adds are ignored."""

    model_config = ConfigDict(alias_generator=to_camel, frozen=True, validate_by_name=True)

    engine: _Text = ""
    """The family of the runtime."""
    format: _Text = ""
    architecture: _Text = ""
    parameter_size: _Text = ""
    quantization: _Text = ""
    digest: Annotated[str, Field(pattern="^([0-9a-f]{64})?$")] = ""
    launch: _Text = ""
    """A hash of how the engine is started, but for its names. Empty if that is unknown."""
    names_adapters: bool = False
    """Whether the engine's flags load adapters, so that a further served name may answer differently."""
    size: _Count = 0
    """Bytes of the weights."""
    memory: _Count = 0
    """Estimated bytes of a replica."""
    device_memory: _Count = 0
    """The part of `memory` on accelerators."""
    context: _Count = 0
    embedding_length: _Count = 0
    capabilities: _Texts | None = None
    """All that the model can do, in Ollama's words; None if that is unknown."""
    flagged: _Texts = ()
    """The capabilities that the engine's flags turn on. The model may have more."""
    parameters: Annotated[str, Field(max_length=LONGEST_PARAMETERS)] = ""
    """The parameters of a Modelfile that are in force, except `num_ctx`, one a line."""
    template: Annotated[str, Field(max_length=LONGEST_PROMPT)] = ""
    """The Go template that Ollama applies."""
    system: Annotated[str, Field(max_length=LONGEST_PROMPT)] = ""
    """The system prompt that Ollama gives a chat without one."""
    source_names: _Texts = ()
    """The model's names at its hub or in Ollama's store."""
    sleep_after: Annotated[int, Field(ge=0, le=NEVER)] | None = None
    """Seconds for which an idle model stays loaded."""
    pinned_until: Annotated[int, Field(ge=0, le=NO_END)] = 0
    """Unix seconds at which a pin ends."""
    ignores_client_priorities: bool = False
    """True if the planner, and not the owner, has turned the engine's priorities on."""

    def text(self) -> str:
        """Write the known members as JSON, without a `$` that the kubelet would expand."""
        return self.model_dump_json(by_alias=True, exclude_defaults=True).replace("$", r"\u0024")


NO_DESCRIPTION: Final = ModelDescription()


def parse_description(text: str) -> ModelDescription:
    """Read a description, which may be empty. Raises ValueError."""
    return ModelDescription.model_validate_json(text) if text else NO_DESCRIPTION
