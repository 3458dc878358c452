"""Which refused clients are still expected back."""

from noctaya_gateway.activation.lease import MAX_EXPECTED, ExpectedRetries


def test_g13_a_retry_is_expected_until_it_comes_or_is_late_by_the_grace() -> None:
    now = 0.0
    retries = ExpectedRetries(lambda: now)
    retries.expect(10)
    retries.expect(10)
    retries.arrived(grace=15)
    now = 10.0
    retries.arrived(grace=15)
    assert retries.due == [10], "a request before its time is another client's"
    now = 25.0
    assert retries.outstanding(grace=15)
    now = 25.1
    assert not retries.outstanding(grace=15)


def test_g13_a_flood_of_refusals_keeps_only_the_last_retries() -> None:
    retries = ExpectedRetries(lambda: 0.0)
    for seconds in range(10 * MAX_EXPECTED):
        retries.expect(seconds)
    assert sorted(retries.due) == list(range(9 * MAX_EXPECTED, 10 * MAX_EXPECTED))
