// What the disks and the object store have of each partition.

import { bytes, duration, integer } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { Badge, Card, Table } from "../../ui/index.js";
import { uploadLag } from "../../ui/remote.js";

/** @typedef {Pick<import("./types.js").Partition, "partition" | "bytes" | "remote">} Row */
/** @typedef {import("../../ui/table.js").Column<Row>} Column */

const UNKNOWN = "A dash is unknown until the partition has a leader that has read the store.";

/**
 * @param {Exclude<keyof import("../../ui/remote.js").Remote, "tiered" | "held">} key
 * @param {string} label
 * @param {typeof bytes} format
 * @returns {Column}
 */
function figure(key, label, format) {
  const value = (/** @type {Row} */ row) => row.remote?.[key];
  return { key: `remote_${key}`, label, numeric: true, value, render: (row) => format(value(row)) };
}

/** @param {Row} row */
function lagOf({ remote }) {
  if (!remote?.held) return uploadLag(remote);
  return html`<${Badge} tone="bad">The leader waits for the store<//>`;
}

/** @param {{partitions: Row[]}} props */
export function Tiers({ partitions }) {
  if (!partitions.some((row) => row.remote)) return null;
  const isTiered = partitions.some((row) => row.remote?.tiered);
  const hasBackups = partitions.some((row) => row.remote && row.remote.unsaved_ms !== null);
  const hasGap = partitions.some((row) => !row.remote || row.remote.bytes === null);
  /** @type {(Column | false)[]} */
  const columns = [
    { key: "partition", label: "Partition" },
    { key: "bytes", label: "Local", numeric: true, render: (row) => bytes(row.bytes) },
    figure("bytes", "Remote", bytes),
    isTiered && figure("total_bytes", "Total", bytes),
    isTiered && figure("local_start", "Local from", integer),
    figure("end", "Uploaded before", integer),
    { ...figure("lag_ms", "Upload lag", duration), render: lagOf },
    hasBackups && figure("unsaved_ms", "Unsaved for", duration),
  ];
  const title = isTiered ? "Tiered storage" : "Backup";
  return html`<${Card} title=${title} subtitle=${hasGap && UNKNOWN} flush>
    <${Table}
      id="tiers"
      label=${title}
      rows=${partitions}
      columns=${columns.filter(Boolean)}
      rowKey=${(/** @type {Row} */ row) => row.partition}
    />
  <//>`;
}

/**
 * The size of a topic's records, for a warning about their deletion.
 * @param {import("./types.js").Topic} [topic]
 */
export function extent(topic) {
  const remote = topic?.remote;
  if (!remote) return topic?.bytes ? ` (${bytes(topic.bytes)})` : "";
  const size = remote.bytes === null ? "an unknown amount" : bytes(remote.bytes);
  const place = remote.tiered ? "object store" : "backup";
  return ` (${bytes(topic.bytes)} on disk and ${size} in the ${place})`;
}
