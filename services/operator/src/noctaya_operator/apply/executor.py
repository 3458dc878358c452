"""Carries a decision out. No other part of a pass writes."""

from __future__ import annotations

import logging
from dataclasses import dataclass

from noctaya_operator.apply.reporter import Reporter
from noctaya_operator.apply.writer import ObjectWriter
from noctaya_operator.decide.decision import Changes
from noctaya_operator.kube.errors import ApiError
from noctaya_operator.kube.objects import Object, key_of
from noctaya_operator.observe.activation_poller import ActivationPoller
from noctaya_operator.observe.meter import Meter
from noctaya_operator.observe.probe_poller import ProbePoller
from noctaya_operator.observe.shared_gateways import SharedGateways
from noctaya_operator.plan.error import PlanError, StepFailed
from noctaya_operator.report.document import DocumentUpdate
from noctaya_operator.report.report import PassReport

log = logging.getLogger(__name__)


@dataclass(frozen=True, kw_only=True)
class Executor:
    """The receivers of a decision."""

    writer: ObjectWriter
    reporter: Reporter
    gateways: SharedGateways
    activations: ActivationPoller
    probes: ProbePoller
    meter: Meter

    async def write(self, decision: Changes) -> None:
        """Write the objects. Raises PlanError if a dry run fails, and StepFailed if a write does."""
        await self.writer.dry_run.check(decision.dry_runs)
        await self.writer.write(decision.writes)

    async def write_each(self, decision: Changes) -> ApiError | None:
        """Make independent writes, so one that fails holds up no other. Return an error that may pass."""
        transient = None
        for write in decision.writes:
            try:
                await self.writer.dry_run.check(new for new in decision.dry_runs if new.ref == write.ref)
                await self.writer.write([write])
            except (PlanError, StepFailed) as failure:
                log.warning("%s is not written: %s", write.ref, failure)
                if isinstance(failure, StepFailed) and failure.error.transient:
                    transient = failure.error
        return transient

    async def publish(self, report: PassReport) -> None:
        """Write the notices on Pods, for which held requests wait, and then the status. Raises ApiError."""
        self.reporter.emit(report.service, report.events)
        notices, document = report.notices, report.document
        if document is not None and document.new_keys:
            self._put(report.service, document)  # keys don't wait for a status that can't be written
        try:
            for pod, changes in report.pod_annotations.items():
                await self.writer.annotate_pod(pod, changes)
        finally:
            await self.reporter.report(report.service, report.status)
            if report.counted is not None:
                self.meter.stored(key_of(report.service), report.status.usage, report.counted)
        if notices is None:
            return
        shared = document.addresses if document is not None else ()
        self.probes.follow(key_of(report.service), notices.probe, notices.gateways, shared=shared)
        self.activations.follow(
            key_of(report.service),
            report.status.last_activation,
            notices.gateways,
            shared=shared,
            is_failing=notices.failure is not None,
            resident=notices.resident,
        )
        if document is not None:
            self._put(report.service, document)

    def _put(self, service: Object, update: DocumentUpdate) -> None:
        self.gateways.documents(update.gateway).put(key_of(service).name, update.files, urgent=update.urgent)
