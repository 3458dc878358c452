"""What is wrong with a service of this machine, with a cluster's reason for it."""

from collections.abc import Sequence
from dataclasses import dataclass

from noctaya_api.conditions import ObservationReason
from noctaya_api.gateway_services import SILENT_AFTER, UNRESPONSIVE_AFTER, ListedService
from noctaya_core.examination import Standing
from noctaya_core.replacement import UNANSWERED_AFTER, describe_case, reason_of

from noctaya_cli.local.facts.ending import describe_ending
from noctaya_cli.local.facts.facts import Facts, ReplicaFacts
from noctaya_cli.local.facts.failure import Failure
from noctaya_cli.views.remedies import INCOMPLETE_FILES, REPLICA_FAILED, RUN_UNRESPONSIVE
from noctaya_cli.views.waterfall import age


@dataclass(frozen=True, slots=True)
class Trouble:
    """The reason and the message of the condition `Degraded`."""

    reason: str
    message: str

    @property
    def stalls(self) -> bool:
        """Whether running answers have come to a halt."""
        return self.reason in {
            ObservationReason.ENGINE_UNRESPONSIVE,
            ObservationReason.ENGINE_SILENT,
            ObservationReason.STREAM_SILENT,
            RUN_UNRESPONSIVE,
        }


def find_trouble(facts: Facts) -> Trouble | None:
    """Find the worst that is wrong with the model's files, the gateway or the replicas."""
    stats = facts.gateway.stats
    if facts.files.problem:
        return Trouble(INCOMPLETE_FILES, facts.files.problem)
    if facts.gateway.silent_seconds >= UNRESPONSIVE_AFTER:
        return Trouble(RUN_UNRESPONSIVE, "the process that takes requests does not answer")
    return (
        _unresponsive_engine(facts.replicas, stats)
        or _failed_test_request(facts.live)
        or _silence(stats)
        or (_server_errors(facts.ready, stats) if facts.ready else _failed_start(facts.live, facts.failure))
    )


def _unresponsive_engine(replicas: Sequence[ReplicaFacts], stats: ListedService | None) -> Trouble | None:
    for replica in replicas:
        if why := replica.unresponsive or _unanswered_probes(replica, stats):
            return Trouble(ObservationReason.ENGINE_UNRESPONSIVE, f"{replica.name} does not answer: {why}")
    return None


def _failed_start(live: Sequence[ReplicaFacts], failure: Failure | None) -> Trouble | None:
    how = "" if failure is None else f"{failure.replica}: {describe_ending(failure.ending)}"
    for replica in live:
        if replica.is_backing_off or replica.is_crash_looping:
            return Trouble(REPLICA_FAILED, how or replica.name)
    if not live and failure is not None and failure.of_start:
        return Trouble(ObservationReason.START_FAILED, how)
    return None


def _unanswered_probes(replica: ReplicaFacts, stats: ListedService | None) -> str:
    """The gateway probes more often than the run, and so notices first."""
    if stats is not None and replica.is_ready:
        is_busy = any(each.requests for each in stats.replicas if each.address == replica.address)
        limit = max(UNRESPONSIVE_AFTER, replica.busy_limit if is_busy else 0)
        for each in stats.unresponsive:
            if each.address == replica.address and each.seconds >= limit:
                return "it fails its health checks"
    return ""


def _server_errors(ready: Sequence[ReplicaFacts], stats: ListedService | None) -> Trouble | None:
    failing = {each.address: each for each in stats.failing if each.lasting} if stats is not None else {}
    for replica in ready:
        if (errors := failing.get(replica.address)) is not None:
            message = f"{replica.name} answers every request with a server error ({errors.status})"
            return Trouble(ObservationReason.REQUESTS_FAILING, message)
    return None


def _failed_test_request(live: Sequence[ReplicaFacts]) -> Trouble | None:
    for replica in live:
        if (case := replica.case) is not None and case.standing is not Standing.ASKED:
            service = replica.name.rpartition("-")[0]
            remedy = f"the run leaves it alone, and `noctaya stop {service} --now --local` ends it"
            return Trouble(reason_of(case), describe_case(case, replica.name, remedy=remedy))
    return None


def _silence(stats: ListedService | None) -> Trouble | None:
    if stats is None:
        return None
    if stats.silent_seconds >= SILENT_AFTER:
        message = f"a running answer has had no output for {age(stats.silent_seconds)}"
        return Trouble(ObservationReason.STREAM_SILENT, message)
    quiet = stats.progress_seconds is None or stats.progress_seconds >= SILENT_AFTER
    if quiet and stats.unanswered_seconds >= UNANSWERED_AFTER:
        message = f"a request has waited {age(stats.unanswered_seconds)} for its answer to begin"
        return Trouble(ObservationReason.ENGINE_SILENT, message)
    return None
