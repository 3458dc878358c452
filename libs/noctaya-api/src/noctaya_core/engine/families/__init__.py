"""What each family of engines needs. The runtime's own values win over all of it.

A family's facts are the `TRAITS` of the module that is named after its value in `Family`.
"""

from collections.abc import Mapping
from importlib import import_module
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family

from noctaya_core.engine.families._traits import NAME_FLAG, REVISION_FLAG, AtSigterm, EngineTraits

__all__ = ["FAMILIES", "NAME_FLAG", "REVISION_FLAG", "AtSigterm", "EngineTraits"]

FAMILIES: Final[Mapping[Family, EngineTraits]] = {
    family: import_module(f"{__name__}.{family}").TRAITS for family in Family
}
