"""Reads this machine as the planner's target: one pool, and the engines that are installed."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.description import Build
from noctaya_core.manifests.loading import Manifests

from noctaya_cli.devices.host import HostMemory, host_memory
from noctaya_cli.errors import OptionError
from noctaya_cli.fit.estimate import SHARED_SHARE
from noctaya_cli.fit.size import Capacity, Demand, Memory, Size
from noctaya_cli.local.given.own_engines import own_engines
from noctaya_cli.local.inputs.manifest_cards import manifest_binding
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.machine.binding import CardFinder
from noctaya_cli.machine.builds import installed_families
from noctaya_cli.machine.hardware import Hardware
from noctaya_cli.machine.own_builds import OwnBuilds, has_own_build
from noctaya_cli.manifests.rendering import PlanError, resolve_runtime
from noctaya_cli.nodes.offers import Accelerator, Pool
from noctaya_cli.planner.engines import installed_engine
from noctaya_cli.planner.families import choose_families
from noctaya_cli.planner.planning import Plan, plan
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Target

_SYSTEM_SHARE: Final = 0.1
"""Of the host's memory: the least that is left to other programs, unless the user states a budget."""


class MachineReader:
    """Makes the target for each plan of a run. It asks each engine once, when a model first may need it.

    `options` are the command line's, and `hardware` is without the memory of the run's own engines.
    `detect` reads the hardware again.
    """

    def __init__(
        self,
        options: RunOptions,
        hardware: Hardware,
        environment: Mapping[str, str],
        *,
        detect: Callable[[], Hardware],
        standby: bool = False,
    ) -> None:
        self.detect, self.has_standby = detect, standby
        self.hardware, self.environment, self._options = hardware, environment, options
        self.capacity = None if options.accelerators else capacity_of(hardware, host_memory(environment))
        """The memory that models share by their sizes; None if they take whole accelerators."""
        self.card_finder = CardFinder(hardware, environment, most=options.accelerators, standby=standby)
        self._builds: dict[Family, Build] = {}
        self._own_builds = OwnBuilds(environment, hardware.cards)

    @property
    def card_count(self) -> int:
        """How many of the accelerators that were found the run may use. CPUs count as one."""
        return min(self.hardware.count, self._options.accelerators or self.hardware.count)

    def ask(self, families: Iterable[Family]) -> bool:
        """Ask these engines what they can do; returns whether any had not been asked before."""
        new = [family for family in dict.fromkeys(families) if family not in self._builds]
        for family in new:
            self._builds[family] = self.card_finder.build_of(family)
        return bool(new)

    def plan(self, specs: Sequence[ModelSpec], written: Manifests, previous: Plan) -> Plan:
        """Plan models here. `written` are the manifests that run beside them. Raises OptionError.

        Only each model's first engine is asked before. A model that falls back to another is planned again.
        """
        target = self._read(specs, written)
        known = {name: model.spec for name, model in previous.models.items()}
        for spec in (each for each in specs if each != known.get(each.name) and not has_own_build(each)):
            if all(each.family in self._builds for each in target.engines):
                break
            with suppress(OptionError):  # the plan reports it
                self.ask(list(choose_families(spec, target))[:1])
        while True:
            result = plan(specs, self._read(specs, written), previous)
            engines = (each.alone.engine for each in result.models.values())
            if not self.ask(each.family for each in engines if not each.build.is_own):
                return result

    def _read(self, specs: Sequence[ModelSpec], written: Manifests) -> Target:
        """Describe the machine. An engine that has not been asked counts as the newest build."""
        options, hardware, resource = self._options, self.hardware, f"local/{self.hardware.vendor}"
        pool = Pool(
            name=hardware.description,
            memory=hardware.host_memory,
            accelerators={resource: Accelerator(resource=resource, count=hardware.count)},
            cards=hardware.cards[: options.accelerators],
        )
        installed = installed_families(self.environment["PATH"])
        builds = {family: self._builds.get(family, Build()) for family in installed}
        has_neighbours = options.models_file is not None or len(specs) + len(written.services) > 1
        steady = self.capacity and _steady(self.capacity, hardware)
        return Target(
            is_machine=True,
            pools=(pool,),
            engines=tuple(installed_engine(*each, pool, self.environment) for each in builds.items()),
            environment=self.environment,
            find_binding=self.card_finder.find,
            own_engines=partial(own_engines, self._own_builds, pool, self.environment),
            capacity=steady,
            busy_memory=steady.host.usable - self.capacity.host.usable if steady and self.capacity else 0,
            accelerators=options.accelerators or 0,
            may_grow=options.models_file is not None,
            shares_cards=(options.accelerators or 0) > hardware.count and has_neighbours,
            residents=options.residents,
            other_services=len(written.services),
            other_residents=sum(
                bool(options.standby or each.spec.scaling.standby) for each in written.services
            ),
            other_demands=tuple(_written_demands(written, hardware, self._named_cards(written))),
        )

    def _named_cards(self, written: Manifests) -> dict[str, list[int]]:
        """Find the indices of the cards of each service whose manifests name them."""
        ids = [card.id for card in self.hardware.cards]
        named = {}
        for service in written.services:
            with suppress(PlanError):  # the service's own plan reports it
                runtime = resolve_runtime(service, written.runtimes)
                binding = manifest_binding(service, runtime, self.card_finder, self._options.secrets)
                if binding and binding.cards is not None:
                    named[service.name] = list(map(ids.index, binding.cards))
        return named


def capacity_of(hardware: Hardware, host: HostMemory) -> Capacity:
    """The memory that models can share, less what other programs use now."""
    others = 0 if host.is_stated else max(host.total - host.free, int(_SYSTEM_SHARE * host.total))
    if hardware.vendor is Vendor.CPU:
        # Apple silicon lets its GPU use only a part.
        beyond = host.total - hardware.cards[0].memory if hardware.cards else 0
        return Capacity(host=Memory(total=host.total, foreign=max(others, beyond)))
    # Memory that the firmware sets aside for an integrated GPU is not the host's.
    shared = all(card.shares_host_memory and card.memory <= host.total for card in hardware.cards)
    devices = []
    for card in hardware.cards:
        total = card.memory or (host.total if card.shares_host_memory else 0)
        free = min(card.free_memory or total, int(SHARED_SHARE * host.total) if shared else total)
        devices.append(Memory(total=total, foreign=total - free))
    return Capacity(
        devices=tuple(devices), host=Memory(total=host.total, foreign=others), shares_host_memory=shared
    )


def _steady(capacity: Capacity, hardware: Hardware) -> Capacity:
    """The capacity for sizes. Other programs' RAM changes by the minute, and must not change settings."""
    if hardware.cards and not capacity.devices:
        return capacity
    reserve = min(capacity.host.foreign, int(_SYSTEM_SHARE * capacity.host.total))
    return replace(capacity, host=replace(capacity.host, foreign=reserve))


def _written_demands(
    written: Manifests, hardware: Hardware, named_cards: Mapping[str, list[int]]
) -> Iterator[Demand]:
    """What the services of manifests take. On CPUs, those without a size are not counted."""
    vendors = {runtime.name: runtime.spec.vendor for runtime in written.runtimes}
    for service in written.services:
        resources = service.spec.resources
        host = int(resources.memory.amount) if resources.memory else 0
        part = (
            int(resources.fraction.memory.amount) if resources.fraction and resources.fraction.memory else 0
        )
        cards = named_cards.get(service.name)
        if cards == [] or Vendor.CPU in {vendors.get(service.spec.runtime.name or ""), hardware.vendor}:
            if part:
                yield Demand(size=Size(host=max(part, host)))
        elif count := len(cards) if cards else resources.accelerators:
            yield Demand(size=Size(device=part, host=host) if part else None, count=count, cards=cards or ())
