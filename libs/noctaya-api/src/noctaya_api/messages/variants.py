"""The table that tells a gateway the variants of one service.

A service document has it in the field `variants`, so that its names and their meaning change together. A
gateway with one service follows the file that `NOCTAYA_VARIANTS_FILE` names. Neither restarts for a change.
"""

from __future__ import annotations

from typing import Annotated, Any, Final

from pydantic import BaseModel, ConfigDict, Field, JsonValue
from pydantic.alias_generators import to_camel

DOCUMENT_FIELD: Final = "variants"

_Name = Annotated[str, Field(min_length=1)]


class _Message(BaseModel):
    # A misspelt `adapter` must not turn a fine-tune into another name of its base.
    model_config = ConfigDict(alias_generator=to_camel, validate_by_name=True, frozen=True, extra="forbid")


class AdapterEntry(_Message):
    """Which versions of an adapter may answer, or why none does."""

    folders: tuple[_Name, ...] = Field(
        default=(), description="Their NAME-DIGEST, newest first. A replica uses the first that it has."
    )
    coming: bool = Field(default=False, description="Whether requests wait while no replica has a version.")
    message: str = Field(default="", description="Why there is none, for the client's error.")
    end_tokens: dict[str, tuple[int, ...]] = Field(
        default_factory=dict, description="By folder, the further tokens that end an answer. Since 0.12."
    )


class VariantEntry(_Message):
    """One name."""

    name: _Name
    adapter: AdapterEntry | None = None
    defaults: dict[str, JsonValue] = Field(default_factory=dict)
    overrides: dict[str, JsonValue] = Field(default_factory=dict)


class VariantTable(_Message):
    """All variants of a service."""

    engine: str = Field(default="", description="The runtime's family, which says how to ask for an adapter.")
    variants: tuple[VariantEntry, ...] = ()
    had_adapters: bool = Field(
        default=False, description="Whether a replica may still have the adapter of a removed variant."
    )

    @property
    def has_adapters(self) -> bool:
        """Whether only declared names pass, and the administrative routes are closed."""
        return self.had_adapters or any(variant.adapter is not None for variant in self.variants)

    def document(self) -> dict[str, Any]:
        """The value of the field in a service document."""
        return self.model_dump(mode="json", by_alias=True, exclude_defaults=True)

    def text(self) -> str:
        """The contents of the file."""
        return self.model_dump_json(by_alias=True, exclude_defaults=True)
