"""The rules that need to know what an incident means, and so hold only for a story of one."""

from __future__ import annotations

import re
from collections.abc import Iterator

from world.search.manifests import field, runtime_of
from world.search.record import Broken, Record, template_of
from world.search.statuses import complaint_in, lasting_failures
from world.short.excuses import adapter_was_removed, first_edit_cannot_work
from world.short.incident import Incident

Findings = Iterator[tuple[str, object]]


def unmet(incident: Incident, record: Record) -> Iterator[Broken]:
    rules = (
        requests_are_answered,
        good_edit_arrives,
        cause_is_named,
        engine_is_left_alone,
        cache_is_retained,
    )
    for rule in rules:
        for title, evidence in rule(incident, record):
            yield Broken(title, None, "chat", str(evidence))


def requests_are_answered(incident: Incident, record: Record) -> Findings:
    """14. Each request is answered, also one that meets the incident."""
    if not record.visits[0].answer.ok:
        yield "14. a new service doesn't answer", record.visits[0].answer
    for request in record.requests:
        if request.answer.ok:
            continue
        if not any(applies(record, request) for applies in (adapter_was_removed, *incident.unanswered)):
            yield "14. a request is not answered", request.answer


def good_edit_arrives(incident: Incident, record: Record) -> Findings:
    """15. After a good edit or a passing fault, the model runs as it is written, and the status is green."""
    if incident.cause:
        return
    status = record.statuses("chat")[-1]
    if complaint := complaint_in(status):
        yield "15. the status stays red", complaint
    elif not (record.faults or first_edit_cannot_work in incident.unanswered):
        for reason in lasting_failures(record, "chat"):
            yield "15. a good edit turns the status red", reason
    manifests = record.versions[-1][1]
    start = [each for each in record.starts_of("chat") if each.has_loaded][-1]
    source = field(manifests["chat"], "model.source.uri").replace("pvc://models", "hf://org")
    image = field(runtime_of(manifests, "chat"), "container.image", start.pod.image)
    flags = field(manifests["chat"], "runtime.argsOverride", [])
    arguments = start.pod.spec["containers"][0]["args"]
    is_as_written = (start.file.source, start.pod.image) == (source, image) and set(flags) <= set(arguments)
    if not is_as_written or status.get("update", {}).get("state", "Verified") != "Verified":
        yield "15. a good edit doesn't arrive", f"{start.file.source} on {start.pod.image}, with {arguments}"


def cause_is_named(incident: Incident, record: Record) -> Findings:
    """16. The status turns red, and names the cause."""
    if not incident.cause:
        return
    complaints = set(map(complaint_in, record.statuses("chat", record.step_ends[0])))
    if not any(re.search(incident.cause, each) for each in complaints):
        yield "16. no red status names the cause", sorted(complaints)


def engine_is_left_alone(incident: Incident, record: Record) -> Findings:
    """17. What doesn't concern the engine replaces no replica."""
    if incident.restarts:
        return
    replicas = record.replicas["chat"]
    is_replaced = any(each.pod in replicas and each.was_ready and each.is_wanted for each in record.stops)
    if is_replaced or len(set(map(template_of, replicas))) > 1:
        yield "17. an engine is restarted for nothing", [pod.name for pod in replicas]


def cache_is_retained(_: Incident, record: Record) -> Findings:
    """18. A cache that its owner retains outlives the service."""
    left = [each["kind"] for each in record.left_behind]
    if field(record.versions[-1][1]["chat"], "cache.retain") and "PersistentVolumeClaim" not in left:
        yield "18. a retained cache is deleted with its service", left
