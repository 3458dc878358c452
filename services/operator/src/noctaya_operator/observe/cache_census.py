"""Counts the models that are cached on each node, or are about to be. It makes no request."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from noctaya_api import names
from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy
from noctaya_core.manifests.readable import mapping

from noctaya_operator.facts.engine_nodes import preferred_nodes
from noctaya_operator.facts.objects import ServiceObjects
from noctaya_operator.facts.stranded import SELECTED_NODE
from noctaya_operator.kinds import LLM_SERVICES
from noctaya_operator.kube.objects import Key, Object, annotations_of, deleting, key_of, labels_of
from noctaya_operator.kube.pods import node_of, template_of
from noctaya_operator.kube.resources import JOBS, PODS, PVCS
from noctaya_operator.observe.caches import Caches, service_of
from noctaya_operator.plan.cache import READ_WRITE_ONCE
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.render.pod_parts import CACHE_VOLUME
from noctaya_operator.watched import pods_of

WATCH_LAG: Final = timedelta(minutes=2)
"""How long a new Job counts although the watch doesn't show it."""
_ON_A_NODE: Final = (None, CacheStrategy.NODE_LOCAL_PVC, CacheStrategy.HOST_PATH)


class _Cache(NamedTuple):
    service: Key
    claim: str
    """A directory of the node goes by the name that the service's claim would have."""


class _NewJob(NamedTuple):
    job: Object
    counts_until: datetime


class CacheCensus:
    """A pass must await nothing between `count` and `expect`, or concurrent passes choose the same node."""

    def __init__(self, caches: Caches) -> None:
        self._caches = caches
        self._expected: dict[Key, _NewJob] = {}
        self._directories: dict[Key, str] = {}

    def directory_node(self, service: ServiceObjects) -> str:
        """Note and name the node of a HostPath cache. The status lacks it while its Job is replaced."""
        key = key_of(service.service)
        cache = service.plan.cache
        download = service.status.prewarm
        if cache and cache.host_path and download and download.node:
            self._directories[key] = download.node
        return self._directories.get(key, "")

    def forget(self, service: Key) -> None:
        """Drop what is noted of a service that is gone."""
        self._directories.pop(service, None)

    def expect(self, jobs: Iterable[Object], now: datetime) -> None:
        """Count these Jobs from now on, before they are created."""
        for job in filter(preferred_nodes, jobs):
            self._expected[key_of(job)] = _NewJob(job, now + WATCH_LAG)

    def count(self, now: datetime, *, besides: Key) -> Counter[str]:
        """Count the caches of all other services by node. One that outlives its service takes no GPU."""
        self._expected = {
            key: new
            for key, new in self._expected.items()
            if now < new.counts_until and self._caches.get(JOBS, key) is None
        }
        # Where several sources know of a cache, the later one knows better.
        nodes = dict(self._of_statuses()) | dict(self._of_jobs()) | dict(self._of_claims())
        return Counter(
            node
            for cache, node in nodes.items()
            if cache.service != besides and self._caches.get(LLM_SERVICES, cache.service)
        )

    def _of_statuses(self) -> Iterator[tuple[_Cache, str]]:
        """Find where downloads ran. Nothing else names the node of a directory, or of a static volume."""
        for service in self._caches.reflectors[LLM_SERVICES].cache:
            strategy = mapping(mapping(service.get("spec")).get("cache")).get("strategy")
            node = mapping(mapping(service.get("status")).get("prewarm")).get("node")
            if node and strategy in _ON_A_NODE:
                key = key_of(service)
                yield _Cache(key, names.cache_claim_name(key.name)), node

    def _of_jobs(self) -> Iterator[tuple[_Cache, str]]:
        """Find where the Jobs that were spread have their Pods, or else where they want them."""
        expected = (new.job for new in self._expected.values())
        for job in (*self._caches.reflectors[JOBS].cache, *expected):
            preferred = preferred_nodes(job)
            if not preferred or (service := service_of(job)) is None:
                continue
            cache = _Cache(service, _claim_of(job) or names.cache_claim_name(service.name))
            if node := node_of(pods_of(job, self._caches.of_service(PODS, service))):
                yield cache, node
            elif job_state(job) is JobState.RUNNING:
                yield cache, preferred[0]

    def _of_claims(self) -> Iterator[tuple[_Cache, str]]:
        """Find the nodes for which volumes were made. A zonal volume counts for that node too."""
        for claim in self._caches.reflectors[PVCS].cache:
            service = labels_of(claim).get(names.LABEL_LLMSERVICE)
            node = annotations_of(claim).get(SELECTED_NODE)
            is_for_one_node = READ_WRITE_ONCE in claim["spec"].get("accessModes", ())
            if service and node and is_for_one_node and not deleting(claim):
                key = key_of(claim)
                yield _Cache(Key(key.namespace, service), key.name), node


def _claim_of(job: Object) -> str:
    for volume in template_of(job)["spec"].get("volumes", ()):
        if volume["name"] == CACHE_VOLUME:
            return str(volume.get("persistentVolumeClaim", {}).get("claimName", ""))
    return ""
