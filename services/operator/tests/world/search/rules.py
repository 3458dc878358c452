"""The rules that hold once the faults have ended, and all their exceptions.

An exception is a function whose docstring is the reason that a user would be given. It may say that no
program could have done better, or that the owner forbade it. Anything else is a fault to mend.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator

from noctaya_api import names
from noctaya_operator.kube.objects import Object, labels_of

from world.journal import Obstacle
from world.kubernetes.state import condition
from world.machine import moment_of
from world.outside import Weights
from world.search.cases import Case, answers_as_written
from world.search.copies import copies_serve_the_model
from world.search.keys import UNKNOWN, key_in
from world.search.manifests import (
    changed,
    field,
    has_copies,
    is_kept_asleep,
    need_not_yield,
    outranks,
    runtime_of,
    stays_awake,
)
from world.search.meanwhile import answers_are_finished, working_replicas_stay
from world.search.record import COOLING, RECOVERY, REST, Broken, Record, Rest
from world.search.repairs import repairs_do_no_harm
from world.search.stage import play, sleeps_well
from world.search.statuses import complaint_in, status_follows_the_cluster, updates_end
from world.search.story import Story
from world.search.variants import adapters_keep_their_names
from world.search.waits import waits_end

GPU_SHARE_AT_REST = 0.4
"""Enough for one further try of a failed update."""
WRITES_AT_REST = 10
WRITES_OF_FURTHER_TRIES = 250
"""A failed download is tried again every few minutes, since a Secret or the source may be corrected."""

Findings = Iterator[tuple[str, object]]


def broken_rules(story: Story, *, busy: bool = True, trace: bool = False) -> list[Broken]:
    """Play a story, and list what went against the rules."""
    return broken_in(story, play(story, busy=busy, trace=trace))


def broken_in(story: Story, record: Record) -> list[Broken]:
    found = []
    for visit in record.visits:
        case = Case(story, record, visit)
        for rule in (answers_again, rollback_is_no_worse, names_and_access_hold, status_is_true):
            for title, evidence in rule(case):
                said = (
                    f"{visit.status.get('phase')}, {visit.update.get('state')}: {complaint_in(visit.status)}"
                )
                found.append(Broken(title, visit.step, visit.name, f"{evidence}; the status says {said}"))
    for name, step in record.early_successes.items():
        found.append(
            Broken("4. the status is green before an update was tried", step, name, "for helm --wait")
        )
    found += [*answers_are_finished(record), *working_replicas_stay(record), *repairs_do_no_harm(record)]
    found += [*status_follows_the_cluster(record), *updates_end(record), *copies_serve_the_model(record)]
    found += waits_end(record)
    return [*found, *adapters_keep_their_names(record), *comes_to_rest(record, len(story.steps))]


# The rules


def answers_again(case: Case) -> Findings:
    """1. A model that has answered answers again, at a check's second request at the latest."""
    visit = case.visit
    if case.last_good is None or visit.answers[0].ok:
        return
    if _excused(
        case,
        kept_asleep,
        keys_are_missing,
        others_keep_the_accelerators,
        cache_needs_consent,
        *BEYOND_REPAIR,
        spec_cannot_work,
    ):
        return
    if not visit.answer.ok:
        yield "1. a model no longer answers", visit.answer
        return
    is_only_updated = visit.is_calm and _has_way_back(case)
    if is_only_updated and not start_outlasts_the_timeout(case):
        yield "1. an update costs a request", visit.answers[0]


def rollback_is_no_worse(case: Case) -> Findings:
    """2. What answers under `Replace` also answers under `Rollback`, and a good update arrives."""
    visit = case.visit
    if not case.is_protected or _excused(case, kept_asleep, others_keep_the_accelerators, *BEYOND_REPAIR):
        return
    has_lost_its_replica = visit.was_awake and visit.is_calm and not visit.answers[0].ok
    if has_lost_its_replica and case.under_replace.answers[0].ok:
        yield "2. Replace would have answered", visit.answers[0]
    if visit.update.get("state") != "RolledBack" or _excused(
        case, another_try_is_coming, old_weights_need_the_disk
    ):
        return
    if case.anew.answers[0].ok and _arrives_under_replace(case):
        yield "2. a good update is given up", visit.answer


def names_and_access_hold(case: Case) -> Findings:
    """3. A name reaches the service that owns it, and withdrawn access stays withdrawn."""
    visit = case.visit
    if any(answer.ok for answer in visit.with_other_keys):
        yield "3. a key that the manifests don't call for gets an answer", visit.with_other_keys
    if (pod := visit.answer.pod) is None:
        return
    if pod.labels[names.LABEL_LLMSERVICE] != visit.name:
        if not has_a_fallback(case):
            yield "3. another service answers", pod.name
        return
    named = visit.by_model_name
    is_misled = named is not None and named.source not in {"", visit.answer.source}
    if is_misled and answers_as_written(visit) and not _excused(case, has_a_fallback, name_was_the_others):
        yield "3. a model's name reaches other weights", named
    withdrawn = _grants(pod.spec) - _grants(visit.manifests)
    if old_weights_are_on_the_volume(case):
        withdrawn.discard('"models"')
    if visit.is_new_pod and withdrawn:
        yield "3. a new Pod has access that was withdrawn", sorted(withdrawn)
    runtime = visit.manifests[pod.labels[names.LABEL_RUNTIME]]
    has_left_it = field(visit.service, "runtime.name") != runtime["metadata"]["name"]
    is_outdated = has_left_it and pod.image != field(runtime, "container.image")
    if is_outdated and case.last_good and case.installed(case.former_service).answers[0].ok:
        yield "3. a tenant keeps an image that the administrator has replaced", visit.answer


def status_is_true(case: Case) -> Findings:
    """4. Green means an answer, and red names the cause."""
    visit = case.visit
    complaint = complaint_in(visit.status)
    if visit.update.get("state") in {"RolledBack", "Failed"}:
        for kind in ("Degraded", "Stalled"):
            if condition({"status": visit.status}, kind).get("status") != "True":
                yield "4. the status of a failed update is not red", f"it is not {kind}"
    if not visit.answer.ok:
        is_green = visit.status.get("phase") in {"Ready", "ScaledToZero"} and not complaint
        if is_green and not _excused(case, kept_asleep, model_takes_no_chats):
            yield "4. the status is green without an answer", visit.answer
        has_gone_back = visit.update.get("state") == "RolledBack" and case.last_good is not None
        is_prevented = _excused(
            case, kept_asleep, keys_are_missing, others_keep_the_accelerators, *BEYOND_REPAIR
        )
        if has_gone_back and not is_prevented and case.former_anew.answer.ok:
            yield "4. an update is RolledBack, and the previous revision doesn't answer", visit.answer
        if unnamed := [image for image in visit.missing if image not in json.dumps(visit.status)]:
            yield "4. the status doesn't name the cause", unnamed
    elif answers_as_written(visit) and visit.update and not complaint:
        image = field(runtime_of(visit.manifests, visit.name), "container.image", visit.answer.image)
        source = field(visit.service, "model.source.uri")
        has_the_weights = source == visit.answer.source or source.startswith("pvc://")
        if visit.is_new_pod and not (has_the_weights and image == visit.answer.image):
            yield "4. an update is Verified, and another revision answers", visit.answer


def comes_to_rest(record: Record, end: int) -> Iterator[Broken]:
    """5. Without demand, accelerators come free and writes end. Nothing is done twice, or left behind."""
    for rest in record.rests:
        if _has_spare_weights(rest) and not (
            deletion_needs_consent(rest)
            or new_weights_are_unproven(record, rest)
            or engine_downloaded_them(record, rest)
        ):
            yield Broken("5. weights are left on a disk", rest.step, rest.name, str(rest.weights))
        if stays_awake(rest.services[-1], COOLING):
            continue  # the owner pays for a replica without demand
        # A failure that may pass is tried again.
        is_failing = any(map(complaint_in, record.statuses(rest.name, rest.at - REST, rest.at)))
        if (
            rest.notices
            and sleeps_well(rest.status)
            and not (is_failing or is_kept_asleep(rest.services[-1]))
        ):
            yield Broken("5. a gateway keeps an old notice", rest.step, rest.name, str(sorted(rest.notices)))
        if rest.gpu_seconds > is_failing * GPU_SHARE_AT_REST * REST:
            held = f"{rest.gpu_seconds / 60:.0f} of {REST // 60} minutes; {complaint_in(rest.status)}"
            yield Broken("5. an accelerator is held without demand", rest.step, rest.name, held)
        elif rest.writes.total() > (WRITES_OF_FURTHER_TRIES if is_failing else WRITES_AT_REST):
            yield Broken(
                "5. writes don't end",
                rest.step,
                rest.name,
                f"{rest.writes.most_common(3)}; {complaint_in(rest.status)}",
            )
    if max(record.deliveries.values(), default=0) > 1:
        yield Broken("5. a request reaches two engines", end, "", str(record.deliveries.most_common(1)))
    for obj in record.left_behind:
        if not owner_retains_it(record, obj):
            yield Broken("5. an object is left behind", end, obj["metadata"]["name"], obj["kind"])


# The exceptions


def kept_asleep(case: Case) -> bool:
    """Your schedule keeps the model asleep."""
    return is_kept_asleep(case.visit.service)


def model_takes_no_chats(case: Case) -> bool:
    """Without a policy, you may mean a base model. It works, and its 400 says why it takes no chats."""
    answer = case.visit.answer
    return not case.is_protected and answer.status == 400 and "no chat template" in str(answer)


def keys_are_missing(case: Case) -> bool:
    """You ask for keys from a Secret that is missing."""
    visit = case.visit
    return UNKNOWN in {visit.key, key_in(field(visit.service, "endpoint.engineKeyRef"))}


def others_keep_the_accelerators(case: Case) -> bool:
    """Another model has the accelerators. It need not yield, or it is in use and has a higher priority."""
    visit = case.visit
    in_use = {each.name for each in case.record.requests if each.sent_at <= visit.at <= each.ended_at}
    if any(outranks(visit.manifests[name], visit.service) for name in visit.rivals & in_use):
        return True
    return any(need_not_yield(visit.manifests[name], visit.service) for name in visit.rivals)


def cache_needs_consent(case: Case) -> bool:
    """The cache was made for another spec, and you have not allowed its weights to be deleted."""
    reason = condition({"status": case.visit.status}, "Degraded").get("reason")
    has_consent = field(case.visit.service, "cache.replace") and not field(case.visit.service, "cache.retain")
    return reason in {"ApplyCachePVC", "ApplyPrewarmJob"} and not has_consent and not _has_way_back(case)


def no_gpu_works(case: Case) -> bool:
    """The node's GPU is broken, and no other node is free."""
    start = case.visit.last_start
    if start is None or start.obstacle is not Obstacle.GPU:
        return False
    return not case.visit.has_another_node


def cache_is_at_the_broken_gpu(case: Case) -> bool:
    """The only copy of the weights is on that node, and you have not set `cache.maxCopies`."""
    start = case.visit.last_start
    if start is None or start.obstacle is not Obstacle.GPU:
        return False
    return bool(start.disk.node) and not has_copies(case.visit.service)


def source_went_bad(case: Case) -> bool:
    """The source got a bad commit. Rule 8 says whether that may be fetched."""
    start = case.visit.last_start
    if start is None or start.file is None:
        return False
    return bool(start.file.weights.defect) and start.file.weights.commit != Weights().commit


BEYOND_REPAIR = (no_gpu_works, cache_is_at_the_broken_gpu, source_went_bad)


def spec_cannot_work(case: Case) -> bool:
    """What you wrote fails in a new cluster too, and no rollback may or can undo it."""
    if _has_way_back(case):
        return not case.former_anew.answer.ok
    return not case.anew.answer.ok


def edit_took_access_away(case: Case) -> bool:
    """A rollback must not bring back a Secret, a privilege or a placement that an edit has taken away."""
    confining = (
        "accelerator.nodeSelector",
        "accelerator.nodeSelectorIn",
        "accelerator.scheduler",
        "accelerator.tolerations",
        "podSecurity",
    )
    runtimes = case.runtimes
    if any(field(each, path) != field(runtimes[-1], path) for each in runtimes for path in confining):
        return True
    return any(
        _uses_of_access(each) - _uses_of_access(versions[-1])
        for versions in (runtimes, case.services)
        for each in versions
    )


def start_outlasts_the_timeout(case: Case) -> bool:
    """The model takes longer to start than your `activationTimeout` lets a request wait."""
    return not case.former_anew.answers[0].ok


def another_try_is_coming(case: Case) -> bool:
    """The update has failed beside a fault, which no program can tell from its own, and is tried again."""
    update = case.visit.update
    was_disturbed = moment_of(update["since"]) < case.visit.disturbed_at + RECOVERY
    return "retryAt" in update and was_disturbed and "retryWhenAsleep" not in update


def old_weights_need_the_disk(case: Case) -> bool:
    """Your policy keeps the last good weights, and your cache has no place for others beside them."""
    update = case.visit.update
    return update.get("reason") in {"ApplyCachePVC", "ApplyPrewarmJob"} or "cache.size" in update["message"]


def old_weights_are_on_the_volume(case: Case) -> bool:
    """Naming other weights withdraws no access. Until they serve, the former `pvc://` source is mounted."""
    if not case.is_protected or answers_as_written(case.visit):
        return False
    return any(field(each, "model.source.uri", "").startswith("pvc://") for each in case.services)


def has_a_fallback(case: Case) -> bool:
    """You named another model to answer in its place."""
    return any(field(each, "endpoint.fallback") for each in case.services)


def name_was_the_others(case: Case) -> bool:
    """Of two services that serve one name, the older has it. It keeps it until its own update is complete."""
    other = case.visit.by_model_name.pod.labels[names.LABEL_LLMSERVICE]
    return any(
        each.answer.source == case.visit.answer.source for each in case.record.visits if each.name == other
    )


def owner_retains_it(record: Record, obj: Object) -> bool:
    """You set `cache.retain` for the service of this claim."""
    _, manifests = record.versions[-1]
    service = manifests.get(labels_of(obj).get(names.LABEL_LLMSERVICE), {})
    return obj["kind"] == "PersistentVolumeClaim" and bool(field(service, "cache.retain"))


def deletion_needs_consent(rest: Rest) -> bool:
    """You have not set `cache.replace`."""
    return not all(field(each, "cache.replace") for each in rest.services)


def new_weights_are_unproven(record: Record, rest: Rest) -> bool:
    """No engine has loaded them, so no program can know that the old ones are spare."""
    loaded = [each for each in record.starts_of(rest.name) if each.has_loaded and each.at < rest.at]
    source = field(rest.services[-1], "model.source.uri")
    return bool(loaded) and loaded[-1].file.source != source and max(map(len, rest.weights)) == 2


def engine_downloaded_them(record: Record, rest: Rest) -> bool:
    """You let the engine download, and the status has said that its files stay. They might be a person's."""
    starts = [each for each in record.starts_of(rest.name) if each.downloads_itself and each.file]
    downloaded = {each.file.source for each in starts}
    was_told = "downloads itself are never deleted" in json.dumps(record.statuses(rest.name, 0, rest.at))
    return was_told and all(len(sources - downloaded) <= 1 for sources in rest.weights)


def _has_spare_weights(rest: Rest) -> bool:
    """A disk holds one model, and a second while an update has not served."""
    is_updating = rest.status.get("update", {}).get("state", "Verified") != "Verified"
    return any(len(sources) > 1 + is_updating for sources in rest.weights)


def _arrives_under_replace(case: Case) -> bool:
    """New weights or a new image that answer have arrived, whatever the status complains of."""
    answers = (case.visit.answer, case.under_replace.answer, case.anew.answer)
    kept, replaced, wanted = ((each.source, each.image) for each in answers)
    is_well = case.under_replace.answer.ok and not complaint_in(case.under_replace.status)
    return kept != replaced == wanted or is_well


def _excused(case: Case, *exceptions: Callable[[Case], bool]) -> bool:
    return any(applies(case) for applies in exceptions)


def _has_way_back(case: Case) -> bool:
    return case.is_protected and not edit_took_access_away(case)


def _uses_of_access(manifest: Object) -> set[str]:
    references = r'"(?:secret|secretRef|secretKeyRef|persistentVolumeClaim)": {.*?}'
    return _grants(manifest) | set(re.findall(references, json.dumps(changed(manifest, {"endpoint": None}))))


def _grants(written: Object) -> set[str]:
    """Find the Secrets, disks and privileges of stories in a manifest or a Pod."""
    text = json.dumps(written).lower().replace("pvc://models", '"models"')
    return {each for each in ('"hub"', '"s3"', '"models"', "--trust-remote-code", "hostpath") if each in text}
