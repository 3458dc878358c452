"""The Secret with the token that gateways present to the aggregate scaler."""

from __future__ import annotations

import base64
import secrets
from collections.abc import Mapping
from typing import Any, Final

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_service.process.token_file import parse_tokens

from noctaya_operator.kube.objects import Object
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.plan.error import PlanError
from noctaya_operator.render.metadata import Labels, manifest

TOKEN_BYTES: Final = 32
MIN_TOKEN_LENGTH: Final = 32
"""Shortest token that gateway and scaler take."""


def new_demand_token() -> str:
    """A fresh token: 32 random bytes in 43 characters of URL-safe base64."""
    return secrets.token_urlsafe(TOKEN_BYTES)


def demand_secret(ref: ObjectRef, *, labels: Labels, token: str) -> Object:
    """The Secret of a service or LLMGateway that has an aggregate scaler."""
    data = {names.DEMAND_TOKEN_KEY: base64.b64encode(token.encode()).decode()}
    return manifest(ref, labels=labels, type="Opaque", data=data)


def check_demand_secret(secret: Mapping[str, Any]) -> None:
    """Raises PlanError when a stored Secret holds no usable token: every report would be refused.

    Several tokens may stand there, one a line, while they are rotated.
    """
    data = secret.get("data")
    encoded = data.get(names.DEMAND_TOKEN_KEY) if isinstance(data, Mapping) else None
    try:
        parse_tokens(base64.b64decode(encoded or "", validate=True), min_length=MIN_TOKEN_LENGTH)
    except (TypeError, ValueError):
        name = secret.get("metadata", {}).get("name")
        raise PlanError(
            StepReason.DEMAND_AUTHENTICATION,
            f"the Secret {name!r} has no key {names.DEMAND_TOKEN_KEY!r} with a token of at least "
            f"{MIN_TOKEN_LENGTH} characters; delete the Secret and it is made anew",
        ) from None
