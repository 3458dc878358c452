import pytest
from noctaya_bench import weeks
from noctaya_bench.measures.weeks import cells
from noctaya_bench.rented_week import Outcome, play
from noctaya_bench.weeks import HOUR, Policy

POLLS = 60
"""The seconds by which KEDA's polls may delay a stop."""


def paid_seconds(outcome: Outcome) -> float:
    return round(outcome.node_hours * HOUR, 3)


def test_the_weeks_are_the_same_each_time_and_have_the_stated_traffic() -> None:
    office = weeks.office(1)
    assert office == weeks.office(1) != weeks.office(2)
    strays = [each for each in office if not weeks.is_office_time(each[0])]
    assert len(office) - len(strays) == 5 * 60
    assert len(strays) == pytest.approx((168 - 45) / 3, rel=0.4)
    assert {len(each) for each in strays} == {1}
    assert len(weeks.sparse(1)) == 7 * 12
    assert {len(each) for each in weeks.sparse(1)} == set(range(1, 8))


def test_a_model_that_is_always_on_costs_all_hours_and_has_no_wait() -> None:
    assert play([[0, 45]], Policy(None), length=2 * HOUR) == Outcome(2, [0, 0], 0, 1, 0)


def test_a_node_is_paid_for_its_start_the_answers_the_idle_time_and_a_minute_more() -> None:
    outcome = play([[0, 45]], Policy(10), length=HOUR)
    assert outcome.waits == [150 + 150 + 90, 0]
    assert 0 <= paid_seconds(outcome) - (390 + 8 + 45 + 8 + 600 + 60) <= POLLS


def test_a_request_for_an_empty_node_waits_only_for_the_engine() -> None:
    stop = paid_seconds(play([[0]], Policy(10), length=HOUR)) - 60
    outcome = play([[0], [stop + 59]], Policy(10), length=HOUR)
    assert (outcome.waits, outcome.starts) == ([390, 90], 2)
    assert play([[0], [stop + 61]], Policy(10), length=HOUR).waits == [390, 390]


def test_the_fallback_answers_until_the_model_is_ready() -> None:
    outcome = play([[0], [389], [391]], Policy(10, fallback=True), length=HOUR)
    assert (outcome.waits, outcome.from_fallback, outcome.unused_starts) == ([0, 0, 0], 2, 0)


def test_a_stray_question_rents_a_node_in_vain_unless_it_takes_three_requests() -> None:
    assert play([[0]], Policy(10, fallback=True), length=HOUR).unused_starts == 1
    three = Policy(10, fallback=True, requests_to_wake=3)
    assert play([[0, 45]], three, length=HOUR) == Outcome(0, [0, 0], 2, 0, 0)
    assert play([[0, 45, 45]], three, length=HOUR).starts == 1


def test_a_row_has_the_mean_and_range_of_the_weeks() -> None:
    assert cells([Outcome(40, [0, 0, 0, 8], 1, 3, 1), Outcome(50, [0, 0, 4, 4], 2, 2, 0)]) == (
        "45.0 h (40.0 to 50.0)",
        "2 s",
        "8 s",
        "37.5 % (25.0 to 50.0)",
        "1 of 5",
    )
