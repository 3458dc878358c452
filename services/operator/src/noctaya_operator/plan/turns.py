"""The annotation of the ScaledObject by which a turn outlives the operator."""

from __future__ import annotations

import json
from typing import Final

from noctaya_api import names
from noctaya_api.turns import Turn

from noctaya_operator.kube.objects import Object, annotations_of

_FIELDS: Final = {
    "giver": str,
    "taker": str,
    "resource": str,
    "node": str,
    "amount": int,
    "since": float,
    "drain": bool,
    "busy": bool,
}


def turn_text(turn: Turn) -> str:
    """The value of the annotation."""
    return json.dumps({name: getattr(turn, name) for name in _FIELDS})


def turn_of(scaled_object: Object) -> Turn | None:
    """What a ScaledObject says; None when it says nothing, or nothing that can be read."""
    text = annotations_of(scaled_object).get(names.ANNOTATION_TURN)
    try:
        found = json.loads(text) if text is not None else None
    except ValueError:
        return None
    if not isinstance(found, dict) or found.keys() != _FIELDS.keys():
        return None
    return Turn(**found) if all(isinstance(found[name], kind) for name, kind in _FIELDS.items()) else None
