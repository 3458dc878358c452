"""Has the prewarm agent bring and check adapters, many in one process."""

import asyncio
import os
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Final

from noctaya_api.messages.adapters import AdapterOrder, AdapterReport, AdapterResult, Cause, WantedAdapter

from noctaya_cli.local.adapters.folders import Folders
from noctaya_cli.local.plan.service_plan import AdapterBase, ServicePlan
from noctaya_cli.local.replicas.child import CommandFailed, spawn_guarded
from noctaya_cli.local.weights.downloads import agent_variables, supervised
from noctaya_cli.models.on_disk.hub_cache import find_hub_cache
from noctaya_cli.weights.inspection import AGENT_COMMAND, agent_failure
from noctaya_cli.weights.weights_cache import hold

REPORT_INTERVAL: Final = 0.1
_RETRY_LIMIT: Final = "10s"
"""Other adapters may wait for this one, and the run tries it again later."""

Results = dict[str, AdapterResult]


@contextmanager
def keeping_adapters(plan: ServicePlan) -> Iterator[None]:
    """Keep runs from deleting a plan's adapters, as they would those that their file doesn't name yet."""
    base = plan.adapter_base
    assert base is not None
    with closing(Folders(base.directory)) as folders:
        with suppress(OSError):  # the agent reports a cache that can't be written
            hold(base.directory, plan.adapters_label)
            folders.open()
        yield


async def bring_adapter(plan: ServicePlan, name: str) -> AdapterResult:
    """Bring the newest version of a variant's adapter, which a run of this plan then serves."""
    base = plan.adapter_base
    assert base is not None
    if base.support.obstacle:
        return AdapterResult(name=name, cause=Cause.UNSUPPORTED, message=base.support.obstacle)
    results = await bring_adapters(base, [plan.adapter_sources[name]], update=True)
    return results[name]


async def bring_adapters(
    base: AdapterBase,
    adapters: Sequence[WantedAdapter],
    *,
    progress: Callable[[Results], None] = lambda _: None,
    update: bool = False,
) -> Results:
    """Return a result for each adapter. `progress` gets those so far, at short intervals."""
    order = AdapterOrder(
        engine=base.family,
        base_name=base.support.base_name,
        base=base.location,
        max_rank=base.support.stated_rank,
        lacks=dict(base.support.lacks),
        adapters=tuple(adapters),
    )
    command = [*AGENT_COMMAND, "adapters", f"--root={base.directory}", *find_hub_cache(os.environ).arguments]
    command += ["--update"] if update else []
    try:
        with tempfile.TemporaryDirectory(prefix="noctaya-adapters-") as scratch:
            results, failure, was_killed = await _run(command, order, Path(scratch), progress)
    except (OSError, CommandFailed) as error:
        results, was_killed = {}, False
        failure = f"the program that checks adapters can't be started: {error}"
    if was_killed and len(adapters) > 1:  # one adapter may be the cause, and must fail alone
        rest = [each for each in adapters if each.name not in results]
        for half in filter(None, (rest[::2], rest[1::2])):
            results |= await bring_adapters(base, half, progress=progress, update=update)
    for name in {each.name for each in adapters} - results.keys():
        results[name] = AdapterResult(name=name, cause=Cause.UNAVAILABLE, message=failure)
    return results


async def _run(
    command: Sequence[str], order: AdapterOrder, scratch: Path, progress: Callable[[Results], None]
) -> tuple[Results, str, bool]:
    """Return the agent's results, why it may have left some out, and whether a signal has ended it."""
    order_file, report, log = scratch / "order", scratch / "report", scratch / "log"
    order_file.write_text(order.text())
    command = [*command, f"--order={order_file}", f"--report={report}"]
    agent = await spawn_guarded(command, env=agent_variables(RETRY_LIMIT=_RETRY_LIMIT), log=log)
    async with supervised(agent) as ending:
        while not (await asyncio.wait([ending], timeout=REPORT_INTERVAL))[0]:
            progress(_read(report))
    ended = ending.result()
    failure = agent_failure(log.read_text(errors="replace"), code=ended.code or -(ended.signal or 0))
    return _read(report), failure.message, bool(ended.signal)


def _read(report: Path) -> Results:
    with suppress(OSError, ValueError):
        return {each.name: each for each in AdapterReport.read(report.read_text()).results}
    return {}
