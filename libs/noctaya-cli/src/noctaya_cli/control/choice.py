"""Which place a command means: a run on this machine, or a cluster.

Options decide. Without any, a service of the cluster comes first, so that starting a `noctaya run` never
changes what a command acts on.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from difflib import get_close_matches
from enum import Enum, auto
from pathlib import Path
from typing import TYPE_CHECKING, Final

from noctaya_cli.cluster.access import connect, services_path
from noctaya_cli.control.interface import Control
from noctaya_cli.control.local import LocalControl
from noctaya_cli.errors import ClusterError, NoCluster, NoKubeconfig
from noctaya_cli.local.directory.machine import replica_logs
from noctaya_cli.local.directory.runs import Run, read_runs
from noctaya_cli.text.words import listed
from noctaya_cli.views.service_view import ServiceView, view_of

if TYPE_CHECKING:
    from noctaya_cli.control.cluster import ClusterControl

NO_RUN: Final = "no `noctaya run` is running here"
FIRST_STEPS: Final = (
    "Start `noctaya run` in another terminal. It serves the models that `noctaya add` has added."
)
NAMES_SHOWN: Final = 5


class Purpose(Enum):
    """What a command does, which decides how sure its target has to be."""

    READ = auto()
    READ_LOGS = auto()
    """Runs that have ended count too."""
    KEEP = auto()
    STOP = auto()
    """A name that is in both places is refused."""


@dataclass(frozen=True, kw_only=True)
class Place:
    """What the options say of the target."""

    namespace: str | None = None
    kubeconfig: Path | None = None
    context: str | None = None
    local: bool = False
    run: int | None = None
    """The process id of one `noctaya run`."""

    @property
    def only_local(self) -> bool:
        """Whether this machine was named."""
        return self.local or self.run is not None

    @property
    def only_cluster(self) -> bool:
        """Whether a cluster was named."""
        return not self.only_local and bool(self.namespace or self.kubeconfig or self.context)

    def cluster(self, *, everywhere: bool = False) -> ClusterControl:
        """Its cluster; nothing is asked of it yet. Raises ClusterError."""
        cluster = connect(self.kubeconfig, self.context)
        from noctaya_cli.control.cluster import ClusterControl  # noqa: PLC0415 - only once there is a cluster

        return ClusterControl(cluster, self.namespace, everywhere=everywhere)

    def cluster_to_list(self, *, beside_runs: bool, everywhere: bool) -> ClusterControl | None:
        """Return its cluster; None if only this machine is asked for, or only this machine has services."""
        try:
            return None if self.only_local else self.cluster(everywhere=everywhere)
        except NoCluster as error:
            if self.only_cluster:
                raise
            if not beside_runs:
                raise NoCluster(_nowhere(error)) from error
            return None


def local_controls(place: Place) -> list[LocalControl]:
    """The runs that go on, the oldest first; none if a cluster was named."""
    runs = [] if place.only_cluster else [run for run in read_runs() if run.live]
    return [LocalControl(run, among_others=len(runs) > 1) for run in runs]


def choose(place: Place, name: str, purpose: Purpose, *, remark: Callable[[str], None]) -> Control:
    """The place of the service `name`. `remark` is called when another place might have been meant.

    Raises:
        ClusterError: there is no such service, or it is not clear which one is meant.
    """
    if place.only_cluster:
        return place.cluster()
    runs = [run for run in read_runs() if place.run in (None, run.state.pid)]
    live = [run for run in runs if run.live]
    serving = [run for run in live if run.service(name)]
    former = [run for run in runs if purpose is Purpose.READ_LOGS and replica_logs(run.directory, name)]
    here = serving or former[-1:]
    cluster = None
    try:
        cluster = None if place.only_local else place.cluster()
        if cluster is not None and not (here or live):
            return cluster
        in_cluster = cluster is not None and cluster.has(name)
    except NoCluster as error:
        if not here:
            raise NoCluster(_not_here(name, live, place) if live else _nowhere(error)) from error
        in_cluster = False
    except ClusterError as error:
        if not here:
            raise
        if purpose in (Purpose.KEEP, Purpose.STOP):
            raise ClusterError(f"{error}\nadd --local if you mean the {name} on this machine") from error
        remark(f"this is the {name} on this machine; the cluster gave no answer: {error}")
        in_cluster = False
    if cluster is not None and (in_cluster or not here):
        if serving:
            _in_both(name, cluster, purpose, remark)
        return cluster
    return _one_of(here, name, live, place)


def find_base(place: Place, variant: str) -> tuple[Control, ServiceView] | None:
    """Find the service that has a variant of this name. As in `choose`, the cluster comes first."""
    found: list[tuple[Control, ServiceView]] = []
    with suppress(ClusterError):
        if not place.only_local:
            cluster = place.cluster()
            services = cluster.cluster.items(services_path(cluster.namespace))
            found += ((cluster, view_of(each)) for each in services)
    for control in local_controls(place):
        if place.run in (None, control.run.state.pid):
            found += ((control, each.view) for each in control.run.state.services)
    return next(((control, view) for control, view in found if view.variant(variant)), None)


def _nowhere(error: NoCluster) -> str:
    """Say that there is neither a run nor a cluster. Only a user who has named a kubeconfig hears of it."""
    if isinstance(error, NoKubeconfig):
        return f"{NO_RUN}, and no cluster is set up. {FIRST_STEPS}"
    return f"{NO_RUN}, and {error}"


def _in_both(name: str, cluster: ClusterControl, purpose: Purpose, remark: Callable[[str], None]) -> None:
    where = cluster.cluster.name
    if purpose is Purpose.STOP:
        raise ClusterError(f"{name} is on this machine and in {where}: add --local or -n {cluster.namespace}")
    remark(f"this is the {name} in {where}; add --local for the one on this machine")


def _one_of(runs: Sequence[Run], name: str, live: Sequence[Run], place: Place) -> LocalControl:
    if not runs:
        raise ClusterError(_not_here(name, live, place))
    if len(runs) > 1:
        choices = " or ".join(
            f"--run {run.state.pid} ({each.url})" for run in runs if (each := run.service(name))
        )
        raise ClusterError(f"{len(runs)} runs on this machine serve {name}: add {choices}")
    return LocalControl(runs[0], among_others=place.run is not None)


def _not_here(name: str, live: Sequence[Run], place: Place) -> str:
    if not live:
        return NO_RUN if place.run is None else f"{NO_RUN} as process {place.run}"
    if reasons := [run.state.left_out[name] for run in live if name in run.state.left_out]:
        return f"{name} is not served: {reasons[0]}"
    if bases := [each.name for run in live for each in run.state.services if each.view.variant(name)]:
        return f"{name} is a variant of {bases[0]}, and has no engine of its own; name {bases[0]} instead"
    names = sorted({service.name for run in live for service in run.state.models})
    if close := get_close_matches(name, names, n=NAMES_SHOWN):
        return f"there is no {name} on this machine (did you mean {' or '.join(close)}?)"
    return f"there is no {name} on this machine" + (f" (there is {listed(names)})" if names else "")
