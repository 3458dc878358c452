"""Carries a decision out. No other part of a pass writes."""

from __future__ import annotations

from dataclasses import dataclass

from noctaya_operator.apply.reporter import Reporter
from noctaya_operator.apply.writer import ObjectWriter
from noctaya_operator.decide.decision import Decision
from noctaya_operator.gateways.placements import Placements
from noctaya_operator.kube.objects import key_of
from noctaya_operator.observe.activation_poller import ActivationPoller


@dataclass(frozen=True, kw_only=True)
class Executor:
    """The receivers of a decision."""

    writer: ObjectWriter
    reporter: Reporter
    placements: Placements
    activations: ActivationPoller

    async def carry_out(self, decision: Decision) -> None:
        """Write the objects, then the notices on Pods, for which held requests wait, then the status.

        Raises:
            PlanError: a dry run failed; nothing was written.
            StepFailed: the write of an object failed; the status was not written.
            ApiError: the write of the status or of a notice failed.
        """
        await self.writer.dry_run.check(decision.dry_runs)
        await self.writer.write(decision.writes)
        try:
            for pod, changes in decision.pod_annotations.items():
                await self.writer.annotate_pod(pod, changes)
        finally:
            await self.reporter.report(decision.service, decision.status)
        if (notices := decision.notices) is None:
            return
        self.activations.follow(
            key_of(decision.service),
            decision.status.last_activation,
            notices.gateways,
            shared=self.placements.addresses(notices.plan),
            watchful=notices.failure is not None,
        )
        self.placements.publish(notices)
