"""The page in a browser, in front of a real run."""

import re
import signal
from pathlib import Path
from typing import Any

import httpx
import psutil
import pytest
from noctaya_browser.processes import Served
from noctaya_kit import Handler, LocalServer, until
from playwright.sync_api import BrowserContext, Locator, Page, Route, expect

from .conftest import KEY, TIMEOUT
from .engine import MARKUP

pytestmark = pytest.mark.timeout(900)  # the first test starts the run and the browser


def row(page: Page, name: str) -> Locator:
    return page.locator(f"#models tr[data-id='default/{name}']")


def choose(page: Page, name: str) -> None:
    row(page, name).click()
    expect(page.locator("#explanation")).to_contain_text(f"pvc://models/{name}")


def button(page: Page, name: str) -> Locator:
    return page.get_by_role("button", name=name, exact=True)


def read(running: Served, path: str) -> Any:
    """What the page would read."""
    address, _, token = running.page.partition("#token=")
    headers = {"authorization": f"Bearer {token}"}
    return (
        httpx.get(f"{address}api/{path}", headers=headers, timeout=60, trust_env=False, verify=False)
        .raise_for_status()
        .json()
    )


def test_a_model_is_tried_with_the_keyboard_alone(page: Page, folder: Path) -> None:
    keys, progress = page.keyboard, page.locator("#progress")
    keys.press("/")
    keys.type("lock")
    expect(page.locator("#model-count")).to_have_text("1 of 9 models")
    keys.press("ArrowDown")
    expect(button(page, "locked")).to_be_focused()
    keys.press("/")
    keys.press("Enter")
    expect(page.locator("#detail-name")).to_have_text("locked")
    for name in ("Wake", "Pin", "Stop"):
        keys.press("Tab")
        expect(button(page, name)).to_be_focused()
    keys.press("Tab")
    keys.type("Hello\n")
    expect(progress).to_contain_text("API key")

    keys.press("Tab")
    keys.type(f"{KEY}\n")
    expect(progress).to_have_text(re.compile(r"Waiting \d+ s for the start, phase load"))
    expect(row(page, "locked")).to_contain_text("starting")
    (folder / "locked").touch()
    expect(progress).to_contain_text("done after")
    expect(page.locator("#answer")).to_have_text("".join(MARKUP))
    expect(page.locator("#start")).to_contain_text("first byte")
    expect(row(page, "locked")).to_contain_text(re.compile("awake.*sleeps in"))
    expect(page.locator("#models thead th", has_text="Last start")).to_have_css("width", "82px")
    expect(page.locator("#usage-keys tbody tr").filter(has_text="ada").locator("td").last).to_have_text("4")
    lane = page.locator("#timeline .lane").filter(has_text="locked")
    expect(lane.get_by_role("img", name=re.compile("^starting for"))).to_be_visible()
    expect(lane.get_by_role("img", name=re.compile("^awake for"))).to_be_visible()

    for key in ("Tab", "Tab", "Tab", "Tab", "Enter"):  # past the kind of request, Send and the answer
        keys.press(key)
    expect(page.locator("#log")).to_contain_text("".join(MARKUP) + r"\x1b]0;title\x07\u202e")
    with page.expect_download() as download:
        button(page, "CSV").press("Enter")
    assert ",ada," in download.value.path().read_text()


def test_a_variant_is_found_tried_and_counted(page: Page, folder: Path) -> None:
    (folder / "nearby").touch()
    page.locator("#filter").fill("tenant-150")
    expect(page.locator("#model-count")).to_have_text("1 of 9 models")
    choose(page, "nearby")
    expect(page.locator("#variants tbody tr")).to_have_count(200)
    expect(page.locator("#explanation")).to_contain_text("200 ready")
    page.locator("#variant").select_option("tenant-150")
    page.locator("#prompt").fill("Hello")
    button(page, "Send").click()
    expect(page.locator("#usage-variants tbody tr")).to_contain_text(["tenant-150"])


def test_a_model_is_tried_according_to_its_task(page: Page, folder: Path) -> None:
    prompt, answer = page.locator("#prompt"), page.locator("#answer")
    expect(row(page, "vectors")).to_contain_text("embed")
    choose(page, "vectors")
    expect(page.locator("#dialect option")).to_have_text(["Embedding"])
    (folder / "vectors").touch()
    prompt.fill("Hello")
    prompt.press("Enter")
    expect(answer).to_have_text(re.compile(r"^\d+ dimensions: -?\d"))

    def rerank(route: Route) -> None:
        """As Text Embeddings Inference, whose 404 has no body; the stub does not rerank."""
        known = route.request.post_data_json.get("family") == "tei"
        route.fulfill(body='[{"index": 0, "score": 0.25}, {"index": 1, "score": 0.5}]' if known else "")

    page.route("**/api/try?*", rerank)
    choose(page, "weigher")
    prompt.fill(f"query\nfirst\n\n{MARKUP[0]}")
    prompt.press("Enter")
    expect(answer).to_have_text(f"0.5000 {MARKUP[0]} 0.2500 first")

    choose(page, "whisper")
    expect(page.locator("#example")).to_contain_text("/v1/audio/transcriptions -F model=whisper -F file=@")
    expect(prompt).to_be_hidden()


def test_a_cancelled_request_leaves_the_queue(page: Page) -> None:
    choose(page, "cancelled")
    queue = row(page, "cancelled").locator("td").nth(2)
    page.get_by_label("Try it").fill("Hello")
    button(page, "Send").click()
    expect(queue).to_have_text("1")
    button(page, "Cancel").click()
    expect(page.locator("#progress")).to_have_text("Cancelled.")
    expect(queue).to_have_text("0")


def test_buttons_pin_unpin_and_stop(page: Page, folder: Path) -> None:
    (folder / "pressed").touch()
    choose(page, "pressed")
    button(page, "Pin").click()
    expect(row(page, "pressed")).to_contain_text(re.compile("awake.*kept awake"))
    button(page, "Unpin").click()
    expect(page.locator("#pressed")).to_contain_text("by its requests again")
    button(page, "Wake").click()
    expect(row(page, "pressed")).to_contain_text("left")
    expect(button(page, "Pin")).to_be_visible()
    button(page, "Unpin").click()
    expect(row(page, "pressed")).not_to_contain_text("kept")
    button(page, "Stop").click()
    expect(row(page, "pressed")).to_contain_text("asleep")
    expect(page.locator("#pressed")).to_be_empty()


def test_a_stop_is_shown_until_it_ends_and_so_is_its_failure(page: Page) -> None:
    late: list[Route] = []
    page.route("**/api/press?*", lambda route: route.continue_() if late else late.append(route))
    page.route("**/api/stop?*", lambda route: route.fulfill(json={"done": False}))
    choose(page, "pressed")
    button(page, "Wake").click()
    until(lambda: page.evaluate("1") and late, what="the first press")  # routes run only during a call
    with page.expect_response("**/api/stop?*"):
        button(page, "Stop").click()
    with page.expect_request_finished(lambda request: request == late[0].request):
        late[0].fulfill(json={"message": "The reply to an earlier press."})
    expect(page.locator("#pressed")).to_contain_text("Stopping pressed")
    page.route("**/api/stop?*", lambda route: route.fulfill(status=502, json={"error": "not stopped"}))
    expect(page.locator("#pressed")).to_have_text("not stopped")


def test_a_run_that_loses_all_its_models_shows_why(page: Page, running: Served) -> None:
    problem = f"big is left out: {MARKUP[0]}"
    fleet = read(running, f"fleet?place={running.run.pid}") | {"services": [], "problems": [problem]}
    page.route("**/api/fleet?*", lambda route: route.fulfill(json=fleet))
    expect(page.locator("#file-problems")).to_have_text(problem)
    expect(page.locator("#model-table")).to_have_text("No models.")
    expect(page.locator("#summary")).to_contain_text("1 problem below")
    expect(page.locator("#detail")).to_be_hidden()


def test_a_wake_that_fails_shows_the_engines_error_and_holds_nothing(page: Page, running: Served) -> None:
    choose(page, "broken")
    button(page, "Wake").click()
    expect(page.locator(".problem").filter(has_text="EngineFailed").last).to_contain_text(MARKUP[0])
    expect(page.locator("#models tbody th").first).to_have_text("broken")
    expect(page.locator("#summary")).to_contain_text("with a problem")
    page.get_by_text("Engine's log").click()
    page.get_by_label("Last failed start").check()
    expect(page.locator("#log-remark")).to_contain_text("failed at")
    expect(page.locator("#log")).to_contain_text(f"Error: {MARKUP[0]}")
    expect(row(page, "broken")).to_contain_text("failed")

    def holds_nothing() -> bool:
        devices = read(running, f"usage?place={running.run.pid}")["accelerators"]
        ends = [span["until"] for each in devices for span in each["spans"] if span["service"] == "broken"]
        return bool(ends) and all(ends)

    until(holds_nothing, within=TIMEOUT / 1000, every=0.5)


OTHER_SITE = """async ([address, query, token]) => {
  const body = JSON.stringify({button: "pin"});
  const outcome = (sent) => sent.then((answer) => answer.type, () => "failed");
  const loaded = (element) => new Promise((done) => {
    element.onload = () => done("loaded");
    element.onerror = () => done("failed");
    document.body.append(element);
  });
  const make = (tag, src) => Object.assign(document.createElement(tag), {src});
  const headers = {authorization: `Bearer ${token}`};
  return [
    await outcome(fetch(`${address}api/fleet?${query}`, {headers})),
    await outcome(fetch(`${address}api/press?${query}`, {method: "POST", headers, body})),
    await outcome(fetch(`${address}api/press?${query}`, {method: "POST", mode: "no-cors", body})),
    await loaded(make("script", `${address}api/fleet?${query}`)),
    await loaded(make("iframe", `${address}#token=${token}`)),
  ];
}"""


class EmptyPage(Handler):
    def do_GET(self) -> None:
        self.reply(200, b"<!doctype html><title>Another site</title><body>")


def test_another_site_neither_reads_nor_presses_even_with_the_token(
    context: BrowserContext, running: Served
) -> None:
    address, _, token = running.page.partition("#token=")
    query = f"place={running.run.pid}&namespace=default&name=untouched"
    with LocalServer(EmptyPage) as other, context.new_page() as tab:
        tab.goto(other.url)
        assert tab.evaluate(OTHER_SITE, [address, query, token])[:4] == ["failed"] * 4
        assert not any(frame.url.startswith(address) for frame in tab.frames)
        assert read(running, f"service?{query}")["keep"] is None

        tab.goto(address)
        expect(tab.get_by_role("alert")).to_contain_text("token is missing")
        expect(tab.locator("main")).to_be_hidden()


NAMES = "document.querySelectorAll('#models tbody button')"
VIEW = """[
  document.activeElement.textContent,
  getSelection().getRangeAt(0).toString(),
  document.getElementById("model-table").scrollTop,
]"""


def test_refreshes_of_a_thousand_services_keep_focus_selection_and_scroll(
    page: Page, running: Served
) -> None:
    fleet = read(running, f"fleet?place={running.run.pid}")
    sample = next(each for each in fleet["services"] if each["name"] == "untouched")
    services = [{**sample, "name": f"model-{number}"} for number in range(999)]
    services[0]["note"] = "standby in 4m"
    services.append({**sample, "name": MARKUP[0] * 20, "note": MARKUP[1]})
    services = [{**each, "label": each["name"]} for each in services]

    def answer(route: Route) -> None:
        route.fulfill(json={**fleet, "services": services})

    page.route(re.compile("/api/fleet"), answer)

    def await_name(index: int, name: str) -> None:
        """Locators take seconds on a page of this size."""
        until(
            lambda: page.evaluate(f"{NAMES}[{index}]?.textContent") == name, within=TIMEOUT / 1000, every=0.5
        )

    await_name(999, MARKUP[0] * 20)
    assert page.evaluate("document.querySelector('#models td.note').textContent") == "standby in 4m"
    page.evaluate(f"{NAMES}[499].focus()")
    page.keyboard.press("ArrowDown")
    page.evaluate(f"""new Promise((done) => {{
      document.addEventListener("selectionchange", () => done());
      getSelection().selectAllChildren({NAMES}[501]);
    }})""")
    before = page.evaluate(VIEW)
    assert before[:2] == ["model-500", "model-501"]
    assert before[2] > 0
    services[100], services[900] = services[900], services[100]
    await_name(100, "model-900")
    assert page.evaluate(VIEW) == before

    colours = "(({color, backgroundColor}) => [color, backgroundColor])(getComputedStyle(document.body))"
    light = page.evaluate(colours)
    page.emulate_media(color_scheme="dark")
    assert not set(light) & set(page.evaluate(colours))
    page.set_viewport_size({"width": 360, "height": 700})
    assert page.evaluate("document.documentElement.scrollWidth") <= 360


def test_the_page_says_when_the_run_and_the_command_have_ended(page: Page, running: Served) -> None:
    """The last test: it ends both."""
    token = running.page.partition("#token=")[2]
    ui = psutil.Process(running.ui.pid)
    assert token not in str([ui.cmdline(), ui.environ()])
    assert {each.laddr.ip for each in ui.net_connections() if each.status == "LISTEN"} == {"127.0.0.1"}

    running.run.stop(grace=60)
    expect(page.get_by_role("alert")).to_contain_text("The noctaya run has ended")
    running.ui.signal(signal.SIGINT)
    assert running.ui.wait(60) == 0
    expect(page.get_by_role("alert")).to_contain_text("noctaya ui has ended")
    assert running.ui.output().splitlines()[0] == running.page
    assert len(running.ui.output().splitlines()) == 2, "nothing is logged, and so no token or key"
