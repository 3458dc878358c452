"""Which order KEDA gets when several reasons to start or stop an engine meet."""

from dataclasses import replace

import pytest
from noctaya_operator.decide.orders import Orders
from noctaya_operator.decide.precedence import decide_starts_and_stops
from noctaya_operator.plan.turns import TurnOrders
from test_decision import CHAT, PAUSED, changed, new


@pytest.mark.parametrize(
    ("users_pause", "lacks_weights", "deferred_at", "paused_at", "is_forced"),
    [
        (None, False, None, None, True),
        (None, False, 1, 1, False),
        (None, True, 1, 0, False),
        ("2", True, 1, None, False),
    ],
    ids=["a minimum", "a turn before that", "the weights before that", "the user before all"],
)
def test_the_upper_reason_wins(users_pause, lacks_weights, deferred_at, paused_at, is_forced):
    facts = replace(new(scaling={"min": 1, "max": 2}), turn_orders=TurnOrders(deferred_at=deferred_at))
    if users_pause:
        facts = changed(facts, CHAT.scaled_object, metadata={"annotations": {PAUSED: users_pause}})

    decided, _ = decide_starts_and_stops(facts, Orders(plan=facts.plan, held=lacks_weights))

    assert decided.paused_at == paused_at
    assert decided.force_activation == is_forced
