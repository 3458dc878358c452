// The page's state, what is read for it, and what its controls do.

import { Answer, KINDS, kindsFor, linesOf } from "./answer.js";
import { Feed, request } from "./api.js";
import { events, explanation, waitingFor, withCode } from "./detail.js";
import { $, draw, drawTail, h, isAtEnd, isSelected } from "./dom.js";
import { clock, count, idOf, plural } from "./format.js";
import { memoryBars } from "./memory.js";
import { addressLine, badge, matches, modelTable, summary } from "./models.js";
import { fallbackUsage, keyUsage, serviceUsage, timeline, usageNotes, variantUsage } from "./usage.js";

let place = null; // {id, title}
let chosen = null; // {place, namespace, name}
let answer = null;
let stop = null; // `chosen` and the token of its stop, until that is done
let presses = 0; // only the last press's reply is shown, since replies can overtake each other
const seenPlaces = new Set();

const every = (local, cluster) => () => (place?.id === "cluster" ? cluster : local);
const inPlace = () => place && { place: place.id };
const hasEnded = () => places.data?.every((each) => each.id !== place?.id);
const isMoving = () => answer?.open || service.data?.start?.goingOn || service.data?.queue > 0;

const places = new Feed("places", { query: () => ({}), seconds: () => 2, changed: showPlaces });
const fleet = new Feed("fleet", { query: inPlace, seconds: every(1, 5), changed: showFleet });
const usage = new Feed("usage", { query: inPlace, seconds: every(2, 30), changed: showUsage });
const service = new Feed("service", {
  query: () => chosen,
  seconds: () => (isMoving() ? every(0.6, 2) : every(1, 10))(),
  changed: showService,
});
const stopping = new Feed("stop", { query: () => stop, seconds: every(1, 2), changed: showStop });
const log = new Feed("log", {
  query: () => (chosen && $("log-panel").open ? { ...chosen, failed: $("log-failed").checked } : null),
  seconds: every(2, 5),
  changed: showLog,
});

function showPlaces() {
  const listed = places.data ?? [];
  const current = listed.find((each) => each.id === place?.id);
  // Only a new run follows one that has ended: the buttons of another place would be pressed by mistake.
  const next = current ?? listed.find((each) => !seenPlaces.has(each.id));
  if (current) for (const each of listed) seenPlaces.add(each.id);
  if (next && !current) goTo(next);
  const options = place && !next ? [{ ...place, title: `${place.title}, ended` }, ...listed] : listed;
  draw($("place"), options.map(({ id, title }) => h("option", { key: id, value: id }, title)));
  if (place && $("place").value !== place.id) $("place").value = place.id;
  $("place").hidden = !options.length;
  showTrouble();
}

function goTo(next) {
  place = next;
  choose(null);
  fleet.refresh();
  usage.refresh();
}

function choose(row) {
  if (row?.namespace !== chosen?.namespace) $("key").value = "";
  chosen = row && { place: place.id, namespace: row.namespace, name: row.name };
  answer?.cancel();
  answer = stop = null;
  draw($("pressed"));
  service.refresh();
  log.refresh();
}

function showTrouble() {
  const error = places.error || fleet.error;
  const last = error && fleet.data ? ` Shown as of ${clock(fleet.data.now, { seconds: true })}.` : "";
  const idle = place ? "Reading…" : "No `noctaya run` is running here. This page shows the next one.";
  const text = error ? `${error.replace(/^the /, "The ")}.${last}` : !fleet.data && places.data ? idle : "";
  draw($("trouble"), withCode(text));
  $("trouble").classList.toggle("calm", !error);
  $("main").classList.toggle("old", Boolean(error));
  $("main").hidden = !fleet.data;
}

/** The services that the filter lets through, and how they are named: with namespaces, if several. */
function visible() {
  const all = fleet.data?.services ?? [];
  const mixed = all.some((each) => each.namespace !== all[0].namespace);
  const shown = all.filter((each) => matches(each, $("filter").value));
  const labels = new Map(all.map((each) => [each.name, each.label]));
  const written = (name) => labels.get(name) ?? name;
  const label = mixed ? idOf : (each) => written(each.name);
  return { all, shown, label, written, keyLabel: mixed ? idOf : (key) => key.name };
}

function showFleet() {
  const { all, shown, label, written } = visible();
  if (chosen && fleet.data && !answer?.open && !all.length) choose(null);
  if (!chosen && all.length) {
    choose(all[0]);
    showUsage();
  }
  const none = all.length ? "No model matches the filter." : fleet.data?.empty ?? "";
  const rows = shown.length && modelTable(shown, { chosen: chosen && idOf(chosen), label });
  draw($("model-table"), rows || h("p.empty", withCode(none)));
  draw($("addresses"), fleet.data?.addresses.map(addressLine));
  draw($("file-problems"), fleet.data?.problems.map((text) => h("div.problem", h("p", withCode(text)))));
  const part = shown.length < all.length ? `${count(shown.length)} of ` : "";
  draw($("model-count"), part + plural(all.length, "model"));
  $("memory").hidden = !fleet.data?.memory.length;
  draw($("devices"), memoryBars(fleet.data?.memory ?? [], written));
  draw($("fleet-remarks"), fleet.data?.remarks.map((remark) => h("p", remark)));
  draw($("summary"), summary(all, usage, hasEnded(), fleet.data?.problems));
  showTrouble();
}

function showUsage() {
  const [{ all, shown, label, written, keyLabel }, report] = [visible(), usage.data];
  const ids = new Set(shown.map(idOf));
  const wanted = (each) => shown.length === all.length || ids.has(idOf(each));
  const services = report?.services.filter(wanted) ?? [];
  const keys = report?.keys.filter((key) => key.services.some((name) => wanted({ ...key, name }))) ?? [];
  const none = h("p.empty", report ? "Nothing to show." : usage.error ? "Not known." : "Reading…");
  const [seconds, local] = [Number($("range").value), place?.id !== "cluster"];
  draw($("timeline"), report ? timeline(report, { seconds, wanted, label, local }) : none);
  draw($("usage-services"), services.length ? serviceUsage(services, label) : none);
  draw($("usage-variants"), services.some((each) => each.variants) && variantUsage(services, label));
  draw($("usage-keys"), keys.length > 0 && keyUsage(keys, keyLabel, written));
  const fallbacks = report?.fallbacks.filter((row) => [row.model, row.fallback].some((name) => wanted({ ...row, name })));
  draw($("usage-fallbacks"), fallbacks?.length > 0 && fallbackUsage(fallbacks, label, written));
  draw($("usage-notes"), report && usageNotes(report), usage.error && h("p.bad", withCode(usage.error)));
  draw($("summary"), summary(all, usage, hasEnded(), fleet.data?.problems));
}

function showService() {
  const found = service.data;
  $("detail").hidden = !chosen;
  draw($("detail-name"), chosen && visible().label(chosen));
  draw($("detail-state"), found && badge(found));
  draw($("explanation"), found && explanation(found), service.error && h("p.bad", withCode(service.error)));
  draw($("events"), found && events(found.events, place?.id !== "cluster"));
  // What a wake leaves has an end, and can still be made a pin.
  const kept = found?.keep && (!found.keep.until || found.keep.state === "Asleep");
  $("pin").dataset.button = kept ? "unpin" : "pin";
  draw($("pin"), kept ? "Unpin" : "Pin");
  $("end-wake").hidden = !found?.keep || Boolean(kept);
  $("buttons").hidden = $("log-panel").hidden = Boolean(found?.remote);
  showKinds();
  showAnswer();
}

function showStop() {
  const { data, error } = stopping;
  if (!stop || !(error || data?.done)) return;
  stop = null;
  draw($("pressed"), error && h("span.bad", withCode(error)));
}

/** The kinds of request that the chosen model's task allows. Audio is left to curl. */
function showKinds() {
  const row = chosen && fleet.data?.services.find((each) => idOf(each) === idOf(chosen));
  const kinds = kindsFor((service.data ?? row)?.task);
  $("try").hidden = !kinds.length;
  $("example").hidden = kinds.length > 0 || !service.data;
  draw($("example"), "Try it with an audio file: ", h("code", service.data?.example));
  draw($("dialect"), kinds.map((kind) => h("option", { key: kind, value: kind }, KINDS[kind].name)));
  const variants = row?.variants.map((each) => each.name) ?? [];
  $("variant").hidden = !variants.length;
  draw($("variant"), ["", ...variants].map((name) => h("option", { key: name, value: name }, name || "No variant")));
  $("prompt").placeholder = KINDS[$("dialect").value]?.hint ?? "";
}

function showLog() {
  const paused = log.data && (isSelected($("log")) || !isAtEnd($("log")));
  if (!paused) drawTail($("log"), log.data?.lines.join("\n"));
  draw($("log-remark"), log.error || (paused ? "Paused while you read." : log.data?.remarks.join(" ")));
}

function showAnswer() {
  draw($("send"), answer?.open ? "Cancel" : "Send");
  $("progress").className = answer?.error ? "bad" : answer?.open ? "quiet running" : "quiet";
  draw($("progress"), answer && withCode(answer.progress(waitingFor(service.data), service.data?.fallback)));
  $("answer").hidden = !answer?.text && !answer?.reasoning;
  drawTail($("answer"), h("p.quiet", answer?.reasoning), h("p", answer?.text));
}

function ask() {
  const [prompt, key, kind] = [$("prompt").value, $("key").value.trim(), $("dialect").value];
  $("prompt").setCustomValidity(kind === "rerank" && linesOf(prompt).length < 2 ? KINDS.rerank.hint : "");
  if (answer?.open || !$("try").reportValidity()) return;
  answer = new Answer();
  const variant = $("variant").value;
  answer.read(chosen, { prompt, key, variant, task: KINDS[kind].task, chat: kind === "chat" }, showAnswer);
  showAnswer();
  service.refresh();
}

async function press(button) {
  const [target, number] = [chosen, ++presses];
  stop = null;
  stopping.refresh();
  draw($("pressed"), "…");
  const { message, error, stopToken } = await request("press", target, { body: { button } })
    .then((response) => response.json())
    .catch((failure) => ({ error: failure.message }));
  if (target === chosen && number === presses) {
    draw($("pressed"), error ? h("span.bad", withCode(error)) : withCode(message));
    stop = stopToken === undefined ? null : { ...target, token: stopToken };
  }
  stopping.refresh();
  fleet.refresh();
  service.refresh();
}

async function downloadUsage() {
  try {
    const href = URL.createObjectURL(await (await request("usage.csv", inPlace())).blob());
    Object.assign(document.createElement("a"), { href, download: "noctaya-usage.csv" }).click();
    URL.revokeObjectURL(href);
  } catch (error) {
    usage.error = error.message;
    showUsage();
  }
}

$("place").onchange = () => {
  const next = places.data.find((each) => each.id === $("place").value);
  if (next) goTo(next);
};
$("filter").oninput = () => [showFleet(), showUsage()];
$("filter").onkeydown = (event) => {
  const first = $("model-table").querySelector("button");
  if (!first || event.isComposing || !["ArrowDown", "Enter"].includes(event.key)) return;
  event.preventDefault();
  first.focus();
  if (event.key === "Enter") first.click();
};
$("csv").onclick = downloadUsage;
$("dialect").onchange = showKinds;
$("prompt").oninput = () => $("prompt").setCustomValidity("");
$("range").onchange = showUsage;
$("log-panel").ontoggle = $("log-failed").onchange = () => log.refresh();
$("buttons").onclick = ({ target }) => target.dataset.button && press(target.dataset.button);
$("try").onsubmit = (event) => event.preventDefault();
$("send").onclick = (event) => {
  event.preventDefault();
  if (answer?.open) answer.cancel();
  else ask();
};
$("try").onkeydown = (event) => {
  if (event.key === "Escape") answer?.cancel();
  if (event.key === "Enter" && event.target !== $("send") && !event.shiftKey && !event.isComposing) {
    event.preventDefault();
    ask();
  }
};
$("model-table").onclick = ({ target }) => {
  const id = target.closest("tr")?.dataset.id;
  if (!id || isSelected(target)) return;
  if (id !== idOf(chosen)) choose(fleet.data.services.find((each) => idOf(each) === id));
  showFleet();
  const stacked = $("detail").offsetLeft === $("models").offsetLeft;
  if (stacked) $("detail-name").scrollIntoView({ block: "nearest" });
};
$("model-table").onkeydown = (event) => {
  const buttons = [...$("model-table").querySelectorAll("button")];
  const at = buttons.indexOf(event.target);
  const to = { ArrowDown: at + 1, ArrowUp: at - 1, Home: 0, End: buttons.length - 1 }[event.key];
  if (to === undefined) return;
  event.preventDefault();
  buttons[to]?.focus();
};
document.onkeydown = (event) => {
  if (event.key !== "/" || event.ctrlKey || event.metaKey || event.target.matches("input, textarea")) return;
  event.preventDefault();
  $("filter").focus();
};
// The address of a new `noctaya ui` on the same port differs only in its fragment.
window.onhashchange = () => location.reload();
places.refresh();
