// The table of models, and the figures above it.

import { h, table } from "./dom.js";
import { UNKNOWN, clock, count, duration, idOf, plural, sum } from "./format.js";
import { engineHours, tokens } from "./usage.js";

const COLUMNS = [
  ["Model", ".name"], ["Task", ".task.spare"], ["State", ".state"], ["Replicas", ".replicas.number.spare"],
  ["Running", ".running.number.spare"], ["Queue", ".number"], ["Last start", ".number.spare"], ["Note", ".note"],
];
const UNREACHED = "the numbers can't be read";

/** The state of a row of `status` or of an answer of `explain`. */
export const badge = ({ state }) => h(`span.badge.${state}`, state);

const hasProblem = ({ problems, variants }) => problems.length > 0 || variants.some((each) => each.state === "failed");

export function matches(service, filter) {
  const reasons = service.problems.map((each) => each.reason);
  const names = [idOf(service), service.label, ...service.variants.map((each) => each.name)];
  const text = [...names, service.task, service.state, service.update?.state, ...reasons].join(" ");
  return filter.toLowerCase().split(/\s+/).every((word) => text.toLowerCase().includes(word));
}

/** A URL that models share, with a button that copies it. */
export function addressLine({ label, url }) {
  const copy = ({ target }) => {
    // The selection shows what was copied, and leaves Ctrl+C where the browser denies the clipboard.
    getSelection().selectAllChildren(target.previousSibling);
    navigator.clipboard?.writeText(url).catch(() => {});
  };
  return h("p.title", { key: url },
    h("span.quiet", label),
    h("code", url),
    h("button", { onclick: copy, "aria-label": `Copy the ${label}` }, "Copy"));
}

/** The table is one stop of the Tab key, at the chosen model; arrows move within it. */
export function modelTable(services, { chosen, label }) {
  const stop = services.some((each) => idOf(each) === chosen) ? chosen : idOf(services[0]);
  const hasTasks = services.some((each) => each.task);
  const hasReplicas = services.some((each) => each.replicas.max > 1);
  const hasRoom = services.some((each) => each.room);
  const rows = services.map((service) => {
    const [id, note, waits] = [idOf(service), service.note, service.state === "waiting"];
    const button = { tabindex: id === stop ? 0 : -1, "aria-current": id === chosen, title: id };
    return h(id === chosen ? "tr.chosen" : "tr", { key: id, "data-id": id },
      h("th.name", { scope: "row" }, h("button", button, label(service))),
      hasTasks && h("td.task.spare.quiet", service.task),
      h("td.state", badge(service)),
      hasReplicas && h("td.number.spare", service.remote ? "" : `${service.replicas.ready} of ${service.replicas.max}`),
      hasRoom && h("td.number.spare", service.room ? `${service.running} of ${service.room}` : service.running || ""),
      h(service.queue ? "td.number.strong" : "td.number.quiet", service.queue ?? UNKNOWN),
      h("td.number.spare", service.lastColdStart?.replace(/(\d)s( so far)?/, "$1 s") ?? UNKNOWN),
      h(hasProblem(service) ? "td.note.bad" : waits ? "td.note.quiet.whole" : "td.note.quiet",
        { title: note || null }, note));
  });
  const shown = { Task: hasTasks, Replicas: hasReplicas, Running: hasRoom };
  return table(COLUMNS.filter(([name]) => shown[name] ?? true), rows);
}

/** `usage` is the feed of that report; `ended` is whether the run has ended. */
export function summary(services, { data: usage, error }, ended, fileProblems) {
  const inState = (...states) => services.filter((each) => states.includes(each.state)).length;
  const own = services.length - inState("remote");
  const problems = services.filter(hasProblem).length;
  const queued = services.some((each) => each.queue != null) && sum(services, (each) => each.queue ?? 0);
  const busy = services.filter((each) => each.waiting).length;
  const allHours = engineHours(usage?.services ?? []);
  // Hours on CPUs are not added to those on accelerators.
  const unit = (allHours.find((each) => each.unit !== "replica") ?? allHours[0])?.unit;
  const hours = allHours.filter((each) => each.unit === unit);
  const [saved, held] = [sum(hours, (each) => each.saved), sum(hours, (each) => each.held)];
  const traffic = usage?.services.flatMap((each) => each.traffic ?? []) ?? [];
  const unread = traffic.length < usage?.services.length;
  const since = (groups) => `since ${clock(groups.map((each) => each.since).sort()[0])}`;
  const share = Math.round((100 * saved) / (saved + held || 1));
  const unknown = (name, reason) =>
    tile(name, "Not known", ended ? "the run has ended" : services.length ? reason : "there are no models");
  const pending = !usage && (error ? "the usage can't be read" : "reading…");
  const savedName = `${unit === "replica" ? "Engine" : "Accelerator"} time saved`;
  return [
    tile("Awake", `${count(inState("awake"))} of ${count(own)}`,
      problems ? h("span.bad", `${plural(problems, "model")} with a problem`)
        : fileProblems?.length ? h("span.bad", `${plural(fileProblems.length, "problem")} below`) : "no problems"),
    queued === false ? unknown("Requests in queue", UNREACHED)
      : tile("Requests in queue", count(queued),
        busy ? `${plural(busy, "model")} busy`
          : `${plural(inState("starting", "downloading", "waiting"), "model")} starting or waiting`),
    !hours.length ? unknown(savedName, pending || "no hours are on record")
      : tile(savedName, duration(3600 * saved), `${share}% of always on, ${since(hours)}`),
    !traffic.length ? unknown("Tokens", pending || UNREACHED)
      : tile("Tokens", tokens(traffic, ["inputTokens", "outputTokens"], unread),
        `${plural(sum(traffic, (each) => each.requests), "request")} ${since(traffic)}`),
  ];
}

function tile(name, value, remark) {
  return h("div", h("dt", name), h("dd.figure", value), h("dd.quiet", remark));
}
