"""Reads what releases up to 0.11 said only in words.

These texts are those of old releases, so they stay as they are when a message is reworded.
"""

from __future__ import annotations

import re
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ConditionType
from noctaya_api.v1alpha1.llmservice_status import LLMServiceStatus, StartWait
from noctaya_api.v1alpha1.llmservice_update import UpdateState

_WAITS: Final = {
    "no replica can start until the weights are downloaded again": StartWait.WEIGHTS,
    "other services had their turns for as long as requests waited": StartWait.TURN,
    "other services had the accelerators for as long as requests waited": StartWait.TURN,
}
_REFUSAL: Final = re.compile(r"the (\w+)'s Pod (is|would be) refused: ")


def remark_in(message: str) -> str:
    """Read the kind of remark in the last message of a prewarm agent; empty for none."""
    if not message.startswith("the model is complete and verified; "):
        return ""
    return names.REMARK_LEFT_OUT if "; left out " in message else names.REMARK_NOTE


def with_newer_fields(status: LLMServiceStatus) -> LLMServiceStatus:
    """Fill in the fields that an older operator didn't write, or that an older CRD has dropped."""
    degraded = next((each.message for each in status.conditions if each.type == ConditionType.DEGRADED), "")
    parts: dict[str, object] = {}
    if refusal := _REFUSAL.match(degraded):
        parts["refused_pod"] = refusal[1]
    if (start := status.last_activation) and start.message in _WAITS:
        parts["last_activation"] = start.model_copy(update={"waits_for": _WAITS[start.message]})
    if prewarm := status.prewarm:
        remark = prewarm.remark or remark_in(prewarm.message or "")
        retry = prewarm.retry or degraded == "the download failed and is being tried again"
        parts["prewarm"] = prewarm.model_copy(update={"remark": remark or None, "retry": retry or None})
    if (update := status.update) and update.state is UpdateState.ROLLED_BACK:
        cause = update.cause or update.message.partition(" The previous revision ")[0]
        is_shared = update.shared_failure or "revision has failed in the same way, so" in update.message
        parts["update"] = update.model_copy(update={"cause": cause, "shared_failure": is_shared or None})
    return status.model_copy(update=parts) if parts else status
