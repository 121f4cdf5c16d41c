// The figures of the object store, for a partition, a topic, a node or the cluster.

import { bytes, duration } from "../lib/format.js";
import { html } from "../lib/html.js";
import { Stat } from "./display.js";

/** @typedef {import("../lib/api.js").Int | null} Figure Null is unknown. */
/**
 * Only a partition has the offsets.
 * @typedef {{tiered: boolean, held: boolean, bytes: Figure, total_bytes: Figure,
 *   lag_bytes: Figure, lag_ms: Figure, unsaved_ms: Figure, local_start?: Figure,
 *   end?: Figure}} Remote
 */

/** @param {Remote} [remote] */
export function uploadLag(remote) {
  const { lag_bytes: due = null, lag_ms: ms = null } = remote ?? {};
  if (due === 0) return "none";
  const size = due === null ? "unknown" : bytes(due);
  return Number(ms) >= 1000 ? `${size} for ${duration(ms)}` : size;
}

/** @param {{remote?: Remote}} props */
export function RemoteStat({ remote }) {
  if (!remote) return null;
  return html`<${Stat}
    label=${remote.tiered ? "Remote" : "Backup"}
    value=${bytes(remote.bytes)}
    hint="upload lag: ${uploadLag(remote)}"
  />`;
}

/** @type {import("./table.js").Column<{remote?: Remote}>} */
const COLUMN = {
  key: "remote",
  label: "Remote",
  numeric: true,
  value: ({ remote }) => remote?.bytes,
  render: ({ remote }) => html`${remote?.bytes === null ? "unknown" : bytes(remote?.bytes)}
  ${Number(remote?.lag_ms) >= 1000 && html`<div class="hint">lag: ${uploadLag(remote)}</div>`}`,
};

/**
 * Adds the remote size after the column `bytes`, if a row has one.
 * @template {{remote?: Remote}} Row
 * @param {import("./table.js").Column<Row>[]} columns
 * @param {{remote?: Remote}[]} rows
 */
export function withRemote(columns, rows) {
  if (!rows.some((row) => row.remote)) return columns;
  return columns.flatMap((column) => (column.key === "bytes" ? [column, COLUMN] : [column]));
}
