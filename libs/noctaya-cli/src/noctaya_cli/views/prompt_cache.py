"""What a model's last start has cost its long conversations, and what would spare that. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from noctaya_api.gateway_services import ResumedConversations

from noctaya_cli.text.words import counted


@dataclass(frozen=True, kw_only=True)
class PromptCacheView:
    """The prompt cache of a model on this machine."""

    resumed: ResumedConversations | None = None
    problem: str = ""
    """Why the cache on disk can't be used, or why its last save or restore failed or was skipped."""
    unused_setting: str = ""
    """The setting for a cache on disk, as the user would write it; empty if it is set or wouldn't apply."""

    @property
    def remedy(self) -> str:
        """How to avoid reading conversations again."""
        if self.resumed is None or not self.unused_setting:
            return ""
        return f"`{self.unused_setting}` keeps conversations on disk while the model sleeps"

    @property
    def text(self) -> str:
        """The line in `explain`; empty if there is nothing to say."""
        cost = "" if self.resumed is None else _cost_text(self.resumed)
        problem = f"cache on disk: {self.problem}" if self.problem else ""
        return "; ".join(filter(None, (cost, problem, self.remedy)))

    @property
    def json(self) -> dict[str, Any]:
        """The same for programs."""
        return {
            "resumed": None if self.resumed is None else self.resumed.model_dump(by_alias=True),
            "problem": self.problem or None,
            "remedy": self.remedy or None,
        }


def _cost_text(resumed: ResumedConversations) -> str:
    seconds = f"at most {resumed.seconds:.2f} s" if resumed.includes_answers else f"{resumed.seconds:.2f} s"
    return (
        f"{counted(resumed.count, 'long conversation')} continued after the last start: "
        f"the engine reused {resumed.reused_tokens:,} of {resumed.reused_tokens + resumed.read_tokens:,} "
        f"tokens, and read {resumed.read_tokens:,} in {seconds}"
    )
