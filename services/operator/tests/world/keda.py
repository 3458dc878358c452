"""KEDA: the embedded one of `noctaya run` decides, and this module ties it to ScaledObjects."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from datetime import UTC, datetime

import grpc
from noctaya_api import names
from noctaya_api.v1alpha1.llmservice_schedule import Schedule
from noctaya_cli.local.plan.scaling_policy import Scaling, ScalingPolicy
from noctaya_cli.local.scaling.keda import Keda
from noctaya_core.scaling.schedules import agenda_at, parse_schedules
from noctaya_kit.simulation.gateway import rpc_error
from noctaya_kit.simulation.processes import Process
from noctaya_operator.kinds import SCALED_OBJECTS
from noctaya_operator.kube.objects import Key, Object, annotations_of, key_of
from noctaya_operator.kube.resources import DEPLOYMENTS
from noctaya_service.externalscaler import externalscaler_pb2 as pb

from world.kubernetes.network import Network
from world.kubernetes.state import State
from world.machine import timestamp, wall
from world.programs.scaler import Scaler


def set_replicas(state: State, key: Key, replicas: int) -> None:
    deployment = state.store.get(DEPLOYMENTS, key)
    if deployment and deployment["spec"].get("replicas") != replicas:
        metadata = {"generation": deployment["metadata"]["generation"] + 1}
        state.update(DEPLOYMENTS, key, metadata=metadata, spec={"replicas": replicas})


class KedaOperator:
    def __init__(self, state: State, network: Network) -> None:
        self.is_running = True
        self._state = state
        self._network = network
        self._loops: dict[str, _ScaleLoop] = {}

    def sync(self) -> None:
        stored = {each["metadata"]["uid"]: each for each in self._state.store.all(SCALED_OBJECTS)}
        for uid in sorted(self._loops.keys() - stored.keys()):
            self._loops.pop(uid).stop()
        for uid, scaled_object in stored.items():
            if uid not in self._loops:
                self._loops[uid] = _ScaleLoop(self._state, self._network, scaled_object)
            if self.is_running:
                self._loops[uid].follow(scaled_object)
            else:
                self._loops[uid].stop()


class _Trigger:
    """One `external-push` trigger."""

    def __init__(self, network: Network, key: Key, metadata: dict[str, str]) -> None:
        self.ref = pb.ScaledObjectRef(namespace=key.namespace, name=key.name, scalerMetadata=metadata)
        self._network = network
        self._host = metadata["scalerAddress"].rpartition("/")[2].partition(":")[0]
        self._connected: Scaler | None = None

    def scaler(self) -> Scaler:
        """Polls share the stream's connection, so they stay with a Pod that is leaving."""
        try:
            return self._connected or self._network.server_at(self._host, names.SCALER_GRPC_PORT)
        except ConnectionRefusedError as error:
            raise rpc_error(str(error)) from None

    async def stream_is_active(self) -> AsyncGenerator[bool, None]:
        self._connected = self.scaler()
        try:
            async for is_active in self._connected.stream(self.ref):
                yield is_active
        finally:
            self._connected = None


class _ScaleLoop:
    """Scales the target of one ScaledObject. A change of its spec or annotations starts it again."""

    def __init__(self, state: State, network: Network, scaled_object: Object) -> None:
        self._state = state
        self._network = network
        self._key = key_of(scaled_object)
        self._target = Key(self._key.namespace, scaled_object["spec"]["scaleTargetRef"]["name"])
        self._scaling = Scaling(_policy(scaled_object["spec"]))
        self._scaling.resident = True  # so that the policy's `standby` is the cooldown
        self._process = Process()
        self._followed: object = None
        self._error = ""

    def stop(self) -> None:
        self._process.kill()
        self._followed = None

    def follow(self, scaled_object: Object) -> None:
        spec = scaled_object["spec"]
        target = self._state.store.get(DEPLOYMENTS, self._target)
        paused_at = annotations_of(scaled_object).get(names.ANNOTATION_KEDA_PAUSED_REPLICAS)
        self._is_forced = names.ANNOTATION_KEDA_FORCE_ACTIVATION in annotations_of(scaled_object)
        inputs = (spec, paused_at, self._is_forced, target and target["metadata"]["uid"])
        if inputs == self._followed:
            return
        self.stop()
        self._followed = inputs
        if paused_at is not None:
            set_replicas(self._state, self._target, int(paused_at))
            self._report(is_paused=True)
        elif target is not None:
            self._start(spec, target["spec"].get("replicas", 1))

    def _start(self, spec: Object, replicas: int) -> None:
        self._process = Process()
        self._scaling.update(_policy(spec))
        self._scaling.replicas = replicas
        self._scaling.active = False
        pushing = [each["metadata"] for each in spec["triggers"] if each["type"] == "external-push"]
        self._triggers = [_Trigger(self._network, self._key, each) for each in pushing]
        self._windows = parse_schedules(
            [_schedule(each) for each in spec["triggers"] if each["type"] == "cron"]
        )
        parts = {"scaling": self._scaling, "scale": self._scale, "emit": lambda *_, **__: None}
        for trigger in self._triggers:
            self._process.start(Keda(trigger, **parts).listen())
        self._process.start(Keda(self, polling_interval=spec["pollingInterval"], **parts).poll())

    async def is_active(self) -> bool:
        """Poll all triggers. One that fails counts as idle, and keeps the minimum from starting."""
        await asyncio.sleep(0)
        is_active = self._is_forced
        self._demand = 0.0
        error = ""
        for trigger in self._triggers:
            try:
                is_active |= await trigger.scaler().is_active(trigger.ref)
                self._demand = max(self._demand, await trigger.scaler().metric(trigger.ref))
            except grpc.aio.AioRpcError as failure:
                error = failure.details()
        window = agenda_at(self._windows, datetime.fromtimestamp(wall(), UTC)).current
        is_active |= window is not None
        self._error = "" if is_active else error
        if self._error:
            self._scaling.active = False
            raise rpc_error(error)
        self._scaling.schedule(window.replicas if window else 0, asleep=False)
        return is_active

    async def metric(self) -> float:
        return self._demand

    def _scale(self, replicas: int) -> None:
        set_replicas(self._state, self._target, replicas)
        self._report(is_paused=False)

    def _report(self, *, is_paused: bool) -> None:
        ready = {"type": "Ready", "status": "True", "reason": "ScaledObjectReady"}
        if self._error and not self._scaling.active:
            ready |= {"status": "False", "reason": "TriggerError", "message": self._error}
        active = {"type": "Active", "status": str(self._scaling.active)}
        status: Object = {"conditions": [ready, active, {"type": "Paused", "status": str(is_paused)}]}
        if self._scaling.active and not is_paused:
            status["lastActiveTime"] = timestamp()
        self._state.update(SCALED_OBJECTS, self._key, status=status)


def _policy(spec: Object) -> ScalingPolicy:
    behavior = spec["advanced"]["horizontalPodAutoscalerConfig"]["behavior"]
    return ScalingPolicy(
        minimum=spec["minReplicaCount"],
        maximum=spec["maxReplicaCount"],
        target=int(spec["triggers"][0]["metadata"][names.SCALER_METADATA_TARGET_VALUE]),
        stabilization=behavior["scaleDown"]["stabilizationWindowSeconds"],
        standby=spec["cooldownPeriod"],
    )


def _schedule(trigger: Object) -> Schedule:
    metadata = trigger["metadata"]
    times = {"start": metadata["start"], "end": metadata["end"], "timeZone": metadata["timezone"]}
    return Schedule.model_validate(
        {"name": trigger["name"], "min": int(metadata["desiredReplicas"]), **times}
    )
