"""What must hold when an engine starts or is stopped. Computed from the processes, not by the rules."""

from collections import Counter
from collections.abc import Callable, Iterable
from functools import partial
from itertools import combinations

from noctaya_cli.fit.size import Size
from noctaya_cli.local.replicas.replica import Replica
from noctaya_kit.simulation.clock import now
from noctaya_kit.simulation.hardware import HOST, Engine, footprint, pools_of
from noctaya_kit.simulation.run import Model, Simulation


class Checks:
    """`broken` lists what did not hold."""

    def __init__(self, run: Simulation) -> None:
        self.broken: list[str] = []
        self._run = run
        run.started, run.stopped = self._started, self._stopped
        self._yields: dict[str, float] = {}
        for model in run.models.values():
            model.replicas.stop_drained = partial(self._yield, model.name, model.replicas.stop_drained)

    def _yield(self, name: str, stop: Callable[[list[Replica]], None], replicas: list[Replica]) -> None:
        self._yields[name] = now()
        stop(replicas)

    def fail(self, what: str) -> None:
        self.broken.append(f"at {now():.2f} s, {what}")

    def _started(self, engine: Engine) -> None:
        others = [each for each in self._run.hardware.engines if each is not engine]
        if not self._fits(self._run.models[engine.service], engine.devices, others):
            self.fail(f"{engine.service} is promised more than is free")
        for other in others:
            if other.loading and other.devices & engine.devices:
                self.fail(f"{engine.service} and {other.service} start on one accelerator at once")

    def _stopped(self, engine: Engine) -> None:
        model = self._run.models[engine.service]
        turn = model.claim.turn
        if turn is None or turn.stopped_at is None:
            if model.claim.wanted > model.claim.live and not self._has_yielded(model):
                self.fail(f"{model.name} is stopped without a turn")
            return
        if model.claim.pinned and not model.claim.live:
            self.fail(f"{model.name} is stopped although it is pinned")
        taker = self._run.models[turn.taker]
        # Room that is reserved for a third model is not the taker's, and the checks don't know that room.
        if any(each.claim.wait or each.is_queued for each in self._run.models.values() if each is not taker):
            return
        staying = [each for each in self._run.hardware.engines if each is engine or not self._leaves(each)]
        places = combinations(self._devices_for(taker), taker.claim.amount)
        if any(self._fits(taker, place, staying, may_try=False) for place in places):
            self.fail(f"{model.name} is stopped for {taker.name}, which fits beside it")

    def _devices_for(self, model: Model) -> list[int]:
        """All accelerators, or the largest for a model that has run out of memory."""
        limits, size = self._run.rotation.limits, model.claim.need.size
        devices = sorted(range(limits.count), key=limits.usable, reverse=True)
        if size is None or not size.runs_alone or not model.claim.amount:
            return devices
        least = limits.usable(devices[model.claim.amount - 1])
        return [each for each in devices if limits.usable(each) >= least]

    def _has_yielded(self, model: Model) -> bool:
        """Whether a turn has just stopped it. That turn may be over before the signal arrives."""
        return self._yields.get(model.name) == now()

    def _leaves(self, engine: Engine) -> bool:
        replicas = self._run.models[engine.service].replicas.replicas
        return any(each.stopping for each in replicas if each.pid == engine.pid)

    def _fits(
        self, model: Model, devices: Iterable[int], others: list[Engine], *, may_try: bool = True
    ) -> bool:
        """By what the run believes. With `may_try`, a model fits any memory that it has to itself."""
        pools = pools_of(self._run.rotation.limits.capacity)
        taken = sum(
            (self._promise(self._run.models[each.service], each.devices) for each in others), Counter()
        )
        return all(
            amount + taken[pool] <= pools[pool].usable or (may_try and not taken[pool])
            for pool, amount in self._promise(model, devices).items()
        )

    def _promise(self, model: Model, devices: Iterable[int]) -> Counter[int]:
        capacity, size, devices = self._run.rotation.limits.capacity, model.claim.need.size, list(devices)
        if size is not None and not size.runs_alone:
            return footprint(size, devices, capacity)
        least = size.device if size else 0
        whole = Counter({pool: max(least, pools_of(capacity)[pool].usable) for pool in devices or [HOST]})
        if capacity.shares_host_memory:
            return Counter({HOST: capacity.host.usable}) | whole
        return whole | footprint(size or Size(), (), capacity)
