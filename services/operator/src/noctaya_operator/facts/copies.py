"""The claims of a service with `cache.maxCopies`, and the Pod that could use another one."""

from __future__ import annotations

from collections.abc import Iterable

from noctaya_api.v1alpha1.llmservice_copies import CacheCopy

from noctaya_operator.facts.objects import ServiceObjects
from noctaya_operator.kube.objects import Object, condition_of, deleting, key_of
from noctaya_operator.kube.pods import active, node_of
from noctaya_operator.ownership import belongs_to
from noctaya_operator.plan.copy_record import NUMBERS, copy_limit


def uses_copies(service: ServiceObjects) -> bool:
    """Tell whether a service may have further claims, or still has some."""
    return service.copies is not None or copy_limit(service.service) > 1


def own_claims(service: ServiceObjects) -> dict[int, Object]:
    """Find the service's claims that are not being deleted, by their numbers."""
    claims = {}
    for number in NUMBERS:
        ref = service.names.claim_of(number)
        claim = service.objects.get(ref)
        if claim and not deleting(claim) and belongs_to(claim, service.service, ref=ref):
            claims[number] = claim
    return claims


def has_placed_replica(service: ServiceObjects) -> bool:
    """Tell whether another claim would restart a replica. One that terminates may never go."""
    return bool(node_of(filter(active, service.engines)))


def waiting_pod(service: ServiceObjects) -> Object | None:
    """Find the oldest Pod for which the scheduler has no node, unless another replica has one."""
    if has_placed_replica(service):
        return None
    return _oldest_refused(service, service.backend_pods)


def waiting_download(service: ServiceObjects) -> Object | None:
    """Find the Pod of the mounted claim's download if it gets no node, unless a replica has one."""
    if has_placed_replica(service):
        return None
    return _oldest_refused(service, filter(active, service.job_pods))


def _oldest_refused(service: ServiceObjects, pods: Iterable[Object]) -> Object | None:
    refused = (pod for pod in pods if condition_of(pod, "PodScheduled").get("reason") == "Unschedulable")
    return max(refused, key=service.age_of, default=None)


def known_place(service: ServiceObjects, claim: Object) -> CacheCopy | None:
    """Find a claim's entry in the stored status, if that says where it is."""
    entries = service.status.cache.copies if service.status.cache else []
    placed = (each for each in entries if each.node or each.zone)
    return next((each for each in placed if each.claim == key_of(claim).name), None)
