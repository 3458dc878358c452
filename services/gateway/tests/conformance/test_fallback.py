"""A fallback answers while a model can't. One gateway serves all tests, each with a pair of its own."""

from __future__ import annotations

import asyncio
import gzip
import json
import random
import time
from pathlib import Path
from typing import Any

import pytest
from noctaya_api.messages.turns import TurnNotice
from noctaya_kit import eventually

from .conftest import Supervisors
from .harness.backend import Call, hold
from .harness.client import ask, connected
from .harness.pairs import (
    BUSY,
    FINAL,
    OPENING,
    RESPONSES,
    Pair,
    answers,
    in_turn,
    marks,
    streams,
    written,
)
from .harness.services import chat, name_model, named_model


async def test_the_fallback_answers_in_a_long_pause_before_a_restart(two: Pair, tmp_path: Path) -> None:
    (tmp_path / "failure").write_text(json.dumps({"message": "killed", "restartAt": time.time() + 300}))
    await two.start(activationFailureFile=str(tmp_path / "failure"), fallbackAfter="10m")
    assert marks(await two.ask())[1:] == (two.spare, "failing")


async def test_the_fallback_answers_at_once_and_the_model_takes_over(two: Pair) -> None:
    await two.start()
    two.other.script = answers({"model": "x", "usage": {"prompt_tokens": 7, "completion_tokens": 3}})
    assert marks(await two.ask()) == (two.spare, two.spare, "starting")
    assert named_model(two.other.calls[0]) == f"org/{two.spare}"
    await two.rig.shows(two.model, demand=1, activating=True, held=0, pending=0)

    usage = await two.usage(two.spare)
    assert (usage.total.requests, usage.total.input_tokens, usage.total.waited) == (1, 7, 0)
    assert [tuple(dict(mark).values()) for mark in usage.fallback_for or ()] == [
        (two.model, "starting", 1, 7, 3)
    ]
    labels = f'fallback="{two.spare}",namespace="default",reason="starting",service="{two.model}"'
    assert f"noctaya_gateway_fallback_requests_total{{{labels}}} 1.0" in await two.metrics()
    assert f'noctaya_gateway_fallback_tokens_total{{direction="output",{labels}}} 3.0' in await two.metrics()
    own = await two.usage(two.model)
    assert (own.total.requests, own.idle_seconds) == (0, None)  # its idle time has not begun

    await two.rig.set_healthy(**{two.model: True})
    await two.rig.shows(two.model, demand=0)
    assert marks(await two.ask()) == (two.model, two.model, "")


@pytest.mark.parametrize(
    ("notice", "reason", "demand"),
    [
        ('{"state": "asleep"}', "asleep", 0),
        ('{"message": "12 GB"}', "downloading", 1),
        ('{"state": "failed"}', "failing", 0),
    ],
)
async def test_a_notice_is_the_reason(
    two: Pair, tmp_path: Path, notice: str, reason: str, demand: int
) -> None:
    await two.start(prewarmingFile=written(tmp_path / "notice", notice))
    assert marks(await two.ask()) == (two.spare, two.spare, reason)
    await two.rig.shows(two.model, demand=demand)


async def test_the_fallback_answers_while_a_model_on_standby_wakes(
    two: Pair, supervisors: Supervisors
) -> None:
    supervisor = supervisors()
    await two.rig.add(two.spare)
    await two.rig.add(two.model, fallback=two.spare, standbyPort=supervisor.port, requestsToWake=2)
    await two.rig.shows(two.spare, ready_endpoints=1)
    for _ in range(2):  # each wake needs its own requests
        await two.rig.shows(two.model, state="standby", fallback_problem="")
        calls = len(two.engine.calls)
        assert marks(await two.ask()) == (two.spare, two.spare, "few_requests")
        await two.rig.shows(two.model, state="standby", demand=0)
        assert marks(await two.ask()) == (two.spare, two.spare, "starting")
        await supervisor.hears(wanted=True)
        for state, reason in (("waiting", "queued"), ("waking", "starting")):
            supervisor.say(state)
            await supervisor.confirmed(wanted=True)
            assert marks(await two.ask()) == (two.spare, two.spare, reason)
        assert len(two.engine.calls) == calls

        supervisor.wake()
        await two.rig.shows(two.model, state="ready", demand=0)
        assert marks(await two.ask()) == (two.model, two.model, "")
        supervisor.say("standby")
        await supervisor.confirmed(wanted=False)


async def test_the_demand_outlasts_the_timeout_while_a_node_comes(two: Pair, tmp_path: Path) -> None:
    notice = TurnNotice(message="a node is coming", node=True).text()
    await two.start(prewarmingFile=written(tmp_path / "notice", notice), activationTimeout="50ms")
    assert marks(await two.ask())[2] == "queued"
    await asyncio.sleep(0.2)  # a longer pause only makes the test stricter
    activity = await two.rig.gateway.get_json("/noctaya/activity")
    assert activity["services"][f"default/{two.model}"]["waiting"] == 1
    await two.rig.shows(two.model, demand=1, activating=True)


async def test_a_full_model_and_one_that_rejects_cold_requests(two: Pair) -> None:
    await two.start(maxQueue=1, coldstartMode="reject", fallbackAfter="1h")
    assert marks(await two.ask())[2] == "starting"
    await two.rig.set_healthy(**{two.model: True})
    two.engine.script = hold
    async with connected(two.rig.gateway.port) as client:
        client.request(body=chat(two.model))
        await two.engine.call()
        assert marks(await two.ask())[2] == "full"


async def test_a_start_that_fails_sends_its_requests_to_the_fallback(two: Pair) -> None:
    await two.start(fallbackAfter="1h", activationTimeout="100ms")
    assert marks(await two.ask())[1] == two.spare
    await two.rig.shows(two.model, activating=False)
    two.rig.describe(two.model, fallbackAfter="0s", aliases=["changed"])
    await two.rig.shows(two.model, aliases=("changed",))
    assert marks(await two.ask())[2] == "failing"


@pytest.mark.parametrize("failure", FINAL)
async def test_a_request_that_the_fallback_refuses_waits_for_its_model(two: Pair, failure: str) -> None:
    await two.start(requestsToWake=5)
    two.other.script = FINAL[failure]
    assert marks(await two.waits_for_model()) == (two.model, two.model, "")
    assert (len(two.other.calls), two.engine.calls[0].data) == (1, chat(f"org/{two.model}"))
    assert (await two.usage(two.spare)).total.requests == 0
    assert f'failures_total{{fallback="{two.spare}",namespace="default",service="{two.model}"}} 1.0' in (
        await two.metrics()
    )


@pytest.mark.parametrize("kind", ["unreachable provider", "unreachable", "kept asleep"])
async def test_a_waiting_request_goes_to_a_fallback_that_is_back(
    two: Pair, tmp_path: Path, kind: str
) -> None:
    notice = tmp_path / "notice"
    if kind == "kept asleep":
        notice.write_text('{"state": "asleep"}')
    await two.start(spare={"prewarmingFile": str(notice)})
    if kind == "unreachable provider":
        await two.make_spare_remote()
    if kind != "kept asleep":
        await two.other.stop()
    async with connected(two.rig.gateway.port) as client:
        client.request(body=chat(two.model))
        await two.rig.shows(two.model, held=1)
        if kind == "kept asleep":
            notice.unlink()
        else:
            await two.other.start()
        assert marks(await client.reply()) == (two.spare, two.spare, "starting")


async def test_a_replica_that_is_called_ready_and_takes_no_connection_holds_no_request(two: Pair) -> None:
    await two.start(awake=True)
    two.engine.refuse()
    assert marks(await two.ask())[1] == two.spare


async def test_a_further_try_heeds_retry_after_and_keeps_the_place_in_the_queue(two: Pair) -> None:
    async def is_busy(call: Call) -> None:
        call.reply(status=b"429 No", headers=[(b"Retry-After", b"2")])

    await two.start()
    await two.make_spare_remote()
    two.other.script = in_turn(is_busy, hold)
    async with connected(two.rig.gateway.port) as client:
        client.request(body=chat(two.model, stream=True))
        call = await two.other.call(2)
        assert call.at - two.other.calls[0].at > 1.9
        await two.rig.shows(two.model, pending=1, held=0)
        call.send_event_stream_head()
        call.send_chunk(b'data: {"model":"x"}\n\n')
        await two.rig.shows(two.model, pending=0, demand=1)


@pytest.mark.parametrize("remote", [False, True], ids=["own", "remote"])
@pytest.mark.parametrize("early", [False, True], ids=["late takeover", "early takeover"])
async def test_every_request_gets_one_answer_whatever_the_fallback_does(
    two: Pair, remote: bool, early: bool
) -> None:
    chance = random.Random(2 * remote + early)
    ends = [chance.choice([name_model, chance.choice([*FINAL.values()])]) for _ in range(24)]
    plans = [in_turn(*chance.choices(BUSY, k=chance.randrange(2)), end) for end in ends]
    await two.start()
    if remote:
        await two.make_spare_remote()
    two.other.script = lambda call: plans[json.loads(call.data)["seed"]](call)

    async def answerer(number: int) -> str:
        await asyncio.sleep(chance.random() / 2)
        body = {"model": two.model, "seed": number, "stream": number % 2 == 1}
        data = (await two.ask(body=json.dumps(body).encode())).data
        documents = [json.loads(line.removeprefix(b"data: ")) for line in data.splitlines() if b"{" in line]
        assert len(documents) == 1 + number % 2, data
        (model,) = {document["model"] for document in documents}
        return str(model)

    requests = [asyncio.create_task(answerer(number)) for number in range(len(ends))]
    if early:
        await two.other.call(8)
    else:  # no request waits for the model while the fallback would answer it
        await asyncio.wait(
            [request for request, end in zip(requests, ends, strict=True) if end is name_model]
        )
    two.engine.set_healthy(True)
    models = await asyncio.gather(*requests)
    at_model = sorted(json.loads(call.data)["seed"] for call in two.engine.calls)
    assert at_model == [number for number, model in enumerate(models) if model == two.model]
    assert early or models == [two.spare if end is name_model else two.model for end in ends]


@pytest.mark.parametrize("kind", ["failure", "unknown name", "key"])
async def test_the_models_error_says_why_the_fallback_did_not_answer(
    two: Pair, tmp_path: Path, kind: str
) -> None:
    keys = {"clientApiKeyFile": written(tmp_path / "keys", "a-key\n")} if kind == "key" else None
    await two.start(activationTimeout="100ms", hosts=[f"{two.model}.test"], spare=keys)
    two.other.script = FINAL["500"]
    body = chat("unknown" if kind == "unknown name" else two.model)
    reply = await two.ask(host=f"{two.model}.test".encode(), body=body)
    expected = {
        "failure": f"{two.spare!r} could not answer: The model server answered with the status 500.",
        "unknown name": f"takes only requests that name the model {two.model!r}.",
        "key": "",
    }
    assert (reply.status, reply.json()["error"]["message"].partition(" The fallback ")[2]) == (
        503,
        expected[kind],
    )


async def test_a_refusal_that_no_remedy_mends_stays_hidden(two: Pair) -> None:
    await two.start()
    await two.make_spare_remote()
    two.other.script = answers({"error": "stream_options is unknown"}, b"422 No")
    for _ in range(2):
        await two.rig.set_healthy(**{two.model: False})
        reply = await two.waits_for_model(body=chat(two.model, stream=True))
        assert (reply.status, b"unknown" in reply.data) == (200, False)
    assert [b"stream_options" in call.data for call in two.other.calls] == [True, False] * 2


@pytest.mark.parametrize("awake", [True, False], ids=["silent", "asleep"])
async def test_a_late_fallback_is_left_when_the_model_is_ready(two: Pair, awake: bool) -> None:
    # A silent fallback has stalled after ten times its `stallTimeout`, and the model must be ready before.
    await two.start(requestsToWake=5, spare={"stallTimeout": "4s" if awake else "1s", "healthy": awake})
    two.other.script = hold
    async with connected(two.rig.gateway.port) as client:
        client.request(body=chat(two.model))
        await two.rig.shows(two.spare, pending=1)
        two.engine.set_healthy(True)
        assert marks(await client.reply()) == (two.model, two.model, "")
    stalls = f'upstream_errors_total{{kind="stall",namespace="default",service="{two.spare}"}} 1.0'
    assert stalls not in await two.metrics()


@pytest.mark.parametrize("remote", [False, True], ids=["own", "remote"])
@pytest.mark.parametrize(
    "sends", [b"", b": wait\n\n" + OPENING, b"\n\n"], ids=["nothing", "events", "blanks"]
)
async def test_the_model_answers_when_it_is_ready_before_the_fallback_has_content(
    two: Pair, remote: bool, sends: bytes
) -> None:
    await two.start(spare={"stallTimeout": "1h"})
    if remote:
        await two.make_spare_remote()
    two.other.script, stream = hold, OPENING in sends
    async with connected(two.rig.gateway.port) as client:
        client.request(body=chat(two.model, stream=stream))
        call = await two.other.call()
        if sends:
            media = b"text/event-stream" if stream else b"application/json"
            call.send_head(headers=((b"Content-Type", media), (b"Transfer-Encoding", b"chunked")))
            call.send_chunk(sends)
        two.engine.set_healthy(True)
        reply = await client.reply()
    assert (reply.status, reply.head.one("x-noctaya-fallback"), b"wait" in reply.data) == (200, None, False)
    assert len(two.engine.calls) == 1
    await eventually(lambda: not call.wire.open, what="the fallback's connection is closed")
    labels = f'fallback="{two.spare}",namespace="default",service="{two.model}"'
    assert f"failures_total{{{labels}}} 0.0" in await two.metrics()


async def test_content_that_comes_late_reaches_the_client_with_all_before_it(two: Pair) -> None:
    await two.start()
    content = b'data: {"choices":[{"delta":{"content":"hi"}}]}\n\n'
    two.other.script = streams(b": wait\n\n", OPENING[:9], OPENING[9:], content, b"data: [DONE]\n\n")
    assert OPENING + content in (await two.ask(body=chat(two.model, stream=True))).data


async def test_a_late_fallback_starts_a_model_that_had_too_few_requests(two: Pair) -> None:
    await two.start(requestsToWake=5, spare={"stallTimeout": "2s"})
    two.other.script = hold
    async with connected(two.rig.gateway.port) as client:
        client.request(body=chat(two.model))
        await two.rig.shows(two.model, activating=True, demand=1)
        two.engine.set_healthy(True)
        assert marks(await client.reply()) == (two.model, two.model, "")


async def test_a_full_model_does_not_take_a_request_back_from_the_fallback(two: Pair) -> None:
    await two.start(awake=True, maxQueue=1)
    two.engine.script = two.other.script = hold
    async with connected(two.rig.gateway.port) as client:
        async with connected(two.rig.gateway.port) as first:
            first.request(body=chat(two.model))
            await two.engine.call()
            client.request(body=chat(two.model))
            call = await two.other.call()
        await two.rig.shows(two.model, pending=0)
        await asyncio.sleep(0.6)  # a longer pause only makes the test stricter
        call.reply(b'{"model":"x"}')
        assert marks(await client.reply()) == (two.spare, two.spare, "full")


@pytest.mark.parametrize("problem", ["unreadable", "refused"])
async def test_a_waiting_request_tries_again_when_the_providers_key_is_mended(
    two: Pair, tmp_path: Path, problem: str
) -> None:
    async def checks_key(call: Call) -> None:
        is_right = call.head.one("authorization") == b"Bearer right"
        await (name_model if is_right else answers({}, b"401 No"))(call)

    key = tmp_path / "key"
    if problem == "refused":
        key.write_text("wrong")
    await two.start()
    await two.make_spare_remote(engineApiKeyFile=str(key))
    two.other.script = checks_key
    async with connected(two.rig.gateway.port) as client:
        client.request(body=chat(two.model))
        await two.rig.shows(two.model, held=1)
        key.write_text("right\n")
        assert marks(await client.reply()) == (two.spare, two.spare, "starting")


@pytest.mark.parametrize("order", ["own first", "remote first", "own missing"])
async def test_a_request_that_declines_reaches_no_remote_model_of_a_list(two: Pair, order: str) -> None:
    alias, rank = f"fast-{two.model}", int(order != "remote first")
    await two.start(aliasRanks={} if order == "own missing" else {alias: 1 - rank})
    await two.make_spare_remote(aliasRanks={alias: rank})
    declined = {"body": chat(alias), "headers": [(b"x-noctaya-fallback", b"never")]}
    if order == "own missing":
        assert "declines" in (await two.ask(**declined)).json()["error"]["message"]
    else:
        assert marks(await two.waits_for_model(**declined))[1] == two.model
    assert two.other.calls == []
    assert (await two.ask(**{**declined, "body": chat(two.spare)})).status == 200  # by its own name


@pytest.mark.parametrize("line", ["body", "spare"])
async def test_a_waiting_request_does_not_go_to_a_former_fallback(two: Pair, line: str) -> None:
    await two.start(hosts=[f"{two.model}.test"], spare={"healthy": line == "body"})
    body = chat(two.model)
    async with connected(two.rig.gateway.port) as client:
        headers = [(b"Content-Length", b"%d" % len(body)), (b"Expect", b"100-continue")]
        client.request(host=f"{two.model}.test".encode(), headers=headers, body=None)
        assert (await client.head()).status == 100
        if line == "spare":
            client.send(body)
            await two.rig.shows(two.spare, held=1)
        two.rig.describe(two.model, fallback="another")
        await two.rig.shows(two.model, fallback="another")
        if line == "body":
            client.send(body)
        await two.rig.set_healthy(**{two.spare: True})
        await two.rig.shows(two.model, held=1)
        two.engine.set_healthy(True)
        assert marks(await client.reply())[1] == two.model
    assert two.other.calls == []


async def test_an_answer_that_has_begun_is_never_repeated(two: Pair) -> None:
    async def breaks(call: Call) -> None:
        call.send_event_stream_head()
        call.send_chunk(b'data: {"model":"x"}\n\n')
        call.wire.close()

    await two.start()
    two.other.script = breaks
    assert b'"error"' in (await two.ask(body=chat(two.model, stream=True))).data
    await two.rig.set_healthy(**{two.model: True})
    assert two.engine.calls == []


@pytest.mark.parametrize("refuses", [False, True])
async def test_a_head_that_heartbeats_have_sent_names_no_service(two: Pair, refuses: bool) -> None:
    await two.start(fallbackAfter="300ms", heartbeatInterval="20ms")
    if refuses:
        two.other.script = answers({"error": "secret"}, b"500 No")
    async with connected(two.rig.gateway.port) as client:
        client.request(body=chat(two.model, stream=True))
        assert (await client.head()).one("x-noctaya-service") is None
        await two.other.call()
        if refuses:
            two.engine.set_healthy(True)
        lines = (await client.stream_to_end()).data.splitlines()
    models = [json.loads(line[5:])["model"] for line in lines if line.startswith(b"data: {")]
    assert models == [two.model if refuses else two.spare] * 2


@pytest.mark.parametrize("first", ["model", "spare"])
async def test_of_two_sleeping_models_the_first_that_is_ready_answers(two: Pair, first: str) -> None:
    await two.start(spare={"healthy": False})
    name = getattr(two, first)
    async with connected(two.rig.gateway.port) as client:
        client.request(body=chat(two.model))
        for each in (two.model, two.spare):
            await two.rig.shows(each, held=1, activating=True)
        two.rig.backends[name].set_healthy(True)
        assert marks(await client.reply())[:2] == (name, name)
    assert len(two.engine.calls + two.other.calls) == 1


async def test_only_enough_requests_start_the_model(two: Pair) -> None:
    await two.start(requestsToWake=3)
    assert [marks(await two.ask())[2] for _ in range(2)] == ["few_requests"] * 2
    assert (
        f'activation_events_total{{namespace="default",service="{two.model}"}} 1' not in await two.metrics()
    )
    await two.rig.shows(two.model, demand=0, activating=False)
    assert marks(await two.ask())[2] == "starting"
    await two.rig.shows(two.model, demand=1)


@pytest.mark.parametrize("kind", ["declined", "embeddings", "adapter", "follow-up", "conversation", "task"])
async def test_some_requests_stay_with_their_model(two: Pair, kind: str) -> None:
    await two.start(requestsToWake=5, spare={"tasks": ["embed"]} if kind == "task" else None)

    def response(**members: str) -> dict[str, Any]:
        return {"target": RESPONSES, "body": json.dumps({"model": two.model, **members}).encode()}

    options: dict[str, dict[str, Any]] = {
        "declined": {"headers": [(b"X-Noctaya-Fallback", b"never")]},
        "embeddings": {"target": b"/v1/embeddings"},
        "adapter": {"body": chat(f"{two.model}-lora")},
        "follow-up": response(previous_response_id="resp_1"),
        "conversation": response(conversation="conv_1"),
    }
    assert marks(await two.waits_for_model(**options.get(kind, {})))[1] == two.model
    assert two.other.calls == []


@pytest.mark.parametrize("remote", [False, True], ids=["own", "remote"])
async def test_a_response_of_the_fallback_is_continued_there(two: Pair, remote: bool) -> None:
    await two.start()
    if remote:
        await two.make_spare_remote()
    stored = {"id": f"resp_{two.spare}", "model": "x"}
    two.other.script, two.other.documents[f"/v1/responses/{stored['id']}"] = answers(stored), stored
    assert marks(await two.ask(target=RESPONSES)) == (two.spare, two.spare, "starting")
    await two.rig.set_healthy(**{two.model: True})
    for previous, expected in ((stored["id"], (two.spare, "follow_up")), ("resp_own", (two.model, ""))):
        body = json.dumps({"model": two.model, "previous_response_id": previous}).encode()
        assert marks(await two.ask(target=RESPONSES, body=body))[1:] == expected
    two.other.script = answers({"error": "later"}, b"429 No")  # no other model has the history
    body = json.dumps({"model": two.model, "previous_response_id": stored["id"]}).encode()
    assert (await two.ask(target=RESPONSES, body=body)).status == 429


async def test_a_key_must_open_both_is_limited_and_reaches_no_engine(two: Pair, tmp_path: Path) -> None:
    await two.start(
        clientApiKeyFile=written(tmp_path / "a", "for-both\nfor-one\n"),
        engineApiKeyFile=written(tmp_path / "b", "engine-key\n"),
        keyRequestsPerMinute=2,
        spare={"clientApiKeyFile": written(tmp_path / "c", "for-both\n"), "keyRequestsPerMinute": 9},
    )
    both = [(b"Authorization", b"Bearer for-both")]
    assert [(await two.ask(headers=both)).status for _ in range(3)] == [200, 200, 429]
    assert [call.head.one("authorization") for call in two.other.calls] == [None, None]
    assert (await two.usage(two.spare)).keys["key-1"].requests == 2
    assert marks(await two.waits_for_model(headers=[(b"Authorization", b"Bearer for-one")]))[1] == two.model


@pytest.mark.parametrize("file", ["a", "b"], ids=["same file", "own file"])
async def test_the_limits_of_each_key_file_apply_once(two: Pair, tmp_path: Path, file: str) -> None:
    limits = {"keyRequestsPerMinute": 2}
    await two.start(
        clientApiKeyFile=written(tmp_path / "a", "a-key\n"),
        keyRequestsPerMinute=2 if file == "a" else 9,
        spare={"clientApiKeyFile": written(tmp_path / file, "a-key\n"), **limits},
    )
    key = [(b"Authorization", b"Bearer a-key")]
    assert [marks(await two.ask(headers=key))[1] for _ in range(2)] == [two.spare] * 2
    if file == "b":
        assert marks(await two.waits_for_model(headers=key))[1] == two.model


async def test_an_open_model_does_not_open_its_fallback(two: Pair, tmp_path: Path) -> None:
    await two.start(spare={"clientApiKeyFile": written(tmp_path / "a", "a-key\n"), "keyRequestsPerMinute": 1})
    key = [(b"Authorization", b"Bearer a-key")]
    assert marks(await two.ask(headers=key))[1] == two.spare
    assert (await two.usage(two.spare)).total.requests == 1
    for headers in ([], key):  # without the key, and beyond its limit
        await two.rig.set_healthy(**{two.model: False})
        assert marks(await two.waits_for_model(headers=headers))[1] == two.model


async def test_every_way_to_a_model_leads_to_its_fallback(two: Pair) -> None:
    await two.start(hosts=["chat.test"], listenAddr="127.0.0.1:0", aliasRanks={"any": 0})
    await two.rig.add("second", healthy=False, aliasRanks={"any": 1})
    await two.rig.shows("second", state="cold")
    large = b'{"messages":[{"content":"%b"}],"model":"%b"}' % (b"A" * 3_000_000, two.model.encode())
    zipped = {"body": gzip.compress(chat(two.model)), "headers": [(b"Content-Encoding", b"gzip")]}
    replies = [
        await two.ask(**options)
        for options in ({"host": b"chat.test"}, {"body": chat("any")}, {"body": large}, zipped)
    ]
    replies.append(await ask(two.rig.gateway.own_ports[f"default/{two.model}"], body=chat(two.model)))
    assert {marks(reply) for reply in replies} == {(two.spare, two.spare, "starting")}
    assert {named_model(call) for call in two.other.calls} == {f"org/{two.spare}"}


async def test_a_cycle_is_not_followed_and_a_missing_fallback_is_reported(two: Pair) -> None:
    await two.start(spare={"fallback": two.model})
    two.other.script = answers({}, b"503 No")
    assert marks(await two.waits_for_model())[1] == two.model
    assert two.other.calls[0].head.one("x-noctaya-fallback") == b"never"
    two.rig.remove(two.spare)
    await two.rig.shows(two.model, fallback_problem=f"the fallback {two.spare} is not served here")
    assert f'fallback_missing{{namespace="default",service="{two.model}"}} 1.0' in await two.metrics()


async def test_the_status_of_a_model_says_why_its_fallback_fails(two: Pair, tmp_path: Path) -> None:
    async def failure() -> str:
        page = await two.rig.gateway.ask(b"GET", b"/noctaya/services", body=None)
        listed = {each["name"]: each for each in json.loads(page.data)["services"]}
        return str(listed[two.model].get("fallbackFailure", ""))

    await two.start()
    key = tmp_path / "key"
    two.rig.remove(two.spare)
    two.rig.describe(two.spare, remoteUrl=two.other.url + "/v1", aliases=["far"], engineApiKeyFile=str(key))
    await two.rig.shows(two.spare, aliases=("far",))
    assert "the key for the remote model can't be read" in await failure()
    key.write_text("sk-0123456789abcdef")
    await two.rig.shows(two.model, fallback_failure="")
    two.other.script = answers({}, b"401 No")
    await two.waits_for_model()
    assert "401" in await failure()


async def test_a_client_that_leaves_ends_the_request_at_the_fallback(two: Pair) -> None:
    await two.start()
    two.other.script = hold
    async with connected(two.rig.gateway.port) as client:
        client.request(body=chat(two.model))
        call = await two.other.call()
    await eventually(lambda: not call.wire.open, what="the fallback's connection is closed")
