"""A turn in the status, and in the notice for the service's gateways."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime

from noctaya_api.conditions import WaitCause
from noctaya_api.keep import time_text
from noctaya_api.messages.turns import TurnNotice
from noctaya_api.turn_limits import RENEW_SECONDS
from noctaya_api.v1alpha1.llmservice_status import (
    TURN_SERVICES,
    LLMServiceStatus,
    PodWait,
    TurnState,
    TurnStatus,
)
from noctaya_core.cluster.waits import WAITS
from noctaya_core.turns import Obstacle
from noctaya_core.turns.messages import (
    HOPELESS,
    OTHER_WORKLOAD,
    describe_turn,
    describe_wait,
    expected_at,
    waiting_notice,
    yielding_notice,
)

from noctaya_operator.cluster.conditions import records_of
from noctaya_operator.facts.facts import FrontendFacts
from noctaya_operator.facts.pod_wait import is_node_coming, is_passing, pulls_on_new_node, sentence_of
from noctaya_operator.judge.activation_record import device_seconds
from noctaya_operator.judge.turns import OWN_OBSTACLES
from noctaya_operator.kube.objects import Object, key_of
from noctaya_operator.kube.pods import ip_of, node_of
from noctaya_operator.plan.turns import TurnOrders


def turn_status(orders: TurnOrders, before: LLMServiceStatus) -> TurnStatus | None:
    """The value of `status.turn`; None for a service that neither yields nor waits."""
    turn, wait = orders.draining, orders.wait
    if turn is not None and turn.taker:
        message = f"it {describe_turn(turn, room=orders.room)}"
        services = [] if turn.taker.startswith(OTHER_WORKLOAD) else [turn.taker]
        return TurnStatus(state=TurnState.GIVING, services=services, since=_text(turn.since), message=message)
    if wait is None:
        return None
    expected = expected_at(wait, start_seconds=_start_seconds(before))
    return TurnStatus(
        state=TurnState.WAITING,
        services=list((wait.givers or wait.blockers)[:TURN_SERVICES]),
        since=_text(wait.since),
        message=f"it {describe_wait(wait, room=orders.room)}{_cause(orders)}",
        reason=wait.reason and wait.reason.value,
        expected_at=None if expected is None else _text(round(expected)),
    )


def turn_notice(facts: FrontendFacts, orders: TurnOrders) -> TurnNotice | None:
    """The notice for the gateways of a service that yields or waits; None for any other."""
    now = facts.now.timestamp()
    if (turn := orders.draining) is not None:
        addresses = sorted(filter(None, map(ip_of, yielding_pods(facts))))
        # Without addresses the notice would be about all replicas.
        drain = yielding_notice(turn, now, addresses=addresses, room=orders.room)
        return drain if addresses or not turn.keeps else None
    if pulls_on_new_node(facts):
        return node_notice("the model's new node pulls the engine's image", facts.now)
    if (explained := _pod_notice(facts, orders)) is not None:
        return explained
    if orders.wait is None:
        return None
    notice = waiting_notice(orders.wait, now, start_seconds=_start_seconds(facts.status), room=orders.room)
    return notice.model_copy(update={"message": notice.message + _cause(orders)})


def _pod_notice(facts: FrontendFacts, orders: TurnOrders) -> TurnNotice | None:
    """Say why no replica has a node; None if one has, or if the turn's own notice says more."""
    wait, turn, pods = facts.pod_wait, orders.wait, facts.backend_pods
    if wait is None or wait.download:
        return None
    if node_of(pods) and (wait.cause != WaitCause.REJECTED_BY_KUBELET or any(map(ip_of, pods))):
        return None
    if turn is not None and _turn_says_more(turn.obstacle, wait):
        return None
    message = f"the model waits for room: {sentence_of(wait)}"
    if is_node_coming(wait):
        return node_notice(message, facts.now)
    # An admission long after the last client has left would rent a node in vain.
    if is_passing(wait) and not orders.deserted:
        return TurnNotice(message=message, renewal=renewal_at(facts.now))
    return TurnNotice(message=message, queued=False)


def node_notice(message: str, now: datetime) -> TurnNotice:
    """Make the notice that stops the gateways' timeouts while a new node gets ready."""
    return TurnNotice(message=message, node=True, renewal=renewal_at(now))


def download_notice(now: datetime) -> TurnNotice:
    """Make the notice that stops the gateways' timeouts while the first replica downloads its weights."""
    message = "the weights of the model are being downloaded"
    return TurnNotice(message=message, download=True, renewal=renewal_at(now))


def renewal_at(now: datetime) -> int:
    """Give the number that changes whenever a notice must be renewed."""
    return int(now.timestamp() // RENEW_SECONDS)


def _turn_says_more(obstacle: Obstacle | None, wait: PodWait) -> bool:
    if is_node_coming(wait):
        return obstacle is None  # another service is yielding, which is faster than a new node
    if is_passing(wait):
        return obstacle not in HOPELESS
    return obstacle not in OWN_OBSTACLES or WAITS[wait.cause].has_amounts


def yielding_pods(facts: FrontendFacts) -> Sequence[Object]:
    """List the replicas that stop in the service's turn while others stay."""
    turn = facts.turn_orders.draining
    return [pod for pod in facts.engines if turn is not None and key_of(pod).name in turn.replicas]


def _start_seconds(status: LLMServiceStatus) -> float | None:
    """How long the last successful start took once its Pod had a node, without a wait for the device."""
    for record in records_of(status):
        if record.scheduled and record.ready:
            whole = datetime.fromisoformat(record.ready) - datetime.fromisoformat(record.scheduled)
            return whole.total_seconds() - device_seconds(record)
    return None


def _cause(orders: TurnOrders) -> str:
    return f": {orders.shortage.text}" if orders.shortage else ""


def _text(time: float) -> str:
    return time_text(datetime.fromtimestamp(time, UTC))
