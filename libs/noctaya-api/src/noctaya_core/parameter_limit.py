"""How much room a cluster has for the parameters of one service's variants."""

import json
from collections.abc import Mapping
from typing import Final

MAX_PARAMETER_BYTES: Final = 64 * 1024


def parameter_bytes(defaults: Mapping[str, object], overrides: Mapping[str, object]) -> int:
    """Count what one variant takes of that room."""
    return sum(len(json.dumps(parameters)) for parameters in (defaults, overrides) if parameters)
