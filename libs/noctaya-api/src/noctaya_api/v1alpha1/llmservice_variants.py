"""Variants: further names of an LLMService, each with an adapter, parameters, or both."""

from __future__ import annotations

from collections import Counter
from enum import StrEnum
from typing import Annotated, Any, Final

from pydantic import AfterValidator, Field, WithJsonSchema
from pydantic_core import PydanticCustomError

from noctaya_api.v1alpha1.base import KubeModel
from noctaya_api.v1alpha1.llmservice_delivery import InlineSource
from noctaya_api.v1alpha1.scalars import Int32

MAX_VARIANTS: Final = 500
MAX_VARIANT_NAME_LENGTH: Final = 63
VARIANT_NAME: Final = r"^[A-Za-z0-9][A-Za-z0-9._-]*$"
"""A name becomes part of a folder's name, and of flags in which `:`, `=` and `,` have a meaning."""

_Parameters = Annotated[
    dict[str, Any], WithJsonSchema({"type": "object", "x-kubernetes-preserve-unknown-fields": True})
]


class AdapterSource(InlineSource):
    """A LoRA adapter named by its URI."""

    # Without a limit, the API server finds the rules too costly for a list of this length.
    uri: Annotated[str, Field(min_length=1, max_length=1024)] = Field(
        description="Where the adapter is, in any form of model.source.uri."
    )


class Variant(KubeModel):
    """A further name of the model. It shares the model's queue and replicas."""

    name: Annotated[str, Field(max_length=MAX_VARIANT_NAME_LENGTH, pattern=VARIANT_NAME)] = Field(
        description="The name that clients send as `model`."
    )
    adapter: AdapterSource | None = Field(
        default=None, description="The LoRA adapter that answers. If absent, the model itself does."
    )
    version: Annotated[str, Field(max_length=128)] | None = Field(
        default=None,
        description="Any text. Change it to fetch the adapter again from the same URI, as after retraining.",
    )
    defaults: _Parameters = Field(
        default_factory=dict,
        exclude_if=lambda value: not value,
        description="Members of OpenAI's chat request, and `think`, for requests that don't set them.",
    )
    overrides: _Parameters = Field(
        default_factory=dict,
        exclude_if=lambda value: not value,
        description="Like defaults, but they replace what the client sends.",
    )


def _with_distinct_names(variants: list[Variant]) -> list[Variant]:
    for name, count in Counter(variant.name for variant in variants).items():
        if count > 1:
            raise PydanticCustomError("rule", "{broken}", {"broken": f"two variants are named {name}"})
    return variants


Variants = Annotated[list[Variant], Field(max_length=MAX_VARIANTS), AfterValidator(_with_distinct_names)]


class VariantState(StrEnum):
    """Whether a variant answers as the spec asks."""

    PENDING = "Pending"
    READY = "Ready"
    FAILED = "Failed"


class VariantStatus(KubeModel):
    """What is true of one variant now."""

    name: str = Field(description="Name of the variant.")
    state: VariantState = Field(
        description="The state of what the spec asks for. While it is Pending or Failed, the version in "
        "digest still answers."
    )
    digest: str | None = Field(default=None, description="The version of the adapter that answers, if any.")
    rank: Int32 | None = Field(default=None, description="The rank of that version.")
    message: str | None = Field(
        default=None,
        description="Why the variant is Pending or Failed, or what the engine ignores of a Ready one.",
    )
    engine_error: str | None = Field(
        default=None, description="The error in the engine's log, if it can't start with this adapter."
    )
