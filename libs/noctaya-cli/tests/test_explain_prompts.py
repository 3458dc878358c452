"""What `explain` says of the conversations that continued after a start."""

from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest
from noctaya_api.gateway_services import ResumedConversations
from noctaya_cli.local.directory.runs import RunningService
from noctaya_cli.local.plan.service_plan import DiskCache
from noctaya_cli.local.report.status import Phase
from noctaya_cli.views.explain import Explanation, facts_of, json_of
from noctaya_cli.views.hint import Target
from noctaya_cli.views.origin import Origin

from .test_local_status import IDLE, service

RESUMED = ResumedConversations(count=2, read_tokens=70_000, reused_tokens=1000, seconds=182.5)
COST = (
    "2 long conversations continued after the last start: "
    "the engine reused 1,000 of 71,000 tokens, and read 70,000 in 182.50 s"
)


def explained(cache: DiskCache, origin: Origin = Origin.MODELS_FILE, **listed: object) -> tuple[str, Any]:
    """Return the line and the JSON, by way of the run's file."""
    status = service("chat", Phase.READY)
    plan = replace(status.plan, origin=origin, prompt_cache=cache)
    published = replace(status, plan=plan, listed=IDLE.model_copy(update=listed)).published
    view = RunningService.model_validate_json(published.model_dump_json()).view
    found = Explanation(service=view, now=datetime.now(UTC), target=Target(local=True))
    return facts_of(found).get("Prompts", ""), json_of(found)["promptCache"]


@pytest.mark.parametrize(
    ("origin", "setting"), [(Origin.MODELS_FILE, "promptCacheDisk"), (Origin.OPTIONS, "--prompt-cache-disk")]
)
def test_the_setting_is_named_as_the_user_writes_it(origin: Origin, setting: str) -> None:
    line, found = explained(DiskCache(is_possible=True), origin, resumed=RESUMED)
    assert line == f"{COST}; {found['remedy']}"
    assert f"`{setting}`" in line
    assert found["resumed"].items() >= {"readTokens": 70_000, "reusedTokens": 1000, "seconds": 182.5}.items()


def test_the_setting_is_named_only_where_it_would_help() -> None:
    assert explained(DiskCache(is_possible=True)) == ("", dict.fromkeys(("resumed", "problem", "remedy")))
    assert explained(DiskCache(), resumed=RESUMED)[0] == COST


def test_a_problem_of_the_cache_on_disk_is_shown() -> None:
    line, found = explained(DiskCache(budget=1, is_used=True), resumed=RESUMED, prompt_cache_problem="full")
    assert (line, found["problem"]) == (f"{COST}; cache on disk: full", "full")
    assert explained(DiskCache(budget=1, obstacle="too old"))[0] == "cache on disk: too old"


def test_a_time_that_includes_an_answer_is_an_upper_bound() -> None:
    line, _ = explained(DiskCache(), resumed=RESUMED.model_copy(update={"includes_answers": True}))
    assert line.endswith("in at most 182.50 s")
