import pytest
from noctaya_bench import days
from noctaya_bench.days import Day, Exchange, Model
from noctaya_bench.measures.days import mean_wait


def test_the_days_are_the_same_each_time_and_the_variant_has_the_same_clients() -> None:
    assert (days.rag(), days.agent()) == (days.rag(), days.agent())
    team, variant = days.team(), days.team(gpus_of_largest=2)
    assert team.clients == variant.clients
    assert sorted(model.gpus for model in variant.models.values()) == [1] * 11 + [2]


@pytest.mark.parametrize(("sized", "wait"), [(True, 2 * 60), (False, 3 * 60 + 2 * 6 + 10)])
def test_the_wait_is_the_starts_the_idle_times_and_a_lost_prefix(sized: bool, wait: float) -> None:
    models = {"a": Model(2.5, prefix_seconds=10), "b": Model(2.5)}
    day = Day("", [24], models, [[Exchange(0, [("a", 5), ("b", 5), ("a", 5)])]])
    assert mean_wait(day, sized=sized) == pytest.approx(wait, abs=1)
