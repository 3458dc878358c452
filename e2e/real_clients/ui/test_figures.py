"""The totals and the timeline, in states that a real run is in only for a moment, or only with GPUs."""

import re
from typing import Any

import pytest
from noctaya_browser.processes import Served
from noctaya_cli.views.memory import DeviceMemory, Holder, memory_json
from noctaya_kit import until
from playwright.sync_api import Page, expect

from .test_page import read

pytestmark = pytest.mark.timeout(900)  # the first test starts the run and the browser

TIMELINES = """async ([accelerators, local, widths]) => {
  const [{draw}, {timeline}] = await Promise.all([import("./dom.js"), import("./usage.js")]);
  const box = document.body.appendChild(document.createElement("div"));
  const options = {seconds: Infinity, wanted: () => true, label: (span) => span.name, local};
  draw(box, timeline({now: "2020-01-01T00:02:05Z", accelerators}, options));
  const groups = [...box.querySelectorAll(".accelerator")].map((group) => [
    group.querySelector("h3").textContent,
    [...group.querySelectorAll("i")].map((bar) => bar.className),
  ]);
  const labels = widths.flatMap((width) => {
    box.style.width = `${width}px`;
    const track = box.querySelector(".axis .track").getBoundingClientRect();
    return [...box.querySelectorAll(".axis time")].map((label) => {
      const {top, left} = label.getBoundingClientRect();
      return top >= track.bottom ? "hidden" : left + label.scrollWidth <= track.right + 1 ? "whole" : "cut";
    });
  });
  box.remove();
  return {groups, labels};
}"""


def span(service: str, state: str, start: int, end: int | None = None) -> dict[str, Any]:
    since, till = (None if at is None else f"2020-01-01T00:00:{at:02}Z" for at in (start, end))
    return {"namespace": "default", "service": service, "state": state, "from": since, "until": till}


def test_a_timeline_says_why_it_names_no_accelerator_and_cuts_no_label(page: Page) -> None:
    spans = [span("one", "waiting", 0, 5), span("one", "awake", 5), span("two", "waiting", 9)]
    accelerators = [{"node": None, "device": None, "spans": spans}]
    for local, title in ((True, "accelerators not counted"), (False, "unknown accelerator")):
        drawn = page.evaluate(TIMELINES, [accelerators, local, [300, 600, 1200]])
        assert drawn["groups"] == [["no accelerator yet", ["waiting"]], [title, ["waiting", "awake"]]]
        assert set(drawn["labels"]) == {"whole", "hidden"}


def test_totals_that_are_not_known_say_why(page: Page, running: Served) -> None:
    """A run's gateway ends before the run, so this can be the last that the page has read."""
    fleet, usage = (read(running, f"{path}?place={running.run.pid}") for path in ("fleet", "usage"))
    fleet["services"] = [{**each, "queue": None} for each in fleet["services"]]
    usage["services"] = [{**each, "traffic": None} for each in usage["services"]]
    page.route(re.compile("/api/fleet"), lambda route: route.fulfill(json=fleet))
    page.route(re.compile("/api/usage"), lambda route: route.fulfill(json=usage))
    tiles = page.locator("#summary > div").filter(has_text=re.compile("^(Requests in queue|Tokens)"))
    expect(tiles).to_contain_text(["the numbers can't be read"] * 2)
    page.route(re.compile("/api/places"), lambda route: route.fulfill(json=[]))
    expect(tiles).to_contain_text(["the run has ended"] * 2)


def test_the_column_of_running_requests_moves_no_other(page: Page, running: Served) -> None:
    fleet = read(running, f"fleet?place={running.run.pid}")
    fleet["services"] = [{**each, "room": 128, "running": 100} for each in fleet["services"]]
    page.route(re.compile("/api/fleet"), lambda route: route.fulfill(json=fleet))
    for title, width in (("Running", "88px"), ("Queue", "62px"), ("Last start", "82px")):
        expect(page.locator("#models thead th", has_text=title)).to_have_css("width", width)
    for header in page.locator("#models thead th").all():
        assert header.evaluate("(cell) => getComputedStyle(cell, '::before').content") == "none"
        assert header.evaluate("(cell) => cell.scrollWidth <= cell.clientWidth"), header.inner_text()


def test_the_url_of_all_models_can_be_copied(page: Page, running: Served) -> None:
    page.context.grant_permissions(["clipboard-read", "clipboard-write"])
    page.get_by_role("button", name="Copy the URL of all models").click()
    until(lambda: page.evaluate("navigator.clipboard.readText()") == running.gateway)


def test_each_device_has_a_bar_and_says_the_same_in_words(page: Page, running: Served) -> None:
    expect(page.get_by_role("heading", name="Memory")).to_be_hidden()  # this run takes whole devices
    holders = (
        Holder(service="<b>chat</b>", size=12 << 30, is_measured=True),
        Holder(service="coder", size=2 << 30, on_standby=True),
    )
    devices = (
        DeviceMemory(name="GPU 0", total=24 << 30, foreign=512 << 20, holders=holders),
        DeviceMemory(name="RAM", total=8 << 30, holders=holders),
    )
    fleet = read(running, f"fleet?place={running.run.pid}") | {"memory": memory_json(devices)}
    page.route(re.compile("/api/fleet"), lambda route: route.fulfill(json=fleet))
    gpu, ram = (page.get_by_role("group", name=device.name) for device in devices)
    expect(gpu.get_by_role("listitem")).to_have_text(
        ["<b>chat</b> 12.0 GiB, measured", "coder 2.0 GiB, on standby, estimated", "other programs 512 MiB"]
    )
    expect(gpu).to_contain_text("9.5 GiB free of 24.0 GiB")
    expect(ram).to_contain_text("6.0 GiB over its 8.0 GiB")
    share = "(part) => part.offsetWidth / part.parentNode.offsetWidth"
    shares = [device.locator("i").first.evaluate(share) for device in (gpu, ram)]
    assert shares == pytest.approx([12 / 24, 12 / 14], abs=0.01)


def test_estimated_tokens_stand_below_the_reported_ones(page: Page, running: Served) -> None:
    def read_with_traffic() -> Any:
        """A service has no traffic in the answer while its gateway is too slow."""
        usage = read(running, f"usage?place={running.run.pid}")
        return usage if usage["services"][0]["traffic"] else None

    usage = until(read_with_traffic, what="the numbers of the gateway")
    left = {"outputTokens": 7, "estimatedOutputTokens": 450, "answersWithoutUsage": 1}
    usage["services"] = [{**each, "traffic": each["traffic"] | left} for each in usage["services"][:1]]
    page.route(re.compile("/api/usage"), lambda route: route.fulfill(json=usage))
    page.reload()
    expect(page.locator("td.number").filter(has_text="est.")).to_have_text("≥ 7+ 450 est.")
