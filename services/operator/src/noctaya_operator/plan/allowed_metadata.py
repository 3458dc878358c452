"""Limits `spec.commonMetadata` to the keys that the administrator allows.

Other keys are left out. If the object were refused instead, what was made for it earlier would keep them.
"""

from collections.abc import Mapping, Sequence
from fnmatch import fnmatchcase
from typing import TypeVar

from noctaya_api.v1alpha1 import LLMGateway, LLMService
from noctaya_api.v1alpha1._common_metadata import CommonMetadata

Owner = TypeVar("Owner", LLMService, LLMGateway)


def is_allowed(key: str, patterns: Sequence[str]) -> bool:
    """Tell whether a key matches one of the patterns, in which `*` stands for any text."""
    return any(fnmatchcase(key, pattern) for pattern in patterns)


def allowed_metadata(common: CommonMetadata, patterns: Sequence[str]) -> CommonMetadata:
    """Keep the labels and annotations whose keys are allowed."""

    def allowed(values: Mapping[str, str]) -> dict[str, str]:
        return {key: value for key, value in values.items() if is_allowed(key, patterns)}

    return CommonMetadata(labels=allowed(common.labels), annotations=allowed(common.annotations))


def with_allowed_metadata(owner: Owner, patterns: Sequence[str]) -> Owner:
    """Return the service or gateway as if it had asked only for allowed keys."""
    if (common := owner.spec.common_metadata) is None:
        return owner
    spec = owner.spec.model_copy(update={"common_metadata": allowed_metadata(common, patterns)})
    return owner.model_copy(update={"spec": spec})
