"""G23: the line holds a request back only if the engine is full, or if another client gains."""

import pytest
from noctaya_gateway.backends.balancer import Address, Balancer
from noctaya_gateway.line.room import Room
from noctaya_gateway.line.work import Work
from noctaya_service.demand.loads import Load

REPLICA = Address("engine", 80)
STREAM = b'{"stream":true}'


class Model:
    """The room of one replica, with a clock that the test moves."""

    def __init__(self, slots, *, has_priorities=False):
        self.now = 0.0
        balancer = Balancer()
        balancer.set_addresses([REPLICA])
        balancer.mark(REPLICA, ready=True)
        self.room = Room(balancer, clock=lambda: self.now)
        self.room.set_limit(REPLICA, slots)
        self.room.has_priorities = has_priorities

    def send(self, client, count=1, body=b"{}"):
        """Return those of `count` requests that may go to the replica now."""
        sent = []
        while len(sent) < count and self.room.choose(work := Work(client), [REPLICA]):
            self.room.begin(work, REPLICA, [body])
            sent.append(work)
        return sent


def after_a_chat(slots):
    model = Model(slots)
    model.room.end(*model.send("chat"))
    return model


@pytest.mark.parametrize(("slots", "taken"), [(4, 4), (16, 16), (64, 63)])
def test_photos_fill_the_engine_beside_a_rare_client(slots, taken):
    model = after_a_chat(slots)
    assert len(model.send("batch", 100, b"A" * 400_000)) == taken
    model.now = 31
    assert len(model.send("batch", 100)) == slots - taken


def test_two_batches_spare_nothing_for_each_other():
    model = Model(64)
    assert len(model.send("one", 30) + model.send("two", 100)) == 64


def test_a_request_takes_no_slot_while_the_engine_may_be_fetching_its_image():
    model = Model(4)
    sent = model.send("batch", 100, b'{"image_url": {"url": "https://photos.example/1"}}')
    assert len(sent) == 8
    for work in sent:
        model.room.first_token(work)
    model.room.end(sent[0])
    assert not model.send("batch")


def test_a_burst_of_streams_is_paced_only_beside_another_client():
    assert len(Model(256).send("batch", 100, STREAM)) == 100
    assert len(after_a_chat(256).send("batch", 100, STREAM)) == 2


def test_streams_that_link_to_images_are_not_paced():
    body = b'{"stream": true, "image_url": "https://photos.example/1"}'
    assert len(after_a_chat(256).send("batch", 100, body)) == 100


def test_a_slow_first_token_ends_the_pacing():
    model = after_a_chat(256)
    model.send("batch", 100, STREAM)
    model.now = 1
    assert len(model.send("batch", 100, STREAM)) == 100


@pytest.mark.parametrize(("first_token", "seconds"), [(0.02, 0.25), (0.25, 5.25)])
def test_a_burst_enters_as_fast_as_its_prompts_are_read_and_within_five_seconds(first_token, seconds):
    model, left = after_a_chat(1024), 1000
    while left:
        sent = model.send("batch", left, STREAM)
        left -= len(sent)
        model.now += first_token
        for work in sent:
            model.room.first_token(work)
    assert model.now == pytest.approx(seconds, abs=0.1)


@pytest.mark.parametrize(
    ("has_priorities", "concurrency", "passing"), [(True, 0, 7), (True, 8, 0), (False, 0, 0)]
)
def test_light_clients_pass_only_the_heavy_requests_of_an_engine_with_priorities(
    has_priorities, concurrency, passing
):
    model = Model(8, has_priorities=has_priorities)
    model.room.concurrency = concurrency
    assert len(model.send("batch", 100)) == 8
    assert sum(len(model.send(f"person{number}")) for number in range(100)) == passing


@pytest.mark.parametrize("gets_a_token", ["batch", "chat", "neither"])
def test_light_clients_lose_their_priority_while_they_keep_the_engine_from_a_batch(gets_a_token):
    model = Model(1024, has_priorities=True)
    sent = {"batch": model.send("batch", 100)[-1], "chat": model.send("chat")[0]}
    assert (sent["batch"].is_heavy, sent["chat"].is_heavy) == (True, False)
    model.now = 6
    if gets_a_token in sent:
        model.room.first_token(sent[gets_a_token])
    assert model.send("chat")[0].is_heavy is (gets_a_token == "neither")


def test_a_chat_is_light_beside_the_batch_of_another_gateway():
    model = Model(1024, has_priorities=True)
    model.room.set_peers("own", {"other": Load(0, ("digest",), {str(REPLICA): 100}, {})})
    assert not any(work.is_heavy for work in model.send("chat", 5))
