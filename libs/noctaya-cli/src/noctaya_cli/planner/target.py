"""Where models are to run, as data: pools of devices, engines, and what differs on purpose."""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, Final, TypeVar

from noctaya_api.v1alpha1 import InferenceRuntime
from noctaya_api.v1alpha1.inference_runtime import Family, SharingMethod
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.cluster.queues import Queue
from noctaya_core.engine.description import Build
from noctaya_core.engine.families import FAMILIES, EngineTraits
from noctaya_core.engine.settings import CommandLine
from noctaya_core.standby.plan import SLEEPER_BYTES

from noctaya_cli.devices.visibility import Binding
from noctaya_cli.fit.size import Capacity, Demand
from noctaya_cli.manifests.runtimes import runtime_manifest
from noctaya_cli.models.engines import PROGRAMS
from noctaya_cli.nodes.offers import Pool
from noctaya_cli.nodes.shared_card import is_counted
from noctaya_cli.nodes.storage import Growth
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.text.notes import Note
from noctaya_cli.text.sizes import GIB

Object = dict[str, Any]
T = TypeVar("T")
DRA_DEVICES: Final = "DRA devices"
KARPENTER_POOLS: Final = "NodePools"
START_SECONDS: Final = 1800
"""For an engine to load. Large weights from a slow disk, and vLLM's first compilation, take that long."""


@dataclass(frozen=True, kw_only=True)
class Defaults:
    """The values in which a machine and a cluster differ on purpose. Times are durations, sizes bytes."""

    idle_time: str
    """For a model of the command line; empty for the API's 5 minutes. A models file has 1h everywhere."""
    preloaded_idle_time: str
    """The same after a preload that pins the model for a while; empty if a preload needs no pin."""
    yield_time: str
    """After so much idle time, a model that stays longer is only kept warm."""
    max_queue: int
    """Requests that wait or run. Chat programs send a document's parts at once, and don't retry a 429."""
    sleeper_bytes: int
    """What an engine on standby leaves on its accelerator."""
    driver_bytes: int
    """What the engine that is awake leaves to the driver and to a desktop."""
    largest_share: float
    """The most of an accelerator that an engine with standby gets."""
    host_slack: int
    """The most RAM that a model with a size gets beyond its estimate."""


MACHINE: Final = Defaults(
    idle_time="",
    preloaded_idle_time="",
    yield_time="1h",
    max_queue=4096,  # the gateway's budget for bodies bounds their bytes
    sleeper_bytes=SLEEPER_BYTES,
    driver_bytes=GIB,
    largest_share=0.9,
    host_slack=0,
)
CLUSTER: Final = Defaults(
    idle_time="10m",
    preloaded_idle_time="1h",
    yield_time="10m",
    max_queue=1024,  # if a gateway can't learn its room, llama-server needs a thread for each, and for probes
    sleeper_bytes=2 * 10**9,
    driver_bytes=0,
    largest_share=1,
    host_slack=8 * GIB,  # for loading and compiling, as a Pod that exceeds its limit is killed
)


@dataclass(frozen=True, kw_only=True)
class Engine:
    """An installed program or an image, as a runtime, with the pools in which it can run."""

    runtime: InferenceRuntime
    build: Build
    manifest: Object | None = None
    """Of a runtime that does not exist yet."""
    is_copy: bool = False
    """Whether that runtime is made from one of the cluster's, and not from an example."""
    pools: tuple[Pool, ...] = ()
    assumed: bool = False
    """Whether it has only pools that the user's options describe."""
    shares_memory: bool = False
    """Whether the model can get a part of a device by its size."""
    notes: tuple[Note, ...] = ()
    """On what may keep the engine from its accelerators."""

    @property
    def family(self) -> Family:
        """The kind of engine."""
        return self.runtime.spec.family

    @property
    def traits(self) -> EngineTraits:
        """The family's facts."""
        return FAMILIES[self.family]

    @property
    def resource(self) -> str:
        """The name of its DeviceClass or extended resource; empty on CPUs."""
        spec = self.runtime.spec
        name = spec.accelerator.device_class_name or spec.accelerator.resource_name
        return name if name and spec.vendor is not Vendor.CPU else ""

    @property
    def method(self) -> SharingMethod | None:
        """What divides its devices by memory."""
        sharing = self.runtime.spec.accelerator.sharing
        return sharing.method if sharing else None

    @property
    def is_virtual(self) -> bool:
        """Whether it sees only its part of a device, as if that were the whole."""
        return self.method in {SharingMethod.HAMI, SharingMethod.VOLCANO}

    @property
    def is_counted(self) -> bool:
        """Whether each of its Pods must request a part of a shared card, even one that is alone there."""
        return is_counted(self.runtime)

    @property
    def is_rented(self) -> bool:
        """Whether an autoscaler may add and remove the nodes of its Pods."""
        return any(pool.autoscaling for pool in self.pools)

    @property
    def words(self) -> tuple[str, ...]:
        """The runtime's command line."""
        return (*self.runtime.spec.container.command, *self.runtime.spec.container.args)

    @cached_property
    def takes_flags(self) -> bool:
        """Whether a service's arguments reach the family's own program, and not a script or a wrapper."""
        command, program = list(self.runtime.spec.container.command), self.traits.program
        if self.family is Family.CUSTOM:
            return False
        if self.manifest or command in (
            [],
            runtime_manifest(self.family)["spec"]["container"].get("command"),
        ):
            return True
        is_script = any(re.fullmatch("-[elux]*c", word) for word in command)
        return not is_script and program is not None and program.search(" ".join(self.words)) is not None


def image_engine(runtime: InferenceRuntime, manifest: Object | None = None) -> Engine:
    """Describe a cluster's runtime, whose image's tag says what it can do."""
    build = FAMILIES[runtime.spec.family].image_build(runtime.spec.container.image)
    return Engine(runtime=runtime, build=build, manifest=manifest)


@dataclass(frozen=True, kw_only=True)
class Target:
    """A cluster as far as the user may read it, or this machine, which is one pool."""

    pools: tuple[Pool, ...] = ()
    engines: tuple[Engine, ...] = ()
    """The installed programs, or the cluster's runtimes. Only a cluster can get further ones."""
    is_machine: bool = False

    # What only a machine has.
    environment: Mapping[str, str] = field(default_factory=dict)
    """The variables that its engines inherit."""
    find_binding: Callable[[Family, Build, CommandLine], Binding | None] = lambda *_: None
    """Finds the cards that a model's own arguments and variables name."""
    own_engines: Callable[[ModelSpec], tuple[Engine, ...] | None] = lambda _: None
    """Finds the builds that a model's own settings name; None if they name none."""
    capacity: Capacity | None = None
    """The memory that models share by their sizes; None if they take whole accelerators."""
    busy_memory: int = 0
    """Bytes of RAM that other programs used when the run began, beyond what `capacity` leaves them."""
    accelerators: int = 0
    """How many whole accelerators the user has stated; 0 for those that were found."""
    may_grow: bool = False
    """Whether an edit may add models, so that even a lone model leaves the memory that it has no use for."""
    shares_cards: bool = False
    """Whether more models may run at once than there are cards."""
    residents: int | None = None
    """How many models with standby an accelerator may have; None for as many as fit."""
    other_services: int = 0
    """How many services of manifests run beside the models."""
    other_residents: int = 0
    """How many of those have standby."""
    other_demands: tuple[Demand, ...] = ()
    """What those take."""

    # What only a cluster has.
    labels: Mapping[str, str] = field(default_factory=dict)
    """By which the command's LLMGateway selects its services."""
    storage_classes: Mapping[str, bool] = field(default_factory=dict)
    """Whether each is a default."""
    storage_problems: Mapping[str, str] = field(default_factory=dict)
    """Why each class may get no volumes; empty for a class that works."""
    storage_growth: Mapping[str, Growth] = field(default_factory=dict)
    runtime_classes: frozenset[str] | None = None
    """None if they were not listed."""
    unreadable: Mapping[str, str] = field(default_factory=dict)
    """Why `nodes`, `NodePools`, `runtimes`, `DRA devices` or `storage classes` could not be listed."""
    missing: tuple[str, ...] = ()
    """What is not installed, each with its remedy."""
    has_cluster: bool = True
    """False for a dry run on a machine that is set up for no cluster."""
    has_old_crds: bool = False
    """Whether the CRDs lack keepWarm, keepImage, deviceClassName and sharing.method."""
    can_replace_caches: bool = True
    """Whether the CRDs have cache.replaceStranded."""
    has_cache_copies: bool = True
    """Whether the CRDs have cache.maxCopies."""
    has_read_ahead: bool = True
    """Whether the CRDs have cache.readAhead."""
    has_shared_cards: bool = True
    """Whether the CRDs have the sharing method ExtendedResource."""
    has_remote_models: bool = True
    """Whether the CRDs have remote models and fallbacks."""
    has_common_metadata: bool = True
    """Whether the CRDs have spec.commonMetadata."""
    has_update_policy: bool = True
    """Whether the CRDs have spec.updatePolicy."""
    has_engine_files: bool = True
    """Whether the CRDs have runtime.files."""
    has_variants: bool = True
    """Whether the CRDs have spec.variants."""
    has_label_lists: bool = True
    """Whether the CRDs have accelerator.nodeSelectorIn."""
    has_concurrency: bool = True
    """Whether the CRDs have scaling.concurrency and endpoint.overflowAfter."""
    knows_spare_slots: bool = True
    """Whether the gateway guards llama-server's shared context without scaling.concurrency."""
    knows_slot_cap: bool = True
    """Whether the operator reads the cap of llama-server's slots, and doesn't take a pool for one context."""
    has_replicas: bool = True
    """Whether the CRDs have the metric load, scaling.scaleUpStabilization and the cache PerReplica."""
    may_add_sharing: bool = True
    """Whether the user may create a runtime that shares by memory, where the existing ones don't."""
    is_restricted: bool = False
    """Whether the namespace enforces the Pod Security level restricted."""
    runtime_by_service: Mapping[str, str] = field(default_factory=dict)
    """For the services with accelerators, by NAMESPACE/NAME. They are read only where a card is declared."""
    limit_ranges: tuple[Object, ...] = ()
    quotas: tuple[Object, ...] = ()
    queues: Mapping[str, Queue] | None = None
    """Volcano's queues; None if they could not be listed."""

    @property
    def defaults(self) -> Defaults:
        """The values for this kind of target."""
        return MACHINE if self.is_machine else CLUSTER

    @property
    def has_rented_nodes(self) -> bool:
        """Whether the cluster may have pools that are empty now."""
        return KARPENTER_POOLS in self.unreadable or any(pool.autoscaling for pool in self.pools)

    @property
    def has_declared_cards(self) -> bool:
        """Whether a node declares the memory of a shared card."""
        return any(pool.gpu_memory is not None for pool in self.pools)

    def engine(self, name: str) -> Engine | None:
        """Find the engine whose runtime has this name."""
        return next((each for each in self.engines if each.runtime.name == name), None)

    def engines_for(self, spec: ModelSpec) -> tuple[Engine, ...]:
        """List the engines among which a model chooses. Raises OptionError if its program is missing."""
        own = self.own_engines(spec)
        return self.engines if own is None else own

    def name_of(self, family: Family) -> str:
        """Name a family as its user knows it: by its program, or as in a runtime."""
        return PROGRAMS[family] if self.is_machine else str(family)


@dataclass(frozen=True, kw_only=True)
class StoredModel:
    """A service that a cluster has already, and that the plan may update."""

    service: Object
    written: Object
    """Its fields as `deploy` last wrote them."""
    is_current: bool = False
    """Whether it was made from the same spec. It then stays as it is, unless it must make room."""
    has_new_source: bool = False
    """Whether it is to serve another model."""
    has_same_engine: bool = False
    """Whether its spec had the same `engine_settings`. Its engine then need not restart."""
    pool_scales: Callable[[int], bool] = lambda _weights: False
    """Whether it was planned for nodes that an autoscaler adds. An older record needs the weights' size."""


def value_at(obj: Mapping[str, Any], path: str, default: T) -> T:
    """Return the value at a dotted path; `default` if there is none of its type."""
    value: Any = obj
    for name in path.split("."):
        value = value.get(name) if isinstance(value, Mapping) else None
    return value if isinstance(value, type(default)) else default


def engine_args_of(service: Object) -> list[str]:
    """List the arguments that a service appends to its runtime's."""
    return [str(word) for word in value_at(service, "spec.runtime.argsOverride", list[object]())]
