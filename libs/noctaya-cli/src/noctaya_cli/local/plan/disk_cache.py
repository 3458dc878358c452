"""Which models can keep their prompt cache on disk."""

import os
from collections.abc import Hashable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from noctaya_core.engine.description import Build, CacheKind
from noctaya_core.engine.memory import DEFAULT_PROMPT_CACHE
from noctaya_core.engine.settings import CommandLine, Option

from noctaya_cli.local.plan.service_plan import DiskCache, ServicePlan
from noctaya_cli.local.prompt_cache.fingerprint import version_line
from noctaya_cli.local.prompt_cache.folders import former_owners, owner_of
from noctaya_cli.machine.answers import Questions
from noctaya_cli.machine.own_builds import build_variables
from noctaya_cli.planner.placement import Placement
from noctaya_cli.planner.planning import PlannedModel
from noctaya_cli.text.notes import note

SAVE_PATH: Final = Option("--slot-save-path", variable="LLAMA_ARG_SLOT_SAVE_PATH")
_HOST_CACHE: Final = Option("--cache-ram", "-cram", variable="LLAMA_ARG_CACHE_RAM")
_PROJECTOR: Final = Option("--mmproj", "-mm", variable="LLAMA_ARG_MMPROJ")
_SLOTS_PAGE: Final = Option("--slots", variable="LLAMA_ARG_ENDPOINT_SLOTS")
_DOWNLOADS: Final = (
    Option("--hf-repo", "-hf", "-hfr", variable="LLAMA_ARG_HF_REPO"),
    Option("--hf-repo-draft", "-hfd", "-hfrd", "--spec-draft-hf", variable="LLAMA_ARG_SPEC_DRAFT_HF_REPO"),
    Option("--model-url", "-mu", variable="LLAMA_ARG_MODEL_URL"),
    Option("--mmproj-url", "-mmu", variable="LLAMA_ARG_MMPROJ_URL"),
    Option("--docker-repo", "-dr", variable="LLAMA_ARG_DOCKER_REPO"),
)


class SharedFacts:
    """What the models of one planning have in common, so that the disk is asked once for each fact."""

    def __init__(self, models_file: Path | None) -> None:
        self.environment = dict(os.environ)
        self.of_file = None
        """The cache of a model of the models file, before its settings."""
        if models_file is not None:
            self.of_file = DiskCache(owner=owner_of(models_file), former_owners=former_owners(models_file))
        self._saves_checkpoints: dict[Hashable, bool] = {}

    def saves_checkpoints(self, build: Build, variables: Mapping[str, str]) -> bool:
        """Tell whether a build is release 1.0.0 or newer. `variables` choose its libraries."""
        key = build.command, frozenset(variables.items())
        if key not in self._saves_checkpoints:
            self._saves_checkpoints[key] = _saves_checkpoints(build, {**self.environment, **variables})
        return self._saves_checkpoints[key]


def with_disk_cache(plan: ServicePlan, model: PlannedModel, shared: SharedFacts) -> ServicePlan:
    """Give a plan the prompt cache that its model asks for, or a note on why it has none."""
    container = plan.container
    placement = model.placement
    environment = container.process_environment(port=0, base=shared.environment)
    line = CommandLine(container.command_line(port=0), environment)
    reason = _obstacle(placement, line, shared) or _argument_obstacle(line)
    of_file = shared.of_file if model.spec.from_file else None
    owned = of_file or DiskCache(owner=owner_of(model.spec.uri))
    if not (budget := model.spec.prompt_cache_disk):
        # A file can lose the setting. A command line without it is just another run, and owns nothing.
        return replace(plan, prompt_cache=replace(of_file or DiskCache(), is_possible=not reason))
    if reason:
        said = note("prompt-cache", f"{model.spec.option('promptCacheDisk')} does not apply: {reason}")
        return replace(
            plan,
            prompt_cache=replace(owned, budget=budget, obstacle=reason),
            notes=(*plan.notes, said),
        )
    has_limit = line.value(_HOST_CACHE).isdecimal()
    cache = replace(
        owned,
        budget=budget,
        is_used=True,
        token_bytes=placement.fit.layout.token_size,
        host_cache=line.number(_HOST_CACHE) << 20 if has_limit else DEFAULT_PROMPT_CACHE,
    )
    return replace(plan, prompt_cache=cache, container=replace(container, saves_slots=True))


def _obstacle(placement: Placement, line: CommandLine, shared: SharedFacts) -> str:
    """Say why this engine can't save this model's conversations; empty if it can."""
    build = placement.engine.build
    if placement.family is not Family.LLAMACPP:
        return f"it needs llama.cpp, and this model runs on {placement.traits.title}"
    if placement.spec.has_adapters:
        return "a saved conversation doesn't say which variant's adapter it belongs to"
    tasks = {placement.model.task or Task.GENERATE, *placement.traits.settings(line).tasks}
    if tasks != {Task.GENERATE}:
        return "this model has no conversations"
    # Builds without the cache in host memory don't list their slots by default.
    if build.flags and not {SAVE_PATH.flags[0], _HOST_CACHE.flags[0]} <= build.flags:
        return "this build of llama.cpp is too old"
    if shared.saves_checkpoints(build, build_variables(placement.spec)):
        # Its files lack the adapters' scales, so the next request takes the slot for another adapter's.
        has_adapter = line.has(Option("--lora", "--lora-scaled"))
        return "with an adapter, this build of llama.cpp discards what it has restored" if has_adapter else ""
    kinds = {each.kind for each in placement.model.layers}
    needs = {
        "a hybrid or recurrent model": CacheKind.RECURRENT in kinds,
        "a model with a sliding window": CacheKind.WINDOW in kinds,
        "a model that reads images": line.has(_PROJECTOR),
        "a model whose layers are unknown": not kinds,
    }
    kind = next((text for text, applies in needs.items() if applies), "")
    return f"{kind} needs llama.cpp 1.0.0 or newer" if kind else ""


def _argument_obstacle(line: CommandLine) -> str:
    if line.has(SAVE_PATH):
        return "the engine has its own --slot-save-path"
    if line.has(Option("--no-slots")) or (line.has(_SLOTS_PAGE) and not line.is_on(_SLOTS_PAGE)):
        return "the engine's /slots is turned off"
    if line.value(Option("--sleep-idle-seconds")).isdecimal():  # -1 turns it off
        return "the engine reloads weights itself (--sleep-idle-seconds), so they could change unnoticed"
    if download := next(filter(line.has, _DOWNLOADS), None):
        return f"the engine downloads weights itself ({download.flags[0]}), so they could change unnoticed"
    return ""


def _saves_checkpoints(build: Build, environment: Mapping[str, str]) -> bool:
    """Tell whether a build is release 1.0.0 or newer. Builds before the releases print a plain number."""
    printed = version_line(Questions(build.command, environment).recall("--version")) if build.command else ""
    major, dot, _ = printed.partition(".")
    return bool(dot) and major.isdecimal() and int(major) >= 1
