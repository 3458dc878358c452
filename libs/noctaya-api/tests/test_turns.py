"""Single decisions about services that are described by accelerators per node (`holds` and `frees`)."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

import pytest
from noctaya_core.turns import Contender, Decision, Obstacle, Turn, decide

GPU = "nvidia.com/gpu"
NOW = 10_000.0
LONG_AGO = 1_000.0


def holder(name: str, *, node: str = "one", **facts: object) -> Contender:
    """Has one accelerator, idle for long."""
    idle = Contender(
        name=name,
        resource=GPU,
        holds={node: 1},
        held_since=LONG_AGO,
        serving_since=LONG_AGO + 10,
        idle_since=LONG_AGO + 100,
    )
    return replace(idle, **facts)  # type: ignore[arg-type]


def taker(name: str = "taker", *, waited: float = 5, **facts: object) -> Contender:
    """Waits for an accelerator."""
    return replace(Contender(name=name, resource=GPU, waiting_since=NOW - waited), **facts)  # type: ignore[arg-type]


def givers(*contenders: Contender, now: float = NOW) -> list[str]:
    return [turn.giver for turn in decide(contenders, now).turns]


def test_an_idle_service_gives_up_at_once() -> None:
    decision = decide([holder("a"), taker()], NOW)
    turn = Turn(giver="a", taker="taker", resource=GPU, node="one", amount=1, since=NOW, drain=True)
    assert decision.turns == (turn,)
    assert decision.waits[0].givers == ("a",)


def test_nobody_gives_up_while_nobody_waits() -> None:
    assert decide([holder("a"), holder("b")], NOW) == Decision()


@pytest.mark.parametrize(
    ("facts", "obstacle"),
    [
        ({"pinned": True}, Obstacle.KEPT),
        ({"always_on": True}, Obstacle.KEPT),
        ({"held_since": NOW - 60, "serving_since": NOW - 59, "idle_since": None}, Obstacle.PROTECTED),
        ({"held_since": NOW - 300, "serving_since": NOW - 140, "idle_since": None}, Obstacle.PROTECTED),
        ({"idle_since": None, "drains": False}, Obstacle.PROTECTED),
        ({"held_since": NOW - 200, "serving_since": None, "idle_since": None}, Obstacle.PROTECTED),
        ({"resource": "amd.com/gpu"}, Obstacle.TOO_FEW),
        ({"resource": "nvidia.com/mig-1g.10gb"}, Obstacle.TOO_FEW),
    ],
)
def test_who_does_not_give_up(facts: Mapping[str, object], obstacle: Obstacle) -> None:
    decision = decide([holder("a", **facts), taker(waited=1000)], NOW)
    assert not decision.turns
    assert decision.waits[0].obstacle is obstacle


def test_a_service_that_never_gets_ready_gives_up_in_the_end() -> None:
    stuck = holder("a", held_since=NOW - 301, serving_since=None, idle_since=None)
    assert givers(stuck, taker(waited=100)) == ["a"]


def test_a_protected_one_is_looked_at_again_when_its_time_is_over() -> None:
    busy = holder("a", serving_since=NOW - 20, held_since=NOW - 30, idle_since=None)
    assert decide([busy, taker(waited=60)], NOW).look_again == NOW + 40


def test_a_service_without_demand_gives_up_for_a_higher_priority() -> None:
    assert givers(holder("a", always_on=True), taker(priority=1)) == ["a"]


def test_idle_ones_come_before_busy_ones_low_priorities_before_high_ones() -> None:
    busy, high, low = holder("busy", idle_since=None), holder("high", priority=2), holder("low", priority=1)
    assert givers(busy, high, low, taker()) == ["low"]
    assert givers(busy, high, taker()) == ["high"]


def test_who_is_idle_for_longest_gives_up_first() -> None:
    assert givers(holder("a", idle_since=NOW - 70), holder("b", idle_since=NOW - 80), taker()) == ["b"]


def test_as_few_as_give_enough_on_one_node() -> None:
    apart = [holder("a", node="one"), holder("b", node="two")]
    assert not givers(*apart, taker(amount=2))
    assert givers(*apart, holder("c", node="two"), holder("d", node="two"), taker(amount=2)) == ["b", "c"]
    pair = holder("pair", node="one", holds={"one": 2}, priority=5)
    assert givers(*apart, holder("c", node="two"), pair, taker(amount=2)) == ["pair"]


def test_what_seems_to_be_free_counts_only_as_far_as_the_wait_allows() -> None:
    half = {(GPU, "one"): 2}
    assert givers(holder("a"), taker(amount=2)) == []
    assert [turn.giver for turn in decide([holder("a"), taker(amount=2)], NOW, capacity=half).turns] == ["a"]
    # One more seems to be free. But then nobody would wait: somebody else has it.
    assert [turn.giver for turn in decide([holder("a"), taker()], NOW, capacity=half).turns] == ["a"]


def test_only_where_it_helps() -> None:
    assert givers(holder("a", node="one"), holder("b", node="two"), taker(nodes=frozenset({"two"}))) == ["b"]


def test_what_is_about_to_be_free_is_waited_for() -> None:
    leaving = holder("gone", holds={}, frees={"one": 1})
    assert not givers(leaving, holder("a"), taker())
    assert givers(leaving, holder("a"), taker(), taker("second")) == ["a"]


def test_who_gave_up_stays_away_until_the_other_has_it_but_not_for_ever() -> None:
    turn = Turn(giver="a", taker="taker", resource=GPU, node="one", amount=1, since=NOW - 20, drain=True)
    gone = holder("a", holds={}, turn=turn, gone_since=NOW - 10)
    assert decide([gone, holder("b"), taker()], NOW).turns == (turn,)
    later = decide([gone, holder("b"), taker()], NOW + 20)
    assert [turn.giver for turn in later.turns if turn.drain] == ["b"]


def test_who_was_ended_at_once_stays_away_too_until_it_is_asked() -> None:
    turn = Turn(giver="a", taker="taker", resource=GPU, node="one", amount=1, since=NOW - 20, drain=True)
    gone = holder("a", holds={}, turn=turn, gone_since=NOW - 10)
    (rest,) = decide([gone, holder("taker")], NOW).turns
    assert rest == replace(turn, drain=False, since=NOW), "kept at zero, nobody could tell that it is asked"
    resting = replace(gone, turn=rest)
    assert givers(resting, holder("taker"), now=NOW + 29) == ["a"]
    assert not givers(resting, holder("taker"), now=NOW + 30)
    assert not givers(replace(resting, idle_since=None), holder("taker"), now=NOW + 3), "it is asked"
    busy = replace(gone, turn=replace(turn, busy=True))
    assert decide([busy, holder("taker")], NOW).turns == (rest,), "perhaps it answered its last request"


def test_an_idle_one_that_is_about_to_end_is_not_exchanged_for_another() -> None:
    asked = Turn(giver="a", taker="taker", resource=GPU, node="one", amount=1, since=NOW - 1, drain=True)
    assert givers(holder("a", priority=1, turn=asked), holder("b"), taker()) == ["a"]


def test_what_somebody_else_has_taken_is_given_up_for_again() -> None:
    turn = Turn(giver="a", taker="taker", resource=GPU, node="one", amount=1, since=NOW - 20, drain=True)
    gone = holder("a", holds={}, turn=turn, gone_since=NOW - 9.5)
    thief = holder("thief", held_since=NOW - 10, serving_since=None, idle_since=None)
    assert givers(gone, holder("b"), thief, taker()) == ["a", "b"]


def test_a_replica_on_a_lost_node_is_not_waited_for() -> None:
    ending = holder("gone", holds={}, frees={"one": 1}, frees_until=NOW + 1)
    decision = decide([ending, holder("a", node="two"), taker()], NOW)
    assert (decision.turns, decision.look_again) == ((), NOW + 1)
    assert givers(ending, holder("a", node="two"), taker(), now=NOW + 1) == ["a"]


def test_a_service_that_gives_up_does_so_on_all_its_nodes() -> None:
    wide = holder("wide", holds={"one": 1, "two": 1})
    assert givers(wide, holder("a", idle_since=NOW - 1), taker(), taker("second")) == ["wide"]
