"""Gives an unchanged service of an earlier release its model's description, which restarts no engine."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from noctaya_api import names
from noctaya_api.messages.model_description import parse_description

from noctaya_cli.cluster.access import service_path
from noctaya_cli.deploy.lookup import look_up, stored_model
from noctaya_cli.deploy.ownership import annotations_of
from noctaya_cli.deploy.run import RealRun
from noctaya_cli.errors import ClusterError, OptionError
from noctaya_cli.planner.arguments import flags_of
from noctaya_cli.planner.planning import Plan, plan
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Target, engine_args_of, value_at
from noctaya_cli.views.objects import Object

_QUEUE_FLAGS: Final = {
    *("--scheduling-policy", "--enable-priority-scheduling", "--default-priority-value"),
    *("--disable-priority-preemption", "--kv-unified", "--slot-prompt-similarity"),
    *("--kv-unified-per-slot", "--no-cache-idle-slots"),
}
"""The planner's flags that only order and place requests. A model can do as much without them."""


def add_description(run: RealRun, spec: ModelSpec, live: Object, target: Target) -> Iterator[str]:
    """Annotate a service that has no description, and yield a line on that. A failure is only a note."""
    if names.ANNOTATION_DESCRIPTION in annotations_of(live):
        return
    try:
        annotations = {names.ANNOTATION_DESCRIPTION: _as_deployed(_planned(run, spec, live, target), live)}
        # The uid keeps the description from a successor of the same name.
        metadata = {"uid": live["metadata"]["uid"], "annotations": annotations}
        run.cluster.merge(service_path(run.namespace, spec.name), {"metadata": metadata})
    except (OptionError, ClusterError) as error:
        reason = str(error).partition("\n")[0]
        yield f"note: {spec.name} still has no description for Ollama's clients: {reason}"
    else:
        yield f"added a description of {spec.name} for Ollama's clients; its engine is not restarted"


def _planned(run: RealRun, spec: ModelSpec, live: Object, target: Target) -> Object:
    """Plan the service as this release would make it. Raises OptionError and ClusterError."""
    listed = look_up(run, spec, live)
    stored = replace(stored_model(spec, live), has_same_engine=False)
    planned = plan([listed], target, Plan(stored={spec.name: stored}))
    if planned.failures:
        raise OptionError(planned.failures[spec.name])
    return planned.models[spec.name].manifest


def _as_deployed(planned: Object, live: Object) -> str:
    """Take the description of a planned service, without what depends on choices that `live` lacks."""
    description = parse_description(annotations_of(planned)[names.ANNOTATION_DESCRIPTION])
    new, old = ({flag.name for flag in flags_of(engine_args_of(each))} for each in (planned, live))
    runtimes = {value_at(each, "spec.runtime.name", "") for each in (planned, live)}
    if len(runtimes) > 1:
        description = description.model_copy(update={"memory": 0, "device_memory": 0})
    if len(runtimes) > 1 or new - old - _QUEUE_FLAGS:  # the operator then reads the engine's flags
        description = description.model_copy(update={"capabilities": None, "flagged": (), "context": 0})
    # Only the owner can have given so old a service a scheduling policy.
    return description.model_copy(update={"ignores_client_priorities": False}).text()
