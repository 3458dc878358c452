"""The supervisor in front of an engine: its port, its token, its policy file and its command line.

An engine with standby always has a supervisor. Any other engine beside residents starts behind the
supervisor's hold mode, which queues in the accelerators' ledger, so that residents sleep and are not ended.
"""

import contextlib
import os
import socket
import sys
import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from noctaya_api.messages.standby import ENV_DEVICE, ENV_TOKEN, PATH_LIVE, PATH_READY, Policy
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.scaling.override import Override
from noctaya_core.standby import SUPERVISOR_FILE
from noctaya_core.standby.engines import DEVICES
from noctaya_core.standby.plan import hold_arguments, hold_wait, policy, supervisor_arguments

from noctaya_cli.devices.visibility import VARIABLES
from noctaya_cli.local.directory.machine import ControlFile, Machine
from noctaya_cli.local.directory.request_files import RequestFiles
from noctaya_cli.local.plan.gateway_plan import token_file
from noctaya_cli.local.plan.ports import LOOPBACK
from noctaya_cli.local.plan.probes import HttpGet, Probe, Probes
from noctaya_cli.local.plan.scaling_policy import Scaling
from noctaya_cli.local.plan.service_plan import ContainerPlan, ServicePlan, StandbyPlan
from noctaya_cli.local.scaling.room import Portion
from noctaya_cli.local.scaling.rotation import Rotation
from noctaya_cli.models.on_disk.mounts import MountHangs, read_briefly
from noctaya_cli.planner.standby import resident_memory
from noctaya_cli.state import state_directory

TENANT: Final = "local"
"""Of all runs that share a lock, since they are one user's."""
PROBE_TIMEOUT: Final = 5.0
POLICY_DELAY: Final = 1.0
"""Seconds within which a supervisor follows a new policy."""
CHECK_SLEEP_AFTER: Final = 15.0
"""The longest idle time until standby during `noctaya check-standby`, which waits for it."""


def policy_file(directory: Path, service: str) -> Path:
    """The supervisor's policy in a run's directory."""
    return directory / f"{service}.policy"


def lock_directory(*, create: bool = False) -> Path:
    """Where all runs of this user lock devices. Several machines may share one home directory."""
    directory = state_directory() / "devices" / socket.gethostname()
    if create:
        with contextlib.suppress(OSError):  # the supervisor then ends with the reason
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    return directory


class Supervision:
    """What the replicas of one service are supervised with; `close` gives its port back.

    `failed` is called when a file can't be written. Raises PortUnavailable.
    """

    def __init__(self, plan: StandbyPlan, machine: Machine, *, failed: Callable[[OSError], None]) -> None:
        self.plan = plan
        self._locks = lock_directory(create=True)
        self.environment = {ENV_TOKEN: machine.standby_token}
        self._weights_size = 0
        self._token = ControlFile(token_file(machine.directory), failed=failed)
        self._token.tell(machine.standby_token)
        self._policy = ControlFile(policy_file(machine.directory, plan.service.name), failed=failed)
        self.preload = False
        """Whether its engine starts without a request, and yields at once until it has had one."""
        self._written = ""
        self._override: Override | None = None
        self._portion = Portion()
        self._requests = RequestFiles(machine.directory, plan.service.name)
        self._is_checked = False
        self.policy_from = 0.0
        """When the last policy is in force, in seconds of time.monotonic()."""
        self._ports = machine.ports
        self.port = machine.ports.take()

    def __call__(
        self, plan: ContainerPlan, *, port: int, devices: frozenset[int], environment: Mapping[str, str]
    ) -> ContainerPlan:
        """The plan of the supervisor whose engine has this plan, port, accelerators and environment."""
        settings = self.plan.settings.model_copy(update={"port": port})
        arguments = supervisor_arguments(
            settings, policy=str(self._policy.path), locks=str(self._locks), listen=f"{LOOPBACK}:{self.port}"
        )
        device = device_names(self.plan.vendor, devices, {**environment, **dict(plan.environment)})
        live, ready = (HttpGet(path=path, port=self.port) for path in (PATH_LIVE, PATH_READY))
        return replace(
            _behind_supervisor(plan, arguments, devices=device),
            probes=Probes(
                startup=Probe(live, period=1.0, timeout=PROBE_TIMEOUT, failure_threshold=60),
                readiness=Probe(ready, timeout=PROBE_TIMEOUT),
                liveness=Probe(live, timeout=PROBE_TIMEOUT),
            ),
        )

    def host_memory(self) -> int:
        """Bytes that a resident takes: `resources.memory`, or else an estimate from its weights on disk."""
        plan = self.plan
        if plan.memory:
            return plan.memory
        with contextlib.suppress(MountHangs):
            self._weights_size = read_briefly(_weights_bytes, plan.weights)
        return resident_memory(self._weights_size, on_cpu=plan.vendor is Vendor.CPU)

    def write_policy(self, override: Override) -> None:
        """Make the plan and the override known to the supervisor, which follows them without a restart."""
        self._override = override
        self._is_checked = self._requests.wants_whole_device()
        rules = policy(self.plan.service, tenant=TENANT, override=override, local=True)
        rules = rules.model_copy(update={"preload": self.preload})
        if self._is_checked:  # without a size it swaps with every other resident
            rules = rules.model_copy(update={"sleep_after": min(rules.sleep_after, CHECK_SLEEP_AFTER)})
        text = (rules if self._is_checked else with_portion(rules, self._portion)).to_json()
        if text != self._written:
            self._written, self.policy_from = text, time.monotonic() + POLICY_DELAY
            self._policy.tell(text)

    def apportion(self, portions: Mapping[str, Portion]) -> None:
        """Make the size of the newest replica known to the supervisor."""
        portion = next(reversed([*portions.values()]), self._portion)
        if portion != self._portion:
            self._portion = portion
            if self._override is not None:
                self.write_policy(self._override)

    @property
    def is_settled(self) -> bool:
        """Whether `retry` has nothing left to do."""
        return self._token.is_written and self._policy.is_written and not self._is_checked

    def retry(self) -> None:
        """Write what a full disk has refused, and follow the start or end of `noctaya check-standby`."""
        if self._override is not None and self._requests.wants_whole_device() != self._is_checked:
            self.write_policy(self._override)
        self._token.retry()
        self._policy.retry()

    def close(self) -> None:
        """No supervisor runs any more."""
        self._ports.give_back(self.port)


def _behind_supervisor(plan: ContainerPlan, arguments: Sequence[str], *, devices: str) -> ContainerPlan:
    words = (sys.executable, "-I", "-S", str(SUPERVISOR_FILE), *arguments)
    return replace(
        plan,
        command=(*(word.replace("$", "$$") for word in words), *plan.command),
        environment=((ENV_DEVICE, devices), *plan.environment) if devices else plan.environment,
    )


def with_portion(rules: Policy, portion: Portion) -> Policy:
    """A policy with the sizes of a replica of this run."""
    capacity = min(portion.capacities.values(), default=0)
    sizes = {"size": portion.size, "remains": portion.remains, "capacities": dict(portion.capacities)}
    return rules.model_copy(update={**sizes, "capacity": capacity, "run": str(os.getpid())})


def device_names(vendor: Vendor, devices: frozenset[int], environment: Mapping[str, str]) -> str:
    """The names of a replica's devices, with commas; empty where the supervisor finds them by itself.

    In a container it sees one device node, and here all of them.
    """
    if vendor is Vendor.CPU:  # `--accelerators N` lets N models be awake
        return f"{vendor}-{min(devices)}" if any(devices) else ""
    numbers = environment.get(VARIABLES[vendor], "0").split(",")[: max(1, len(devices))]
    return ",".join(f"{vendor}-{number}" for number in numbers) if DEVICES[vendor].nodes else ""


def _weights_bytes(directory: Path | None) -> int:
    """The size of the largest format in a folder, which may hold the same weights in several."""
    sizes = Counter[str]()
    if directory is not None:
        with contextlib.suppress(OSError), os.scandir(directory) as entries:
            for entry in entries:
                if entry.is_file():
                    sizes[Path(entry.name).suffix] += entry.stat().st_size
    return max(sizes.values(), default=0)


@dataclass(slots=True)
class _Hold:
    """The files of one replica's hold."""

    state: Path
    policy: ControlFile

    def reason(self) -> str:
        return hold_wait(self.state)

    def clear(self) -> None:
        with contextlib.suppress(OSError):
            self.state.unlink()


class Holds:
    """The holds of one service's replicas. `plan` returns its present plan, `failed` gets a failed write."""

    def __init__(
        self,
        plan: Callable[[], ServicePlan],
        machine: Machine,
        rotation: Rotation | None,
        *,
        failed: Callable[[OSError], None],
        scaling: Scaling,
    ) -> None:
        self._plan = plan
        self._directory = machine.directory
        self._rotation = rotation
        self._failed = failed
        self._scaling = scaling
        self._holds: dict[str, _Hold] = {}

    def __call__(
        self, plan: ContainerPlan, *, replica: str, devices: frozenset[int], environment: Mapping[str, str]
    ) -> ContainerPlan:
        """The plan behind a hold, if the replica has a size and may meet residents."""
        turns = self._plan().turns
        if turns.size is None or self._rotation is None or not self._rotation.has_residents(devices):
            return plan
        policy = ControlFile(self._directory / f"{replica}.hold-policy", failed=self._failed)
        hold = self._holds[replica] = _Hold(self._directory / f"{replica}.hold", policy)
        vendor = Vendor(turns.vendor)
        arguments = hold_arguments(
            vendor,
            devices=len(devices),
            start_timeout=turns.start_limit,
            policy=str(policy.path),
            locks=str(lock_directory(create=True)),
            state=str(hold.state),
        )
        names = device_names(vendor, devices, {**environment, **dict(plan.environment)})
        return replace(_behind_supervisor(plan, arguments, devices=names), hold=hold)

    def apportion(self, portions: Mapping[str, Portion]) -> None:
        """Make the sizes known to the holds, and delete the files of replicas that are gone."""
        plan = self._plan()
        for replica, hold in list(self._holds.items()):
            if (portion := portions.get(replica)) is None:
                del self._holds[replica]
                hold.clear()
                with contextlib.suppress(OSError):
                    hold.policy.path.unlink()
                continue
            rules = Policy(
                service=f"{plan.namespace}/{plan.name}",
                tenant=TENANT,
                priority=plan.turns.priority,
                preload=self._scaling.preloaded,
                max_wait=plan.turns.max_wait,
                slice_follows_swap=plan.turns.has_default_slice,
                keep="pinned" if portion.kept else "none",
            )
            hold.policy.tell_if_new(with_portion(rules, portion).to_json())

    def retry(self) -> None:
        """Write what a full disk has refused."""
        for hold in self._holds.values():
            hold.policy.retry()
