// How fast a group reads, and when it will have caught up.

import { duration, rate } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { Stat } from "../../ui/index.js";

/** @typedef {import("./types.js").Pace} Pace */

/** @type {Record<string, string>} */
const TRENDS = {
  caught_up: "Caught up",
  keeping_up: "Keeping up",
  catching_up: "Catching up",
  not_catching_up: "Not catching up",
  falling_behind: "Falling behind",
  stalled: "Stalled",
};
const WORRYING = ["not_catching_up", "falling_behind", "stalled"];

/** @param {Pace | null} pace */
function outlook(pace) {
  if (!pace) return "Not measured yet";
  if (pace.trend === "catching_up") {
    return `Done in about ${duration(Number(pace.catch_up_seconds) * 1000)}`;
  }
  return `Over the last ${duration(pace.measured_seconds * 1000)}`;
}

/** @param {{pace: Pace | null, isPartial?: boolean}} props */
export function PaceStats({ pace, isPartial = false }) {
  const trend = pace?.trend ?? "";
  const scope = isPartial ? " in committed partitions" : "";
  return html`
    <${Stat}
      label="Records read"
      value=${rate(pace?.read_per_second)}
      hint=${pace && `${rate(pace.written_per_second)} written${scope}`}
    />
    <${Stat}
      label="Trend"
      value=${TRENDS[trend]}
      tone=${WORRYING.includes(trend) ? "warn" : "neutral"}
      hint=${outlook(pace)}
    />
  `;
}
