"""What rules 1, 3, 4 and 5 mean for adapters, and their exceptions with the reason for a user."""

from __future__ import annotations

from collections.abc import Iterator

from noctaya_api import names
from noctaya_operator.kube.objects import Object

from world.outside import Outside
from world.search.cases import answers_as_written
from world.search.manifests import SERVICES, adapters_of
from world.search.record import Broken, Record, Request, Rest, VariantVisit, Visit

Findings = Iterator[tuple[str, object]]


def adapters_keep_their_names(record: Record) -> Iterator[Broken]:
    for request in record.requests:
        for title, evidence in only_its_own_answers(record, request):
            yield Broken(title, request.step, request.name, f"{request.model or 'the base'}: {evidence}")
    for visit in record.visits:
        for variant in visit.variants:
            for title, evidence in answers_as_reported(visit, variant):
                yield Broken(title, visit.step, visit.name, f"{variant.name}: {evidence}; {variant.status}")
    for removal in record.journal.early_removals:
        title = "3. the folder of an adapter goes before a replica that knows it"
        yield Broken(title, record.step_at(removal.at), removal.pod.name, removal.source)
    for rest in record.rests:
        if (spare := _spare_folders(rest)) and not folders_may_be_needed(rest):
            yield Broken("5. adapters are left on a disk", rest.step, rest.name, str(spare))


# The rules


def only_its_own_answers(record: Record, request: Request) -> Findings:
    """At any moment, a name gets an adapter that its owner has given it, on a base that it fits."""
    answer = request.answer
    if not answer.ok:
        return
    services = [manifests[request.name] for _, manifests in record.versions]
    entries = filter(None, (adapters_of(each).get(request.model) for each in services))
    allowed = [[entry["adapter"]["uri"]] for entry in entries] or [[]]
    if [each.source for each in answer.adapters] not in allowed:
        yield "3. a name is answered without its adapter, or with another", answer
    if any(each.width != Outside().sources[answer.source].width for each in answer.adapters):
        yield "3. an adapter is applied to a base that it doesn't fit", answer
    if answer.adapters and answer.pod.labels[names.LABEL_LLMSERVICE] != request.name:
        yield "3. another service's adapter answers", answer


def answers_as_reported(visit: Visit, variant: VariantVisit) -> Findings:
    """Once the faults have ended and the model answers, so does each good adapter, in its newest version."""
    answer = variant.answer
    entry = adapters_of(visit.service).get(variant.name)
    if entry is None:
        if answer.ok:
            yield "3. a removed adapter answers", answer
        return
    if answer.ok != ("digest" in variant.status):
        yield "4. the status is wrong on whether an adapter answers", answer
    if variant.status.get("state") == "Ready":
        if answer.ok and not _is_as_written(variant, entry):
            yield "4. an adapter is Ready, and an older version answers", answer
    elif variant.is_good and answers_as_written(visit) and not name_is_taken(visit, variant):
        yield "1. a good adapter doesn't arrive", answer


# The exceptions


def name_is_taken(visit: Visit, variant: VariantVisit) -> bool:
    """An older model behind your LLMGateway has a variant of this name, and the status says so."""
    older = SERVICES[0]
    if visit.name == older or not visit.status.get("gateway"):
        return False
    return variant.name in adapters_of(visit.manifests[older])


def folders_may_be_needed(rest: Rest) -> bool:
    """A replica still reads them, or your update policy may need them for the way back."""
    return bool(rest.gpu_seconds) or rest.status.get("update", {}).get("state", "Verified") != "Verified"


def _is_as_written(variant: VariantVisit, entry: Object) -> bool:
    """In stories, `version` counts the trainings."""
    source = entry["adapter"]["uri"]
    training = int(entry.get("version", "1"))
    return all(each.source == source and each.training >= training for each in variant.answer.adapters)


def _spare_folders(rest: Rest) -> set[str]:
    """A version that the engine has refused stays, since another engine gets a try with it."""
    statuses = rest.status.get("variants", ())
    spare = rest.adapters - {f"{each['name']}-{each.get('digest')}" for each in statuses}
    for status in statuses:
        if status["state"] == "Failed" and status["message"].startswith("the engine "):
            own = sorted(folder for folder in spare if folder.rpartition("-")[0] == status["name"])
            spare.difference_update(own[:1])
    return spare
