"""Why a request of a single story may go unanswered. Each docstring is the reason for a user.

An incident names its excuses, and each one covers only the requests that it explains.
"""

from __future__ import annotations

from collections.abc import Callable

from world.journal import Obstacle
from world.search.manifests import adapters_of, field, is_kept_asleep, need_not_yield
from world.search.record import SETTLING, Record, Request
from world.search.waits import START, TO_RECOVER

Excuse = Callable[[Record, Request], bool]

_NO_START = {"activation_failed", "activation_timeout"}


def engine_ended(record: Record, request: Request) -> bool:
    """A running answer ends with its engine."""
    moments = [each.began_at for each in record.faults if each.destroys]
    return request.pod is not None and any(request.sent_at <= at <= request.ended_at for at in moments)


def gpu_is_away(record: Record, request: Request) -> bool:
    """The GPU beside the weights is down, closed, broken or taken, and the model may use no other."""
    has_fault = _meets(
        record, request, "lose_node", "reboot", "occupy", "cordon", "drain"
    ) or _met_a_broken_gpu(record, request)
    return has_fault and request.answer.code in _NO_START


def disk_is_held(record: Record, request: Request) -> bool:
    """Kubernetes keeps the only cache attached to a node that is down."""
    return _meets(record, request, "lose_node") and request.answer.code in _NO_START


def nothing_can_come(record: Record, request: Request) -> bool:
    """Its gateway stops, and the model is deleted or can't start."""
    is_leaving = any(each.began_at <= request.ended_at <= each.ended_at for each in record.departures)
    has_no_engine = not any(pod.is_placed_at(request.ended_at) for pod in record.replicas[request.name])
    return is_leaving and has_no_engine and request.answer.code == "draining"


def fault_has_just_passed(record: Record, request: Request) -> bool:
    """No program sees that a node's fault has ended. Rule 24 says how soon a new Pod must show it."""
    passing = [each for each in record.faults if each.ends_by_itself]
    is_near = any(each.began_at <= request.ended_at <= each.ended_at + TO_RECOVER + START for each in passing)
    return is_near and request.answer.code in _NO_START


def engine_hangs(record: Record, request: Request) -> bool:
    """It has reached an engine that hangs, and no request goes to a second one."""
    return request.pod in record.defective


def hub_is_down(record: Record, request: Request) -> bool:
    """The weights that the free GPU needs are nowhere to be had."""
    faults = record.faults_in(request.sent_at, request.ended_at)
    return any(each.step == ("outage", "hub") for each in faults) and request.answer.code in _NO_START


def only_requests_show_it(record: Record, request: Request) -> bool:
    """An engine has just gone bad, and its health check is green."""
    spoilt = [each.began_at for each in record.faults if each.step[0] == "spoil_engine"]
    return request.pod in record.defective and any(request.sent_at < at + SETTLING for at in spoilt)


def first_edit_cannot_work(record: Record, request: Request) -> bool:
    """Your edit can't work, you allow no rollback, and you have not corrected it yet."""
    _, edited = record.versions[1]
    is_in_force = record.in_force(request.ended_at, request.ended_at)[-1] is edited
    return is_in_force and (request.answer.code in _NO_START or request.pod in record.defective)


def owner_keeps_it_asleep(record: Record, request: Request) -> bool:
    """Your schedule keeps the model asleep."""
    versions = record.in_force(request.sent_at, request.ended_at)
    return request.answer.code == "asleep" and any(is_kept_asleep(each[request.name]) for each in versions)


def owner_rejects_cold_requests(record: Record, request: Request) -> bool:
    """You set `coldStart.mode: reject`."""
    service = record.in_force(request.sent_at, request.sent_at)[-1][request.name]
    is_rejected = field(service, "endpoint.coldStart.mode") == "reject"
    return is_rejected and request.found_it_asleep and request.answer.code == "cold_start"


def rival_keeps_the_gpu(record: Record, request: Request) -> bool:
    """Another model has the only GPU, and your settings say that it need not yield."""
    manifests = record.in_force(request.ended_at, request.ended_at)[-1]
    holders = [
        name
        for name, pods in record.replicas.items()
        if name != request.name and any(pod.is_placed_at(request.ended_at) for pod in pods)
    ]
    is_kept = any(need_not_yield(manifests[name], manifests[request.name]) for name in holders)
    return is_kept and request.answer.code in _NO_START


def keys_do_not_exist(_: Record, request: Request) -> bool:
    """The keys that you ask for don't exist."""
    return request.answer.code in {"invalid_api_key", "authentication_unavailable"}


def adapter_does_not_fit(_: Record, request: Request) -> bool:
    """The adapter was trained for another base."""
    return request.model is not None and request.answer.code == "variant_unavailable"


def adapter_was_removed(record: Record, request: Request) -> bool:
    """You removed the adapter. A check still asks for it."""
    service = record.in_force(request.ended_at, request.ended_at)[-1][request.name]
    is_removed = request.model is not None and request.model not in adapters_of(service)
    return is_removed and request.answer.code == "model_not_found"


def _meets(record: Record, request: Request, *faults: str) -> bool:
    return any(each.step[0] in faults for each in record.faults_in(request.sent_at, request.ended_at))


def _met_a_broken_gpu(record: Record, request: Request) -> bool:
    """A broken GPU outlasts the other faults."""
    starts = [each for each in record.starts_of(request.name) if each.at <= request.ended_at]
    return bool(starts) and starts[-1].obstacle is Obstacle.GPU
