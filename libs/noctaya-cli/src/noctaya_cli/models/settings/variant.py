"""A variant as a models file declares it."""

from collections.abc import Mapping
from typing import Any, NamedTuple


class VariantSetting(NamedTuple):
    """A further name of a model. Clusters store a digest of these fields, in this order."""

    name: str
    adapter: str = ""
    """The URI or the path of a LoRA adapter; empty for a variant that has only parameters."""
    defaults: Mapping[str, Any] = {}
    overrides: Mapping[str, Any] = {}
    version: str = ""

    @property
    def is_local(self) -> bool:
        """Whether its adapter is a path on this machine."""
        return bool(self.adapter) and "://" not in self.adapter
