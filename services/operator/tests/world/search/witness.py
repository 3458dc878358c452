"""Follows the API server's objects all through a story, and notes what the rules need."""

from __future__ import annotations

from fake_apiserver.store import Change
from noctaya_api import names
from noctaya_operator.kinds import INFERENCE_RUNTIMES, LLM_SERVICES
from noctaya_operator.kube.objects import Object, annotations_of
from noctaya_operator.kube.resources import DEPLOYMENTS, PODS

from world import World
from world.kubernetes.state import condition
from world.machine import monotonic
from world.programs.engine import engines_in
from world.search.manifests import (
    field,
)
from world.search.record import (
    Record,
    Report,
    Stop,
)
from world.wiring import IS_OPERATOR

NOTICES = (
    names.ANNOTATION_ACTIVATION_FAILURE,
    names.ANNOTATION_PREWARMING,
    names.ANNOTATION_LEAVING_REPLICAS,
    names.ANNOTATION_PROBE,
)
"""The annotations by which a gateway's Pod hears of something that passes."""


class Witness:
    def __init__(self, world: World, record: Record) -> None:
        self._world = world
        self._record = record

    def __call__(self, change: Change) -> None:
        if IS_OPERATOR.get():
            self._record.writes.append((monotonic(), change))
        self._watch_as_helm(change)
        self._watch_services(change)
        self._watch_objects(change)
        self._watch_pods(change)

    def _watch_as_helm(self, change: Change) -> None:
        runtime = change.new
        if change.resource != INFERENCE_RUNTIMES or not _looks_done(runtime):
            return
        for service in filter(_looks_done, self._world.state.store.all(LLM_SERVICES)):
            update = service["status"].get("update", {})
            if (field(service, "updatePolicy"), update.get("state")) != ("Verify", "Verified"):
                continue
            good = update["lastGood"]
            if good["runtime"] == change.key.name and good["image"] != field(runtime, "container.image"):
                self._record.early_successes.setdefault(service["metadata"]["name"], self._record.step)

    def _watch_services(self, change: Change) -> None:
        if change.resource != LLM_SERVICES or change.new is None:
            return
        self._record.reports.append(Report(monotonic(), change.key.name, change.new.get("status", {})))

    def _watch_objects(self, change: Change) -> None:
        record = self._record
        obj = change.new or change.old
        if not record.step:
            return  # the installation is the same for many stories
        if obj["kind"] == "Event" and obj["regarding"]["kind"] == "LLMService":
            record.events.add(obj["reason"])
        elif obj["kind"] == "Pod":
            record.notices |= notices_on(obj)
        elif obj["kind"] == "Job" and change.old is None:
            record.jobs.add(change.key.name)

    def _watch_pods(self, change: Change) -> None:
        state = self._world.state
        pod = state.pods.get(change.key) if change.resource == PODS else None
        if pod is None:
            return
        if any(engine.defect for engine in engines_in(pod)):
            self._record.defective.add(pod)
        if not pod.is_leaving or change.old is None or "deletionTimestamp" in change.old["metadata"]:
            return
        if pod.stored["metadata"]["ownerReferences"][0]["kind"] != "ReplicaSet":
            return
        owners = [each for each in state.store.all(DEPLOYMENTS) if each["metadata"]["uid"] == pod.owner]
        others = [each for each in state.pods.values() if each.owner == pod.owner and each.is_active]
        stop = Stop(
            step=self._record.step,
            at=monotonic(),
            name=pod.labels.get(names.LABEL_LLMSERVICE, ""),
            pod=pod,
            was_ready=condition(pod.stored, "Ready").get("status") == "True",
            is_wanted=any(field(each, "replicas", 1) for each in owners),
            running=[each for each in others if names.CONTAINER_SERVING in each.containers],
            ready=[each for each in others if each.is_ready],
        )
        self._record.stops.append(stop)


def _looks_done(obj: Object | None) -> bool:
    """Read an object as Helm, Flux and Argo CD do."""
    if obj is None or obj.get("status", {}).get("observedGeneration") != obj["metadata"]["generation"]:
        return False
    return all(condition(obj, kind).get("status") != "True" for kind in ("Reconciling", "Stalled"))


def notices_on(pod: Object) -> set[str]:
    return {name.partition("/")[2] for name in NOTICES if annotations_of(pod).get(name)}


def is_noctayas(obj: Object) -> bool:
    is_managed = obj["metadata"].get("labels", {}).get(names.LABEL_MANAGED_BY) == names.MANAGED_BY
    return is_managed or obj["apiVersion"].startswith(names.GROUP)
