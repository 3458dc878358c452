"""The runs of this user, as other commands read them from the file in each run's directory."""

from __future__ import annotations

import json
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any, Final

from noctaya_api.conditions import Phase
from noctaya_api.gateway_services import RequestNote
from noctaya_api.v1alpha1.vendor import Vendor
from pydantic import BaseModel, ConfigDict

from noctaya_cli.fit.size import Capacity, Size
from noctaya_cli.local.directory.machine import is_running
from noctaya_cli.state import state_directory
from noctaya_cli.views.demand import GatewayNumbers, Line
from noctaya_cli.views.gateway_problems import with_numbers
from noctaya_cli.views.memory import DeviceMemory
from noctaya_cli.views.origin import Origin
from noctaya_cli.views.processor import with_cpu_problem
from noctaya_cli.views.prompt_cache import PromptCacheView
from noctaya_cli.views.remote import remote_object
from noctaya_cli.views.service_view import Happening, ServiceView, view_of

FILE: Final = "status.json"


class _Document(BaseModel):
    model_config = ConfigDict(frozen=True, extra="ignore")


class Needs(_Document):
    """Accelerators: those of one `replica`, those `kept` without demand, and the run's `total`."""

    replica: int
    kept: int
    total: int
    shares: bool = False
    """Whether it has standby and no pin, and so swaps with others of that kind on one accelerator."""
    hosts: bool = False
    """Whether it has standby and a pin: those that share can stay on its accelerator, and wait there."""
    among: tuple[int, ...] = ()
    """The accelerators that suit it; empty for all."""
    kept_replicas: int = 0
    size: Size | None = None
    """Of one replica; None if it takes whole accelerators."""
    host: int = 0
    """Bytes of host memory, where its size has none."""
    capacity: Capacity = Capacity()
    """The run's."""


class RunningService(_Document):
    """One service of a run; numbers are None while the gateway doesn't answer."""

    namespace: str
    name: str
    url: str
    object: dict[str, Any]
    """The LLMService with its status, in the form of a cluster."""
    demand: int | None
    pending: int | None
    held: int | None
    replicas: tuple[str, ...]
    """The names of those that are not gone."""
    events: tuple[Happening, ...]
    pids: tuple[int, ...] = ()
    """The first process of each replica."""
    engine_version: str = ""
    """Of a model's own build; empty for the program on the PATH."""
    family: str = ""
    """The kind of its engine."""
    flags: str = ""
    """Its engine's flags, without paths and secrets."""
    concurrency: int = 0
    """Requests that a replica gets at once; 0 leaves that to the engine."""
    description: str = ""
    """Its ModelDescription as JSON, with the estimate of its memory."""
    needs: Needs | None = None
    """None if it takes no part in turns."""
    origin: Origin = Origin.MANIFEST
    without_room: int = 0
    """Further replicas that the load needs, and for which no accelerator or memory is free."""
    unreadable_keys: str = ""
    """Why the gateway refuses all its requests; empty if it doesn't."""
    malformed_keys: bool = False
    """Whether a line of its key file is invalid."""
    fallback_problem: str = ""
    """Why the gateway can't use its fallback; empty if it can."""
    fallback_failure: str = ""
    """Why its fallback gives no answer; empty after a success."""
    has_open_replica: bool | None = None
    """Whether the gateway sends new requests to a replica."""
    line: Line = Line()
    notes: tuple[RequestNote, ...] = ()
    """What was ignored or cut in its requests."""
    prompt_cache: PromptCacheView = PromptCacheView()
    planned_size: Size | None = None
    """Of one replica, before this run has measured it."""
    measured_size: Size | None = None
    """0 for a part that was not measured."""
    vendor: str = ""
    cpu_line: str = ""
    """The line in which its engine says that it serves from the CPU in place of its accelerators."""
    context: int | None = None
    """Tokens; None if the engine decides."""
    routed: bool = True
    """False until the gateway has read the service's document."""

    @cached_property
    def view(self) -> ServiceView:
        """The service as all views show it."""
        view = with_cpu_problem(view_of(self.object), self.cpu_line)
        view = replace(
            view,
            leaving=bool(self.replicas) and view.phase == Phase.SCALED_TO_ZERO,
            origin=self.origin,
            without_room=self.without_room,
            events=self.events,
            measured=self.measured_size,
            vendor=Vendor.CPU if self.cpu_line else self.vendor,
            context=self.context,
            prompt_cache=self.prompt_cache,
        )
        if self.demand is None or self.held is None or self.pending is None:
            return view
        numbers = GatewayNumbers(
            self.demand,
            self.held,
            self.pending,
            1,
            fullest=self.pending,
            unreadable_keys=self.unreadable_keys,
            malformed_keys=self.malformed_keys,
            fallback_problem=self.fallback_problem,
            fallback_failure=self.fallback_failure,
            has_open_replica=self.has_open_replica,
            line=self.line,
            notes=self.notes,
        )
        return with_numbers(view, numbers)


class RunningRemote(_Document):
    """A remote model of a run. `url` is that of its server, and `model` its name there."""

    namespace: str
    name: str
    url: str
    model: str

    def as_service(self, address: str) -> RunningService:
        """Describe it as a service without an engine, which clients reach at `address`."""
        shown = remote_object(self.namespace, self.name, url=self.url, model=self.model, endpoint=address)
        return RunningService(
            namespace=self.namespace,
            name=self.name,
            url=address,
            object=shown,
            demand=None,
            pending=None,
            held=None,
            replicas=(),
            events=(),
        )


class RunState(_Document):
    """The file of a run. `url` is the address of all its models together, empty with one service."""

    pid: int
    born: str
    url: str
    services: tuple[RunningService, ...]
    remotes: tuple[RunningRemote, ...] = ()
    stopping: bool = False
    operations: str = ""
    """The base URL of the gateway's `/metrics` and `/noctaya/*`."""
    memory: tuple[DeviceMemory, ...] = ()
    """The accelerators and then the host; empty if replicas take whole devices."""
    models_file: str = ""
    """The absolute path of the models file that it follows, if any."""
    key_file: str = ""
    """The absolute path of the keys that are in force for all its models, if any."""
    written_names: dict[str, str] = {}
    """The name that the page shows for each service, if the models file lists only written names."""
    left_out: dict[str, str] = {}
    """Why each model can't be had. One that is among `services` may go on serving as before its edit."""
    pending: tuple[str, ...] = ()
    """The models of `left_out` whose sources have not answered yet."""
    edit_refusal: str = ""
    """Why the last edit was refused; empty if it was applied."""
    edit_time: int | None = None
    """The modification time, in ns, of the models file that it has last applied or refused."""

    @property
    def models(self) -> tuple[RunningService, ...]:
        """Its services, and then its remote models in the same form."""
        return (*self.services, *(each.as_service(self.url) for each in self.remotes))

    def keeps_previous(self, name: str) -> bool:
        """Tell whether a model of `left_out` is served as it was before its edit."""
        statuses = (each.object.get("status", {}) for each in self.services if each.name == name)
        return any(each.get("prewarm", {}).get("state", "Complete") == "Complete" for each in statuses)

    def fate_of(self, name: str) -> str:
        """Say what has become of a model of `left_out`, and why."""
        fate = "keeps its previous settings" if self.keeps_previous(name) else "is left out"
        return f"{fate}: {self.left_out[name]}"


@dataclass(frozen=True, kw_only=True)
class Run:
    """A run as it was when its file was read."""

    directory: Path
    state: RunState
    live: bool
    """Whether it goes on."""

    def service(self, name: str) -> RunningService | None:
        """Its service or remote model of this name."""
        return self._services.get(name)

    @cached_property
    def _services(self) -> dict[str, RunningService]:
        return {each.name: each for each in self.state.models}


def read_run(directory: Path) -> Run | None:
    """The run of a directory; None if it has just begun, or is of another version."""
    try:
        # Pydantic's parser stops at 200 levels, and a variant's parameters may have more.
        state = RunState.model_validate(json.loads((directory / FILE).read_bytes()))
    except (OSError, ValueError, RecursionError):
        return None
    return Run(directory=directory, state=state, live=is_running(directory) and state.born == born(state.pid))


def read_runs() -> list[Run]:
    """Every run whose directory is still there, the oldest first."""
    try:
        directories = sorted(state_directory().glob("run-*"))
    except PermissionError:  # HOME is another user's, so no run of this one is there
        return []
    return [run for directory in directories if (run := read_run(directory))]


def born(pid: int) -> str:
    """When a process began, in ticks since the boot: a number may be another process's by now.

    Empty for one that has ended, and where the system doesn't tell it in this way.
    """
    try:
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        return "" if fields[0] == "Z" else fields[19]
    except (OSError, IndexError):
        return ""
