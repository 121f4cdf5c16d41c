// The partitions of a topic, and the transactions that are open in them.

import { bytes, duration, MISSING, sum } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { href, paths } from "../../lib/router.js";
import { Badge, Card, Table } from "../../ui/index.js";
import { Tiers } from "./tiers.js";

/** @typedef {import("./types.js").Partition} Partition */

/** @param {Partition} partition */
export function recordsOf({ earliest, latest }) {
  return earliest === null || latest === null ? null : sum([latest, -earliest]);
}

/**
 * Of the follower that is furthest behind.
 * @param {Partition} partition
 */
function replicaLag({ followers }) {
  const lags = followers.flatMap(({ lag }) => (lag === null ? [] : [lag]));
  return lags.length > 0 ? lags.reduce((most, lag) => (lag > most ? lag : most)) : null;
}

/** @param {{broker: number, row: Partition}} props */
function Replica({ broker, row }) {
  /** @type {[boolean | undefined, string, string][]} */
  const states = [
    [row.offline_replicas.includes(broker), "bad", " offline"],
    [row.adding_replicas?.includes(broker), "info", " joining"],
    [!row.in_sync.includes(broker), "warn", " out of sync"],
    [row.removing_replicas?.includes(broker), "info", " leaving"],
  ];
  const [, tone, words] = states.find(([applies]) => applies) ?? [true, "neutral", ""];
  return html`<${Badge} tone=${tone}>${broker}${words}<//>`;
}

/** @param {Partition} row */
function leadersCore(row) {
  return row.cores.find(({ broker }) => broker === row.leader)?.core ?? null;
}

/** @type {(topic: string) => import("../../ui/table.js").Column<Partition>[]} */
const columns = (topic) => [
  {
    key: "partition",
    label: "Partition",
    render: ({ partition }) =>
      html`<a href=${paths.records(topic, { partition })} title="Records">${partition}</a>`,
  },
  {
    key: "leader",
    label: "Leader",
    render: ({ leader }) =>
      leader === null
        ? html`<${Badge} tone="bad">None<//>`
        : html`<a href=${paths.node(leader)}>Node ${leader}</a>`,
  },
  {
    key: "core",
    label: "Core",
    value: leadersCore,
    render: (row) => {
      const all = row.cores.map(({ broker, core }) => `node ${broker}: core ${core ?? "unknown"}`);
      return html`<span title=${all.join("\n")}>${leadersCore(row) ?? MISSING}</span>`;
    },
  },
  {
    key: "replicas",
    label: "Replicas",
    render: (row) => html`<span class="row">
      ${row.replicas.map((broker) => html`<${Replica} broker=${broker} row=${row} />`)}
    </span>`,
  },
  {
    key: "in_sync",
    label: "In sync",
    numeric: true,
    value: (row) => row.in_sync.length,
    render: (row) => `${row.in_sync.length} of ${row.replicas.length}`,
  },
  { key: "lag", label: "Replica lag", numeric: true, value: replicaLag },
  { key: "earliest", label: "Earliest", numeric: true },
  { key: "latest", label: "Latest", numeric: true },
  { key: "records", label: "Records", numeric: true, value: recordsOf },
  { key: "bytes", label: "Size", numeric: true, render: (row) => bytes(row.bytes) },
];

/** @type {import("../../ui/table.js").Column<import("./types.js").OpenTransaction>[]} */
const OPEN_COLUMNS = [
  { key: "partition", label: "Partition" },
  {
    key: "producer_id",
    label: "Producer",
    render: ({ producer_id: id }) =>
      id === null ? MISSING : html`<a href=${href("/transactions", { q: id })}>${String(id)}</a>`,
  },
  { key: "start_offset", label: "Committed up to", numeric: true },
  { key: "open_ms", label: "Open for", numeric: true, render: (row) => duration(row.open_ms) },
];

/** @param {{topic: import("./types.js").Topic, children: unknown}} props Children are actions. */
export function Partitions({ topic, children }) {
  const rowKey = (/** @type {{partition: number}} */ row) => row.partition;
  const open = topic.open_transactions;
  return html`
    <${Card} title="Partitions" actions=${children} flush>
      <${Table}
        label="Partitions"
        sort="partition"
        rows=${topic.partitions}
        columns=${columns(topic.name)}
        rowKey=${rowKey}
      />
    <//>
    <${Tiers} partitions=${topic.partitions} />
    ${open.length > 0 &&
    html`<${Card}
      title="Open transactions"
      subtitle="Consumers with read_committed wait at these offsets."
      flush
    >
      <${Table} id="open" label="Open transactions" rows=${open} columns=${OPEN_COLUMNS} />
    <//>`}
  `;
}
