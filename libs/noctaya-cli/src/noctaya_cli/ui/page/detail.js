// What `noctaya explain` says of the chosen model.

import { h, table } from "./dom.js";
import { clock, percent } from "./format.js";

/** Text whose `commands` are set as code. */
export const withCode = (text) => text.split("`").map((part, index) => (index % 2 ? h("code", part) : part));

export function explanation({ problems, facts, oldLog, replicaLimit, start, remarks, remote, variants }) {
  return [
    h("div", problems.map((problem) => h("div.problem",
      h("strong", problem.reason), h("p", problem.message),
      problem.remedy && h("p.quiet", withCode(problem.remedy))))),
    h("dl.facts", Object.entries(facts).map(([name, text]) =>
      h("div", { key: name }, h("dt", name), h("dd", ["Turn", "Schedule"].includes(name) ? withCode(text) : text)))),
    h("div", oldLog.length > 0 && h("div", h("h3", "The end of the replaced engine's log"),
      h("pre", { id: "old-log", tabindex: 0 }, oldLog.join("\n")))),
    h("div", replicaLimit?.remedy && h("p.quiet", withCode(replicaLimit.remedy))),
    h("div", variants.length > 0 && variantTable(variants)),
    !remote && h("div", { id: "start" }, h("h3", "Last start"),
      start ? phases(start) : h("p.quiet", "None is on record.")),
    h("div.notes", remarks.map((remark) => h("p", remark))),
  ];
}

function variantTable(variants) {
  const rows = variants.map(({ name, state, source, trouble }) => h("tr", { key: name },
    h("th", { scope: "row", title: name }, name),
    h(state === "failed" ? "td.bad" : "td", state),
    h(trouble ? "td.cause" : "td.quiet", { title: source }, trouble || source)));
  return h("div.scroll", { id: "variants", tabindex: 0, role: "region", "aria-label": "Variants" },
    table([["Variant"], ["State"], ["Source or cause"]], rows));
}

function phases({ title, seconds, failed, bars, remarks }) {
  const kind = (bar) => (!bar.unfinished ? "phase" : failed ? "failed" : "starting");
  return [
    h(failed ? "p.bad" : "p.quiet", title),
    h("div", bars.map((bar) => h("div.lane.timed", { title: bar.meaning && `until ${bar.meaning}` },
      h("span", bar.label),
      h("div.track", h(`i.${kind(bar)}`,
        { "--left": percent(bar.begin, seconds), "--width": percent(bar.seconds, seconds) })),
      h("span.number", `${bar.seconds.toFixed(2)} s`)))),
    remarks.map((remark) => h("p.quiet", remark)),
  ];
}

/** The notes of a run are whole sentences, and its reasons are names for programs. */
export function events(found, local) {
  if (!found.length) return h("p.quiet", "None are on record.");
  return h("dl.facts", found.map(({ at, reason, note }) =>
    h("div", { key: at + reason }, h("dt", clock(at, { seconds: true })), h("dd", local ? note : `${reason}: ${note}`))));
}

/** What a request that has no answer yet is waiting for. */
export function waitingFor(service) {
  if (service?.podWait && service.state === "waiting" && !service.facts.Turn) return `a node: ${service.podWait.message}`;
  if (service?.turn?.state === "Waiting") return `its turn: ${service.facts.Turn}`;
  if (service?.state === "downloading") return `the download: ${service.facts.Weights ?? "it begins"}`;
  if (!service?.start?.goingOn) return "the first token";
  return `the start, phase ${service.start.bars.at(-1).label}`;
}
