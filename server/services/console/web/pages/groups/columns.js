// How a group's state and lag look, in the list of groups and among a topic's consumers.

import { duration, integer, MISSING } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { Badge, Name } from "../../ui/index.js";
import { TopicLinks } from "../../ui/names.js";

/** @typedef {import("../../lib/api.js").Int} Int */
/**
 * A row of `group list`. The optional fields come with `--lag`.
 * @typedef {{name: string, protocol_type: string | null, type: string | null, state: string | null,
 *   members?: number | null, topics?: string[], lag?: Int | null, lag_seconds?: Int | null,
 *   unknown_partitions?: number}} Listed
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
 * The lag in records. With partitions whose end is unknown it is a lower bound.
 * @param {Int | null | undefined} lag
 * @param {number | undefined} unknownPartitions
 */
export function lagText(lag, unknownPartitions) {
  return unknownPartitions && lag !== null ? `≥ ${integer(lag)}` : integer(lag);
}

/** @type {import("../../ui/table.js").Column<Listed>[]} */
export const GROUP_COLUMNS = [
  {
    key: "name",
    label: "Group",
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
    render: ({ topics }) => html`<${TopicLinks} names=${topics} />`,
  },
  { key: "members", label: "Members", numeric: true },
  {
    key: "lag",
    label: "Lag in records",
    numeric: true,
    render: (row) => lagText(row.lag, row.unknown_partitions),
  },
  {
    key: "lag_seconds",
    label: "Lag in time",
    numeric: true,
    render: (row) => age(row.lag_seconds),
  },
];
