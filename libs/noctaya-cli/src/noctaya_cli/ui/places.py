"""The places that the page can show: each `noctaya run`, and one cluster."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from noctaya_cli.control.choice import Place, local_controls
from noctaya_cli.control.cluster import ClusterControl
from noctaya_cli.control.interface import Control
from noctaya_cli.control.local import LocalControl
from noctaya_cli.errors import NotAllowed, NotThere

CLUSTER: Final = "cluster"
"""The id of the cluster; that of a run is its process id."""


@dataclass(frozen=True, kw_only=True)
class Places:
    """What the command's options select. Runs are looked for anew each time: they come and go."""

    options: Place
    cluster: ClusterControl | None = None
    everywhere: bool = False

    def runs(self) -> list[LocalControl]:
        """The runs that go on, the oldest first."""
        return [each for each in local_controls(self.options) if self.options.run in (None, _pid(each))]

    def listed(self) -> list[dict[str, str]]:
        """The id and title of each place, runs first."""
        found = [{"id": str(_pid(each)), "title": _title(each)} for each in self.runs()]
        if self.cluster is not None:
            scope = "all namespaces" if self.everywhere else f"namespace {self.cluster.namespace}"
            found.append({"id": CLUSTER, "title": f"{self.cluster.cluster.name}, {scope}"})
        return found

    def control(self, place: str, namespace: str = "") -> Control:
        """A place by its id; with `namespace`, for the services in that one. Raises ClusterError."""
        if place != CLUSTER:
            if run := next((each for each in self.runs() if str(_pid(each)) == place), None):
                return run
            raise NotThere("the `noctaya run` has ended")
        if self.cluster is None:
            raise NotThere("`noctaya ui` was started without a cluster")
        if namespace in ("", self.cluster.namespace):
            return self.cluster
        if not self.everywhere:
            raise NotAllowed(f"`noctaya ui` was started for namespace {self.cluster.namespace} only")
        return ClusterControl(self.cluster.cluster, namespace)


def _pid(control: LocalControl) -> int:
    return control.run.state.pid


def _title(control: LocalControl) -> str:
    return f"This machine, run {_pid(control)}" + (", stopping" if control.run.state.stopping else "")
