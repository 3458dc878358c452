"""Hands the scenarios to xdist's workers."""

from xdist.scheduler import LoadGroupScheduling
from xdist.workermanage import WorkerController


class OneAhead(LoadGroupScheduling):
    """Gives a worker only one test beyond the test that it runs, which is the least that pytest needs.

    With xdist's two, scenarios wait for minutes behind a long scenario while other workers have no work.
    """

    def _reschedule(self, node: WorkerController) -> None:
        if not self.workqueue or self._pending_of(self.assigned_work[node]) <= 1:
            super()._reschedule(node)
