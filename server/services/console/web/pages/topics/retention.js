// Why a topic still has its oldest records, and when they go: `corelog topic retention`.

import { useCostlyCommand } from "../../lib/costly.js";
import { bytes, duration, integer, MISSING, percent } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { href } from "../../lib/router.js";
import { Badge, Button, Card, Facts, Loaded, Notice, Table } from "../../ui/index.js";
import { valueOf } from "./configs.js";
import { Tiers } from "./tiers.js";

/** @typedef {import("./types.js").Int} Int */
/**
 * @typedef {{first_offset: Int, bytes: Int, expires_in_ms: Int | null,
 *   bytes_until_too_large: Int | null}} Segment
 * @typedef {{dirty_ratio: number, last_ms_ago: Int | null, error: string | null}} Compaction
 * @typedef {{partition: number, bytes: Int | null, oldest_segment: Segment | null,
 *   compaction: Compaction | null, remote?: import("../../ui/remote.js").Remote}} Log
 */

/** @param {Log} log */
function reason({ bytes: size, oldest_segment: segment, compaction, remote }) {
  if (size === null) return html`<${Badge} tone="bad">Offline<//>`;
  if (!segment) return "The broker does not say.";
  const { expires_in_ms: ms, bytes_until_too_large: room } = segment;
  if (segment.bytes === 0) return "The segment is empty.";
  if (ms === 0 || room === 0) {
    if (!remote?.tiered) return "The segment is due, and goes at the next check.";
    return "The segment is due, and leaves the disk once its copy in the store is checked.";
  }
  const limits = [
    ms !== null && `its newest record is too old, in ${duration(ms)}`,
    room !== null && `the log has grown by ${bytes(room)}`,
  ].filter(Boolean);
  const kept = remote?.tiered ? "Kept on disk" : "Kept";
  if (limits.length > 0) return `${kept} until ${limits.join(", or until ")}.`;
  return compaction ? "Compaction keeps each key's last record." : "No time or size limit is set.";
}

/** @param {Log} log */
function compactionOf({ compaction }) {
  if (!compaction) return MISSING;
  const { dirty_ratio: dirty, last_ms_ago: last, error } = compaction;
  return html`${percent(dirty)} to do${last !== null && `, last ${duration(last)} ago`}
  ${error && html`<div class="tone-bad">Failed: ${error}</div>`}`;
}

/** @type {import("../../ui/table.js").Column<Log>[]} */
const COLUMNS = [
  { key: "partition", label: "Partition" },
  { key: "bytes", label: "Size", numeric: true, render: (row) => bytes(row.bytes) },
  {
    key: "segment",
    label: "Oldest segment",
    value: (row) => row.oldest_segment?.bytes,
    render: ({ oldest_segment: one }) =>
      one ? `${bytes(one.bytes)} from offset ${integer(one.first_offset)}` : MISSING,
  },
  {
    key: "reason",
    label: "Why it is kept",
    wrap: true,
    value: (row) => row.oldest_segment?.expires_in_ms,
    render: reason,
  },
  {
    key: "compaction",
    label: "Compaction",
    wrap: true,
    value: (row) => row.compaction?.dirty_ratio,
    render: compactionOf,
  },
];

/** @param {{name: string, configs: import("./types.js").Configs}} props */
function Limits({ name, configs }) {
  /** @type {(key: string, format: (value: number) => string) => string} */
  const limit = (key, format) => {
    const value = Number(valueOf(configs, key));
    if (value === -2 && key.startsWith("local.")) return "The same";
    return value < 0 || value > Number.MAX_SAFE_INTEGER ? "No limit" : format(value);
  };
  const local = [
    ["Time limit on disk", limit("local.retention.ms", duration)],
    ["Size limit on disk", limit("local.retention.bytes", bytes)],
  ];
  const items = [
    ["Cleanup policy", valueOf(configs, "cleanup.policy")],
    ["Time limit", limit("retention.ms", duration)],
    ["Size limit per partition", limit("retention.bytes", bytes)],
    ...(valueOf(configs, "remote.storage.enable") === "true" ? local : []),
    ["Segments", `${limit("segment.bytes", bytes)} or ${limit("segment.ms", duration)}`],
  ];
  const link = href("/topics", { name, tab: "configs", q: "retention" });
  return html`<${Card}
    title="Limits"
    subtitle="Records are deleted in whole segments, so some outlive the limits."
    actions=${html`<${Button} small href=${link}>Show configs<//>`}
  >
    <${Facts} items=${items} />
  <//>`;
}

/** @param {{name: string, configs: import("./types.js").Configs}} props */
export function Retention({ name, configs }) {
  const query = useCostlyCommand(["topic", "retention", "--", name]);
  return html`
    ${query.data?.mirror &&
    html`<${Notice} tone="info" title="This topic is mirrored">
      Records go when the source deletes them. The limits apply once the topic is promoted.
    <//>`}
    ${query.data?.target &&
    !query.data.mirror &&
    html`<${Notice} tone="info" title="This is a holding topic">
      Waiting records stay. The scheduler applies the limits to those that it has sent.
    <//>`}
    ${configs.data && html`<${Limits} name=${name} configs=${configs} />`}
    <${Loaded} query=${query} what="the retention">
      ${(/** @type {{partitions: Log[]}} */ { partitions }) => html`<${Table}
        label="Retention"
        rows=${partitions}
        columns=${partitions.some((row) => row.compaction) ? COLUMNS : COLUMNS.slice(0, -1)}
        rowKey=${(/** @type {Log} */ row) => row.partition}
      />`}
    <//>
    <${Tiers} partitions=${query.data?.partitions ?? []} />
  `;
}
