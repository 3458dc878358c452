"""What the views say of `status.update`. Pure, and lenient with a status of another version."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from noctaya_api.v1alpha1.llmservice_update import TrialState, UpdateState

from noctaya_cli.views.objects import field

UPDATE: Final = "Update"
"""In place of a condition's type, for a failed update in spite of which the model answers."""


@dataclass(frozen=True)
class UpdateView:
    """What became of the last change of a service's engine or weights."""

    stored: Mapping[str, Any]
    """`status.update`."""
    trial: Mapping[str, Any]
    """`status.trial`; empty without the policy Verify."""

    @property
    def state(self) -> str:
        """An `UpdateState`, unless a newer operator has written it."""
        return self._text("state")

    @property
    def word(self) -> str:
        """The state for people."""
        if self.doubt:
            return "unconfirmed"
        return "rolled back" if self.is_rolled_back else self.state.lower()

    @property
    def doubt(self) -> str:
        """A warning about a change that was accepted without an answer; empty once a client has got one."""
        unanswered = self.last_good.get("unanswered")
        if not unanswered or self.state != UpdateState.VERIFIED:
            return ""
        return f"{unanswered}; send a request to check that the update answers"

    @property
    def message(self) -> str:
        """The operator's words for the state."""
        return self._text("message")

    @property
    def since(self) -> str:
        """When the state began."""
        return self._text("since")

    @property
    def limitation(self) -> str:
        """What can't be rolled back; empty if everything can."""
        return self._text("limitation")

    @property
    def failure(self) -> Mapping[str, Any]:
        """What the new revision's engine said when it failed; empty if it said nothing."""
        return field(self.stored, "failure")

    @property
    def last_good(self) -> Mapping[str, Any]:
        """The last revision that served; empty if none has."""
        return field(self.stored, "lastGood")

    @property
    def is_rolled_back(self) -> bool:
        """Whether the change has failed, and the last good revision has taken its place."""
        return self.state == UpdateState.ROLLED_BACK

    @property
    def is_pending(self) -> bool:
        """Whether there is a change that has neither served nor failed."""
        return self.state in {UpdateState.DOWNLOADING, UpdateState.UNTRIED, UpdateState.TRYING}

    @property
    def is_tried_again(self) -> bool:
        """Whether the change gets another try after a rollback. The service stays Degraded meanwhile."""
        return self.is_pending and bool(self.stored.get("reason"))

    @property
    def next_try(self) -> str:
        """When a failed change gets another try; empty if it gets none."""
        if self.stored.get("retryWhenAsleep"):
            return "it is tried again once the model has gone to sleep"
        retry_at = self._text("retryAt")
        return f"it is tried again after {retry_at}" if retry_at else ""

    @property
    def trial_text(self) -> str:
        """What a trial is doing, or why it has to wait; empty once it has a result."""
        if not self.trial or self.trial.get("state") == TrialState.FINISHED:
            return ""
        text = f"{str(self.trial.get('state')).lower()}: {self.trial.get('message')}"
        retry_at = self.trial.get("retryAt")
        return f"{text}; the next one is after {retry_at}" if retry_at else text

    @property
    def old_source(self) -> str:
        """The weights that answer in place of the spec's; empty while the spec's revision is in use."""
        is_old = self.is_rolled_back or self.state == UpdateState.DOWNLOADING
        return str(self.last_good.get("source") or "") if is_old else ""

    @property
    def cause(self) -> str:
        """The message, with the engine's own error line if there is one."""
        message = self.message
        if self.is_tried_again:
            cause = self._text("cause") or f"The update failed with {self._text('reason')}."
            message = f"{cause} The update is tried again."
        line = self.failure.get("message")
        return f"{message.removesuffix('.')}. The new engine said: {line}" if line else message

    @property
    def facts(self) -> dict[str, str]:
        """The lines of `explain` and of the page, under their labels."""
        has_failed = self.is_rolled_back or self.state == UpdateState.FAILED
        # The message of a failure is shown among the problems.
        summary = self.word if has_failed else f"{self.word}: {self.doubt or self.message}"
        if self.next_try:
            summary += f"; {self.next_try}"
        return {
            "Update": summary,
            "Trial": self.trial_text,
            "Served": self._served,
            "Caution": self.limitation,
        }

    @property
    def json(self) -> dict[str, Any]:
        """The same for programs, without the operator's internal record and the engine's log."""
        shown = dict(self.stored)
        if self.trial:
            shown["trial"] = dict(self.trial)
        for part, left_out in (("lastGood", "inputs"), ("failure", "log")):
            if values := field(self.stored, part):
                shown[part] = {name: value for name, value in values.items() if name != left_out}
        return shown

    @property
    def _served(self) -> str:
        if not (good := self.last_good):
            return ""
        weights = f" with {good['source']}" if good.get("source") else ""
        return f"{good.get('image')}{weights}, first at {good.get('servedAt')}"

    def _text(self, name: str) -> str:
        return str(self.stored.get(name) or "")


def update_of(status: Mapping[str, Any]) -> UpdateView | None:
    """Read the update of a service's status; None under the policy Replace."""
    stored = field(status, "update")
    return UpdateView(stored, field(status, "trial")) if stored else None
