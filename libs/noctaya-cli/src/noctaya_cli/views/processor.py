"""What the views say of an engine that serves from the CPU in place of its accelerators. Pure."""

from dataclasses import replace

from noctaya_core.engine.errors import known_cause

from noctaya_cli.views.problems import Problem
from noctaya_cli.views.remedies import CommandReason
from noctaya_cli.views.service_view import ServiceView


def cpu_problem(line: str) -> Problem:
    """Turn the engine's own line into a problem."""
    message = f"the engine runs on the CPU, not on the GPU; it said: {line}"
    if cause := known_cause(line):
        message += f"; {cause.name}: {cause.remedy}"
    return Problem(condition="Engine", reason=CommandReason.RUNS_ON_CPU, message=message)


def with_cpu_problem(service: ServiceView, line: str) -> ServiceView:
    """Add that problem to a service, if there is such a line."""
    return replace(service, problems=(*service.problems, cpu_problem(line))) if line else service
