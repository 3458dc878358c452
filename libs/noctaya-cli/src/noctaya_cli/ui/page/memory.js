// Who holds how much of each device's memory.

import { h } from "./dom.js";
import { bytes, percent, sum } from "./format.js";

function partsOf({ holders, otherProgramsBytes }, written) {
  const parts = holders.map(({ name, bytes: size, origin, onStandby }) => ({
    name: written(name), size,
    kind: `${onStandby ? "standby" : "awake"}${origin === "measured" ? "" : ".estimated"}`,
    remark: `${onStandby ? "on standby, " : ""}${origin}`,
  }));
  if (otherProgramsBytes) parts.push({ name: "other programs", size: otherProgramsBytes, kind: "asleep" });
  return parts;
}

function freeText({ freeBytes, totalBytes }) {
  if (!totalBytes) return h("span.quiet", "size unknown");
  if (freeBytes < 0) return h("span.bad.strong", `${bytes(-freeBytes)} over its ${bytes(totalBytes)}`);
  return h("span.quiet", `${freeBytes ? bytes(freeBytes) : "nothing"} free of ${bytes(totalBytes)}`);
}

/** A bar says nothing that the list below it doesn't, so screen readers skip it. */
export function memoryBars(devices, written) {
  return devices.map((device) => {
    const parts = partsOf(device, written);
    const scale = Math.max(device.totalBytes, sum(parts, (part) => part.size));
    const amount = ({ size, remark }) => [bytes(size), remark].filter(Boolean).join(", ");
    return h("div.device", { key: device.name, role: "group", "aria-label": device.name },
      h("div.head", h("h3", device.name), freeText(device)),
      h("div.stack", { "aria-hidden": "true" }, parts.map((part) =>
        h(`i.${part.kind}`, { "--width": percent(part.size, scale), title: `${part.name}: ${amount(part)}` }))),
      parts.length > 0 && h("ul.legend", parts.map((part) =>
        h(`li.${part.kind}`, h("span", part.name), ` ${amount(part)}`))));
  });
}
