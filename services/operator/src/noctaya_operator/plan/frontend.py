"""The plan of what stands in front of an engine: gateways, scalers, the ScaledObject and the NetworkPolicy.

It needs no valid plan of the engine's Pod, so keys, moves, pauses and turns also reach a refused service.

The annotation `keep`, or else a window of the schedules, overrides a service's demand. Awake raises the
autoscaler's minimum, asleep pauses the autoscaler at zero; replicas stay KEDA's. An annotation that can't be
read changes nothing: the service goes on by its demand and says so. KEDA's cron trigger carries out the
windows that keep replicas. It cannot hold a service at zero, so asleep windows pause the autoscaler too.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final, NamedTuple

from noctaya_api.conditions import StepReason
from noctaya_api.keep import KeepError, keep_of
from noctaya_api.messages.variants import VariantTable
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.llmservice_scaling import Endpoint, Scaling
from noctaya_core.engine.described import description_environment
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.plan import EnginePlan
from noctaya_core.engine.priorities import priority_environment
from noctaya_core.engine.probes import gateway_judges, health_path
from noctaya_core.engine.room import room_environment
from noctaya_core.engine.tasks import command_line, task_environment
from noctaya_core.gateway_environment import adapter_environment, optional_environment
from noctaya_core.scaling.override import Override, override_at
from noctaya_core.scaling.schedules import ScheduleError, agenda_at, parse_schedules

from noctaya_operator.defaults import Defaults, PodTemplates
from noctaya_operator.object_names import ObjectNames, ObjectRef
from noctaya_operator.plan.error import PlanError
from noctaya_operator.plan.keys import ClientKeys
from noctaya_operator.plan.move import UNPLACED, Placement, Way

WITHOUT_VARIANTS: Final = re.compile(r":v?0\.([0-9]|10)\.[0-9]")
"""The tag of a gateway image that would let the base answer under a variant's name."""
MAX_LIST_BYTES: Final = 128 * 1024
"""Linux starts no process with a longer variable, and a longer document could fill the ConfigMap that it
shares with other services."""

NO_OVERRIDE: Final = Override()


def too_long(texts: Iterable[str]) -> bool:
    """Whether a list, such as the CORS origins, is too long for one setting of a gateway."""
    return len(",".join(texts).encode()) > MAX_LIST_BYTES


class Obsolete(NamedTuple):
    """An object this plan has no use for: to be deleted if it is there and controlled by the service."""

    ref: ObjectRef
    step: StepReason


@dataclass(frozen=True, kw_only=True)
class EngineInterface:
    """What gateways and the autoscaler need to know of an engine."""

    endpoints: str = ""
    """How a gateway finds the replicas."""
    health_path: str = ""
    models: tuple[str, ...] = ()
    """The names that it serves."""
    aliases: tuple[str, ...] = ()
    """The main name of the service's other revision, which clients may use too."""
    variables: Mapping[str, str] = field(default_factory=dict)
    """The gateway's settings that describe the engine."""
    ready_by_probe: bool = False
    """Whether a replica is ready as soon as it answers the gateway's probe."""
    supervised: bool = False
    """Whether gateways ask standby's supervisor before they use a replica. See `decide.standby`."""

    @classmethod
    def planned(
        cls, names: ObjectNames, runtime: InferenceRuntime, serving: EnginePlan, service: LLMService
    ) -> EngineInterface:
        """The interface of an engine that is as its plan says."""
        line = command_line(serving)
        return cls(
            endpoints=f"dns://{names.host(names.backend_pods)}:{runtime.spec.container.port.container_port}",
            health_path=health_path(runtime),
            models=tuple(serving.models),
            variables=optional_environment(Endpoint(), runtime.spec)
            | adapter_environment(serving.adapter_separator)
            | task_environment(service.spec.model.task, runtime.spec.family, line)
            | room_environment(runtime.spec.family, line)
            | priority_environment(
                service.spec.model.task,
                runtime.spec.family,
                line,
                lambda: FAMILIES[runtime.spec.family].version_of(runtime.spec.container.image),
            )
            | description_environment(service, runtime.spec.family, line),
            ready_by_probe=gateway_judges(runtime),
            supervised=serving.standby is not None,
        )


@dataclass(frozen=True, kw_only=True)
class FrontendPlan:
    """How clients and KEDA reach one service."""

    service: LLMService
    names: ObjectNames
    defaults: Defaults
    pod_templates: PodTemplates
    engine: EngineInterface
    keys: ClientKeys
    override: Override
    placement: Placement = UNPLACED
    """Who serves the clients; a gateway of the service's own unless an LLMGateway selects it."""
    initial_engine: EngineInterface | None = None
    """What an own gateway starts with, if it learns of `engine` from an annotation."""
    variants: VariantTable | None = None
    """Set by the pass, which knows the replicas. None for a service without variants."""
    withdrawn: str = ""
    """The setting by which a refused spec takes access from the engine, which therefore may not run."""

    @property
    def endpoint(self) -> Endpoint:
        """`spec.endpoint` of the service, with the keys in force."""
        return self.service.spec.endpoint.model_copy(update={"authentication": self.keys.authentication})

    @property
    def aggregated(self) -> bool:
        """Whether several gateways report to an aggregate scaler."""
        return self.defaults.gateway_replicas > 1

    @property
    def scaling(self) -> Scaling:
        """`spec.scaling` of the service."""
        return self.service.spec.scaling

    @property
    def min_replicas(self) -> int:
        """`scaling.min`, or more while the annotation `keep` asks for more."""
        keep, scaling = self.override.keep, self.scaling
        return min(max(scaling.min, 0 if keep is None else keep.replicas), self.max_replicas)

    @property
    def max_replicas(self) -> int:
        """`scaling.max`, but one while Pods have a supervisor: a refused edit must not bring a second."""
        return 1 if self.engine.supervised else self.scaling.max

    @property
    def cooldown_seconds(self) -> int:
        """How long the last replica stays after the last request, without `keepWarm`."""
        if self.engine.supervised and self.scaling.standby is not None:
            return math.ceil(self.scaling.standby.seconds)
        return self.stabilization_seconds

    @property
    def stabilization_seconds(self) -> int:
        """`scaling.scaleDownStabilization` in whole seconds."""
        return self.scaling.scale_down_stabilization.nanoseconds // 1_000_000_000

    @property
    def isolated(self) -> bool:
        """Whether a NetworkPolicy admits only gateways to the engine."""
        return bool(self.service.spec.endpoint.isolate_engine) or self.engine.supervised

    def wanted(self) -> dict[ObjectRef, StepReason]:
        """The objects this plan renders, in apply order, each with the step that writes it."""
        names, aggregated, move = self.names, self.aggregated, self.placement.step
        objects = (
            (names.scaled_object, StepReason.APPLY_SCALED_OBJECT, True),
            (names.demand_secret, StepReason.APPLY_DEMAND_AUTHENTICATION, aggregated and move.own_scaler),
            (names.engine_policy, StepReason.APPLY_NETWORK_POLICY, self.isolated),
            (names.standby_files, StepReason.APPLY_STANDBY_FILES, self.engine.supervised),
            *((ref, step, True) for ref, step in self._engine_objects().items()),
            (names.gateway, StepReason.APPLY_GATEWAY, move.own_gateway),
            (names.public_service, StepReason.APPLY_GATEWAY_SERVICE, move.way is not Way.NOWHERE),
            (names.gateway_pdb, StepReason.APPLY_GATEWAY_PDB, aggregated and move.own_gateway),
            (names.scaler, StepReason.APPLY_GATEWAY_SCALER, aggregated and move.own_scaler),
            (names.scaler_service, StepReason.APPLY_GATEWAY_SCALER_SERVICE, move.own_scaler),
        )
        return {ref: step for ref, step, wanted in objects if wanted}

    def _engine_objects(self) -> dict[ObjectRef, StepReason]:
        return {}

    def obsolete(self) -> Iterator[Obsolete]:
        """What a former plan may have left, in the order to delete it, after everything is applied."""
        names, move = self.names, self.placement.step
        budget = Obsolete(names.gateway_pdb, StepReason.DELETE_GATEWAY_PDB)
        scaler = Obsolete(names.scaler, StepReason.DELETE_GATEWAY_SCALER)
        secret = Obsolete(names.demand_secret, StepReason.DELETE_DEMAND_AUTHENTICATION)
        if not move.own_gateway:
            yield from (Obsolete(names.gateway, StepReason.DELETE_GATEWAY), budget)
        if not move.own_scaler:
            service = Obsolete(names.scaler_service, StepReason.DELETE_GATEWAY_SCALER_SERVICE)
            yield from (scaler, service, secret)
        if not self.aggregated:
            yield from (budget, scaler, secret)
        if not self.engine.supervised:
            yield Obsolete(names.standby_files, StepReason.DELETE_STANDBY_FILES)
        if not self.isolated:
            yield Obsolete(names.engine_policy, StepReason.DELETE_NETWORK_POLICY)


def override_of(service: LLMService, *, now: datetime) -> Override:
    """What holds for a service at this moment. Raises PlanError for an invalid schedule."""
    try:
        windows = parse_schedules(service.spec.scaling.schedules)
    except ScheduleError as error:
        raise PlanError(StepReason.INVALID_SCHEDULE, str(error)) from error
    try:
        return override_at(windows, keep_of(service.metadata.annotations), now)
    except KeepError as error:
        return Override(invalid=str(error), agenda=agenda_at(windows, now))
