"""Engines without standby beside residents: each starts behind the supervisor's hold mode.

The hold queues in the accelerators' ledger, so that residents sleep for the engine and are not ended.
"""

import contextlib
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from noctaya_api._shared.standby import SUPERVISOR_FILE
from noctaya_api._shared.standby.messages import ENV_DEVICE, Policy
from noctaya_api._shared.standby.plan import hold_arguments, hold_wait
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_cli.local.control_file import ControlFile
from noctaya_cli.local.machine import Machine
from noctaya_cli.local.plan.scaling_policy import Scaling
from noctaya_cli.local.plan.service_plan import ContainerPlan, ServicePlan
from noctaya_cli.local.scaling.room import Portion
from noctaya_cli.local.scaling.rotation import Rotation
from noctaya_cli.local.supervision import TENANT, device_names, lock_directory, with_portion


@dataclass(slots=True)
class _Hold:
    """The files of one replica's hold."""

    state: Path
    policy: ControlFile
    written: Policy | None = None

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
        words = (sys.executable, "-I", "-S", str(SUPERVISOR_FILE), *arguments)
        names = device_names(vendor, devices, {**environment, **dict(plan.environment)})
        return replace(
            plan,
            command=(*(word.replace("$", "$$") for word in words), *plan.command),
            environment=((ENV_DEVICE, names), *plan.environment) if names else plan.environment,
            hold=hold,
        )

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
            if (rules := with_portion(rules, portion)) != hold.written:
                hold.written = rules
                hold.policy.tell(rules.to_json())

    def retry(self) -> None:
        """Write what a full disk has refused."""
        for hold in self._holds.values():
            hold.policy.retry()
