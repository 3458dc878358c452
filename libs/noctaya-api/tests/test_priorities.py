"""Which engines are started with priorities, and which gateways send them."""

import pytest
from noctaya_api import names
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from noctaya_core.engine.description import Build, Choice, Format, Model
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.priorities import priority_environment
from noctaya_core.engine.settings import CommandLine

VLLM, SGLANG = (Family.VLLM, (0, 35)), (Family.SGLANG, (1, 0, 1))
SGLANG_FLAGS = "--enable-priority-scheduling --default-priority-value 0"


@pytest.mark.parametrize(
    ("engine", "task", "own", "set_by"),
    [
        (VLLM, Task.GENERATE, "", "planner"),
        (VLLM, Task.EMBED, "", "planner"),
        (VLLM, Task.TRANSCRIBE, "", None),
        (VLLM, None, "--scheduling_policy=priority", "owner"),
        (VLLM, None, "--scheduling-policy fcfs", None),
        (VLLM, None, "--cache-aware-admission-window 8", None),
        (VLLM, None, "--config own.yaml", None),
        ((Family.VLLM, ()), None, "", None),
        ((Family.VLLM, (0, 28)), None, "", None),
        ((Family.VLLM, (0, 28)), None, "--scheduling-policy priority", "owner"),
        ((Family.VLLM, (0, 27)), None, "--scheduling-policy priority", None),
        (SGLANG, Task.GENERATE, "", "planner"),
        (SGLANG, Task.RERANK, "", None),
        (SGLANG, None, "--schedule-policy dfs-weight", None),
        (SGLANG, None, "--enable-priority-scheduling", None),
        (SGLANG, None, SGLANG_FLAGS, "owner"),
        (SGLANG, None, f"{SGLANG_FLAGS} --schedule-low-priority-values-first", None),
        ((Family.SGLANG, (0, 5, 8)), None, "", None),
    ],
)
def test_priorities_are_used_only_where_they_work(
    engine: tuple[Family, tuple[int, ...]], task: Task | None, own: str, set_by: str | None
) -> None:
    family, version = engine
    model, choice = Model(format=Format.TRANSFORMERS, task=task), Choice(build=Build(version=version))
    added = FAMILIES[family].launch(model, choice, CommandLine(own.split()), str).args
    assert ("priority" in " ".join(added)) == (set_by == "planner")
    variables = priority_environment(task, family, CommandLine([*added, *own.split()]), lambda: version)
    assert variables == ({names.ENV_ENGINE_PRIORITIES: family} if set_by else {})
