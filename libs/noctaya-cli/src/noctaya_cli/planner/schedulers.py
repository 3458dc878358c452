"""The scheduler and the queue of a model's Pods: what its runtime needs, and what to tell its user."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final

from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.inference_runtime import SharingMethod
from noctaya_core.cluster.queues import VOLCANO, Queue
from pydantic import ValidationError

from noctaya_cli.errors import OptionError
from noctaya_cli.models.file.fields import queue_conflict
from noctaya_cli.nodes.queues import NO_VOLCANO, parent_warning, queue_of, queue_problem
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Object, Target
from noctaya_cli.text.notes import Level, Note, note, warning

_DEFAULT: Final = "default-scheduler"


def asked_scheduler(spec: ModelSpec) -> dict[str, str]:
    """Return the `accelerator.scheduler` that a model asks for; empty for any. Raises OptionError."""
    if not spec.queue:
        return {"name": spec.scheduler} if spec.scheduler else {}
    if conflict := queue_conflict(spec.scheduler, spec.queue, spell=spec.option):
        raise OptionError(conflict)
    return {"name": VOLCANO, "queue": spec.queue}


def has_scheduler(runtime: InferenceRuntime, spec: ModelSpec) -> bool:
    """Tell whether a runtime has the scheduler and the queue that a model asks for. Raises OptionError."""
    name = runtime.spec.accelerator.scheduler_name or _DEFAULT
    return asked_scheduler(spec).items() <= {"name": name, "queue": queue_of(runtime)}.items()


def check_scheduler(
    spec: ModelSpec, service: LLMService, runtime: InferenceRuntime, target: Target
) -> Iterator[Note]:
    """Say who places a model's Pods. Raises OptionError if the queue that it asks for won't run them."""
    if asked_scheduler(spec):
        yield from _sharing_warnings(runtime)
    name = queue_of(runtime)
    if not name:
        if spec.scheduler == VOLCANO and target.queues == {}:
            raise OptionError(str(NO_VOLCANO))
        if spec.scheduler:
            yield Note(Level.CHOICE, "scheduler", spec.scheduler)
        if spec.scheduler not in {"", _DEFAULT, VOLCANO}:
            yield note(
                "unchecked",
                f"the scheduler {spec.scheduler} was not checked, since a cluster has no list of them; "
                "if none has that name, the model's Pods stay Pending without an error",
            )
        return
    yield Note(Level.CHOICE, "queue", _queue_text(name, target.queues or {}))
    if target.queues is None:
        yield note("unchecked", f"the queue {name} was not checked, since the cluster's queues can't be read")
        return
    if asked_scheduler(spec) and (problem := queue_problem(service, runtime, target.queues)):
        raise OptionError(str(problem))
    yield from _queue_warnings(service, runtime, target.queues)


def stored_queue_warnings(service: Object, runtime: InferenceRuntime, target: Target) -> Iterator[Note]:
    """Warn if the queue of a service that stays as it is no longer runs its engine."""
    if queue_of(runtime) and target.queues is not None:
        with suppress(ValidationError):
            stored = LLMService.model_validate({**service, "status": {}})
            yield from _queue_warnings(stored, runtime, target.queues)


def _queue_warnings(
    service: LLMService, runtime: InferenceRuntime, queues: Mapping[str, Queue]
) -> Iterator[Note]:
    if complaint := queue_problem(service, runtime, queues) or parent_warning(queue_of(runtime), queues):
        yield warning("queue-trouble", str(complaint))


def _sharing_warnings(runtime: InferenceRuntime) -> Iterator[Note]:
    """Warn of a device plugin that only serves the Pods of its own scheduler."""
    method = runtime.spec.accelerator.method
    scheduler = runtime.spec.accelerator.scheduler_name
    foreign = SharingMethod.HAMI if scheduler == VOLCANO else SharingMethod.VOLCANO
    if method is foreign:
        yield warning(
            "foreign-scheduler",
            f"{method} shares these cards through its own scheduler, so a Pod of {scheduler} may get none",
        )


def _queue_text(name: str, queues: Mapping[str, Queue]) -> str:
    capability = queues[name].capability if name in queues else {}
    limits = ", ".join(f"{amount} {resource}" for resource, amount in sorted(capability.items()))
    size = f", for up to {limits}" if limits else ""
    return f"{name}, of Volcano{size}; its models take turns when it is full"
