"""The sizes of given models after an edit. Another size restarts an engine, so most keep theirs. Pure."""

from bisect import bisect_left
from collections import ChainMap
from collections.abc import Iterable, Mapping
from functools import cache

from noctaya_api.manifests import Manifests
from noctaya_api.v1alpha1.task import Task

from noctaya_cli.local.given.fitting import Circumstances, Fitted
from noctaya_cli.local.given.sizes import demand_of, steady, with_sizes, written_demands
from noctaya_cli.local.given.standby import has_standby
from noctaya_cli.local.options import RunOptions
from noctaya_cli.models.packing import pack
from noctaya_cli.models.together import MOST_HELPERS


def resized(
    models: Mapping[str, Fitted],
    before: Mapping[str, Fitted],
    written: Manifests,
    run: Circumstances,
    options: RunOptions,
) -> dict[str, Fitted]:
    """`models`, each fitted alone, with their sizes. `before` has those of the unchanged ones until now."""
    kept, new = dict(before), [name for name in models if name not in before]
    if options.capacity is None or not new:
        return {**models, **kept}
    capacity, fixed = steady(options.capacity, run), list(written_demands(written, run.hardware))
    fresh = with_sizes(models, written, run, options, kept={})
    if not kept:
        return fresh

    def fit_together(sized: Mapping[str, Fitted], names: Iterable[str], *, manifests: bool = False) -> bool:
        demands = [demand_of(sized[name], run, capacity) for name in names]
        return pack([*demands, *(fixed if manifests else ())], capacity) is not None

    def surplus(name: str) -> int:
        return _bytes(before[name]) - _bytes(fresh[name])

    by_surplus = sorted(before, key=surplus, reverse=True)

    @cache
    def shrinking(count: int) -> dict[str, Fitted]:
        others = {name: before[name] for name in by_surplus[count:]}
        return with_sizes(models, written, run, options, kept=others) if others else fresh

    def is_enough(count: int) -> bool:
        return fit_together(shrinking(count), models, manifests=True)

    if fit_together(fresh, models, manifests=True):
        return shrinking(0 if is_enough(0) else bisect_left(range(len(before)), True, lo=1, key=is_enough))
    # Models take turns, so one shrinks only for what has to stay beside it: helpers and sleepers.
    helpers = [name for name, each in models.items() if each.model.task in {Task.EMBED, Task.RERANK}]
    helpers = sorted(helpers, key=lambda name: _bytes(fresh[name]))[:MOST_HELPERS]
    adds_helper = any(name not in before for name in helpers)
    adds_sleeper = bool(capacity.devices) and any(has_standby(models[name], run) for name in new)
    for name in before:
        group = sorted({name, *helpers})
        blocks = adds_helper and not fit_together(ChainMap(kept, fresh), group)
        if surplus(name) > 0 and (adds_sleeper or (blocks and fit_together(fresh, group))):
            del kept[name]
    return fresh | kept


def _bytes(fitted: Fitted) -> int:
    """What a model takes of the memory that it runs in; whole devices are more than any size."""
    return fitted.size.device or fitted.size.host if fitted.size else 1 << 60
