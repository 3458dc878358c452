"""Keeps an engine's threads within the CPUs that the run may use.

Engines count the host's cores, even in a container. Their threads wait for each other at every step, so one
thread that the kernel has throttled stalls them all.
"""

import os
import sys
from collections.abc import Collection
from dataclasses import replace
from functools import cache
from typing import Final

import psutil
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.settings import CommandLine, Option
from noctaya_service.process.cgroup import cpu_quota

from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.planner.placement import Placement

_GGML: Final = Option("--threads", "-t", "PARAMETER num_thread", variable="LLAMA_ARG_THREADS")
_OLLAMA_INHERITS: Final = (0, 30)
"""From this version on, Ollama starts a llama-server that inherits its variables."""
_VLLM_UNBINDS: Final = (0, 12)


@cache  # another number would restart every engine at the next edit
def thread_limit() -> int:
    """Count the whole CPUs that quotas and affinity allow; 0 if every core can have a thread."""
    if sys.platform == "darwin":  # a Mac has neither
        return 0
    cores = psutil.cpu_count(logical=False) or os.cpu_count() or 1
    allowed = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else cores
    limit = max(1, int(min(allowed, cpu_quota() or allowed)))
    return limit if limit < cores else 0


def with_thread_limit(
    plan: ServicePlan, family: Family, *, shell: Collection[str], given: Placement | None = None
) -> ServicePlan:
    """Set an engine's threads, unless the user has set them. `given` is None for a manifest."""
    if not (threads := thread_limit()):
        return plan
    container, traits = plan.container, FAMILIES[family]
    line = CommandLine((*container.command, *container.arguments), dict(container.environment))
    version = given.engine.build.version if given else ()
    variables = {}
    if traits.splits_layers:
        variables[_GGML.variable] = str(threads)
    elif plan.turns.vendor is Vendor.CPU:  # on GPUs, the variable would raise vLLM's own low number
        workers = max(1, traits.settings(line).devices)
        variables["OMP_NUM_THREADS"] = str(max(1, threads // workers))
        # vLLM overwrites that number when it binds threads to cores, where it heeds only the affinity.
        if family is Family.VLLM and cpu_quota() and not () < version < _VLLM_UNBINDS:
            variables["VLLM_CPU_OMP_THREADS_BIND"] = "nobind"
    if line.has(_GGML) or any(name in shell or name in line.env for name in variables):
        return plan
    if family is Family.OLLAMA and given and not given.model.is_imported and version < _OLLAMA_INHERITS:
        container = replace(container, arguments=(*container.arguments, f"PARAMETER num_thread {threads}"))
    container = replace(container, environment=(*container.environment, *variables.items()))
    return replace(plan, container=container)
