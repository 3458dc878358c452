"""The rules for what a status says over time, and their exceptions with the reason for a user."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import groupby, pairwise
from math import inf

from noctaya_operator.kube.objects import Object

from world.kubernetes.state import condition
from world.machine import moment_of
from world.search.keys import UNKNOWN, key_in
from world.search.manifests import field, is_kept_asleep
from world.search.record import LAG, REST, Broken, Look, Record, Report, Rest

_UNDER_WAY = {"Downloading", "Untried", "Trying"}

# The rules


def status_follows_the_cluster(record: Record) -> Iterator[Broken]:
    """4. Also during a fault, the status is up to date and counts the ready replicas. It doesn't flap."""
    for look in record.looks:
        if operator_is_cut_off(record, look):
            continue
        metadata = look.service["metadata"]
        status = look.service.get("status", {})
        said = f"{status.get('phase')} with {status.get('replicas', 0)} replicas, and {look.ready} are ready"
        if status.get("observedGeneration") != metadata["generation"]:
            yield Broken("4. the status is about an older spec", look.step, metadata["name"], said)
        is_miscounted = look.ready not in {None, status.get("replicas", 0)}
        is_withheld = look.ready and _state(status) in {"Trying", "Failed"}  # until it answers the probe
        if look.ready and _state(status) == "RolledBack":  # the Pod that has failed it is about to go
            is_withheld = look.at < moment_of(status["update"]["since"]) + LAG
        if (is_miscounted and not is_withheld) or (status.get("phase"), look.ready) == ("Ready", 0):
            yield Broken("4. the status is wrong about the replicas", look.step, metadata["name"], said)
    for rest in record.rests:
        colours = [is_red for is_red, _ in groupby(map(complaint_in, _during(record, rest)), key=bool)]
        if len(colours) > 2:
            yield Broken("4. Degraded flaps", rest.step, rest.name, f"{len(colours) - 1} changes in an hour")


def updates_end(record: Record) -> Iterator[Broken]:
    """13. Each update ends, and then nothing tells Helm or Flux to wait."""
    for rest in record.rests:
        states = set(map(_state, _during(record, rest)))
        if states <= _UNDER_WAY and not start_is_not_asked_for(record, rest):
            yield Broken("13. an update doesn't end", rest.step, rest.name, rest.status["update"]["message"])
        reconciling = condition({"status": rest.status}, "Reconciling")
        if reconciling.get("status") == "True" and _state(rest.status) not in {"Unproven", *_UNDER_WAY}:
            yield Broken("13. Reconciling outlasts the update", rest.step, rest.name, reconciling["message"])


# The exceptions


def operator_is_cut_off(record: Record, look: Look) -> bool:
    """The operator is down, or the API server fails it."""
    for fault in record.faults_in(look.at - LAG, look.at):
        match fault.step:
            case ("api_errors", *_):
                return True
            case ("kill_operator", seconds) | ("late_watch", _, seconds):
                if look.at <= fault.began_at + seconds + LAG:
                    return True
    return False


def start_is_not_asked_for(record: Record, rest: Rest) -> bool:
    """You keep the model asleep, or chose `Rollback`, which leaves each try to a request with a valid key."""
    service = rest.services[-1]
    if _state(rest.status) != "Untried":
        return False
    since = moment_of(rest.status["update"]["since"]) + LAG
    is_asked = any(each.name == rest.name and since < each.sent_at < rest.at for each in record.requests)
    is_asked &= key_in(field(service, "endpoint.authentication.secretRef")) != UNKNOWN
    return is_kept_asleep(service) or (field(service, "updatePolicy") == "Rollback" and not is_asked)


def complaint_in(status: Object) -> str:
    for kind, bad in (("Degraded", "True"), ("AutoscalingReady", "False")):
        if (found := condition({"status": status}, kind)).get("status") == bad:
            return f"{found['reason']}: {found['message']}"
    return ""


def lasting_failures(record: Record, name: str) -> set[str]:
    """Find the reasons for which a service was Degraded after the first check, for more than a moment."""
    reports = [each for each in record.reports if each.name == name and each.at > record.step_ends[0]]
    changes = [(reason, next(group).at) for reason, group in groupby(reports, key=_failure)]
    spans = pairwise([*changes, ("", inf)])
    return {reason for (reason, since), (_, until) in spans if reason and until - since > LAG}


def _failure(report: Report) -> str:
    degraded = condition({"status": report.status}, "Degraded")
    return degraded["reason"] if degraded.get("status") == "True" else ""


def _during(record: Record, rest: Rest) -> list[Object]:
    return record.statuses(rest.name, rest.at - REST, rest.at)


def _state(status: Object) -> str:
    return status.get("update", {}).get("state", "")
