"""What the stage notes while a story plays, and what the rules make of it."""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from dataclasses import dataclass
from dataclasses import field as member
from math import inf
from typing import NamedTuple

from fake_apiserver.store import Change
from noctaya_api import names
from noctaya_operator.kube.objects import Object

from world import Answer, Pod
from world.journal import Journal, Start
from world.search.manifests import GATEWAY, Manifests
from world.search.story import Step

MINUTE = 60
LAG = 15
"""The seconds by which a status may be behind."""
SETTLING = 2 * MINUTE
RECOVERY = 20 * MINUTE
"""A check asks after SETTLING. If that fails, it asks once more after this time."""
PATIENCE = 30 * MINUTE
COOLING = 30 * MINUTE
REST = 60 * MINUTE


class Report(NamedTuple):
    """One version of a service's status."""

    at: float
    name: str
    status: Object


class Look(NamedTuple):
    """An LLMService as somebody has read it, without sending a request."""

    step: int
    at: float
    service: Object
    ready: int | None
    """Its Pods that were really ready; None if that had just changed."""


class VariantVisit(NamedTuple):
    """What a check has seen of a name that has an adapter, or had one."""

    name: str
    answer: Answer
    status: Object
    is_good: bool
    """Whether its source has only had working versions since the one named, for the base that answers."""


@dataclass(kw_only=True)
class Visit:
    """What a check has seen of one service."""

    step: int
    at: float
    name: str
    versions: list[Manifests]
    """All that the owners have written so far. The last one holds."""
    is_calm: bool
    """Whether there has been no fault since the last check, and no start has met older damage."""
    disturbed_at: float
    """When the last edit was made, or the last fault ended."""
    was_awake: bool
    """At the last edit."""
    answers: list[Answer]
    status: Object
    rivals: set[str]
    """The other services that hold accelerators."""
    missing: set[str]
    """The images that its Pods wait for, and that no registry has."""
    is_new_pod: bool
    """Whether the Pod that answered was made after the last edit."""
    key: str
    """The one that the manifests call for."""
    with_other_keys: list[Answer]
    by_model_name: Answer | None
    variants: list[VariantVisit]
    last_start: Start | None
    has_another_node: bool
    """Whether a node with working GPUs is free."""
    objects: list[Object]
    """All of Noctaya's, of any service."""
    patched: tuple[float, int]
    """When a person last touched its cache, and how many of their files were in it then."""
    patches: list[str]
    """Those that are in it now."""
    changed_sources: list[str]
    """The paths that have changed on the volume of the `pvc://` sources."""

    @property
    def manifests(self) -> Manifests:
        return self.versions[-1]

    @property
    def service(self) -> Object:
        return self.manifests[self.name]

    @property
    def answer(self) -> Answer:
        return self.answers[-1]

    @property
    def update(self) -> Object:
        return self.status.get("update", {})


@dataclass(kw_only=True)
class Rest:
    """What one service did during REST, without any demand."""

    step: int
    name: str
    services: list[Object]
    """Its manifests so far. The last one holds."""
    weights: list[set[str]]
    """The sources of those on each of its own disks."""
    adapters: set[str]
    """The folders on those disks."""
    at: float
    """When it ended."""
    objects: list[Object]
    """All of Noctaya's, of any service."""
    notices: set[str]
    """Those that its own gateways still have."""
    gpu_seconds: float
    writes: Counter[str]
    status: Object


@dataclass(kw_only=True)
class Request:
    step: int
    """The one during which it ended."""
    name: str
    model: str | None
    sent_at: float
    answer: Answer
    pod: Pod | None
    """The replica that began to answer."""
    found_it_asleep: bool
    """Whether the service was scaled to zero, with no update under way and no complaint."""

    @property
    def ended_at(self) -> float:
        return self.sent_at + self.answer.seconds


@dataclass(kw_only=True)
class Stop:
    """A Pod of a Deployment is told to stop."""

    step: int
    at: float
    name: str
    """Of its service; empty for a Pod of the LLMGateway."""
    pod: Pod
    was_ready: bool
    is_wanted: bool
    """Whether its Deployment still asks for any Pod."""
    running: list[Pod]
    """The Deployment's other Pods whose engines run."""
    ready: list[Pod]


@dataclass
class Fault:
    step: Step
    destroys: bool
    """Whether it takes away something that runs."""
    began_at: float
    ended_at: float = inf
    ends_by_itself: bool = False

    def strikes(self, name: str) -> bool:
        """Tell whether it may take something from a service. The fault of a node strikes all of them."""
        if self.step[:1] in {("crash",), ("lose",), ("damage",)}:
            return self.destroys and (name in self.step or GATEWAY in self.step)
        return self.destroys


@dataclass
class Departure:
    """A drain or a deletion, which lasts until its last Pod has gone."""

    step: Step
    began_at: float
    ended_at: float = inf


@dataclass
class Stall:
    """A model has no replica on a node, and only its claim keeps its Pod from a free GPU."""

    name: str
    has_copy_there: bool
    began_at: float
    ended_at: float = inf


class Contents(NamedTuple):
    """What the disk of a claim holds."""

    weights: set[tuple[str, str]]
    """The source and the commit of each file."""
    adapters: set[str]
    """The names of their folders."""


class Switch(NamedTuple):
    """A Deployment gets another claim of its service."""

    name: str
    at: float
    former: Contents
    new: Contents
    running: list[str]
    """The replicas that have a node, and aren't told to stop."""


class Deletion(NamedTuple):
    """The operator deletes a claim of a service."""

    name: str
    at: float
    lost: Contents
    kept: list[Contents]


@dataclass
class Record:
    journal: Journal
    step_ends: list[float] = member(default_factory=list)
    visits: list[Visit] = member(default_factory=list)
    rests: list[Rest] = member(default_factory=list)
    deliveries: Counter[str] = member(default_factory=Counter)
    """How many engines got each request."""
    early_successes: dict[str, int] = member(default_factory=dict)
    """The first step at which `helm --wait` could have ended before a `Verify` service had tried an image."""
    left_behind: list[Object] = member(default_factory=list)
    versions: list[tuple[float, Manifests]] = member(default_factory=list)
    """All that the owners have written, and when."""
    faults: list[Fault] = member(default_factory=list)
    requests: list[Request] = member(default_factory=list)
    stops: list[Stop] = member(default_factory=list)
    departures: list[Departure] = member(default_factory=list)
    stalls: list[Stall] = member(default_factory=list)
    switches: list[Switch] = member(default_factory=list)
    deletions: list[Deletion] = member(default_factory=list)
    replicas: dict[str, list[Pod]] = member(default_factory=dict)
    """All that each service has had, the oldest first."""
    defective: set[Pod] = member(default_factory=set)
    """The replicas that ran with a broken image or broken weights, or went bad."""
    looks: list[Look] = member(default_factory=list)
    reports: list[Report] = member(default_factory=list)
    gpu_seconds: dict[str, float] = member(default_factory=dict)
    events: set[str] = member(default_factory=set)
    """The reasons of the services' Events since the first check."""
    notices: set[str] = member(default_factory=set)
    """The kinds that gateways have got since then."""
    jobs: set[str] = member(default_factory=set)
    """The names of those that were created since then."""
    writes: list[tuple[float, Change]] = member(default_factory=list)
    """All that the operator has changed, and when."""
    passes: dict[str, int] = member(default_factory=dict)
    """The operator's, by their controller and their requeue."""
    pods: list[Pod] = member(default_factory=list)
    """All that there have been, the oldest first."""

    @property
    def step(self) -> int:
        """The one that is being played."""
        return len(self.step_ends)

    def statuses(self, name: str, since: float = 0, until: float = inf) -> list[Object]:
        own = [each for each in self.reports if each.name == name]
        before = [each.status for each in own if each.at <= since]
        return before[-1:] + [each.status for each in own if since < each.at <= until]

    def in_force(self, since: float, until: float) -> list[Manifests]:
        before = [manifests for at, manifests in self.versions if at <= since]
        return before[-1:] + [manifests for at, manifests in self.versions if since < at <= until]

    def step_at(self, moment: float) -> int:
        return bisect_left(self.step_ends, moment)

    def starts_of(self, name: str) -> list[Start]:
        return [each for each in self.journal.starts if each.pod.labels[names.LABEL_LLMSERVICE] == name]

    def is_quiet(self, since: float, until: float) -> bool:
        """Tell whether nothing was edited in that time, and no fault began."""
        moments = [at for at, _ in self.versions] + [each.began_at for each in self.faults]
        return not any(since <= at <= until for at in moments)

    def faults_in(self, since: float, until: float) -> list[Fault]:
        return [each for each in self.faults if each.began_at <= until and each.ended_at >= since]


class Broken(NamedTuple):
    rule: str
    step: int | None
    """None if it is about the whole story."""
    service: str
    evidence: str

    def __repr__(self) -> str:
        where = "" if self.step is None else f" (step {self.step}, {self.service})"
        return f"{self.rule}{where}: {self.evidence}"


def template_of(pod: Pod) -> str:
    return pod.labels["pod-template-hash"]
