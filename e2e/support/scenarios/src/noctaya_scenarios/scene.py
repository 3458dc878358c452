"""A scenario's namespace: its services, their Pods and their clients."""

import json
from collections.abc import Callable, Collection
from contextlib import suppress
from typing import Any, Final, TypeVar

import httpx
from noctaya_api import names
from noctaya_api.gateway_services import ListedService, parse_service_list
from noctaya_apiserver.operator_process import metric_in
from noctaya_apiserver.world import World
from noctaya_kit import ApiClient, Object, Refused, during, until

from noctaya_scenarios import manifests
from noctaya_scenarios.chat import Client, Stream
from noctaya_scenarios.reach import Reach

T = TypeVar("T")

READY_SECONDS: Final = 180.0
"""A new service needs 15 s on an idle machine."""
WAKE_SECONDS: Final = 150.0
ZERO_SECONDS: Final = 120.0
"""Back to zero within two minutes."""
POLL_SECONDS: Final = 0.5
"""Several scenarios poll at once, on the cores that the cluster needs."""
NOT_YET: Final = (Refused, httpx.TransportError, KeyError, ConnectionRefusedError)
"""What a poll meets while an object, a field or a Service's endpoint is missing, or the API server stalls."""
CONNECTIONS: Final = 20
"""So many new connections reach both of two gateways, except once in half a million times."""
BARE_POD_LABEL: Final = "scenarios.noctaya.io/bare"
"""On the Pods that have no controller."""
LOGGED_EVENTS: Final = 8
DESCRIBED_KINDS: Final = (
    "serving.noctaya.io/v1alpha1/llmservices",
    "keda.sh/v1alpha1/scaledobjects",
    "autoscaling/v2/horizontalpodautoscalers",
    "apps/v1/deployments",
    "v1/pods",
)


class Scene(World):
    def __init__(
        self, api: ApiClient, namespace: str, kubectl: Callable[..., str], reach: Reach, gateways: int
    ) -> None:
        super().__init__(api, namespace)
        self.reach, self.gateways = reach, gateways
        self._kubectl = kubectl
        self._runtimes: set[str] = set()

    def apply(self, version: str, kind: str, name: str, **fields: Any) -> Object:
        metadata = {"name": name, "namespace": self.namespace}
        return self.api.apply({"apiVersion": version, "kind": kind, "metadata": metadata, **fields})

    def secret(self, name: str, **data: str) -> None:
        self.apply("v1", "Secret", name, stringData=data)

    def runtime(self, name: str = "stub", *, spec: Object | None = None, **options: Any) -> str:
        """Apply a stub runtime with `spec` merged in. Returns its cluster-wide name."""
        name = f"{self.namespace}-{name}"
        self._runtimes.add(name)
        self.api.apply(manifests.merged(manifests.stub_runtime(name, **options), {"spec": spec or {}}))
        return name

    def loading_runtime(self, *, spec: Object | None = None, **options: Any) -> str:
        """Apply a runtime whose engines load until `finish_loading`."""
        patient = {"health": {"startup": {"failureThreshold": 900}}}
        return self.runtime(spec=manifests.merged(patient, spec or {}), STUB_STARTUP_DELAY="1h", **options)

    def finish_loading(self, replicas: int = 1) -> list[str]:
        """Let the engines of a `loading_runtime` load, until so many are ready. Returns their Pods."""

        def loaded() -> list[str]:
            for pod in self.pods("backend", leaving=False):
                if pod["status"]["phase"] == "Running" and not holds(pod["status"], "Ready"):
                    self.stub(pod["metadata"]["name"], healthy=True)
            ready = self.ready_pods("backend")
            return ready if len(ready) == replicas else []

        return self.until(loaded, within=READY_SECONDS, what=f"{replicas} ready replicas")

    def deploy(self, name: str = "chat", *, runtime: str = "", **changes: Any) -> Client:
        self.create(name, **manifests.service_spec(runtime or self.runtime(), **changes))
        self.await_idle(name)
        return self.client(name)

    def run_pod(self, name: str, spec: Object) -> Object:
        self.await_object("v1/serviceaccounts", "default")  # a new namespace admits no Pod without it
        metadata = {"name": name, "namespace": self.namespace, "labels": {BARE_POD_LABEL: "true"}}
        self.apply("v1", "Pod", name, metadata=metadata, spec=spec)
        path = self._path("v1/pods", name)
        self.until(lambda: holds(self.api.get(path)["status"], "Ready"), within=120, what=f"Pod {name} ready")
        return self.await_object("v1/pods", name)

    def client(self, name: str = "chat") -> Client:
        return Client(*self.reach.endpoint(self.namespace, name), logs=self.gateway_logs, service=name)

    def scaler_address(self, name: str = "chat") -> tuple[str, int]:
        return self.reach.endpoint(self.namespace, f"{name}-scaler", port=names.SCALER_GRPC_PORT)

    def until(self, look: Callable[[], T | None], *, within: float, what: str) -> T:
        """Poll `look` until it returns a true value. A timeout reports the last assertion or NOT_YET."""

        def attempt() -> T | None:
            try:
                return look()
            except NOT_YET as error:
                raise AssertionError(repr(error)) from error

        return until(attempt, within=within, what=what, seen=self.describe, every=POLL_SECONDS)

    def during(self, look: Callable[[], bool], *, seconds: float, what: str) -> None:
        during(look, seconds=seconds, what=what, seen=self.describe, every=POLL_SECONDS)

    def await_status(
        self, holds: Callable[[Object], bool], name: str = "chat", *, within: float = READY_SECONDS
    ) -> Object:
        def look() -> Object | None:
            service = self.api.get(self.path(name))
            status = service.get("status") or {}
            current = status.get("observedGeneration") == service["metadata"]["generation"]
            return status if current and holds(status) else None

        return self.until(look, within=within, what=f"the expected status of {name}")

    def await_condition(
        self, kind: str, status: str, reason: str, name: str = "chat", *, within: float = READY_SECONDS
    ) -> Object:
        return super().await_condition(kind, status, reason, name, within=within)

    def await_phase(self, phase: str, name: str = "chat", *, within: float = READY_SECONDS) -> Object:
        return super().await_phase(phase, name, within=within)

    def await_idle(self, name: str = "chat", *, within: float = READY_SECONDS) -> None:
        """Wait until the service is at zero and a request can wake it."""
        self.await_phase("ScaledToZero", name, within=within)
        self.await_condition("AutoscalingReady", "True", "ScaledObjectApplied", name, within=within)

        def connected() -> bool:
            assert len(self.ready_pods("gateway", name)) == self.gateways, "a gateway is not ready"
            assert holds(self.scaled_object(name)["status"], "Ready"), "the ScaledObject is not ready"
            return self.streams(name) >= 1

        self.until(connected, within=within, what=f"KEDA connected to {name}")
        self.await_reach(name)
        assert self.replicas(name) == 0

    def await_reach(
        self, name: str = "chat", *, port: int = names.SERVICE_PORT, path: str = names.PATH_HEALTHZ
    ) -> Client:
        """Wait until a Service answers. On a busy machine kube-proxy is seconds behind the Pods."""
        self.await_object("v1/services", name, within=READY_SECONDS)
        address = self.reach.endpoint(self.namespace, name, port=port)
        client = Client(*address, logs=self.gateway_logs, service=name)

        def answers() -> bool:
            try:
                return client.get(path).status == 200
            except OSError:
                return False

        self.until(answers, within=READY_SECONDS, what=f"Service {name} reachable")
        return client

    def reach_unready(self, name: str) -> Client:
        """A client through a copy of the Service that also leads to unready and terminating Pods.

        The Service itself may learn of a killed container only after that has answered again.
        """
        spec = self.api.get(self._path("v1/services", name))["spec"]
        copy = {"selector": spec["selector"], "ports": spec["ports"], "publishNotReadyAddresses": True}
        self.apply("v1", "Service", f"{name}-unready", spec=copy)
        return self.await_reach(f"{name}-unready")

    def await_answer(self, name: str = "chat") -> None:
        """Ask until the model answers: gateways refuse until they learn that a download or fault is over."""
        client = self.await_reach(name)
        self.until(lambda: client.ask().status == 200, within=WAKE_SECONDS, what="an answer")

    def await_zero(self, name: str = "chat") -> None:
        def at_zero() -> bool:
            return self.replicas(name) == 0 and not self.pods("backend", name)

        self.until(at_zero, within=ZERO_SECONDS, what=f"{name} back at zero")
        self.await_phase("ScaledToZero", name, within=ZERO_SECONDS)

    def await_cold(self, client: Client) -> None:
        """Wait until every gateway lists the model as cold. Each learns by itself that a download is over."""

        def is_cold() -> bool:
            return {each["noctaya"]["state"] for each in client.get("/v1/models").json()["data"]} == {"cold"}

        self.until(lambda: at_every_gateway(is_cold), within=READY_SECONDS, what="a cold model")

    def await_demand(self, demand: int) -> None:
        self.until(lambda: self.demand() == demand, within=WAKE_SECONDS, what=f"a demand of {demand}")

    def await_event(self, reason: str) -> None:
        what = f"an Event {reason}"
        self.until(lambda: any(event["reason"] == reason for event in self.events()), within=90, what=what)

    def await_activation(self, *, within: float = READY_SECONDS) -> Object:
        """The record of a successful activation. Its outcome and its first byte arrive in either order."""

        def ended(status: Object) -> bool:
            record = status.get("lastActivation") or {}
            return "firstByte" in record and record["outcome"] != "InProgress"

        record: Object = self.await_status(ended, within=within)["lastActivation"]
        assert record["outcome"] == "Succeeded", record
        return record

    def await_known(self, replicas: int) -> None:
        """Each gateway looks up the ready replicas by itself, every few seconds."""
        what = f"every gateway knows {replicas} replicas"
        self.until(lambda: set(self._samples("backends", state="ready")) == {replicas}, within=90, what=what)

    def await_members(self, members: Collection[str]) -> None:
        """Wait until each Pod of the LLMGateway has these services. The status speaks only of ready Pods."""

        def everywhere() -> bool:
            lists = self.listed("")
            return bool(lists) and all({*members} <= {each.name for each in services} for services in lists)

        self.until(everywhere, within=READY_SECONDS, what="every gateway has the services")

    def await_another(self, part: str, old: str) -> str:
        new = self.until(
            lambda: set(self.ready_pods(part)) - {old}, within=WAKE_SECONDS, what=f"a new {part}"
        )
        return min(new)

    def pods(self, part: str, name: str = "chat", *, leaving: bool = True) -> list[Object]:
        selectors = {
            "gateway": f"{names.LABEL_GATEWAY}={name}",
            "scaler": f"{names.LABEL_SCALER}={name}",
            "backend": f"{names.LABEL_LLMSERVICE}={name},{names.LABEL_RUNTIME}",
            "download": f"batch.kubernetes.io/job-name={name}-prewarm",
            "job": f"batch.kubernetes.io/job-name={name}",
        }
        pods = self.api.items(self._path("v1/pods"), labelSelector=selectors[part])
        return [pod for pod in pods if leaving or "deletionTimestamp" not in pod["metadata"]]

    def ready_pods(self, part: str, name: str = "chat") -> list[str]:
        return ready_names(self.pods(part, name))

    def running_pods(self, part: str, name: str = "chat") -> list[str]:
        """Without those whose containers have ended: the kubelet removes such a Pod some seconds later."""
        pods = (pod for pod in self.pods(part, name) if pod["status"]["phase"] not in {"Succeeded", "Failed"})
        return sorted(pod["metadata"]["name"] for pod in pods)

    def replica(self, name: str = "chat") -> str:
        """The only replica. Waits for it, because gateways use it before the kubelet reports it ready."""
        (pod,) = self.until(
            lambda: self.ready_pods("backend", name), within=WAKE_SECONDS, what=f"{name} ready"
        )
        return pod

    def scaler(self, name: str = "chat") -> str:
        """The scaler's Pod. Waits for it, because a stall of six seconds makes it unready."""
        (pod,) = self.until(lambda: self.ready_pods("scaler", name), within=READY_SECONDS, what="a scaler")
        return pod

    def replicas(self, name: str = "chat") -> int:
        return int(self.api.get(self._path("apps/v1/deployments", name))["spec"]["replicas"])

    def scaled_object(self, name: str = "chat") -> Object:
        """Waits for it, because the operator creates it only once the scaler and a gateway are ready."""
        path = self._path("keda.sh/v1alpha1/scaledobjects", name)
        return self.until(lambda: self.api.find(path), within=READY_SECONDS, what=f"ScaledObject {name}")

    def demand(self, name: str = "chat") -> float:
        """The demand that KEDA gets from the scaler, or from the only gateway."""
        if self.gateways == 1:
            return sum(self._samples("demand", name))

        def known() -> list[float]:
            pages = self._scrapes("scaler", name)
            unknown = any(metric_in(page, "noctaya_scaler_demand_unknown") for page in pages)
            assert not unknown, "the scaler has not heard from every gateway"
            return [metric_in(page, "noctaya_scaler_demand") for page in pages]

        return sum(self.until(known, within=READY_SECONDS, what=f"the demand of {name}"))

    def streams(self, name: str = "chat") -> float:
        """KEDA's open streams to the scaler, or to the only gateway."""
        if self.gateways == 1:
            return sum(self._samples("scaler_streams", name))
        return self.scaler_sample("noctaya_gateway_scaler_streams", name)

    def gateway_sample(self, pod: str, metric: str, **labels: str) -> float:
        return metric_in(self._scrape(pod, names.GATEWAY_PORT), f"noctaya_gateway_{metric}", **labels)

    def scaler_sample(self, metric: str, name: str = "chat") -> float:
        return sum(metric_in(page, metric) for page in self._scrapes("scaler", name))

    def _samples(self, metric: str, name: str = "chat", **labels: str) -> list[float]:
        return [
            metric_in(page, f"noctaya_gateway_{metric}", **labels) for page in self._scrapes("gateway", name)
        ]

    def _scrapes(self, part: str, name: str) -> list[str]:
        """The metrics of all gateways or of the scaler. Waits for them, because a sum over no Pod is 0."""
        count, port = (1, names.AGGREGATOR_PORT) if part == "scaler" else (self.gateways, names.GATEWAY_PORT)

        def look() -> list[str]:
            pods = self.ready_pods(part, name)
            assert len(pods) >= count, f"{len(pods)} of {count} Pods are ready"
            return [self._scrape(pod, port) for pod in pods]

        return self.until(look, within=READY_SECONDS, what=f"the metrics of each {part} of {name}")

    def listed(self, name: str = "chat") -> list[tuple[ListedService, ...]]:
        """The list of services of each gateway Pod that is not leaving; of an LLMGateway's with no name."""
        pods = (pod["metadata"]["name"] for pod in self.pods("gateway", name, leaving=False))
        pages = (self.page(pod, names.PATH_SERVICES) for pod in pods)
        return [parse_service_list(json.dumps(page).encode()).services for page in pages]

    def page(self, pod: str, path: str, *, port: int = names.GATEWAY_PORT) -> Any:
        """Raises AssertionError if the Pod doesn't answer, so that a wait outlasts its start or its end."""
        try:
            return self.api.request("GET", f"{self._path('v1/pods', pod)}:{port}/proxy{path}", accept="*/*")
        except Refused as error:
            raise AssertionError(f"{pod} does not answer {path}: {error}") from error

    def _scrape(self, pod: str, port: int) -> str:
        return str(self.page(pod, names.PATH_METRICS, port=port))

    def stream_everywhere(self, client: Client, *, count: int = 1, **fields: Any) -> list[Stream]:
        """Start `count` streams, and more until every gateway has one. The Service picks at random."""
        streams = [client.stream(**fields) for _ in range(count)]

        def everywhere() -> bool:
            if all(self._samples("pending")):
                return True
            streams.append(client.stream(**fields))
            return False

        self.until(everywhere, within=60, what="a stream at every gateway")
        return streams

    def stub(self, pod: str, **behaviour: Any) -> Object:
        """Change a stub's behaviour. Returns its state."""
        return dict(self.api.request("POST", f"{self._path('v1/pods', pod)}:8000/proxy/control", behaviour))

    def hurry(self, *pods: str) -> None:
        for pod in pods:
            self.stub(pod, tokenDelay="10ms")

    def python(self, pod: str, script: str, *arguments: str) -> str:
        """Run a script in the Pod's default container. Returns its output."""
        return self.kubectl("exec", pod, "--", "python3", "-c", script, *arguments).strip()

    def kubectl(self, *arguments: str) -> str:
        return self._kubectl(f"--namespace={self.namespace}", *arguments)

    def delete_pod(self, pod: str, *, grace: int | None = None) -> None:
        self.api.request("DELETE", self._path("v1/pods", pod), {"gracePeriodSeconds": grace})

    def describe(self) -> str:
        """The status of the main objects, for failure messages."""
        lines = [f"--- namespace {self.namespace}"]
        for kind in DESCRIBED_KINDS:
            try:
                for item in self.api.items(self._path(kind)):
                    status = json.dumps(item.get("status"))
                    lines.append(f"{kind.rpartition('/')[2]}/{item['metadata']['name']}: {status:.700}")
                    if update := (item.get("status") or {}).get("update"):
                        lines.append(f"  update {update['state']} at {update['since']}: {update['message']}")
            except (Refused, httpx.HTTPError) as error:
                lines.append(f"{kind}: {error}")
        return "\n".join(lines)

    def gateway_logs(self, request_id: str, seconds: float) -> list[str]:
        """Of each gateway that still exists: its lines about a request, and its last events since then."""
        lines = []
        for pod in self.api.items(self._path("v1/pods"), labelSelector=names.LABEL_GATEWAY):
            name, since = pod["metadata"]["name"], str(int(seconds) + 5)
            with suppress(Refused):  # it has not started, or has just gone
                log = self.api.request(
                    "GET", f"{self._path('v1/pods', name)}/log", accept="*/*", sinceSeconds=since
                ).splitlines()
                events = [line for line in log if '"logger":"access"' not in line][-LOGGED_EVENTS:]
                lines += [f"{name}: {line:.700}" for line in log if request_id in line or line in events]
        return lines

    def close(self) -> None:
        """Delete everything, without waiting for Pods to drain."""
        self.api.delete(f"/api/v1/namespaces/{self.namespace}")
        self.api.request("DELETE", self._path("v1/pods"), {"gracePeriodSeconds": 0})
        for runtime in self._runtimes:
            self.api.delete(f"/apis/{names.API_VERSION}/inferenceruntimes/{runtime}")


def at_every_gateway(look: Callable[[], bool]) -> bool:
    """Whether `look`, which sends one request, holds whichever gateway the Service picks."""
    return all(look() for _ in range(CONNECTIONS))


def ready_names(pods: list[Object]) -> list[str]:
    staying = (pod for pod in pods if "deletionTimestamp" not in pod["metadata"])
    return sorted(pod["metadata"]["name"] for pod in staying if holds(pod["status"], "Ready"))


def holds(status: Object, condition: str) -> bool:
    conditions = status.get("conditions") or []
    return any(entry["type"] == condition and entry["status"] == "True" for entry in conditions)
