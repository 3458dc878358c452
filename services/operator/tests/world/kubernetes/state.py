"""The nodes and Pods of the cluster, and the controllers' access to the API server's objects."""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from collections.abc import Callable, Coroutine, Mapping
from contextvars import Context
from dataclasses import dataclass, field
from functools import cache, cached_property
from itertools import count
from typing import TYPE_CHECKING, Any

from fake_apiserver import FakeApiServer
from noctaya_api.quantity import parse_quantity
from noctaya_operator.kube.objects import Key, Object, key_of
from noctaya_operator.kube.resources import EVENTS, PODS, Resource

from world.files import Disk
from world.journal import Journal
from world.machine import monotonic, timestamp
from world.outside import Defect, Outside

if TYPE_CHECKING:
    from world.kubernetes.containers import Container

GPU = "nvidia.com/gpu"
HOSTNAME = "kubernetes.io/hostname"
ZONE = "topology.kubernetes.io/zone"
CORDON = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}


@dataclass(eq=False)
class Node:
    name: str
    gpus: int = 1
    cpu: str = "8"
    memory: str = "64Gi"
    resource: str = GPU
    gpu_memory: str | None = None
    """What its owner declares of one shared card. `gpus` then counts that card's slices."""
    labels: dict[str, str] = field(default_factory=dict)
    taints: list[Object] = field(default_factory=list)
    zone: str = ""
    is_up: bool = True
    is_preferred: bool = False
    """Whether the scheduler fills it before emptier nodes."""
    failing_starts: int = 0
    """So many of the next engines find the GPU's memory still in use."""
    hanging_loads: int = 0
    """So many of the next engines hang while they load."""
    has_broken_gpus: bool = False
    """They give ECC errors, and Kubernetes still offers them."""
    has_broken_driver: bool = False
    """It was upgraded without a reboot, so no container with a GPU starts."""
    lacks_cdi_devices: bool = False
    """Its container runtime doesn't know the GPUs, so no engine's container is created."""
    reinstalls_driver: bool = False
    """A Pod that begins meanwhile never gets its device, not even afterwards."""
    has_occupied_gpus: bool = False
    """A process that Kubernetes doesn't know holds their memory."""
    defect: Defect | None = None
    """What each engine that starts here gets."""
    images: set[str] = field(default_factory=set)
    host_paths: dict[str, Disk] = field(default_factory=lambda: defaultdict(Disk))

    def __post_init__(self) -> None:
        card = {"nvidia.com/gpu.present": "true"} if self.gpus else {}
        self.labels = self.labels | card | {HOSTNAME: self.name, "kubernetes.io/os": "linux"}
        if self.zone:
            self.labels[ZONE] = self.zone


@dataclass(eq=False)
class Pod:
    stored: Object
    """As the API server has it, or last had it."""
    owner: str
    """The uid of its Deployment or Job."""
    number: int
    node: Node | None = None
    placed_at: float = 0
    ended_at: float | None = None
    disks: dict[str, Disk] = field(default_factory=dict)
    """By the volume's name, while they are attached."""
    containers: dict[str, Container] = field(default_factory=dict)
    """Those that run."""
    shares: dict[int, float] = field(default_factory=dict)
    """The MiB that HAMi has given it, by the GPU's index."""
    has_full_shm: bool = False
    """Whether an engine has left /dev/shm full, which outlasts its container."""
    lacks_device: bool = False
    """Whether it began while its node's driver was being reinstalled."""
    may_use_device: bool = True
    """With standby: false while another resident computes there."""

    @cached_property
    def key(self) -> Key:
        return key_of(self.stored)

    @property
    def name(self) -> str:
        return self.key.name

    @property
    def spec(self) -> Object:
        return self.stored["spec"]

    @property
    def labels(self) -> dict[str, str]:
        return self.stored["metadata"].get("labels", {})

    @property
    def annotations(self) -> dict[str, str]:
        return self.stored["metadata"].get("annotations", {})

    @property
    def image(self) -> str:
        return self.spec["containers"][0]["image"]

    @cached_property
    def ip(self) -> str:
        return f"10.2.{self.number // 250}.{self.number % 250 + 1}"

    @cached_property
    def requests(self) -> Counter[str]:
        return requests_of(self.spec)

    @property
    def phase(self) -> str:
        return self.stored["status"]["phase"]

    @property
    def has_ended(self) -> bool:
        return self.ended_at is not None

    def is_placed_at(self, moment: float) -> bool:
        """Tell whether it had a node then."""
        return self.node is not None and self.placed_at <= moment <= (self.ended_at or moment)

    @property
    def is_leaving(self) -> bool:
        return "deletionTimestamp" in self.stored["metadata"]

    @property
    def is_active(self) -> bool:
        return not (self.has_ended or self.is_leaving)

    @property
    def is_ready(self) -> bool:
        return self.is_active and condition(self.stored, "Ready").get("status") == "True"


class State:
    """Stored objects are handed out as they are, so nobody may change them in place."""

    def __init__(self, server: FakeApiServer, outside: Outside) -> None:
        self.server = server
        self.store = server.api.store
        self.outside = outside
        self.journal = Journal()
        self.nodes: dict[str, Node] = {}
        self.pods: dict[Key, Pod] = {}
        self.history: list[Pod] = []
        """Every Pod that there has been."""
        self.disks: dict[str, Disk] = {}
        """By the name of their PersistentVolume."""
        self.add_ons: set[str] = set()
        self.kueue_queues: dict[str, int] = {}
        """The GPUs of each."""
        self.kubelet_delay: Callable[[], float] = lambda: 0
        """The further seconds until a Pod starts, or a change reaches its volumes."""
        self.replica_set_backoff = 0.0
        """The first pause of a ReplicaSet whose Pod is refused. It doubles, until the set is scaled."""
        self.numbers = count(1)
        self.stale = asyncio.Event()
        """Set when the controllers have something new to look at."""
        self.tasks: dict[asyncio.Task[Any], None] = {}
        self.errors: list[BaseException] = []
        self._synced = asyncio.Event()
        self._alarms: set[float] = set()

    def spawn(self, work: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        task = asyncio.create_task(work, context=Context())
        self.tasks[task] = None
        task.add_done_callback(self._reap)
        return task

    def _reap(self, task: asyncio.Task[Any]) -> None:
        del self.tasks[task]
        if not task.cancelled() and (error := task.exception()):
            self.errors.append(error)

    def is_due(self, moment: float) -> bool:
        """Tell whether a moment has come. If it hasn't, the controllers look again then."""
        if monotonic() >= moment:
            return True
        if moment not in self._alarms:
            self._alarms.add(moment)
            asyncio.get_running_loop().call_at(moment, self.stale.set)
        return False

    def announce(self) -> None:
        """Wake all who wait for a change."""
        self._synced.set()
        self._synced = asyncio.Event()

    async def changed(self) -> None:
        await self._synced.wait()

    async def until(self, holds: Callable[[], object]) -> None:
        while not holds():
            await self.changed()

    def get(self, resource: Resource, namespace: str, name: str) -> Object | None:
        return self.store.get(resource, Key(namespace, name))

    def put(self, resource: Resource, metadata: Object, **parts: Any) -> Object:
        """Create an object, or replace the given parts of it."""
        key = Key(metadata.get("namespace", ""), metadata["name"])
        live = self.store.get(resource, key) or {
            "apiVersion": resource.api_version,
            "kind": resource.kind,
            "metadata": {"uid": f"uid-w{next(self.numbers)}", "creationTimestamp": timestamp()},
        }
        wanted = live | parts | {"metadata": live["metadata"] | metadata}
        return live if wanted == live else self.store.write(resource, key, wanted)

    def update(self, resource: Resource, key: Key, **parts: Object) -> None:
        """Set fields in the parts of an object, if it still exists. None removes a field."""
        if (live := self.store.get(resource, key)) is None:
            return
        changed = {part: _without_none(live.get(part, {}) | fields) for part, fields in parts.items()}
        if any(live.get(part) != fields for part, fields in changed.items()):
            self.store.write(resource, key, live | changed)

    def remove(self, resource: Resource, key: Key) -> None:
        if self.store.get(resource, key) is not None:
            self.store.write(resource, key, None)

    def event(self, about: Object, reason: str, note: str, *, kind: str = "Warning") -> None:
        metadata = about["metadata"]
        regarding = {"kind": about["kind"]} | {name: metadata[name] for name in ("name", "namespace", "uid")}
        name = f"{metadata['name']}.{reason.lower()}"
        known = self.get(EVENTS, metadata["namespace"], name) or {}
        if (known.get("note"), known.get("regarding")) == (note, regarding):
            return
        self.put(
            EVENTS,
            {"name": name, "namespace": metadata["namespace"]},
            regarding=regarding,
            type=kind,
            action="",
            reason=reason,
            note=note,
            deprecatedFirstTimestamp=timestamp(),
            deprecatedLastTimestamp=timestamp(),
        )

    def pods_of(self, owner: Object) -> list[Pod]:
        uid = owner["metadata"]["uid"]
        return [pod for pod in self.pods.values() if pod.owner == uid]

    def pods_on(self, node: Node) -> list[Pod]:
        return [pod for pod in self.pods.values() if pod.node is node and not pod.has_ended]

    def set_condition(self, pod: Pod, kind: str, holds: bool, **details: str) -> None:
        self.update(PODS, pod.key, status={"conditions": with_condition(pod.stored, kind, holds, **details)})

    def delete_pod(self, pod: Pod, grace: int | None = None) -> None:
        """Delete it gracefully: a Pod on a node stays until its kubelet has stopped it."""
        grace = grace or pod.spec.get("terminationGracePeriodSeconds", 30)
        if pod.node is None or pod.has_ended:
            self.remove(PODS, pod.key)
        elif not pod.is_leaving or grace < pod.stored["metadata"]["deletionGracePeriodSeconds"]:
            metadata = {"deletionTimestamp": timestamp(grace), "deletionGracePeriodSeconds": grace}
            self.update(PODS, pod.key, metadata=metadata)


def _without_none(fields: Object) -> Object:
    return {name: value for name, value in fields.items() if value is not None}


def condition(obj: Object, kind: str) -> Object:
    for each in obj.get("status", {}).get("conditions", ()):
        if each["type"] == kind:
            return each
    return {}


def new_condition(obj: Object, kind: str, holds: bool | str, **details: str) -> Object:
    former = condition(obj, kind)
    since = former["lastTransitionTime"] if former.get("status") == str(holds) else timestamp()
    return {"type": kind, "status": str(holds), "lastTransitionTime": since, **details}


def with_condition(obj: Object, kind: str, holds: bool, **details: str) -> list[Object]:
    conditions = {each["type"]: each for each in obj.get("status", {}).get("conditions", ())}
    conditions[kind] = new_condition(obj, kind, holds, **details)
    return list(conditions.values())


@cache
def amount(quantity: str | int) -> float:
    return float(parse_quantity(str(quantity)))


def containers_of(spec: Object) -> list[Object]:
    return [*spec.get("initContainers", ()), *spec["containers"]]


def requests_of(spec: Object) -> Counter[str]:
    """A Pod needs the sum of what runs together, or its largest init container if that is more."""
    together = Counter[str](pods=1)
    largest = Counter[str]()
    for container in containers_of(spec):
        resources = container.get("resources", {})
        stated = resources.get("limits", {}) | resources.get("requests", {})
        asked = Counter({name: amount(quantity) for name, quantity in stated.items()})
        if container in spec["containers"] or container.get("restartPolicy") == "Always":
            together += asked
        else:
            largest |= asked
    return together | largest


def selects(selector: Object, labels: Mapping[str, str]) -> bool:
    """Evaluate a label selector, or a term of a node's affinity."""
    expressions = [*selector.get("matchExpressions", ()), *selector.get("matchFields", ())]
    has_labels = selector.get("matchLabels", {}).items() <= labels.items()
    return has_labels and all(_holds(each, labels) for each in expressions)


def _holds(expression: Object, labels: Mapping[str, str]) -> bool:
    value = labels.get(HOSTNAME if expression["key"] == "metadata.name" else expression["key"])
    operator = expression["operator"]
    found = value in expression["values"] if operator in {"In", "NotIn"} else value is not None
    return found == (operator in {"In", "Exists"})
