"""Rule G22 in virtual time: an engine that goes bad is found, and a healthy one is left alone."""

import asyncio
import json
from unittest.mock import patch

import pytest
from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.proof.prover import Prover

from .sick_engines import CHAT, Scene, by_path, hangs, replies, streams

pytestmark = pytest.mark.looptime

ROLE = b'data: {"choices":[{"delta":{"role":"assistant","content":null}}]}\n\n'
TOKEN = b'data: {"choices":[{"delta":{"content":"error"}}]}\n\n'
ERROR = b'data: {"error":{"message":"no memory","code":500}}\n\n'
DONE = b"data: [DONE]\n\n"
CREATED = b'event: response.created\ndata: {"type":"response.created","response":{"error":null}}\n\n'
FAILED = b'event: response.failed\ndata: {"response":{"error":{"code":"server_error"}}}\n\n'
EMBED = "/v1/embeddings"
LLAMA = {"data": [{"id": "m", "owned_by": "llamacpp"}]}


@pytest.fixture
async def scene(tmp_path):
    made = Scene(tmp_path)
    yield made
    await made.service.stop()


async def test_errors_lead_to_a_verdict_and_a_held_request_reaches_the_next_engine_once(scene):
    await scene.start()
    await scene.ask_in_turn(1)
    scene.engine.script = replies(500)
    await scene.ask_in_turn(2)
    assert not scene.engine.probes
    await scene.ask_in_turn(1)
    assert await scene.after(0) == "failedBeside errors"
    assert scene.service.ready, "only a notice closes it"

    scene.notify(scene.engine)
    held = scene.ask("held")
    assert await scene.after(1) == "failedAlone errors"
    assert held.status is None
    scene.engine.script = replies(200)
    assert await scene.after(11) == "cleared"
    assert (held.status, scene.engine.clients.count("held")) == (200, 1)
    assert scene.report().answered_probe == (scene.engine.address,)
    scene.notify()
    assert await scene.after(0) == ""


@pytest.mark.parametrize(
    ("path", "pieces", "errors"),
    [
        (CHAT, [ROLE, ERROR, DONE], [3]),
        (CHAT, [TOKEN * 9 + ERROR], [3]),
        ("/api/chat", [ROLE, ERROR, DONE], [3]),
        ("/v1/responses", [CREATED, FAILED], [3]),
        ("/v1/messages", [b'event: error\ndata: {"type":"error","error":{"type":"api_error"}}\n\n'], [3]),
        (CHAT, [ERROR.replace(b"500", b"400"), DONE], []),
        (CHAT, [TOKEN, DONE], []),
    ],
)
async def test_server_errors_inside_streams_count(scene, path, pieces, errors):
    scene.engine.documents["/v1/models"] = LLAMA
    await scene.start()
    scene.engine.script = replies(500)
    scene.engine.scripts["chat"] = streams(*pieces)
    await scene.ask_in_turn(3, path=path)
    assert [each.errors for each in scene.report().failing] == errors
    assert bool(scene.report().suspects) == bool(errors)


@pytest.mark.parametrize("piece", [ROLE, b": ping\n\n", CREATED])
async def test_heads_openings_comments_and_helpers_are_no_output(scene, piece):
    scene.engine.documents["/v1/models"] = LLAMA
    await scene.start()
    scene.engine.script = streams(*[piece] * 100, pause=7)
    scene.engine.scripts["counter"] = replies(200)
    await scene.ask_in_turn(2, seconds=30.5)
    scene.ask("counter", "/tokenize")
    assert await scene.after(59) == ""
    assert await scene.after(2) == "failedBeside silence"
    scene.notify(scene.engine)
    assert await scene.after(19) == "closed silence"
    assert await scene.after(2) == "failedAlone silence"


async def test_a_stream_that_stops_after_some_tokens_counts_as_silence(scene):
    await scene.start(stall_timeout=0)
    scene.engine.scripts["chat"] = streams(TOKEN, *[b": ping\n\n"] * 50, pause=2)
    await scene.ask_in_turn(1, seconds=65)
    await asyncio.sleep(1)
    assert len(scene.engine.probes) == 1


async def test_output_for_anyone_prevents_a_probe_and_refutes_a_notice(scene):
    await scene.start()
    scene.engine.script = hangs
    scene.engine.scripts["slow"] = streams(*[TOKEN] * 100, pause=3)
    scene.ask("slow")
    await scene.ask_in_turn(4, seconds=30)
    scene.notify(scene.engine)
    assert scene.service.ready
    assert await scene.after(1) == "cleared"
    assert not scene.engine.probes


async def test_a_long_answer_ends_before_any_verdict(scene):
    await scene.start()
    scene.engine.script = replies(500)
    scene.engine.scripts["long"] = replies(200, after=40)
    long = scene.ask("long")
    scene.notify(scene.engine)
    assert await scene.after(39) == "closed errors"
    assert await scene.after(2) == "cleared"
    assert long.status == 200


async def test_a_background_response_is_no_output_and_delays_the_verdict(scene):
    await scene.start()
    scene.engine.script = replies(500)
    scene.engine.scripts["chat"] = replies(200, {"status": "queued", "usage": None})
    await scene.ask_in_turn(1, path="/v1/responses")
    scene.notify(scene.engine)
    assert await scene.after(10) == "closed errors"


@pytest.mark.parametrize("good_client", ["good", ""], ids=["beside a good one", "alone"])
async def test_a_client_that_gets_only_errors_harms_no_replica(scene, good_client):
    await scene.start(replicas=2)
    engines = (scene.engine, scene.other)
    for engine in engines:
        engine.scripts["bad"] = replies(500)
    for _ in range(40):
        await scene.ask_in_turn(8, seconds=0.1, client="bad")
        report = scene.report()
        assert not report.suspects
        assert not any(each.lasting or each.answered_elsewhere for each in report.failing)
        if good_client:
            scene.ask(good_client)
            scene.ask(good_client)
            await asyncio.sleep(0.1)
    assert 1 <= max(len(engine.probes) for engine in engines) <= 4
    assert scene.engine.clients.count("good") == scene.other.clients.count("good")


async def test_a_replica_that_answers_only_the_probe_is_compared_with_another(scene):
    await scene.start(replicas=2)
    scene.engine.scripts["chat"] = replies(500)
    for _ in range(30):
        scene.ask()
        await scene.ask_in_turn(1, seconds=1)
    (failing,) = scene.report().failing
    assert scene.engine.probes
    assert failing.lasting
    assert failing.answered_elsewhere


@pytest.mark.parametrize(
    ("tasks", "script", "is_suspect"),
    [
        ("generate", by_path({CHAT: 500, "/v1/completions": 200}), False),
        ("generate", by_path({CHAT: 400, "/v1/completions": 500}), True),
        ("generate", replies(401), False),
        ("embed", by_path({EMBED: 500}, otherwise=200), True),
        ("rerank", by_path({"/v1/rerank": 500, "/rerank": 400}, otherwise=200), True),
        ("transcribe", by_path({"/v1/audio/transcriptions": 500}, otherwise=200), True),
        ("", by_path({"/rerank": 200}, otherwise=500), False),
        ("", by_path({EMBED: 400}, otherwise=500), False),
        ("", by_path({CHAT: 500}, otherwise=501), True),
        ("", replies(404), False),
    ],
)
async def test_a_probe_fails_only_if_no_route_of_the_task_works(scene, tasks, script, is_suspect):
    await scene.start(tasks=tasks)
    scene.engine.script = script
    scene.engine.scripts["chat"] = replies(500)
    await scene.ask_in_turn(3, path="/invocations")
    assert scene.engine.probes
    assert bool(await scene.after(1)) == is_suspect


@pytest.mark.parametrize(("has_control_plane", "found"), [(True, "failedBeside errors"), (False, "")])
async def test_a_replica_that_has_never_answered_is_probed_at_its_first_error(
    scene, has_control_plane, found
):
    await scene.start(**{} if has_control_plane else {"running_replicas_file": None})
    scene.engine.script = replies(500)
    await scene.ask_in_turn(1)
    assert await scene.after(0) == found


async def test_a_replica_that_fails_only_chats_is_shown_until_it_answers_a_client(scene):
    await scene.start(tasks="generate")
    scene.engine.script = by_path({CHAT: 500, "/v1/completions": 200})
    await scene.ask_in_turn(1)
    assert await scene.after(0) == ""
    assert [each.lasting for each in scene.report().failing] == [True]
    await scene.ask_in_turn(1, path="/v1/completions")
    await scene.ask_in_turn(3, seconds=6)
    assert not scene.report().failing


@pytest.mark.parametrize("is_listed", [True, False], ids=["listed", "gone from DNS"])
async def test_an_engine_that_fails_its_health_checks_and_its_inference_is_condemned(scene, is_listed):
    await scene.start(tasks="embed", probe_interval=2)
    await asyncio.sleep(3)
    scene.engine.script = replies(424)
    scene.engine.pages["/health"] = replies(503)
    assert await scene.after(20) == ""
    if not is_listed:
        scene.service.balancer.set_addresses([])
        scene.service.watch._prober.follow()
    assert await scene.after(20) == "failedBeside errors"
    scene.notify(scene.engine)
    assert await scene.after(1) == "failedAlone errors"
    assert scene.report().suspects[0].status == 424


@pytest.mark.parametrize(("health", "inference"), [(200, 424), (503, 200)])
async def test_one_of_the_two_is_no_cause(scene, health, inference):
    """A healthy TEI answers 424 to a task that its model lacks."""
    await scene.start(tasks="embed", probe_interval=2)
    await asyncio.sleep(3)
    scene.engine.script = replies(inference)
    scene.engine.pages["/health"] = replies(health)
    await scene.ask_in_turn(3, path=EMBED)
    assert await scene.after(45) == ""
    scene.notify(scene.engine)
    assert await scene.after(1) == "cleared"


async def test_an_earlier_answer_shows_an_unknown_task(scene):
    await scene.start()
    await scene.ask_in_turn(1)
    scene.engine.script = by_path({EMBED: 400}, otherwise=500)
    await scene.ask_in_turn(3)
    assert await scene.after(1) == "failedBeside errors"


@pytest.mark.parametrize("loaded", [[], ["other:1b"]])
async def test_ollama_is_asked_only_for_a_model_that_it_has_loaded(scene, loaded):
    scene.engine.documents |= {
        "/v1/models": {"data": [{"id": name, "owned_by": "library"} for name in ("m:latest", "other:1b")]},
        "/api/ps": {"models": [{"name": name} for name in loaded]},
    }
    await scene.start()
    scene.engine.scripts["chat"] = replies(500)
    await scene.ask_in_turn(3)
    assert [json.loads(probe.body)["model"] for probe in scene.engine.probes] == loaded
    assert await scene.after(1) == ""


@pytest.mark.parametrize(
    ("second", "chosen"),
    [
        ({}, 1),
        ({"id_task": 9, "n_prompt_tokens": 30}, 1),
        ({"id_task": 9}, None),
        ({"is_processing": True}, None),
    ],
)
async def test_a_probe_spares_the_slot_of_a_long_conversation(scene, second, chosen):
    long = {"id": 0, "is_processing": False, "id_task": 1, "n_prompt_tokens": 9000}
    slots = [long, {"id": 1, "is_processing": False} | second]
    scene.engine.documents |= {"/v1/models": LLAMA, "/slots": slots}
    await scene.start()
    scene.notify(scene.engine)
    assert await scene.after(1) == "cleared"
    assert json.loads(scene.engine.probes[0].body).get("id_slot") == chosen


async def test_the_backup_address_does_not_lead_around_a_closed_replica(scene):
    await scene.start()
    balancer = scene.service.balancer
    backup = Address("h", 80)
    balancer.set_addresses(balancer.replicas, [backup])
    balancer.mark(backup, ready=True)
    scene.engine.script = hangs
    scene.notify(scene.engine)
    await scene.ask_in_turn(1)
    assert not scene.backup.clients


async def test_a_wait_that_runs_out_at_a_closed_replica_is_no_failed_start(scene):
    await scene.start(activation_timeout=5)
    scene.engine.script = hangs
    scene.notify(scene.engine)
    await scene.ask_in_turn(1, seconds=6)
    assert not scene.service.activation.paused


async def test_a_probe_is_no_demand_and_a_turn_ends_it_with_its_timer(scene):
    await scene.start()
    scene.engine.script = hangs
    scene.engine.scripts["chat"] = replies(500)
    await scene.ask_in_turn(3)
    await asyncio.sleep(5)
    (probe,) = scene.engine.probes
    report = scene.report()
    assert (report.demand, report.running, probe.is_closing()) == (0, 0, False)
    assert report.busy_seconds < 1
    assert scene.service.idle > 5

    scene.service.balancer.drain(frozenset())
    await asyncio.sleep(0.2)
    assert probe.is_closing()
    with patch.object(Prover, "_review") as review:
        await asyncio.sleep(30)
    assert not review.called


@pytest.mark.parametrize(
    ("script", "found"), [(hangs, "failedBeside silence"), (streams(*[TOKEN] * 50, pause=3), "")]
)
async def test_clients_that_give_up_in_line_raise_a_suspicion_unless_there_is_output(scene, script, found):
    await scene.start(concurrency=1)
    scene.engine.script = script
    first = scene.ask("first")
    await scene.ask_in_turn(2, seconds=31)
    assert await scene.after(61) == found
    assert bool(scene.engine.probes) == bool(found)
    assert (first.status, scene.engine.clients) == (None, ["first"])


async def test_a_request_waits_out_the_long_answer_of_a_closed_replica(scene):
    await scene.start(concurrency=1, activation_timeout=5)
    scene.engine.script = hangs
    scene.engine.scripts = {"long": replies(200, after=20), "patient": replies(200)}
    callers = [scene.ask("long"), scene.ask("patient")]
    scene.notify(scene.engine)
    callers.append(scene.ask("patient"))
    assert await scene.after(22) == "cleared"
    assert [each.status for each in callers] == [200, 200, 200]


async def test_good_and_bad_requests_of_one_client_are_no_comparison(scene):
    await scene.start(replicas=2)
    for engine in (scene.engine, scene.other):
        engine.script = lambda wire: replies(500 if b"poor" in wire.body else 200)(wire)
    for good_ones in (1, 1, 1, 2, 3, 3):
        await scene.ask_in_turn(1, text="poor")
        await scene.ask_in_turn(good_ones, text="good")
        await asyncio.sleep(12)
    assert [each.count for each in scene.service.balancer.streaks.open.values()] == [6]
    assert not scene.report().failing


async def test_a_response_that_a_closed_replica_may_hold_is_not_called_missing(scene):
    await scene.start(replicas=2)
    scene.engine.script = hangs
    scene.other.script = replies(404)
    scene.notify(scene.engine)
    caller = scene.ask(path="/v1/responses/resp_1/cancel")
    await asyncio.sleep(1)
    assert caller.status == 503


@pytest.mark.parametrize(("stream", "found"), [(True, "failedBeside silence"), (False, "")])
async def test_a_silent_stream_raises_a_suspicion_although_its_client_stays(scene, stream, found):
    await scene.start(stall_timeout=600)
    scene.engine.script = hangs
    scene.ask(stream=stream)
    assert await scene.after(230) == ""
    assert not scene.engine.probes
    assert await scene.after(75) == found
    assert await scene.after(900) == found
