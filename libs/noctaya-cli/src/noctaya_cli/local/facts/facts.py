"""All that one look knows about a service. The judgment and the decision read nothing else."""

from dataclasses import dataclass
from datetime import datetime
from typing import Final

from noctaya_api.gateway_services import ListedService, ListedStandby
from noctaya_api.v1alpha1.llmservice_repair import ReplacedEngine
from noctaya_api.v1alpha1.llmservice_status import PrewarmStatus, StopState
from noctaya_api.v1alpha1.llmservice_update import UpdateStatus
from noctaya_core.examination import Case
from noctaya_core.scaling.override import Override

from noctaya_cli.local.facts.failure import Failure
from noctaya_cli.local.plan.service_plan import ServicePlan

AWAITS_FILES: Final = "the model's files have changed, and it starts once they are complete"


@dataclass(frozen=True, slots=True)
class Prewarm:
    """The state of the download of a service's weights, and when it was reported."""

    status: PrewarmStatus
    at: datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class Orders:
    """The plan and the state that reload/slot.py has set for this service."""

    plan: ServicePlan
    has_opened: bool = False
    """Whether the gateway has read the service's document."""
    is_retired: bool = False
    """Whether it is about to close, and so takes room for no more replicas."""
    is_closing: bool = False
    prewarm: Prewarm | None = None
    update: UpdateStatus | None = None
    awaits_proof: bool = False
    """Whether a new replica has yet to answer its test request, so that no outdated one may stop."""

    @property
    def is_open(self) -> bool:
        """Whether it has opened, and does not close yet."""
        return self.has_opened and not self.is_closing


@dataclass(frozen=True, slots=True)
class Doom:
    """A replica can't come up, and tries again in `restart_in` seconds."""

    replica: str
    reason: str
    restart_in: float


@dataclass(frozen=True, slots=True, kw_only=True)
class News:
    """What has happened since the last look, and can't be read from the present state."""

    replicas_changed: bool = False
    has_reading: bool = False
    """Whether the gateway has just been asked for its numbers. No rule acts twice on the same numbers."""
    dooms: tuple[Doom, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicaFacts:
    """A replica that is not gone."""

    name: str
    address: str
    pid: int | None = None
    is_live: bool = True
    """False once its stop has begun."""
    is_ready: bool = False
    was_ready: bool = False
    """Whether its current or last process has ever been ready."""
    ready_at: float = 0.0
    """The Unix time at which it last turned ready."""
    is_routable: bool = False
    is_outdated: bool = False
    is_backing_off: bool = False
    is_crash_looping: bool = False
    load_seconds: float = 0.0
    unresponsive: str = ""
    """Why its process is taken for frozen; empty if it is not."""
    busy_limit: float = 0.0
    """Seconds for which a request may keep it from answering health checks."""
    case: Case | None = None
    """Set while its process fails the gateway's test request."""
    cpu_line: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class GatewayFacts:
    """The gateway, and what it last said of the service."""

    stats: ListedService | None = None
    """None while it doesn't answer."""
    standby: ListedStandby | None = None
    """What the supervisor says; None for a service that has none."""
    had_device: bool = True
    """False if the last supervisor was waiting for its device, so that its engine is not to blame."""
    silent_seconds: float = 0.0
    is_stopping: bool = False
    stall_timeout: str | None = None
    """The value that the command line gives all services in place of their own."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FileFacts:
    """The model's own files."""

    holds: bool = False
    """Whether they are being replaced, so that no replica may run."""
    problem: str = ""
    """Why requests should not wait for the end of that hold."""
    awaits_adapters: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Demand:
    """What the embedded KEDA has concluded."""

    is_active: bool = False
    replicas: int = 0
    minimum: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class TurnFacts:
    """The service's part in the turns. The defaults are those of a service whose room is not counted."""

    takes_part: bool = False
    is_giving: bool = False
    is_draining: bool = False
    explanation: str = ""
    """For whom and why it waits or yields; empty if it does neither."""
    notice: str = ""


@dataclass(frozen=True, slots=True)
class Stop:
    """A `noctaya stop` that goes on, and its notice for the gateway."""

    state: StopState
    notice: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Repair:
    """What is remembered of the engines that have stopped answering."""

    last: ReplacedEngine | None = None
    awaits_answer_since: float | None = None
    """The Unix time of the last replacement, until a client gets an answer."""
    has_answered_probe: bool = False
    """Whether an engine of this revision has shown that it understands the test request."""
    refuses_requests: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Facts:
    """A service at the moment `now`."""

    now: datetime
    orders: Orders
    override: Override
    news: News = News()
    replicas: tuple[ReplicaFacts, ...] = ()
    """The oldest first."""
    gateway: GatewayFacts = GatewayFacts()
    files: FileFacts = FileFacts()
    demand: Demand = Demand()
    turn: TurnFacts = TurnFacts()
    stop: Stop | None = None
    failure: Failure | None = None
    """The last one, until a replica is ready."""
    repair: Repair = Repair()
    has_command_files: bool = False
    """Whether a command asks a stop or whole devices of a service that has no replica."""

    @property
    def plan(self) -> ServicePlan:
        """The plan of its next engine."""
        return self.orders.plan

    @property
    def prewarm(self) -> PrewarmStatus | None:
        """The state of its download; None if it has needed none."""
        return self.orders.prewarm.status if self.orders.prewarm else None

    @property
    def live(self) -> list[ReplicaFacts]:
        """The replicas whose stop has not begun."""
        return [replica for replica in self.replicas if replica.is_live]

    @property
    def ready(self) -> list[ReplicaFacts]:
        """The live replicas that are ready."""
        return [replica for replica in self.replicas if replica.is_live and replica.is_ready]
