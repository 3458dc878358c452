"""A `Cluster` with engines on nodes, gateways that count their answers, and a scraper of the counters."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import datetime
from typing import Any

from cluster import NAMESPACE, SECONDS, Cluster, running
from noctaya_api import names
from noctaya_api.gateway_activations import ActivationList, ListedActivation
from noctaya_api.messages.gateway_usage import GatewayUsage, KeyUsage, ServiceUsage
from noctaya_api.v1alpha1.llmservice_usage import UsageStatus
from noctaya_operator.kinds import LLM_SERVICES, SCALED_OBJECTS
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import PODS
from noctaya_service.usage.ledger import Totals, totals

GPU = "nvidia.com/gpu"
HELD = "noctaya_operator_accelerator_seconds_total"
SAVED = "noctaya_operator_accelerator_saved_seconds_total"


def _time() -> float:
    return asyncio.get_running_loop().time()


class Gateway:
    """A gateway process of `chat`."""

    def __init__(self, cluster: Cluster, number: int, *, query: str = "") -> None:
        self._cluster, self._url, self._query = cluster, f"http://10.1.0.{number}:8080", query
        self.restart()
        self.connect()

    def restart(self) -> None:
        self._started, self._answers = _time(), list[tuple[float, float]]()
        self._since, self.health_checks = self._cluster.now(), 0.0
        self.activations: list[ListedActivation] = []

    def connect(self) -> None:
        self._cluster.progress[self._url + names.PATH_USAGE + self._query] = self._usage
        self._cluster.progress[self._url + names.PATH_ACTIVATIONS] = lambda: ActivationList(
            now=self._cluster.now(), activations=self.activations[::-1]
        ).to_json()

    def disconnect(self) -> None:
        del self._cluster.progress[self._url + names.PATH_USAGE + self._query]

    async def answer(self, seconds: float) -> None:
        self._answers.append((_time(), _time() + seconds))
        await asyncio.sleep(seconds)

    def _usage(self) -> bytes:
        idle = _time() - self._answers[-1][1] if self._answers else None
        busy = sum(min(end, _time()) - start for start, end in self._answers)
        ended = sum(end <= _time() for _, end in self._answers)
        entry = ServiceUsage(
            namespace="",
            name="chat",
            since=self._since,
            keys={"alice": KeyUsage(requests=ended, input_tokens=10 * ended)},
            active=idle is not None and idle < 0,
            idle_seconds=idle if idle is not None and idle >= 0 else None,
            busy_seconds=round(busy + self.health_checks * (_time() - self._started), 3),
        )
        page = GatewayUsage(
            gateway=self._url, started=self._since, now=self._cluster.now(), services=(entry,)
        )
        return page.to_json()


class Metered(Cluster):
    """Use `async with metered() as cluster`."""

    def node(self, name: str = "one", *, offers: Object | None = None, **metadata: Any) -> None:
        status = {"allocatable": offers or {GPU: "8"}}
        self.server.put(
            {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, **metadata}, "status": status}
        )

    async def gateway(self, number: int = 1) -> Gateway:
        played = Gateway(self, number)
        await self.gateway_pod(name=f"chat-gateway-{number}", address=f"10.1.0.{number}")
        return played

    def place(self, name: str = "chat-a", *, node: str = "one", ready: bool = False, **metadata: Any) -> None:
        """A new Pod from the template of the service that its name begins with."""
        template = self.the_deployment(name.partition("-")[0])["spec"]["template"]
        status = running() | {"phase": "Running", "podIP": "10.2.0.1"}
        refused = self._is("PodScheduled") | {"status": "False", "message": f"1 Insufficient {GPU}."}
        metadata |= {"name": name, "namespace": NAMESPACE, "creationTimestamp": self.now().strftime(SECONDS)}
        self.server.put(
            {
                "apiVersion": "v1",
                "kind": "Pod",
                "metadata": template["metadata"] | metadata,
                "spec": template["spec"] | ({"nodeName": node} if node else {}),
                "status": status | {"conditions": [self._is("PodScheduled")]}
                if node
                else {"phase": "Pending", "conditions": [refused]},
            }
        )
        if ready:
            self.ready(name)

    def ready(self, name: str = "chat-a") -> None:
        status = self.the(PODS, name)["status"]
        conditions = [*status["conditions"], self._is("Ready")]
        self.server.set_status(PODS, NAMESPACE, name, status | {"conditions": conditions})

    def begin_stop(self, name: str = "chat-a") -> None:
        pod = self.the(PODS, name)
        pod["metadata"]["deletionTimestamp"] = self.now().strftime(SECONDS)
        pod["status"]["conditions"] = pod["status"]["conditions"][:1]
        self.server.put(pod)

    def remove(self, name: str = "chat-a") -> None:
        self.server.remove(PODS, NAMESPACE, name)

    def created_now(self) -> None:
        """Date `chat` by the virtual clock, as if it had just been created."""
        service = self.the(LLM_SERVICES, "chat")
        service["metadata"]["creationTimestamp"] = self.now().strftime(SECONDS)
        self.server.put(service)

    def keda_sees_demand(self) -> int:
        """Returns the cooldown."""
        self.server.set_status(SCALED_OBJECTS, NAMESPACE, "chat", {"lastActiveTime": self.now().isoformat()})
        return int(self.the(SCALED_OBJECTS, "chat")["spec"]["cooldownPeriod"])

    async def resume(self, *, watched_until: datetime | None = None) -> None:
        self.start(watched_until=watched_until)
        await self.settle()

    def ledger(self, name: str = "chat") -> UsageStatus:
        return UsageStatus.model_validate(self.status(name)["usage"])

    def totals(self, name: str = "chat") -> Totals:
        return totals(self.ledger(name), self.now())

    def held(self, name: str = "chat") -> dict[str, int]:
        """Accelerator-seconds by state as a reader of the status gets them, without zeros."""
        seconds = self.totals(name).accelerator_seconds.model_dump(exclude={"saved"})
        return {state: round(amount) for state, amount in seconds.items() if round(amount)}

    def metric(self, family: str = HELD, **labels: str) -> float | None:
        return self.registry.get_sample_value(
            family, {"namespace": NAMESPACE, "llmservice": "chat", **labels}
        )

    def status_writes(self) -> int:
        return sum(request.resource == LLM_SERVICES for request in self.writes())

    def _is(self, kind: str) -> Object:
        return {"type": kind, "status": "True", "lastTransitionTime": self.now().strftime(SECONDS)}

    async def scrape(self) -> None:
        last: dict[str, float] = {}
        while True:
            for family in self.registry.restricted_registry([HELD, SAVED]).collect():
                for sample in family.samples:
                    series = f"{sample.name}{sample.labels}"
                    assert sample.value >= last.get(series, 0), f"{series} fell from {last[series]}"
                    last[series] = sample.value
            await asyncio.sleep(1.9)


@asynccontextmanager
async def metered(*, scraped: bool = True, **spec: Any) -> AsyncIterator[Metered]:
    """A cluster with the node `one` and the service `chat` at zero. A counter that falls fails the test."""
    async with Metered(turns=False) as cluster, asyncio.TaskGroup() as group:
        scraper = group.create_task(cluster.scrape() if scraped else asyncio.sleep(0))
        cluster.node()
        await cluster.idle_service(**{"cache": {"strategy": "None"}} | spec)
        cluster.created_now()
        yield cluster
        scraper.cancel()
