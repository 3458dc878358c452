"""Plans homes with the release that is first on PYTHONPATH, and prints a line of JSON for each.

A dry run shows neither the folder of the conversations nor every group of models that fits. So this calls the
command's inner functions, which each of the compared releases must have.
"""

import asyncio
import json
import os
import re
import sys
from collections.abc import Sequence
from importlib.util import find_spec
from itertools import combinations, pairwise
from pathlib import Path
from typing import TYPE_CHECKING, TypedDict
from unittest.mock import patch

from noctaya_cli.errors import OptionError
from noctaya_cli.local.plan.gateway_plan import exchange_folder
from noctaya_cli.local.plan.loading import make_plans
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.plan.sharing import describe_sharing
from noctaya_cli.models.settings.declared import GivenSettings

if TYPE_CHECKING or find_spec("noctaya_cli.local.inputs"):
    from noctaya_cli.local.apply.cache_exchange import Exchange
    from noctaya_cli.local.inputs.options import RunOptions
    from noctaya_cli.local.start.preparation import with_arguments
else:  # a release before 0.13.0
    from noctaya_cli.local.options import RunOptions
    from noctaya_cli.local.preparation import with_arguments
    from noctaya_cli.local.prompt_cache.exchange import Exchange


class Served(TypedDict):
    """What a model gets."""

    context: int
    slots: int
    layout: dict[str, str]
    """The flags that lay out llama-server's KV cache."""
    split: str
    count: int
    """Of cards."""
    groups: list[str]
    """Each group of models with which it can be awake, such as `a+b`."""
    conversations: list[str]
    """The releases whose saved conversation its engine finds."""
    has_moved: bool
    """Whether the plan says that it gets other cards than its owner's words would give it."""


Outcome = dict[str, Served]
"""By the names of the models that are not refused."""


def observe(home: Path, release: str, caches: Sequence[str]) -> Outcome:
    """Plan a home's models file, and save a conversation of each model in the `caches` of these releases."""
    shell = json.loads((home / "shell.json").read_text())
    with patch.dict(os.environ, shell, clear=True):
        try:
            options = with_arguments(
                RunOptions(files=[]),
                [str(home / "models.yaml")],
                settings=GivenSettings(),
                engine_arguments=(),
                environment=shell,
            )
            plans = make_plans(options, path=shell["PATH"])
        except OptionError:
            return {}
        groups = [
            [plan.name for plan in group]
            for count in range(2, len(plans) + 1)
            for group in combinations(plans, count)
            if all("fit together" in line for line in describe_sharing(group, options))
        ]
        return {
            plan.name: Served(
                context=_context(plan),
                slots=_slots(plan),
                layout=_layout(plan),
                split=_flags(plan).get("--tensor-split", ""),
                count=plan.turns.accelerators,
                groups=["+".join(group) for group in groups if plan.name in group],
                conversations=[each for each in caches if each in _save(plan, home / each, release)],
                has_moved=any(each.code == "cards" for each in plan.notes),
            )
            for plan in plans
        }


def _flags(plan: ServicePlan) -> dict[str, str]:
    pairs = pairwise([*plan.container.command_line(port=1), ""])
    return {flag: "" if value.startswith("-") else value for flag, value in pairs}


def _context(plan: ServicePlan) -> int:
    found = re.search(r"(?m)^context: \D*([\d,]+)", "\n".join(map(str, plan.notes)))
    return int(found[1].replace(",", "")) if found else 0


def _slots(plan: ServicePlan) -> int:
    """Count the long requests that run at once."""
    settings = dict(plan.container.environment) | _flags(plan)
    if plan.family == "vllm":
        return int(settings.get("--max-num-seqs", 256))
    if "--slot-prompt-similarity" in settings:  # the slots share one context
        return 1
    names = ("-np", "--parallel", "OLLAMA_NUM_PARALLEL", "LLAMA_ARG_N_PARALLEL")
    return next((int(settings[name]) for name in names if name in settings), 1)


def _layout(plan: ServicePlan) -> dict[str, str]:
    names = ("--ctx-size", "--fit-ctx", "--parallel", "--kv-unified", "--ctx-checkpoints")
    return {flag: value for flag, value in _flags(plan).items() if flag in names}


def _save(plan: ServicePlan, cache: Path, release: str) -> list[str]:
    """Put a conversation into the folder that a start gives the engine, and list all that are there."""
    if not plan.prompt_cache.is_used:
        return []
    os.environ["XDG_CACHE_HOME"] = str(cache)
    exchange_folder(cache, plan.name).mkdir(parents=True, exist_ok=True)
    exchange = Exchange(plan.name, cache, plan.prompt_cache, gateway_pid=lambda: None, note=sys.exit)
    _, folder = asyncio.run(exchange.prepare(1, plan.container, os.environ))
    exchange.forget(1)
    for suffix in (".slot", ".json"):
        Path(folder, release + suffix).touch()
    return [path.stem for path in Path(folder).glob("*.slot")]


if __name__ == "__main__":
    for line in sys.stdin.read().splitlines():
        print(json.dumps(observe(Path(line), sys.argv[1], sys.argv[2:])))
