"""The rules that hold between the checks too, and their exceptions, each with the reason for a user."""

from __future__ import annotations

from collections.abc import Iterator

from noctaya_api import names
from noctaya_api.duration import parse_duration
from noctaya_operator.kube.objects import Object

from world.search.manifests import GATEWAY, field, has_policy, is_kept_asleep, runtime_of
from world.search.record import PATIENCE, SETTLING, Broken, Record, Request, Stop, template_of

# The rules


def answers_are_finished(record: Record) -> Iterator[Broken]:
    """6. An answer that has begun is not cut."""
    exceptions = (
        fault_cut_it,
        engine_is_to_blame,
        timeout_has_passed,
        replica_had_its_drain,
        gateway_had_its_drain,
    )
    for request in record.requests:
        if request.pod is None or request.answer.ok:
            continue
        if not any(applies(record, request) for applies in exceptions):
            yield Broken("6. an answer is cut", request.step, request.name, str(request.answer))


def working_replicas_stay(record: Record) -> Iterator[Broken]:
    """7. Under a policy, the last working replica stays until its successor works, or needs its place."""
    exceptions = (fault_stopped_it, successor_took_its_place, edit_came_between)
    for stop in record.stops:
        if not _is_protected(record, stop):
            continue
        if set(stop.ready) - record.defective:
            continue
        if not any(applies(record, stop) for applies in exceptions):
            evidence = f"{stop.pod.name}, beside {[pod.name for pod in stop.running]}"
            yield Broken("7. a working replica stops for nothing", stop.step, stop.name, evidence)


def _is_protected(record: Record, stop: Stop) -> bool:
    """Tell whether a replica is still wanted, and has answered under a policy that has held since."""
    has_answered = any(each.answer.pod is stop.pod for each in record.requests)
    if not (has_answered and stop.was_ready and stop.is_wanted) or stop.pod in record.defective:
        return False
    return all(has_policy(each[stop.name]) for each in record.in_force(stop.pod.placed_at, stop.at))


# The exceptions for answers


def fault_cut_it(record: Record, request: Request) -> bool:
    """Its engine crashed, or a node, a Pod or its owner was lost. No drain and no outage cuts an answer."""
    recent = [
        each for each in record.faults if request.sent_at - SETTLING <= each.began_at <= request.ended_at
    ]
    return any(each.strikes(request.name) and each.step[0] != "drain" for each in recent)


def engine_is_to_blame(record: Record, request: Request) -> bool:
    """The engine or its weights are broken."""
    return request.pod in record.defective


def timeout_has_passed(record: Record, request: Request) -> bool:
    """The client gave up, or the answer outlasted your `yieldTimeout` or `stallTimeout`."""
    limits = []
    for manifests in record.in_force(request.sent_at, request.ended_at):
        service = manifests[request.name]
        if "turn_timeout" in request.answer.text:
            limits.append(_seconds(service, "scaling.yieldTimeout", "15m"))
        if stall := _seconds(service, "endpoint.stallTimeout", "0s"):
            limits.append(10 * stall)  # for the first output
    return request.answer.seconds >= min([PATIENCE, *limits])


def replica_had_its_drain(record: Record, request: Request) -> bool:
    """A replica that is replaced, spare or put to sleep has `drainTimeout`, if its runtime drains at all."""
    stop = next((each for each in record.stops if each.pod is request.pod), None)
    if stop is None:
        return False
    versions = record.in_force(stop.pod.placed_at - SETTLING, stop.at)
    services = [each[stop.name] for each in versions]
    if not (stop.is_wanted or any(map(is_kept_asleep, services)) or _replaces_weights(services)):
        return False
    if not all(field(runtime_of(each, stop.name), "lifecycle.preStopDrain") for each in versions):
        return True
    return request.ended_at - stop.at >= min(_seconds(each, "scaling.drainTimeout") for each in services)


def gateway_had_its_drain(record: Record, request: Request) -> bool:
    """A gateway that your edit replaces, or that the service leaves, has `drainTimeout`."""
    versions = record.in_force(request.sent_at - SETTLING, request.ended_at)
    drains = [_seconds(each[request.name], "scaling.drainTimeout") for each in versions]
    drains += [_seconds(each.get(GATEWAY, {}), "drainTimeout") for each in versions]
    has_moved = len({field(each[request.name], "labels.gateway") for each in versions}) > 1
    if has_moved:
        return request.answer.seconds >= min(drains)
    gateways = [each for each in record.stops if names.LABEL_RUNTIME not in each.pod.labels]
    own = [each for each in gateways if each.pod.name.startswith((request.name, GATEWAY))]
    return any(request.sent_at - SETTLING <= each.at <= request.ended_at - min(drains) for each in own)


# The exceptions for replicas


def fault_stopped_it(record: Record, stop: Stop) -> bool:
    """An engine crashed, or a node, a Pod or its owner was lost."""
    return any(each.strikes(stop.name) for each in record.faults_in(stop.at - SETTLING, stop.at + SETTLING))


def successor_took_its_place(record: Record, stop: Stop) -> bool:
    """There was no room for both, and the new Pod got what the old one freed."""
    if stop.running:
        return False
    later = [pod for pod in record.replicas[stop.name] if pod.node and pod.number > stop.pod.number]
    heirs = [pod for pod in later if not pod.has_ended or pod.ended_at > stop.at]
    return bool(heirs) and template_of(heirs[0]) != template_of(stop.pod)


def edit_came_between(record: Record, stop: Stop) -> bool:
    """You changed the spec again before the place was free."""
    return not stop.running and len(record.in_force(stop.at, stop.pod.ended_at or stop.at)) > 1


def _replaces_weights(services: list[Object]) -> bool:
    """Without a policy, a model sleeps while its cache is filled anew."""
    is_edited = any(
        field(each, path) != field(services[0], path) for each in services for path in ("model", "cache")
    )
    return is_edited and not all(map(has_policy, services))


def _seconds(manifest: Object, path: str, default: str = "2m") -> float:
    return parse_duration(field(manifest, path, default))
