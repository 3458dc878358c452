from noctaya_gateway.backends.balancer import Address, Balancer


def test_g22_errors_are_listed_for_five_minutes_and_again_with_the_next_one() -> None:
    balancer, address = Balancer(), Address("10.0.0.1", 8000)
    balancer.set_addresses([address])
    balancer.mark(address, ready=True)
    for now in (0, 10, 20):
        balancer.note_status(address, b"/v1/chat/completions", 500, now)
    assert balancer.recent_streaks(319)[address].count == 3
    assert balancer.recent_streaks(320) == {}
    balancer.note_status(address, b"/v1/chat/completions", 500, 1000)
    assert balancer.recent_streaks(1000)[address].count == 4
