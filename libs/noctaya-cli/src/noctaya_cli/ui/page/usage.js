// The report of `noctaya usage`: its tables, and the timeline of each accelerator.

import { h, table } from "./dom.js";
import { UNKNOWN, clock, count, duration, idOf, percent, plural, sum } from "./format.js";

const MAX_ROWS = 100;
const MAX_ACCELERATORS = 24;
const MAX_LANES = 12;
const PARTS = { starting: "starting", serving: "awake", idle: "idle", standby: "standby", saved: "saved" };
const STEPS = [5, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200, 86400];
const TRAFFIC = [["Requests", ".number"], ["Tokens in", ".number"], ["Tokens out", ".number"]];
const ESTIMATES = { inputTokens: "estimatedInputTokens", outputTokens: "estimatedOutputTokens" };
const REPLICA_TIME = "Models on CPUs or uncounted accelerators show the time that their engines ran.";

/** A sum of reported tokens; `≥` marks one that lacks a gateway, or answers without usage. */
export function tokens(groups, fields, lacking = false) {
  const lower = lacking || groups.some((each) => each.partial || each.answersWithoutUsage);
  return (lower ? "≥ " : "") + count(sum(groups, (each) => sum(fields, (field) => each[field])));
}

/** The known hours of all models but the remote ones, which hold nothing. */
export const engineHours = (rows) => rows.flatMap((each) => each.hours ?? []).filter((each) => each.unit !== "none");

function trafficCells(traffic) {
  if (!traffic) return TRAFFIC.map(() => h("td.number", UNKNOWN));
  const uncounted = traffic.answersWithoutUsage ? `; ${plural(traffic.answersWithoutUsage, "answer")} without usage` : "";
  const title = `since ${clock(traffic.since)}${uncounted}`;
  return [
    h("td.number", { title }, (traffic.partial ? "≥ " : "") + count(traffic.requests)),
    Object.entries(ESTIMATES).map(([field, estimate]) => h("td.number", { title }, tokens([traffic], [field]),
      traffic[estimate] > 0 && h("div.quiet", `+ ${count(traffic[estimate])} est.`))),
  ];
}

function hoursCells(hours) {
  if (!hours) return [h("td.share"), ["Held", "Saved", "Starts"].map(() => h("td.number", UNKNOWN))];
  if (hours.unit === "none") return h("td.quiet", { colspan: 4 }, "remote");
  const parts = Object.keys(PARTS).filter((part) => hours[part] > 0);
  const shares = parts.map((part) => `${part} ${duration(3600 * hours[part])}`).join(", ");
  const title = `${hours.unit} time since ${clock(hours.since)}: ${shares}`;
  const bars = parts.map((part) =>
    h(`i.${PARTS[part]}`, { "--width": percent(hours[part], hours.held + hours.saved) }));
  return [
    h("td.share", h("div.stack", { role: "img", title }, bars)),
    [hours.held, hours.saved].map((amount) => h("td.number", { title }, duration(3600 * amount))),
    h("td.number", { title: `and ${plural(hours.wakes, "wake")} from standby` }, count(hours.starts)),
  ];
}

function limited(columns, rows, draw) {
  const more = rows.length - MAX_ROWS;
  const rest = more > 0 && h("p.empty", `${count(more)} more with less use: filter, or run noctaya usage.`);
  return [table(columns, rows.slice(0, MAX_ROWS).map(draw)), rest];
}

export function serviceUsage(services, label) {
  const columns = [["By model", ".name"], ["Time", ".share"], ["Held", ".number"], ["Saved", ".number"]];
  const sorted = services.toSorted((one, other) => (other.hours?.held ?? 0) - (one.hours?.held ?? 0));
  return limited([...columns, ["Starts", ".number"], ...TRAFFIC], sorted, (row) =>
    h("tr", { key: idOf(row) }, h("th.name", { scope: "row", title: idOf(row) }, label(row)),
      hoursCells(row.hours), trafficCells(row.traffic)));
}

export function variantUsage(services, label) {
  const rows = services.flatMap((service) => service.variants?.map((each) => ({ ...each, service })) ?? []);
  const busiest = rows.toSorted((one, other) => other.traffic.requests - one.traffic.requests);
  return limited([["By variant", ".name"], ["Model"], ...TRAFFIC], busiest, ({ name, service, traffic }) =>
    h("tr", { key: `${idOf(service)} ${name}` },
      h("th.name", { scope: "row", title: name }, name), h("td.quiet", label(service)), trafficCells(traffic)));
}

export function keyUsage(keys, label, written) {
  const used = ({ traffic }) => sum(Object.entries(ESTIMATES).flat(), (field) => traffic[field] ?? 0);
  const columns = [["By key", ".name"], ["Models"], ["Longest wait", ".number.wide"], ...TRAFFIC];
  return limited(columns, keys.toSorted((one, other) => used(other) - used(one)), (row) =>
    h("tr", { key: idOf(row) },
      h("th.name", { scope: "row", title: idOf(row) }, label({ ...row, name: row.name || "(no key)" })),
      h("td.quiet", row.services.length > 3 ? plural(row.services.length, "model")
        : row.services.map(written).join(", ")),
      h("td.number", row.traffic.waited ? duration(row.traffic.longestWaitSeconds) : UNKNOWN),
      trafficCells(row.traffic)));
}

/** What fallbacks have answered in place of other models, and why. */
export function fallbackUsage(rows, label, written) {
  return limited([["Asked for", ".name"], ["Answered by"], ["Why"], ...TRAFFIC], rows, (row) =>
    h("tr", { key: `${row.namespace}/${row.model} ${row.fallback} ${row.reason}` },
      h("th.name", { scope: "row" }, label({ ...row, name: row.model })),
      h("td", written(row.fallback)), h("td.quiet", row.reason),
      [row.requests, row.inputTokens, row.outputTokens].map((amount) => h("td.number", count(amount)))));
}

/** Which period the numbers cover, and what they lack. */
export function usageNotes({ services, notes }) {
  const period = (subject, groups) => {
    const times = groups.flatMap((each) => [each.since, each.allSince ?? each.since]).sort();
    const [first, last] = [clock(times[0]), clock(times.at(-1))];
    const later = first === last ? "" : `, some only since ${last}`;
    return times.length ? `${subject} since ${first}${later}. ` : "";
  };
  const hours = engineHours(services);
  const periods = period("Time and starts", hours)
    + period("Requests and tokens", services.flatMap((each) => each.traffic ?? []))
    + (hours.some((each) => each.unit === "replica") ? REPLICA_TIME : "");
  return [periods, ...notes].filter(Boolean).map((note) => h("p", note));
}

/** For each accelerator that a wanted service held or waited for, a lane for each service on it. */
export function timeline(report, { seconds, wanted, label, local }) {
  const now = Date.parse(report.now);
  const groups = withWaitsPlaced(report.accelerators).map(({ spans, ...where }) => ({
    title: titleOf(where, local),
    spans: spans
      .map((span) => ({ ...span, name: span.service, start: Date.parse(span.from),
        end: span.until ? Date.parse(span.until) : now }))
      .filter((span) => span.end > now - 1000 * seconds),
  })).filter((group) => group.spans.some(wanted));
  if (!groups.length) return h("p.empty", "No model has held or waited for an accelerator in this period.");
  const shown = groups.slice(0, MAX_ACCELERATORS);
  const first = shown.flatMap((group) => group.spans).reduce((at, span) => Math.min(at, span.start), now);
  const length = Math.min(1000 * seconds, Math.max(30000, 1.02 * (now - first)));
  const axis = { start: now - length, length };
  const more = groups.length - shown.length;
  return [
    h("div.lane.axis", h("span"), h("div.track", ticks(axis))),
    shown.map((group) => accelerator(group, axis, wanted, label)),
    more > 0 && h("p.empty", `${plural(more, "more accelerator")}: filter by a model to see its own.`),
  ];
}

function titleOf({ node, device, waits }, local) {
  if (waits) return "no accelerator yet";
  const parts = [node, device === "cpu" ? "CPU" : device && `accelerator ${device}`].filter(Boolean);
  return parts.join(", ") || (local ? "accelerators not counted" : "unknown accelerator");
}

/** A wait may have no place. Once it is over, it is drawn at the accelerator that it led to. */
function withWaitsPlaced(accelerators) {
  const isUnplacedWait = (at, span) => !at.node && !at.device && span.state === "waiting";
  const waits = accelerators.flatMap((at) => at.spans.filter((span) => isUnplacedWait(at, span)));
  const groups = accelerators.map((at) =>
    ({ ...at, spans: at.spans.filter((span) => !isUnplacedWait(at, span)) }));
  const unplaced = { waits: true, spans: [] };
  const moment = (span, time) => `${span.namespace}/${span.service} ${time}`;
  const begun = new Map(groups.flatMap((at) => at.spans.map((span) => [moment(span, span.from), at])));
  for (const span of waits) (begun.get(moment(span, span.until)) ?? unplaced).spans.unshift(span);
  return [unplaced, ...groups];
}

function ticks({ start, length }) {
  const step = 1000 * (STEPS.find((each) => length / each < 5000) ?? 86400 * Math.ceil(length / 432e6));
  const zone = 60000 * new Date(start).getTimezoneOffset();
  const marks = [];
  for (let at = Math.ceil((start - zone) / step) * step + zone; at < start + length; at += step) {
    const label = h("time", clock(at, { seconds: step < 60000 }));
    marks.push(h("span", { "--left": percent(at - start, length) }, label));
  }
  return marks;
}

function accelerator({ title, spans }, axis, wanted, label) {
  const weight = (lane) => (wanted(lane[0]) ? Math.max(...lane.map((span) => span.end)) : 0);
  const all = [...Map.groupBy(spans, idOf).values()].sort((one, other) => weight(other) - weight(one));
  const lanes = all.slice(0, MAX_LANES).sort((one, other) => idOf(one[0]).localeCompare(idOf(other[0])));
  const bar = (span) => {
    const [start, state] = [Math.max(span.start, axis.start), span.state.toLowerCase()];
    const title = `${state} for ${duration((span.end - span.start) / 1000)} from ${clock(span.start)}`;
    return h(`i.${state}`, { role: "img", title, "--left": percent(start - axis.start, axis.length),
      "--width": percent(span.end - start, axis.length) });
  };
  const more = all.length - lanes.length;
  return h("div.accelerator", { key: title },
    h("h3", title, more > 0 && h("span.quiet", ` (${count(more)} more not shown)`)),
    lanes.map((lane) => h("div.lane", { key: idOf(lane[0]) },
      h("span", { title: idOf(lane[0]) }, label(lane[0])), h("div.track", lane.map(bar)))));
}
