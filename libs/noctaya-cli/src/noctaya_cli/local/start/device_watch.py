"""Reads the accelerators again before a start, so that a late driver or a finished game changes the plan."""

import asyncio
import contextlib
import math
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from typing import Final

from noctaya_api.messages.turns import Activity
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.description import Build, Device

from noctaya_cli.errors import OptionError
from noctaya_cli.local.given.lineup import Lineup
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.journal.events import Event, EventKind
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.reload.reloader import Reloader
from noctaya_cli.local.replicas.accelerators import Accelerators
from noctaya_cli.local.scaling.claim import Claim
from noctaya_cli.local.scaling.rotation import Rotation
from noctaya_cli.local.start.preparation import on_hardware
from noctaya_cli.machine.builds import is_replaced
from noctaya_cli.machine.hardware import accelerator_signs
from noctaya_cli.text.sizes import GIB

TIMEOUT: Final = 5.0
"""Seconds that a start waits for a reading. After that it uses the plan that it has."""
PLANNING_TIMEOUT: Final = 60.0
"""The same for the new plan that a reading asks for."""
FRESH: Final = 5.0
"""Seconds for which a reading counts for further starts."""
LEFT_OUT_INTERVAL: Final = 60.0
"""Seconds between readings while models are left out, since those never ask for a start."""
_POLL: Final = 0.01
STEP: Final = GIB
"""A smaller change of a card's free memory is not worth other settings."""


class DeviceWatch:
    """Plans the given models anew for other accelerators or engines. A model that runs keeps its plan.

    `recounted` is called with the run's options after `rotation` has got further accelerators.
    """

    def __init__(
        self, rotation: Rotation, reloader: Reloader, *, recounted: Callable[[RunOptions], None]
    ) -> None:
        self._rotation, self._reloader, self._recounted = rotation, reloader, recounted
        self._read_memory, rotation.before_decision = rotation.before_decision, self.before_decision
        self._askers, self._starting = set[str](), set[str]()
        self._wanted, self._was_read, self._done = asyncio.Event(), asyncio.Event(), asyncio.Event()
        self._hardware, self._read_at = self._lineup.machine.hardware, -math.inf
        self._signs: tuple[object, ...] | None = ()
        """Of accelerators, at the last reading that found none."""
        self._given_up: dict[str, Build] = {}
        """The outdated build for which each model's replica was last replaced."""
        self._tool_hangs = False
        """Whether the last reading was too slow. Starts then don't wait, until a reading is quick again."""

    @property
    def _lineup(self) -> Lineup:
        lineup = self._reloader.options.lineup
        assert isinstance(lineup, Lineup)
        return lineup

    async def before_decision(self, activity: Mapping[str, Activity] | None) -> bool:
        """Have the devices read if a model is about to start; returns whether it waited for anything."""
        waited = self._read_memory is not None and await self._read_memory(activity)
        before, self._askers = self._askers, self._rotation.asking(activity or {})
        if not (starting := self._askers - before):
            return waited
        self._starting |= starting
        self._was_read.clear()
        self._done.clear()
        self._wanted.set()
        # A model that was planned for empty cards can't get more, so its start doesn't wait for their tool.
        may_get_more = not self._tool_hangs and any(map(is_hindered, self._planned_cards(starting)))
        if not (may_get_more or self._has_other_engine(starting)):
            return waited
        with contextlib.suppress(TimeoutError):
            self._tool_hangs = True
            async with asyncio.timeout(TIMEOUT):
                await self._was_read.wait()
            self._tool_hangs = False
            async with asyncio.timeout(PLANNING_TIMEOUT):
                await self._done.wait()
        return True

    def notice(self, event: Event) -> None:
        """Replace a replica that has ended, if its restart would give a new program the old arguments."""
        name = event.service
        if event.kind is not EventKind.REPLICA_EXITED or not self._has_other_engine([name]):
            return
        build = self._lineup.plan.models[name].alone.engine.build
        # A model that can't be planned anew keeps its build, and needs the pauses between its restarts.
        if self._given_up.get(name) is build or (claim := self._rotation.claim_of(name)) is None:
            return
        self._given_up[name] = build
        for replica in claim.replicas.live:
            if replica.name == event.replica:
                replica.stop(drain=0)

    async def run(self) -> None:
        """Look whenever a model starts, until cancelled."""
        while True:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(LEFT_OUT_INTERVAL):
                    await self._wanted.wait()
            self._wanted.clear()
            starting, self._starting = self._starting, set()
            if starting or (self._lineup.plan.failures and is_hindered(self._hardware.cards)):
                await self._look(starting)
            if not self._wanted.is_set():
                self._done.set()

    def _planned_cards(self, names: Collection[str]) -> list[tuple[Device, ...]]:
        models = self._lineup.plan.models
        return [models[name].alone.pool.cards for name in names if name in models]

    def _has_other_engine(self, names: Collection[str]) -> bool:
        models, path = self._lineup.plan.models, self._lineup.machine.environment["PATH"]
        placements = (models[name].alone for name in names if name in models)
        return any(is_replaced(each.family, each.engine.build, path) for each in placements)

    async def _look(self, starting: Collection[str]) -> None:
        clock = asyncio.get_running_loop().time
        if (begun := clock()) >= self._read_at + FRESH:
            await self._read()
            self._read_at = clock()
            self._tool_hangs = self._read_at - begun >= TIMEOUT
        self._was_read.set()
        hardware, former = self._hardware, self._reloader.options
        planned = self._planned_cards(starting) if starting else [self._lineup.machine.hardware.cards]
        cards = hardware.cards[: former.asked_accelerators if starting else None]
        has_other_engine = self._has_other_engine(starting)
        if not (has_other_engine or any(differ(each, cards) for each in planned)):
            return
        running, counted = set(self._rotation.running()), list[Accelerators]()
        outdated: dict[str, Claim] = {}
        has_new_cards = _ids(hardware.cards) != _ids(self._lineup.machine.hardware.cards)

        def change(options: RunOptions) -> RunOptions:
            options = on_hardware(options, hardware, running)
            if has_new_cards:  # this asks the vendor's tool, and so belongs in the thread too
                environment, count = self._lineup.machine.environment, options.accelerators or 1
                counted.append(Accelerators(count, environment=environment, devices=options.devices))
            return options

        def accepts(options: RunOptions, before: Sequence[ServicePlan], after: Sequence[ServicePlan]) -> bool:
            # A model may have started during the planning. Its next start will bring the new plan.
            # A model whose program has been replaced can't keep its plan, and restarts as after an edit.
            engines = {plan.name: plan.engine for plan in before}
            now = [name for name in self._rotation.running() if not self._has_other_engine([name])]
            if any(plan.name in now and plan.engine != engines.get(plan.name) for plan in after):
                return False
            if counted and self._uses_accelerators():
                return False
            if counted:
                self._rotation.recount(counted[0], options.capacity)
                self._recounted(options)
            for plan in after:
                claim = self._rotation.claim_of(plan.name) if plan.name in starting else None
                if claim is not None and plan.engine != engines.get(plan.name):
                    outdated[plan.name] = claim
            return True

        if has_new_cards:
            news = f"found {hardware.description}"
        elif has_other_engine:
            news = "an engine's program has changed"
        else:
            news = "the free memory of an accelerator has changed"
        await self._reloader.replan(
            change, accepts, note=f"{news}; each model's next start takes that into account"
        )
        # Until a service has been replaced, the next decision would still start its former engine.
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(PLANNING_TIMEOUT):
                for name, claim in outdated.items():
                    while self._rotation.claim_of(name) is claim:  # noqa: ASYNC110
                        await asyncio.sleep(_POLL)

    async def _read(self) -> None:
        found = None
        if not self._hardware.cards:
            # Asking an engine for its devices would slow each start on a machine that has only CPUs.
            signs = await asyncio.to_thread(accelerator_signs, self._lineup.machine.environment)
            if signs is not None and signs == self._signs:
                return
            self._signs = signs
        if not self._uses_accelerators():
            try:
                found = await asyncio.to_thread(self._lineup.machine.detect)
            except (OptionError, OSError):
                return
        known, measured = self._hardware, self._rotation.limits.capacity.devices
        if found is None or self._uses_accelerators():
            # The run's engines would pass for other programs. Only the watch of the memory tells them apart.
            if self._reloader.options.capacity is not None and len(measured) == len(known.cards):
                pairs = zip(known.cards, measured, strict=True)
                cards = (
                    replace(card, free_memory=card.free_memory and max(1, each.usable))
                    for card, each in pairs
                )
                self._hardware = replace(known, cards=tuple(cards))
        elif len(found.cards) >= len(known.cards):  # a tool that fails once takes no card away
            self._hardware = found

    def _uses_accelerators(self) -> bool:
        return any(vendor != Vendor.CPU for vendor in self._rotation.running().values())


def is_hindered(cards: Sequence[Device]) -> bool:
    """Tell whether a later reading may offer more than these cards: there are none, or others use them."""
    return not cards or any(0 < _free(card) < card.memory - STEP for card in cards)


def differ(planned: Sequence[Device], cards: Sequence[Device]) -> bool:
    """Tell whether a plan for the `planned` cards is out of date."""
    if _ids(planned) != _ids(cards):
        return True
    return any(abs(_free(old) - _free(new)) >= STEP for old, new in zip(planned, cards, strict=True))


def _ids(cards: Sequence[Device]) -> list[tuple[Vendor, str]]:
    return [(card.vendor, card.id) for card in cards]


def _free(card: Device) -> int:
    """Memory that is the host's too changes by the minute, and must not change settings."""
    return 0 if card.shares_host_memory else card.free_memory
