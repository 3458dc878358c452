"""What will be run for one LLMService: plain values, everything resolved. Made by planning.py."""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from itertools import pairwise
from pathlib import Path
from typing import Protocol

from noctaya_api.aliases import Targets
from noctaya_api.keep import Keep
from noctaya_api.messages.adapters import Location, WantedAdapter
from noctaya_api.messages.model_description import NO_DESCRIPTION, ModelDescription
from noctaya_api.messages.standby import EngineSettings
from noctaya_api.model_source import ALL_FILES, FileFilter
from noctaya_api.turn_limits import YIELD_TIMEOUT
from noctaya_api.v1alpha1 import LLMService
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmgateway import RemoteModel
from noctaya_api.v1alpha1.llmservice_variants import Variant
from noctaya_api.v1alpha1.task import Task
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.adapters import AdapterSupport, EngineAdapters
from noctaya_core.engine.expansion import expand, expand_environment
from noctaya_core.gateway_environment import EndpointOptions, Fallback
from noctaya_core.scaling.schedules import Window

from noctaya_cli.fit.size import Size
from noctaya_cli.local.plan.probes import Probes
from noctaya_cli.local.plan.scaling_policy import ScalingPolicy
from noctaya_cli.models.on_disk.hub_cache import HubCache
from noctaya_cli.models.on_disk.model_files import ModelFiles
from noctaya_cli.text.notes import Note
from noctaya_cli.views.origin import Origin

PORT_VARIABLE = "PORT"
NO_PROBES = Probes()


@dataclass(frozen=True, slots=True, kw_only=True)
class Download:
    """Weights that must be in `directory` before a service's engine starts."""

    uri: str
    directory: Path
    files: FileFilter = ALL_FILES
    arguments: tuple[str, ...] = ()
    """Tell the agent which further copies of the weights this engine loads."""
    endpoint: str = ""
    region: str = ""
    secret: Path | None = None
    """Directory with the source's credentials; without one, those of this machine's user count."""
    revision: str = ""
    """The version that the plan was made for, if it is known. Another version needs another engine."""
    hub_cache: HubCache | None = None
    """None for other sources than Hugging Face."""


class Hold(Protocol):
    """A program in front of an engine, which starts it when residents have made room."""

    def reason(self) -> str:
        """Why the engine has not started yet; empty once it has."""

    def clear(self) -> None:
        """A start is about to begin, or has succeeded."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ContainerPlan:
    """The serving container as a local process.

    `command` and `arguments` may still hold `$(NAME)` references. `container_port` is the port of the
    manifest; a replica gets a port of its own instead, see `command_line`. `drain` and `grace` are seconds.
    """

    command: tuple[str, ...]
    arguments: tuple[str, ...] = ()
    environment: tuple[tuple[str, str], ...] = ()
    container_port: int = 8000
    probes: Probes = NO_PROBES
    drain: float = 0.0
    grace: float = 30.0
    exit_limit: float = math.inf
    """The most seconds from SIGTERM to SIGKILL, however much of the grace is left."""
    hold: Hold | None = None
    withheld: frozenset[str] = frozenset()
    """Variables of the run's environment that the process does not inherit."""
    names_cards: bool = False
    """Whether it chooses its own cards, which the run's variables would hide or renumber."""
    saves_slots: bool = False
    """Whether each start adds a folder for llama-server's prompt cache to the arguments."""

    def process_environment(self, *, port: int, base: Mapping[str, str]) -> dict[str, str]:
        """`base`, then the container's own variables, then PORT (ours wins, the replica has no other)."""
        own = expand_environment(self.environment, given={PORT_VARIABLE: str(port)})
        inherited = {name: value for name, value in base.items() if name not in self.withheld}
        return {**inherited, **own, PORT_VARIABLE: str(port)}

    def command_line(self, *, port: int) -> list[str]:
        """Command and arguments of a replica that serves on `port`.

        References see the container's own variables and PORT, as in Kubernetes, not the user's whole
        environment. The container's port after `--port` becomes the replica's: in a cluster every Pod has
        an address of its own, here replicas share one and need different ports.
        """
        variables = self.process_environment(port=port, base={})
        words = [expand(word, variables) for word in (*self.command, *self.arguments)]
        if self._publishes_port:
            return words
        fixed = str(self.container_port)
        for index, word in enumerate(words):
            if word == f"--port={fixed}":
                words[index] = f"--port={port}"
            elif word == fixed and index > 0 and words[index - 1] == "--port":
                words[index] = str(port)
        return words

    @property
    def _publishes_port(self) -> bool:
        """Whether the replica's port leads to the manifest's, as with `docker run -p $(PORT):8000`."""
        mapping = f"$({PORT_VARIABLE}):{self.container_port}"
        return any(mapping in word for word in (*self.command, *self.arguments))

    @property
    def refers_to_port(self) -> bool:
        """Whether an argument or a variable holds `$(PORT)`."""
        texts = (*self.command, *self.arguments, *(value for _, value in self.environment))
        return any(expand(text, {PORT_VARIABLE: ""}) != expand(text, {}) for text in texts)

    @property
    def fixed_port(self) -> str:
        """The words of the manifest that `command_line` rewrites (`--port 8000`).

        Empty when there are none.
        """
        if self._publishes_port:
            return ""
        words = (*self.command, *self.arguments)
        fixed = str(self.container_port)
        if f"--port={fixed}" in words:
            return f"--port={fixed}"
        return f"--port {fixed}" if ("--port", fixed) in pairwise(words) else ""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServedModel:
    """What the gateway knows of the engine's model. It changes only together with the engine."""

    name: str = ""
    """What the engine calls it; empty if the gateway lists the service's own name."""
    other_names: tuple[str, ...] = ()
    adapter_separator: str = ""
    """For an engine that is asked for an adapter as the model's name, this, and the adapter's name."""
    wake_paths: tuple[str, ...] = ()
    tasks: tuple[Task, ...] = ()
    """The model's own task, then those that its engine answers too; empty if the task is unknown."""
    description: ModelDescription = NO_DESCRIPTION

    @property
    def task(self) -> Task | None:
        """The model's own task; None if it is unknown."""
        return self.tasks[0] if self.tasks else None


@dataclass(frozen=True, slots=True, kw_only=True)
class LinePlan:
    """How the gateway fills a replica with requests. This follows the engine's arguments."""

    concurrency: int = 0
    """The owner's limit on the requests at once, which overrides `room`; 0 for none."""
    room: int = 0
    """The requests at once that the engine's arguments state; 0 if they state none."""
    priorities: Family | None = None
    """The family of an engine that follows the gateway's priorities."""


@dataclass(frozen=True, slots=True, kw_only=True)
class EndpointPlan:
    """What the gateway needs to know. gateway_plan.py turns it into variables. Durations are seconds."""

    max_queue: int = 100
    cold_start_mode: str = "keepalive"
    heartbeat_interval: float = 10.0
    activation_timeout: float = 300.0
    drain_timeout: float = 120.0
    health_path: str = "/health"
    public: bool = False
    api_key_file: Path | None = None
    engine_key_file: Path | None = None
    sends_run_key: bool = False
    """Whether the engine asks for the key that the run made."""
    remote_ca_file: Path | None = None
    allowed_admin_paths: tuple[str, ...] = ()
    has_fixed_model: bool = False
    """Whether the gateway refuses the requests that would change what the models file defines."""
    options: EndpointOptions = field(default_factory=EndpointOptions)
    fallback: Fallback = field(default_factory=Fallback)
    served: ServedModel = ServedModel()
    line: LinePlan = LinePlan()


@dataclass(frozen=True, slots=True, kw_only=True)
class TurnPolicy:
    """How a service takes turns on accelerators. Durations are seconds."""

    accelerators: int = 0
    """What a replica takes or shares. With none and no size, the service has no part in turns."""
    vendor: str = "cpu"
    cards: frozenset[str] = frozenset()
    """The ids of the accelerators that suit its model; empty for all."""
    device_names: tuple[tuple[str, str], ...] = ()
    """Each accelerator's id with the engine's own name for it, where no vendor's variable reaches it."""
    takes_turns: bool = True
    priority: int = 0
    min_run: float = 60.0
    max_wait: float = 60.0
    has_default_slice: bool = False
    """Whether its manifest sets neither of the two, so that residents may yield to it sooner."""
    yield_after_idle: float | None = None
    """None for a share of its last start."""
    yield_timeout: float = YIELD_TIMEOUT
    start_limit: float = 300.0
    resident: bool = False
    """Whether a replica shares its accelerator with others that have standby."""
    memory: int = 0
    """Bytes of host memory that a replica holds, where its size has none."""
    share: float = 0.0
    """Of an accelerator's memory, for an awake replica with a size or with standby; else 0."""
    size: Size | None = None
    """None for a replica that takes whole accelerators."""
    has_given_size: bool = False
    """Whether its size comes from `memory` in the models file."""

    @property
    def is_counted(self) -> bool:
        """Whether the service has a part in turns."""
        return self.accelerators > 0 or self.size is not None


@dataclass(frozen=True, slots=True, kw_only=True)
class StandbyPlan:
    """What a service with standby needs beyond its engine."""

    settings: EngineSettings
    service: LLMService
    """The source of the supervisor's policy."""
    family: Family
    vendor: Vendor
    share: float = 0.0
    """Of an accelerator's memory, for the awake engine; 0 on CPUs."""
    memory: int = 0
    """Bytes of `resources.memory`; 0 if it is not set."""
    weights: Path | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskCache:
    """A model's prompt cache on disk. The sizes are those of `EngineRecord`."""

    owner: str = ""
    """Marks the folders that this run may trim or delete; empty if it has none."""
    former_owners: tuple[str, ...] = ()
    """The marks from before the models file moved behind a link."""
    budget: int = 0
    is_used: bool = False
    """Whether the model has a budget, and its engine can save conversations."""
    is_possible: bool = False
    """Whether a model without a budget could use one."""
    obstacle: str = ""
    """Why a model with a budget can't use it."""
    token_bytes: int = 0
    host_cache: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class AdapterBase:
    """The model and the engine that a service's adapters must fit."""

    directory: Path
    """The entry of our cache that holds them."""
    location: Location
    family: Family
    version: tuple[int, ...]
    support: AdapterSupport
    models_file: str = ""
    """The real path of the file that has the variants; empty for manifests and arguments."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServicePlan:
    """One LLMService, ready to run. `notes` say what is different from a cluster."""

    name: str
    namespace: str
    runtime: str
    model: str
    container: ContainerPlan
    endpoint: EndpointPlan
    scaling: ScalingPolicy
    engine_version: str = ""
    """Of a model's own build; empty for the program on the PATH."""
    family: str = ""
    origin: Origin = Origin.MANIFEST
    place: str = field(default="", compare=False)
    """The file that defines it, or its source if it is from the command line. Tells namesakes apart."""
    notes: tuple[Note, ...] = ()
    warning: str = ""
    """What can be reached without a key, perhaps by mistake."""
    aliases: Targets = field(default_factory=dict)
    """The aliases that lead to this service, each with all of its services."""
    listed_as: tuple[str, ...] = ()
    """The only names of the main model in the lists of models; empty for all. The others still answer."""
    turns: TurnPolicy = TurnPolicy()
    operations_apart: bool = False
    """Whether an LLMGateway in the files asks for an operations port."""
    schedules: tuple[Window, ...] = ()
    written_schedules: tuple[Mapping[str, object], ...] = ()
    """The same as in the manifest."""
    keep: Keep | None = None
    """What the manifest's annotation `keep` asks for."""
    weights: Download | None = None
    """What must be downloaded before the engine starts; None if it finds or fetches its weights itself."""
    engine_store: Path | None = None
    """The entry of our cache in which the engine keeps its own copy of the weights."""
    context: int | None = None
    """The tokens that the engine's arguments or variables state."""
    standby: StandbyPlan | None = None
    preload: bool = False
    """Whether it starts when the run begins, if it fits."""
    reads_ahead: bool = True
    """Whether its weights are read into the page cache before the engine asks for them."""
    prompt_cache: DiskCache = DiskCache()
    files: ModelFiles = field(default_factory=dict)
    """The user's own weights, configuration and tokenizer."""
    rolls_back: bool = False
    """Whether the last plan that has served runs again if this engine fails."""
    defect: str = ""
    """Why its program is not expected to start."""
    remote: RemoteModel | None = None
    """The server that answers, for a plan that has no engine."""
    variants: tuple[Variant, ...] = ()
    adapter_sources: Mapping[str, WantedAdapter] = field(default_factory=dict)
    """By the variant's name."""
    adapter_base: AdapterBase | None = None
    """None for an engine that was planned without adapters."""
    adapters: EngineAdapters | None = None
    """Those that `container` has, once they are checked."""

    @property
    def adapters_label(self) -> str:
        """What `noctaya cache` calls the entry with its adapters."""
        return f"{self.model} (adapters of {self.name})"

    @property
    def is_command(self) -> bool:
        """Whether its engine is a `command` of the models file."""
        return self.family == Family.CUSTOM and self.origin is Origin.MODELS_FILE

    @property
    def fallback(self) -> str:
        """The name of the model that answers while this service can't; empty if there is none."""
        return self.endpoint.fallback.model

    @property
    def engine(self) -> tuple[object, ...]:
        """What can't change while an engine runs. The time that it gets to end can."""
        process = replace(self.container, drain=0.0, grace=0.0)
        supervisor = self.standby and self.standby.settings
        devices = self.turns.accelerators, self.turns.vendor, self.turns.cards, self.turns.size is None
        return self.name, self.namespace, process, self.files, supervisor, *devices
