"""Startup, readiness and liveness probes: what they are and what their results mean. Pure.

Semantics and defaults are those of Kubernetes: until the startup probe has succeeded the others don't run;
a startup or liveness probe that fails `failure_threshold` times in a row ends the container; readiness only
says whether the replica is ready. How and when an attempt is made is in replicas/probing.py.
"""

from dataclasses import dataclass, field
from enum import StrEnum
from http import HTTPStatus

NOT_FOUND_LIMIT = 30
"""So many answers of 404 end a start with `start_advice`. Some servers add their routes a little late."""


class ProbeKind(StrEnum):
    """The three probes of a container."""

    STARTUP = "startup"
    READINESS = "readiness"
    LIVENESS = "liveness"


@dataclass(frozen=True, slots=True)
class HttpGet:
    """Success is a status of 200..399. `port` None means the replica's own port."""

    path: str = "/"
    port: int | None = None
    host: str = ""
    scheme: str = "HTTP"
    headers: tuple[tuple[str, str], ...] = ()


@dataclass(frozen=True, slots=True)
class TcpSocket:
    """Success is an accepted connection. `port` None means the replica's own port."""

    port: int | None = None
    host: str = ""


@dataclass(frozen=True, slots=True)
class Exec:
    """Success is exit code 0."""

    command: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class GrpcHealth:
    """Success is SERVING from the standard health service. `port` None means the replica's own port."""

    port: int | None = None
    service: str = ""


@dataclass(frozen=True, slots=True)
class Probe:
    """One probe with Kubernetes' defaults. Times are seconds; thresholds count results in a row."""

    action: HttpGet | TcpSocket | Exec | GrpcHealth
    initial_delay: float = 0.0
    period: float = 10.0
    timeout: float = 1.0
    success_threshold: int = 1
    failure_threshold: int = 3
    grace: float | None = None
    """Between SIGTERM and SIGKILL when this probe ends the container; None for the container's own."""


@dataclass(frozen=True, slots=True)
class LazyModel:
    """A model that its engine loads only when asked; `paths` are the family's `load_paths`."""

    name: str
    paths: tuple[str, ...]
    timeout: float
    """Seconds for the load."""


@dataclass(frozen=True, slots=True)
class Probes:
    """The probes of one container; None where there is none."""

    startup: Probe | None = None
    readiness: Probe | None = None
    liveness: Probe | None = None
    spares_busy: bool = False
    """Whether a probe that times out passes while the engine makes progress, which no kubelet can see."""
    lazy_model: LazyModel | None = None
    """What to load before the container first counts as ready."""
    start_advice: str = ""
    """What to check if the startup probe fails. Only a server whose health path may be wrong has it."""

    def of(self, kind: ProbeKind) -> Probe | None:
        """The probe of that kind."""
        return {
            ProbeKind.STARTUP: self.startup,
            ProbeKind.READINESS: self.readiness,
            ProbeKind.LIVENESS: self.liveness,
        }[kind]


@dataclass(slots=True)
class Health:
    """What the probes have said about one run of a container so far.

    `started`: the startup probe has succeeded (or there is none). `ready`: it may get traffic. `failure`:
    why it must be ended, None while it needn't be.
    """

    probes: Probes
    started: bool = False
    ready: bool = False
    failure: str | None = None
    grace: float | None = None
    """That of the probe that has failed."""
    _not_found: int = 0
    _streaks: dict[ProbeKind, tuple[bool, int]] = field(default_factory=dict)
    """The last result of each probe, and how often it came in a row."""

    def __post_init__(self) -> None:
        if self.probes.startup is None:
            self._start()

    def runs(self, kind: ProbeKind) -> bool:
        """Should this probe be attempted now?"""
        if self.failure is not None or self.probes.of(kind) is None:
            return False
        return self.started != (kind is ProbeKind.STARTUP)

    def result(self, kind: ProbeKind, *, success: bool, reason: str = "", status: int | None = None) -> None:
        """Take one result into account. Results of a probe that shouldn't run any more change nothing.

        `status` is that of the HTTP answer with which the probe has failed.
        """
        probe = self.probes.of(kind)
        if probe is None or not self.runs(kind):
            return
        last, count = self._streaks.get(kind, (success, 0))
        count = count + 1 if success == last else 1
        self._streaks[kind] = success, count
        advice = self.probes.start_advice if kind is ProbeKind.STARTUP else ""
        self._not_found = self._not_found + 1 if advice and status == HTTPStatus.NOT_FOUND else 0
        threshold = probe.success_threshold if success else probe.failure_threshold
        if count < threshold and self._not_found < NOT_FOUND_LIMIT:
            return
        if kind is ProbeKind.READINESS:
            self.ready = success
        elif success:
            self._start()
        else:
            self.ready, self.grace = False, probe.grace
            self.failure = (
                f"{kind} probe failed {count} times: {reason}" if reason else f"{kind} probe failed"
            )
            if advice:
                self.failure += f"; {advice}"

    def _start(self) -> None:
        if not self.started:
            self.started = True
            self.ready = self.probes.readiness is None
