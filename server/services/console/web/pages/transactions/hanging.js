// Transactions that are open in a partition, while no coordinator knows of them.

import { useCommand } from "../../lib/api.js";
import { duration } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { Action, Card, Name, Notice, Table } from "../../ui/index.js";

/** @typedef {import("../../lib/api.js").Int} Int */
/**
 * @typedef {{topic: string, partition: number, start_offset: Int, producer_id: Int,
 *   idle_ms: Int}} Row
 */

// The search asks about every partition, and finds only transactions older than 15 minutes.
const POLL_MS = 120_000;

/** @param {{row: Row}} props */
function Abort({ row: { topic, partition, start_offset: offset } }) {
  return html`<${Action}
    label="Abort"
    title="Abort hanging transaction"
    kind="danger"
    small
    args=${["transaction", "abort", `--start-offset=${offset}`, "--", topic, String(partition)]}
    confirm=${topic}
    done="Aborted the transaction in partition ${partition} of ${topic}"
  >
    <p>The transaction is aborted in this partition only, without its coordinator.</p>
    <${Notice} tone="warn">
      ${"Abort it only if you may describe every transactional id. If a producer still has the " +
      "transaction open and commits it, its records in this partition are lost."}
    <//>
  <//>`;
}

/** @type {import("../../ui/table.js").Column<Row>[]} */
const COLUMNS = [
  {
    key: "topic",
    label: "Topic",
    render: ({ topic }) => html`<${Name} text=${topic} href=${paths.topic(topic)} />`,
  },
  { key: "producer_id", label: "Producer" },
  { key: "partition", label: "Partition", numeric: true },
  { key: "start_offset", label: "Start offset", numeric: true },
  { key: "idle_ms", label: "Idle for", numeric: true, render: (row) => duration(row.idle_ms) },
  {
    key: "abort",
    label: "Actions",
    hideLabel: true,
    render: (row) => html`<${Abort} row=${row} />`,
  },
];

/** Shows nothing if none is found, or if the user may not search. */
export function Hanging() {
  /** @type {import("../../lib/api.js").Query<{transactions: Row[]}>} */
  const { data, error } = useCommand(["transaction", "find-hanging"], { refreshMs: POLL_MS });
  const failure =
    error &&
    !error.isDenied &&
    html`<${Notice} tone="warn" title="Could not search for hanging transactions">
      <span class="lines">${error.message}</span>
    <//>`;
  if (!data?.transactions.length) return failure || null;
  return html`${failure}<${Card}
    title="Hanging transactions"
    subtitle="No transactional id that you may describe has these open, so no timeout may end them."
    flush
  >
    <${Table}
      id="hanging"
      label="Hanging transactions"
      rows=${data.transactions}
      columns=${COLUMNS}
      rowKey=${(/** @type {Row} */ row) => `${row.topic}/${row.partition}/${row.start_offset}`}
    />
  <//>`;
}
