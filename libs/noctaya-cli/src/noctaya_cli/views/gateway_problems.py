"""The problems of a service that only its gateways' numbers show. Pure."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from noctaya_api.conditions import FallbackReason, ObservationReason, Phase

from noctaya_cli.views.demand import GatewayNumbers
from noctaya_cli.views.objects import field
from noctaya_cli.views.problems import GATEWAY, Problem
from noctaya_cli.views.remedies import CommandReason
from noctaya_cli.views.service_view import ServiceView

_NOT_UP_TO_KEDA: Final = frozenset({ObservationReason.NODE_LOST, ObservationReason.ENGINE_UNRESPONSIVE})
"""Reasons for which no replica is ready although KEDA has asked for one."""


def with_numbers(
    service: ServiceView, numbers: GatewayNumbers | None, streams: int | None = None
) -> ServiceView:
    """Add the numbers of a service's gateways, and the problems that they show.

    `streams` are those that KEDA has open to the service. Both are None where they are not known.
    """
    if numbers is None:
        return service
    signs = (
        key_file_problem(numbers.unreadable_keys, malformed=numbers.malformed_keys),
        _full(service, numbers),
        _unaware(service, numbers),
        _unheard(service, numbers, streams),
        remote_problem(numbers.remote_failure),
        failed_fallback(service.fallback, numbers.fallback_failure),
    )
    known = {each.reason for each in service.problems}
    problems = (*service.problems, *(each for each in signs if each and each.reason not in known))
    missing = numbers.fallback_problem
    if service.fallback and missing:
        unused = Problem(condition=GATEWAY, reason=FallbackReason.IGNORED, message=missing)
        return replace(service, numbers=numbers, problems=(*problems, unused), fallback="")
    return replace(service, numbers=numbers, problems=problems)


def key_file_problem(unreadable: str, *, malformed: bool) -> Problem | None:
    """What is wrong with a service's key file, given why a gateway can't read it, if it can't."""
    if unreadable:
        message = f"requests get 503: {unreadable}"
        return Problem(condition=GATEWAY, reason=ObservationReason.KEY_FILE_UNREADABLE, message=message)
    if malformed:
        message = "the key file has an invalid line; the other lines apply"
        return Problem(condition=GATEWAY, reason=CommandReason.KEY_FILE_MALFORMED, message=message)
    return None


def remote_problem(failure: str) -> Problem | None:
    """Turn the reason why the last request to a remote model has failed, if it has, into a problem."""
    if not failure:
        return None
    message = f"its last request failed: {failure}"
    return Problem(condition=GATEWAY, reason=CommandReason.REMOTE_FAILED, message=message)


def failed_fallback(fallback: str, failure: str) -> Problem | None:
    """Turn the reason why a model's fallback gives no answer, if there is one, into a problem."""
    if not (fallback and failure):
        return None
    message = f"its fallback {fallback} has failed: {failure}"
    return Problem(condition=GATEWAY, reason=CommandReason.FALLBACK_FAILED, message=message)


def _full(service: ServiceView, numbers: GatewayNumbers) -> Problem | None:
    if service.remote or numbers.fullest < service.slots:  # a remote model's limit is not known here
        return None
    refused = f", {numbers.refused} requests refused so far" if numbers.refused else ""
    where = "" if numbers.gateways == 1 else " at one of its gateways"
    message = f"all {service.slots} slots for requests are taken{where}{refused}"
    return Problem(condition=GATEWAY, reason=CommandReason.QUEUE_FULL, message=message)


def _unaware(service: ServiceView, numbers: GatewayNumbers) -> Problem | None:
    """A shared gateway learns of a service from the operator; until then it knows no such model."""
    if not numbers.unaware or field(service.stored, "status").get("refusal"):
        return None
    pods = "1 Pod" if numbers.unaware == 1 else f"{numbers.unaware} Pods"
    message = f"{pods} of the LLMGateway {service.gateway} did not get this service yet"
    return Problem(condition=GATEWAY, reason=CommandReason.NOT_AT_GATEWAY, message=message)


def _unheard(service: ServiceView, numbers: GatewayNumbers, streams: int | None) -> Problem | None:
    if service.ready or streams is None or streams or service.paused:
        return None
    if any(each.reason in _NOT_UP_TO_KEDA for each in service.problems):
        return None
    if numbers.demand:
        message = (
            f"demand is {numbers.demand}, no replica is there, and KEDA has no stream open to this service"
        )
    elif service.phase == Phase.SCALED_TO_ZERO and not service.obstacles:
        message = "KEDA has no stream open to this service: the next cold request would wait"
    else:
        return None
    return Problem(condition=GATEWAY, reason=CommandReason.KEDA_NOT_LISTENING, message=message)
