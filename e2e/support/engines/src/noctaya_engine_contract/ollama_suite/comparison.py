"""Makes each call against Ollama and against Noctaya, and compares the answers."""

import re
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import ollama

from ..clients import PLAIN_HTTP
from . import command_calls, langchain_calls, package_calls  # noqa: F401 - they fill CALLS
from .calls import CALLS, Clients
from .differences import DIFFERENCES, Difference
from .facts import Facts, disagreements, facts_of
from .models import VISION
from .recorder import recording

_TOGETHER: Final = 12
"""Fewer than the sequences that the contract's vLLM computes in one step."""


def calls_of(*models: str) -> list[str]:
    """Name the calls of these models, or else all calls. Those of one model follow each other."""
    return sorted((name for name in CALLS if CALLS[name].model in models or not models), key=_model_of)


def _model_of(name: str) -> str:
    return CALLS[name].model


@dataclass
class Comparison:
    engine: str
    ollama_url: str
    noctaya_url: str
    home: Path
    routes: str = ""
    """A pattern for the start of the paths that are compared."""
    seen: dict[str, set[Difference]] = field(default_factory=dict)
    """The listed differences that each call has shown."""
    _of_noctaya: dict[str, Future[Facts]] = field(default_factory=dict, init=False)

    def ask_noctaya_together(self, calls: list[str]) -> None:
        """Make these calls of Noctaya ahead, so they must not depend on each other.

        vLLM reads all weights for each step, and so a dozen answers cost it little more than one.
        """
        with ThreadPoolExecutor(_TOGETHER) as pool:
            self._of_noctaya = {call: pool.submit(self._facts, self.noctaya_url, call) for call in calls}

    def unlisted_differences(self, call: str) -> dict[str, tuple[Any, Any]]:
        """Make the call, and give Ollama's and Noctaya's value for each difference that isn't listed."""
        expected, ahead = self._facts(self.ollama_url, call), self._of_noctaya.get(call)
        found = disagreements(expected, ahead.result() if ahead else self._facts(self.noctaya_url, call))
        reasons = {fact: {d for d in DIFFERENCES if d.allows(self.engine, call, fact)} for fact in found}
        self.seen[call] = set().union(*reasons.values())
        return {fact: values for fact, values in found.items() if not reasons[fact]}

    def _facts(self, url: str, call: str) -> Facts:
        model = CALLS[call].model
        with recording(url) as record, ollama.Client(record.url, **PLAIN_HTTP) as package:
            CALLS[call].make(Clients(record.url, url, self.home, package), model)
        facts = facts_of(record.answers)
        return {name: value for name, value in facts.items() if self._is_comparable(name, model)}

    def _is_comparable(self, fact: str, model: str) -> bool:
        """Leave out what depends on the suite and not on the server."""
        if fact.startswith("/api/ps models.") and not fact.startswith(f"/api/ps models.{model}"):
            return False  # earlier calls have loaded these
        if model == VISION or f" models.{VISION}:" in fact:
            # Ollama takes the details from either file, and a random projector makes the text unsure.
            varying = r"details|content$|response"
            of_another_model = r"size|model_info|count|done_reason"
            if re.search(varying, fact) or (self.engine == "vllm" and re.search(of_another_model, fact)):
                return False
        return bool(re.match(self.routes, fact))
