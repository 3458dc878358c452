"""The pure rules of the line: shares of room, and the choice of a replica."""

from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st
from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.line.clients import client_label
from noctaya_gateway.line.fairness import is_heavy, share_of, spared_slots
from noctaya_gateway.line.replica_choice import Preference, Replica, choose_replica

ADDRESSES = [Address(f"10.0.0.{number}", 8000) for number in range(4)]
IDLE = [Replica(address, running=0, pending=0, limit=64, has_room=True, turn=0) for address in ADDRESSES]


@given(st.integers(1, 200), st.integers(1, 4), st.lists(st.integers(0, 300), max_size=4))
def test_gateways_with_backlogs_share_exactly_what_the_others_leave(room, backlogs, small):
    wanted = {f"b{number}": 1000 for number in range(backlogs)} | {
        f"s{n}": each for n, each in enumerate(small)
    }
    shares = {name: share_of(room, name, {n: w for n, w in wanted.items() if n != name}) for name in wanted}
    assert sum(min(shares[name], wanted[name]) for name in wanted) == room
    of_backlogs = [shares[f"b{number}"] for number in range(backlogs)]
    assert max(of_backlogs) - min(of_backlogs) <= 1


@pytest.mark.parametrize(
    ("room", "light", "spared"), [(4, 0, 0), (16, 3, 0), (20, 0, 1), (1024, 0, 1), (64, 1, 3), (64, 20, 6)]
)
def test_the_spared_slots_follow_what_light_clients_run(room, light, spared):
    assert spared_slots(room, light=light) == spared


@pytest.mark.parametrize(
    ("own", "running", "clients", "expected"),
    [(0, 0, 1, False), (1, 1, 1, True), (5, 64, 2, False), (30, 64, 2, True), (0, 200, 200, False)],
)
def test_a_client_with_about_an_even_share_is_heavy(own, running, clients, expected):
    assert is_heavy(own=own, running=running, clients=clients) is expected


def chosen(replicas, waited=0.0, **preference):
    choice = choose_replica(replicas, Preference(**preference), waited=waited)
    return choice and choice.address


def changed(address, others=None, **fields):
    return [each._replace(**(fields if each.address == address else others or {})) for each in IDLE]


def test_g18_conversations_spread_evenly_and_move_only_from_a_replica_that_left():
    keys = [b"topic %d" % number for number in range(2000)]
    before = [chosen(IDLE, conversation=key) for key in keys]
    assert before == [chosen(IDLE, conversation=key, history=5000) for key in keys]
    assert all(430 < count < 570 for count in Counter(before).values())
    after = [chosen(IDLE[:0:-1], conversation=key, history=5000) for key in keys]
    assert all(old in (new, ADDRESSES[0]) for old, new in zip(before, after, strict=True))


def test_g17_load_does_not_move_a_request_from_its_holder():
    assert chosen(changed(ADDRESSES[0], running=64, has_room=False), holder=ADDRESSES[0]) == ADDRESSES[0]
    assert chosen(IDLE[1:], holder=ADDRESSES[0]) in ADDRESSES[1:]


def test_a_first_message_takes_a_free_replica_and_a_long_conversation_waits_a_little():
    home = chosen(IDLE, conversation=b"c")
    full = changed(home, running=1, has_room=False)
    assert chosen(full, conversation=b"c") not in (home, None)
    assert chosen(full, conversation=b"c", history=2000) not in (home, None)
    assert chosen(full, conversation=b"c", history=200_000) is None
    assert chosen(full, conversation=b"c", history=200_000, waited=1.0) not in (home, None)


def test_a_conversation_leaves_its_replica_when_the_work_there_outweighs_its_cache():
    home = chosen(IDLE, conversation=b"c")
    assert chosen(changed(home, running=1, pending=10_000), conversation=b"c", history=40_000) == home
    assert chosen(changed(home, running=1, pending=30_000), conversation=b"c", history=40_000) != home
    assert chosen(changed(home, {"running": 4}, running=8), conversation=b"c", history=100) == home
    assert chosen(changed(home, running=1, pending=4000), conversation=b"c", history=100) == home
    assert chosen(changed(home, running=30), conversation=b"c", history=4_000_000) != home


def test_a_long_system_prompt_keeps_to_one_replica_but_never_beside_an_idle_one():
    prompt = {"system": b"s", "system_size": 24_000}
    (home,) = {chosen(IDLE, conversation=b"%d" % number, **prompt) for number in range(20)}
    assert chosen(changed(home, {"running": 2}, running=5, pending=5000), **prompt) == home
    assert chosen(changed(home, running=1), **prompt) != home


def test_a_clients_label_is_short_text():
    assert client_label((b"10.0.0.7", b"curl/8\x1b[2J" + b"a" * 500)) == f"10.0.0.7 (curl/8[2J{'a' * 70})"
