// How a group's state and lag look, in the list of groups and among a topic's consumers.

import { bound, duration, integer, MISSING, plural } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { Badge, Name } from "../../ui/index.js";
import { TopicLinks } from "../../ui/names.js";

/** @typedef {import("../../lib/api.js").Int} Int */
/**
 * A row of `group list`. The optional fields come with `--lag`.
 * @typedef {{name: string, protocol_type: string | null, type: string | null, state: string | null,
 *   members?: number | null, topics?: string[], lag?: Int | null, lag_seconds?: Int | null,
 *   unknown_partitions?: number, uncommitted_partitions?: number, unknown_ages?: number,
 *   is_lag_partial?: boolean, is_age_partial?: boolean}} Listed
 */

/** @param {{state: string | null}} props */
export function GroupState({ state }) {
  if (state === null) return MISSING;
  const isIdle = state === "Empty" || state === "Dead";
  const tone = state === "Stable" ? "ok" : isIdle ? "neutral" : "warn";
  return html`<${Badge} tone=${tone}>${state}<//>`;
}

/** @param {Int | null | undefined} seconds */
export function age(seconds) {
  return seconds === 0 ? "0 s" : duration(Number(seconds ?? NaN) * 1000);
}

/**
 * Why a lag in records lacks a part; empty if it is complete.
 * @param {number} [unknown] Partitions whose end is unknown.
 * @param {number} [uncommitted] Partitions with records but no committed offset.
 */
export function lagGaps(unknown, uncommitted) {
  const reasons = [
    unknown && `Unknown end in ${plural(unknown, "partition")}`,
    uncommitted && `No offset in ${plural(uncommitted, "partition")}`,
  ];
  return reasons.filter(Boolean).join(". ");
}

/**
 * A figure with the reason why it is partial or missing.
 * @param {string} text
 * @param {string} reason
 */
function explained(text, reason) {
  return html`${text}${reason && html`<div class="hint">${reason}</div>`}`;
}

/** @type {import("../../ui/table.js").Column<Listed>[]} */
export const GROUP_COLUMNS = [
  {
    key: "name",
    label: "Group",
    wrap: true,
    render: ({ name }) => html`<${Name} text=${name} href=${paths.group(name)} />`,
  },
  { key: "state", label: "State", render: ({ state }) => html`<${GroupState} state=${state} />` },
  {
    key: "type",
    label: "Protocol",
    value: ({ type, protocol_type: purpose }) =>
      purpose && purpose !== "consumer" && purpose !== type
        ? `${type ?? "classic"}, ${purpose}`
        : type,
  },
  {
    key: "topics",
    label: "Topics",
    wrap: true,
    render: ({ topics }) => html`<${TopicLinks} names=${topics} />`,
  },
  { key: "members", label: "Members", numeric: true },
  {
    key: "lag",
    label: "Lag in records",
    numeric: true,
    render: (row) =>
      explained(
        bound(integer(row.lag), row.is_lag_partial),
        lagGaps(row.unknown_partitions, row.uncommitted_partitions),
      ),
  },
  {
    key: "lag_seconds",
    label: "Lag in time",
    numeric: true,
    render: (row) => bound(age(row.lag_seconds), row.is_age_partial),
  },
];
