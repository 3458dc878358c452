"""Recognises an exceeded quota in the API server's messages. Pure.

Kubernetes enforces most of a ResourceQuota itself. HAMi's webhook enforces its limits on shares of GPUs.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from noctaya_api.quantity import parse_quantity

_KUBERNETES: Final = re.compile(
    r"exceeded quota(: (?P<name>[^\s,]+))?"
    r"(, requested: (?P<requested>\S+),( used: \S+,)? limited: (?P<limited>\S+))?"
)
_HAMI: Final = "denied the request: exceeding resource quota"


@dataclass(frozen=True)
class ExceededQuota:
    """What a message says about the quota. HAMi gives neither a name nor amounts."""

    name: str = ""
    requested: Mapping[str, str] = field(default_factory=dict)
    limited: Mapping[str, str] = field(default_factory=dict)


def exceeded_quota(message: str) -> ExceededQuota | None:
    """Read the quota that an object exceeds; None if the message is about something else."""
    if found := _KUBERNETES.search(message):
        return ExceededQuota(found["name"] or "", _amounts(found["requested"]), _amounts(found["limited"]))
    return ExceededQuota() if _HAMI in message else None


def is_quota_full(message: str) -> bool:
    """Tell whether an object exceeds a quota, but may fit once others have gone."""
    quota = exceeded_quota(message)
    if quota is None:
        return False
    try:
        return all(
            parse_quantity(quota.requested[name]) <= parse_quantity(limit)
            for name, limit in quota.limited.items()
        )
    except (KeyError, ValueError):
        return True


def _amounts(text: str | None) -> dict[str, str]:
    return dict(re.findall(r"([^,=]+)=([^,]+)", text or ""))
