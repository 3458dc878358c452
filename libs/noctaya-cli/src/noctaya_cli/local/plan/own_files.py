"""Finds the user's files that are part of a plan's revision."""

from dataclasses import replace
from pathlib import Path

from noctaya_api.gguf_names import is_gguf
from noctaya_api.v1alpha1.inference_runtime import Family

from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.models.engines import PROGRAMS
from noctaya_cli.models.on_disk.model_files import read_model_files
from noctaya_cli.models.on_disk.mounts import MountHangs, named_paths, read_briefly


def with_own_files(plan: ServicePlan, source: Path | None) -> ServicePlan:
    """Add the GGUF files that the engine is given, and its local `source` if it is given that."""
    container = plan.container
    words = container.command_line(port=0)
    if plan.family == Family.CUSTOM:
        if Path(words[0]).name != PROGRAMS[Family.LLAMACPP]:
            return plan  # an unknown program may write to the paths that it is given
        source = None
    named = named_paths((*words[1:], *container.process_environment(port=0, base={}).values()))
    paths = [path for path in named if is_gguf(path.name) or path == source]
    if plan.weights is not None:
        paths = [path for path in paths if not path.is_relative_to(plan.weights.directory)]
    if not paths:
        return plan
    try:
        return replace(plan, files=read_briefly(read_model_files, tuple(paths)))
    except MountHangs:  # they count as new once the mount answers
        return replace(plan, files={path: {} for path in paths})
