"""The contents of a gateway's `PREWARMING_FILE`: why a service starts no replica now. Pure."""

import json
from datetime import datetime, timedelta

from noctaya_api import names
from noctaya_api._shared.scaling.override import Override
from noctaya_api.keep import time_text
from noctaya_api.v1alpha1.llmservice_status import PrewarmState, PrewarmStatus


def asleep_notice(override: Override) -> str:
    """Empty unless the service is kept asleep."""
    if not override.asleep:
        return ""
    return _notice(override.asleep_message, override.asleep_until, state=names.NOTICE_ASLEEP)


def prewarm_notice(prewarm: PrewarmStatus | None, now: datetime) -> str:
    """Empty unless the weights are missing."""
    if prewarm is None or prewarm.state is PrewarmState.COMPLETE:
        return ""
    if prewarm.state is PrewarmState.FAILED:
        return _notice(prewarm_failure(prewarm), None, state=names.NOTICE_FAILED)
    ready_at = None if prewarm.eta_seconds is None else now + timedelta(seconds=prewarm.eta_seconds)
    return _notice("the weights of the model are being downloaded", ready_at)


def refusal(override: Override, prewarm: PrewarmStatus | None, *, deadline: datetime) -> str:
    """Why a request that is held until `deadline` will get no replica; empty if it may."""
    until = override.asleep_until
    if override.asleep and (until is None or until > deadline):
        return override.asleep_message
    if prewarm is not None and prewarm.state is PrewarmState.FAILED:
        return prewarm_failure(prewarm)
    return ""


def prewarm_failure(prewarm: PrewarmStatus) -> str:
    """Why a download has failed, as a sentence."""
    return f"the download failed: {prewarm.message or prewarm.reason or 'no reason is known'}"


def _notice(message: str, ready_at: datetime | None, **fields: str) -> str:
    fields["message"] = message
    if ready_at is not None:
        fields["readyAt"] = time_text(ready_at)
    return json.dumps(fields)
