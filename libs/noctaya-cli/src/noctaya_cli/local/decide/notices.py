"""What waiting clients hear: why no replica starts, and why their wait is over."""

import json
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from noctaya_api import names
from noctaya_api.keep import time_text
from noctaya_api.v1alpha1.llmservice_status import PrewarmState
from noctaya_core.scaling.override import Override

from noctaya_cli.local.facts.facts import Doom, Facts, FileFacts, Prewarm
from noctaya_cli.local.judge.phase import prewarm_failure

_FILES_INCOMPLETE: Final = "the model's files are missing or incomplete; `noctaya status` says which"


@dataclass(frozen=True, slots=True)
class Refusal:
    """Ends the wait of the held requests. No engine starts for the next `restart_in` seconds."""

    reason: str
    restart_in: float = 0.0


def choose_notice(facts: Facts) -> str:
    """Say why no replica starts. A sleep and missing weights come first, since no turn would end them."""
    return (
        asleep_notice(facts.override)
        or _prewarm_notice(facts.orders.prewarm)
        or _files_notice(facts.files)
        or (facts.stop.notice if facts.stop else "")
        or facts.turn.notice
    )


def refusal_by_hold(facts: Facts) -> Refusal | None:
    """Refuse the waiting requests if a long sleep, a failed download or incomplete files prevent a start."""
    override, prewarm = facts.override, facts.prewarm
    deadline = facts.now + timedelta(seconds=facts.plan.endpoint.activation_timeout)
    if override.asleep and (override.asleep_until is None or override.asleep_until > deadline):
        return Refusal(override.asleep_message)
    if prewarm is not None and prewarm.state is PrewarmState.FAILED:
        return Refusal(prewarm_failure(prewarm))
    return Refusal(_FILES_INCOMPLETE) if facts.files.problem else None


def refusal_by_doom(facts: Facts, doom: Doom) -> Refusal:
    """Tell the waiting requests now that a replica can't come up, and not at their timeout."""
    failure = facts.failure
    reason = f"{doom.replica}: {doom.reason}" if failure is None else failure.message(doom.reason)
    return Refusal(reason, restart_in=doom.restart_in)


def asleep_notice(override: Override) -> str:
    """Empty unless the service is kept asleep."""
    if not override.asleep:
        return ""
    return _notice(override.asleep_message, override.asleep_until, state=names.NOTICE_ASLEEP)


def _prewarm_notice(prewarm: Prewarm | None) -> str:
    if prewarm is None or prewarm.status.state is PrewarmState.COMPLETE:
        return ""
    if prewarm.status.state is PrewarmState.FAILED:
        return _notice(prewarm_failure(prewarm.status), None, state=names.NOTICE_FAILED)
    seconds = prewarm.status.eta_seconds
    ready_at = None if seconds is None else prewarm.at + timedelta(seconds=seconds)
    return _notice("the weights of the model are being downloaded", ready_at)


def _files_notice(files: FileFacts) -> str:
    """The message for clients, which leaves out the paths of the files."""
    if files.problem:
        return _notice(_FILES_INCOMPLETE, None, state=names.NOTICE_FAILED)
    return _notice("the model's files are being replaced", None) if files.holds else ""


def _notice(message: str, ready_at: datetime | None, **fields: str) -> str:
    fields["message"] = message
    if ready_at is not None:
        fields["readyAt"] = time_text(ready_at)
    return json.dumps(fields)
