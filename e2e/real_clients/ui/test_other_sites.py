"""What pages of this machine and of other sites get from a `noctaya run`, in a real browser."""

import json
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
from noctaya_browser.processes import Served
from noctaya_kit import LocalServer, json_lines, until
from playwright.sync_api import BrowserContext

from .conftest import KEY, SERVICES
from .engine import MARKUP
from .test_page import EmptyPage

pytestmark = pytest.mark.timeout(900)  # it may be the test that starts the run and the browser
MODEL = "untouched"
WAYS = """async ([gateway, model]) => {
  const body = JSON.stringify({model, messages: [{role: "user", content: "hi"}], max_tokens: 1});
  const chat = `${gateway}/v1/chat/completions`;
  const sent = (url, options) =>
    fetch(url, {signal: AbortSignal.timeout(100000), ...options}).then((answer) => answer.text(), () => "");
  const loaded = (tag, src) => new Promise((done) => {
    const element = Object.assign(document.createElement(tag), {src, onload: done, onerror: done});
    document.body.append(element);
  });
  await sent(chat, {method: "POST", body});
  await sent(chat, {method: "POST", body, mode: "no-cors", referrerPolicy: "no-referrer"});
  await sent(`${gateway}/v1/models`, {referrerPolicy: "no-referrer", headers: {"user-agent": "curl/8"}});
  await sent(`${gateway}/noctaya/services`);
  await loaded("img", `${gateway}/metrics`);
  await loaded("iframe", `${gateway}/api/tags`);
  return new Promise((done) => {
    const socket = new WebSocket(`${gateway.replace("http", "ws")}/v1/realtime?model=${model}`);
    socket.onopen = socket.onerror = (event) => done(event.type);
  });
}"""
CHAT_APP = """async ([gateway, key]) => {
  const headers = {"content-type": "application/json", authorization: `Bearer ${key}`};
  const list = await (await fetch(`${gateway}/models`, {headers, credentials: "include"})).json();
  const body = JSON.stringify({model: "nearby", messages: [{role: "user", content: "hi"}], stream: true});
  const answer = await fetch(`${gateway}/chat/completions`, {method: "POST", headers, body});
  let stream = "";
  for await (const part of answer.body.pipeThrough(new TextDecoderStream())) stream += part;
  return {models: list.data.map((each) => each.id), stream};
}"""


def test_a_page_on_localhost_lists_the_models_and_streams_an_answer(
    context: BrowserContext, running: Served, folder: Path
) -> None:
    (folder / "nearby").touch()
    with LocalServer(EmptyPage) as app, context.new_page() as tab:
        tab.goto(app.url.replace("127.0.0.1", "localhost"))
        seen = tab.evaluate(CHAT_APP, [running.gateway, KEY])
    assert set(seen["models"]) >= set(SERVICES)
    lines = seen["stream"].splitlines()
    chunks = [json.loads(line.removeprefix("data: ")) for line in lines if line.startswith("data: {")]
    words = [choice["delta"].get("content") or "" for chunk in chunks for choice in chunk["choices"]]
    assert "".join(words) == "".join(MARKUP)
    assert "data: [DONE]" in lines


def test_another_site_and_a_rebound_name_get_403_and_wake_nothing(
    context: BrowserContext, running: Served, folder: Path
) -> None:
    port = urlsplit(running.gateway).port
    own, rebound = f"http://127.0.0.1:{port}", f"http://rebound.example:{port}"
    with LocalServer(EmptyPage) as other, context.new_page() as tab:
        # The browser's own record has the status of answers that it hides from the page.
        statuses: list[int] = []

        def record(event: dict[str, Any]) -> None:
            if "x-request-id" in event["headers"]:  # the gateway's, not the page's own server's
                statuses.append(event["statusCode"])

        session = context.new_cdp_session(tab)
        session.on("Network.responseReceivedExtraInfo", record)
        session.send("Network.enable")

        def outcome(gateway: str) -> set[int]:
            statuses.clear()
            assert tab.evaluate(WAYS, [gateway, MODEL]) == "error"
            until(lambda: tab.evaluate("1") and len(statuses) >= 6)  # events arrive only during a call
            return set(statuses)

        site = other.url.replace("127.0.0.1", "site.example")
        tab.goto(site)
        assert outcome(own) == {403}

        # After rebinding, a script runs in an origin whose name and port lead to the run.
        tab.goto(f"{rebound}/v1/models")
        assert outcome(rebound) == {403}

        tab.goto(other.url)
        statuses.clear()
        tab.evaluate("(url) => fetch(url, {mode: 'no-cors'}).then(() => null)", f"{own}/v1/models")
        until(lambda: tab.evaluate("1") and 200 in statuses, what="a page on loopback is answered")

    events = json_lines(folder / "events.jsonl")
    assert not [each for each in events if each["event"] == "process_started" and each["service"] == MODEL]
    hint = f"NOCTAYA_CORS_ORIGINS={site.rstrip('/')}"
    until(lambda: hint in (folder / "run.log").read_text(), what="the run says how to allow the page")
