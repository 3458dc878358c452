"""Advice of the table of remedies, made out to one service."""

from __future__ import annotations

import re
from typing import Final

from noctaya_api.conditions import ObservationReason

from noctaya_cli.views.hint import Target
from noctaya_cli.views.local_remedies import LOCAL_REMEDIES
from noctaya_cli.views.problems import Problem
from noctaya_cli.views.remedies import QUEUE_FULL, REPLICA_FAILED, Remedy, remedy
from noctaya_cli.views.replica_limit import replica_limit
from noctaya_cli.views.service_view import ServiceView

_COMMAND: Final = re.compile(r"`((?:kubectl|noctaya) [^`]*\bSERVICE\b[^`]*)`")


def advice_for(action: str, *, namespace: str, name: str) -> str:
    """The action with the service's name. Its commands work as they stand: they name the namespace."""
    complete = _COMMAND.sub(rf"`\1 -n {namespace}`", action)
    return complete.replace("SERVICE", name)


def local_findings(service: ServiceView) -> tuple[Problem, ...]:
    """List a local service's problems for people. The engine's own error stands for the failed start."""
    effects = {REPLICA_FAILED, ObservationReason.START_FAILED} if service.failure else set[str]()
    return tuple(each for each in service.problems if each.reason not in effects)


def advice_on(problem: Problem, service: ServiceView, target: Target) -> Remedy | None:
    """The remedy of a service's problem, with commands that lead to `target`; None if there is none."""
    local = LOCAL_REMEDIES.get(problem.reason) if target.local else None
    found = local or remedy(
        problem.reason,
        problem.message,
        of_download=problem.of_download,
        is_tied_to_cache=problem.is_tied_to_cache,
    )
    known = f"{problem.remedy[:1].upper()}{problem.remedy[1:]}. " if problem.remedy else ""
    if found is None:
        return None
    limit = replica_limit(service, local=target.local) if problem.reason == QUEUE_FULL else None
    action = limit.remedy if limit and limit.remedy else found.action
    action = target.hint(advice_for(action, namespace=service.namespace, name=service.name))
    return Remedy(found.meaning, known + action)
