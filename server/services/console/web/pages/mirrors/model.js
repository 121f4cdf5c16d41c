// The JSON of `corelog mirror status`, and how its states, lags and problems look.

import { duration, MISSING } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { Badge } from "../../ui/index.js";
import { FindingsCard } from "../nodes/findings.js";

/** @typedef {import("../../lib/api.js").Int} Int */
/**
 * @typedef {{kind: string, is_fault: boolean, problem: string, remedy: string}} Problem
 * @typedef {{lag_records: Int | null, lag_seconds: number | null}} Lag
 * @typedef {Lag & {partition: number, node: number | null, state: string, end: Int | null,
 *   source_end: Int | null, problem: Problem | null}} Partition
 * @typedef {Lag & {topic: string, state: string, partitions: Partition[]}} Topic
 * @typedef {Lag & {name: string, from: string, state: "active" | "paused" | "sealed",
 *   is_healthy: boolean, limit_bytes_per_second: Int | null, groups: number | null,
 *   acls: number | null, sync_age_seconds: number | null, problems: Problem[],
 *   topics: Topic[]}} Mirror
 */

export const POLL_MS = 5000;

const TONES = new Map([
  ["active", "info"],
  ["copying", "ok"],
  ["paused", "warn"],
  ["blocked", "bad"],
  ["unreachable", "bad"],
  ["stopped", "bad"],
]);

/** @param {number | null} value */
export function seconds(value) {
  return value === null ? MISSING : value === 0 ? "0 s" : duration(value * 1000);
}

/** @type {import("../../ui/table.js").Column<Lag>[]} */
export const LAG_COLUMNS = [
  { key: "lag_records", label: "Lag", numeric: true },
  { key: "lag_seconds", label: "Behind", numeric: true, render: (row) => seconds(row.lag_seconds) },
];

/**
 * A sealed topic lists no partitions.
 * @param {Mirror} mirror
 */
export function mirrored({ topics }) {
  return topics.filter((topic) => topic.partitions.length > 0);
}

/** @param {{state: string, is_healthy?: boolean}} row A mirror, a topic or a partition. */
export function showState({ state, is_healthy: isHealthy = true }) {
  return html`<span class="row">
    <${Badge} tone=${TONES.get(state)}>${state}<//>
    ${!isHealthy && html`<${Badge} tone="bad">Not healthy<//>`}
  </span>`;
}

/** @param {{problems: Problem[]}} props */
export function Problems({ problems }) {
  return html`<${FindingsCard} findings=${problems.map((one) => ({ ...one, node: null }))} />`;
}
