"""The engine's word on each version of an adapter.

A version that has answered stays proven. One that is refused before that fails, and the last proven version
answers in its place. A refusal holds only for its attempt, so another engine gets a try of its own.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Final

from noctaya_api.gateway_services import ListedAdapters
from noctaya_api.messages.adapters import MAX_MESSAGE
from noctaya_service.text.printable import printable


@dataclass(frozen=True, kw_only=True)
class Verdict:
    """What engines have made of one version."""

    has_answered: bool = False
    refusal: str = ""
    """Why its variant has failed, as the status says it."""
    engine_error: str = ""
    """From the log of a failed start, which clients must not see."""
    attempt: str = ""
    """Identifies what was refused besides the files, such as the engine's settings."""

    def after(self, news: "Verdict", attempt: str) -> "Verdict":
        """Return the verdict that holds in `attempt`, once `news` has come."""
        if self.has_answered or news.has_answered:
            return ANSWERED
        if self.refusal and self.attempt == attempt:
            return self
        return Verdict(refusal=news.refusal, attempt=attempt) if news.refusal else UNTRIED


UNTRIED: Final = Verdict()
ANSWERED: Final = Verdict(has_answered=True)


def reported_verdicts(
    reports: Iterable[ListedAdapters], *, should_load: Callable[[str, str], bool]
) -> dict[str, Verdict]:
    """Combine the gateways' reports, by folder. An answer at one gateway beats a refusal at another.

    `should_load` gets a replica's address and a folder. A replica from before an update may refuse a good
    version, for example because its slots are too small.
    """
    refused: dict[str, Verdict] = {}
    answered: dict[str, Verdict] = {}
    for report in reports:
        answered |= dict.fromkeys(report.answered, ANSWERED)
        for folder, refusal in report.refused.items():
            if should_load(refusal.address, folder):
                cause = f"the engine refuses it, and its log says why: {printable(refusal.message)}"
                refused[folder] = Verdict(refusal=cause[:MAX_MESSAGE])
    return refused | answered
