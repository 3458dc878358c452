"""What a pass over a service tells: its status, and the Events and metrics of what changed in it."""

from __future__ import annotations

import logging
from collections.abc import Iterable
from dataclasses import asdict, dataclass

from noctaya_api.conditions import EventAction
from noctaya_api.v1alpha1.llmservice_status import ActivationOutcome, LLMServiceStatus
from noctaya_core.activation_timeline import FIRST_BYTE, phases

from noctaya_operator.apply.activation_trace import ActivationTracer
from noctaya_operator.apply.publish import StatusWriter, same_status
from noctaya_operator.cluster.conditions import failure_of, stored_status
from noctaya_operator.judge.activation_record import DEVICE_PHASES, finished_activations
from noctaya_operator.kube.errors import Invalid
from noctaya_operator.kube.events import EventRecorder
from noctaya_operator.kube.objects import Key, Object, key_of
from noctaya_operator.metrics import OperatorMetrics
from noctaya_operator.older_words import with_newer_fields
from noctaya_operator.report.events import Event, begins_to_give, events_of, newly_replaced

log = logging.getLogger(__name__)


@dataclass
class Reporter:
    """Publishes the status of services.

    Args:
        writer: writes the status.
        recorder: takes Events.
        metrics: counts activations.
        tracer: traces activations.
    """

    writer: StatusWriter
    recorder: EventRecorder
    metrics: OperatorMetrics
    tracer: ActivationTracer
    _usage_pruned: bool = False
    """Whether the API server dropped `status.usage` from the last write: its CRD is an older one."""
    _traffic_pruned: bool = False
    """The same for `status.usage.traffic`."""
    _cache_pruned: bool = False
    """The same for `status.cache`."""

    def forget(self, key: Key) -> None:
        """The service is gone: so are its series, and nothing more becomes known of its activation."""
        self.metrics.forget(key)
        self.tracer.settle(key)

    async def report(self, service: Object, status: LLMServiceStatus) -> None:
        """Write the status if it differs, with Events and metrics for the change. Raises `ApiError`."""
        wanted = status.manifest()
        if same_status(service.get("status"), self._as_stored(wanted)):
            return
        try:
            stored, written = await self.writer.publish(service, wanted)
        except Invalid as error:
            self._refused(service, status, error)
            return
        if written:
            if status.usage is not None:
                self._note_pruning(wanted["usage"], (stored.get("status") or {}).get("usage"))
            if status.cache is not None:
                self._cache_pruned = "cache" not in (stored.get("status") or {})
            before = with_newer_fields(stored_status(LLMServiceStatus, service))
            self.emit(stored, events_of(before, status))
            self._account(key_of(stored), before, status)

    def emit(self, service: Object, events: Iterable[Event]) -> None:
        """Record Events about a service."""
        for event in events:
            self.recorder.emit(service, **asdict(event))

    def _as_stored(self, status: Object) -> Object:
        """Leave out the fields that the CRD is known to drop."""
        if self._traffic_pruned and "usage" in status:
            status = status | {"usage": _without(status["usage"], "traffic")}
        if self._usage_pruned:
            status = _without(status, "usage")
        if self._cache_pruned:
            status = _without(status, "cache")
        return status

    def _note_pruning(self, sent: Object, kept: Object | None) -> None:
        if kept is None and not self._usage_pruned:
            log.warning("accelerator hours end with this process: the LLMService CRD lacks status.usage")
        self._usage_pruned = kept is None
        if kept is not None and "traffic" in sent:
            if "traffic" not in kept and not self._traffic_pruned:
                log.warning("tokens end with their gateways: the LLMService CRD lacks status.usage.traffic")
            self._traffic_pruned = "traffic" not in kept

    def _refused(self, service: Object, status: LLMServiceStatus, error: Invalid) -> None:
        """Say in an Event what no status can say.

        The API server takes no status of an object on which its rules can't be evaluated; it was stored
        before there were such rules. Asking again is of no use until the object changes.
        """
        log.warning("%s takes no status: %s", key_of(service), error.message)
        if (degraded := failure_of(status)) is not None:
            warning = Event("Warning", degraded.reason, EventAction.REPORT_STATUS, degraded.message)
            self.emit(service, [warning])

    def _account(self, service: Key, before: LLMServiceStatus, after: LLMServiceStatus) -> None:
        if begins_to_give(before, after):
            self.metrics.gives(service)
        if replaced := newly_replaced(before, after):
            self.metrics.replaced(service, replaced.reason)
        for record, old in finished_activations(before, after):
            spent = dict(phases(record)) if record.outcome is ActivationOutcome.SUCCEEDED else {}
            if old is None:
                self.metrics.activated(service, record.outcome, wake=record.resident)
                self.metrics.phases(service, spent, activation_id=record.id, wake=record.resident)
                if spent:
                    self.tracer.record(service, record)
            elif spent:
                # Counted already, all but the phases that only gateways know, if they came later.
                late = spent.keys() & {FIRST_BYTE, *DEVICE_PHASES} - dict(phases(old)).keys()
                news = {phase: spent[phase] for phase in late}
                self.metrics.phases(service, news, activation_id=record.id, wake=record.resident)
                self.tracer.update(service, record)


def _without(fields: Object, dropped: str) -> Object:
    return {name: value for name, value in fields.items() if name != dropped}
