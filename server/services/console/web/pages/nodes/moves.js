// Reassignments: those in progress, and the actions that plan or cancel them.

import { bytes, flag, integer, plural } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { Action, AmountField, Card, Name, Notice, Table, useForm } from "../../ui/index.js";

/** @typedef {import("./status.js").Move} Move */
/** @typedef {import("./status.js").Status} Status */
/**
 * @typedef {{replicas: number, preferred_leaders: number, bytes: number}} Share
 * @typedef {{id: number, before: Share, after: Share}} Change
 * @typedef {{dry_run: boolean, moves: Move[], bytes: number, elections: number,
 *   brokers: Change[]}} Plan
 */

/** @type {import("../../ui/table.js").Column<Move>[]} */
const MOVE_COLUMNS = [
  {
    key: "topic",
    label: "Topic",
    render: ({ topic }) => html`<${Name} text=${topic} href=${paths.topic(topic)} />`,
  },
  { key: "partition", label: "Partition" },
  { key: "from", label: "From" },
  { key: "to", label: "To" },
  { key: "bytes", label: "Size", numeric: true, render: (move) => bytes(move.bytes) },
];

/**
 * @param {keyof Share} key
 * @param {string} label
 * @param {(value: number) => string} format
 * @returns {import("../../ui/table.js").Column<Change>}
 */
function shareColumn(key, label, format) {
  /** @param {Change} change */
  const render = ({ before, after }) =>
    before[key] === after[key]
      ? format(after[key])
      : html`<span class="muted">${format(before[key])} → </span><b>${format(after[key])}</b>`;
  return { key, label, numeric: true, value: ({ after }) => after[key], render };
}

const CHANGE_COLUMNS = [
  { key: "id", label: "Node" },
  shareColumn("replicas", "Replicas", integer),
  shareColumn("preferred_leaders", "Preferred leaders", integer),
  shareColumn("bytes", "Size", bytes),
];

/** @param {{moves: Move[], label: string}} props */
function MoveTable({ moves, label }) {
  const rowKey = (/** @type {Move} */ move) => `${move.topic}-${move.partition}`;
  const props = { label, rows: moves, columns: MOVE_COLUMNS, rowKey };
  return html`<${Table} id="moves" pageSize=${10} ...${props} />`;
}

/** @param {Plan} plan */
function summary({ dry_run: isPlan, moves, bytes: size, elections }) {
  const [reassign, elect] = isPlan ? ["Reassigns", "Elects"] : ["Reassigned", "Elected"];
  const copied = `${isPlan ? "copies" : "copied"} ${bytes(size)}`;
  const sentences = [
    moves.length > 0 && `${reassign} ${plural(moves.length, "partition")} and ${copied}.`,
    elections > 0 && `${elect} ${plural(elections, "preferred leader")}.`,
  ];
  return sentences.filter(Boolean).join(" ") || "The cluster is balanced: nothing to move.";
}

/** @param {Plan} plan */
function showPlan(plan) {
  const isWork = plan.dry_run && plan.moves.length + plan.elections > 0;
  return html`<div class="stack">
    <${Notice} tone=${isWork ? "info" : "ok"} title=${summary(plan)} />
    <${Table}
      label="Shares of the nodes"
      rows=${plan.brokers}
      columns=${CHANGE_COLUMNS}
      rowKey=${(/** @type {Change} */ change) => String(change.id)}
    />
    ${plan.moves.length > 0 && html`<${MoveTable} label="Moves" moves=${plan.moves} />`}
  </div>`;
}

export function BalanceAction() {
  const form = useForm({ throttle: "" });
  return html`<${Action}
    label="Balance"
    title="Balance the cluster"
    icon="balance"
    kind="primary"
    wide
    args=${["cluster", "balance", ...flag("throttle", form.values.throttle.trim())]}
    preview=${["cluster", "balance", "--dry-run"]}
    renderPreview=${showPlan}
    renderResult=${showPlan}
    done="Balanced the cluster"
    onOpen=${form.reset}
  >
    <p>Spreads load, bytes and replicas evenly over brokers and racks. Clients keep working.</p>
    <${AmountField}
      label="Throttle"
      unit="bytes"
      placeholder="No limit"
      hint="The most bytes a second that each broker copies, such as 50MiB."
      ...${form.field("throttle")}
    />
  <//>`;
}

/** @param {{cancelled: Move[], skipped: Move[]}} result */
function showCancelled({ cancelled, skipped }) {
  const title = `Cancelled ${plural(cancelled.length, "reassignment")}`;
  return html`<${Notice} tone=${skipped.length > 0 ? "warn" : "ok"} title=${title}>
      ${skipped.length > 0 && "These continue, since none of their original replicas is in sync."}
    <//>
    ${skipped.length > 0 && html`<${MoveTable} label="Not cancelled" moves=${skipped} />`}`;
}

/**
 * Stays mounted without reassignments, so that the dialog of a cancellation shows its result.
 * @param {{status: Status}} props
 */
export function CancelAction({ status }) {
  const hasThrottle = status.findings.some(({ kind }) => kind === "leftover_throttle");
  return html`<${Action}
    label="Cancel reassignments"
    icon="stop"
    wide
    disabled=${!status.reassigning && !hasThrottle && "No reassignment is in progress"}
    args=${["cluster", "balance", "--cancel"]}
    confirm=${status.cluster_id ?? "cancel"}
    renderResult=${showCancelled}
    done="Cancelled the reassignments"
  >
    <p>
      The partitions return to their original replicas, and a throttle that a command has left is
      removed. A balance that still runs would plan again, so stop it first.
    </p>
    ${status.reassignments.length > 0 &&
    html`<p class="muted">${progressOf(status)}</p>
      <${MoveTable} label="Reassignments to cancel" moves=${status.reassignments} />`}
  <//>`;
}

/** @param {Status} status */
function progressOf({ reassigning, reassignments: { length } }) {
  const count = reassigning ?? length;
  const listed = count > length ? `; the first ${integer(length)}` : "";
  return `${plural(count, "partition")} in progress${listed}`;
}

/** @param {{status: Status}} props */
export function Reassignments({ status }) {
  if (!status.reassigning) return null;
  return html`<${Card} title="Reassignments" subtitle=${progressOf(status)} flush>
    <${MoveTable} label="Reassignments in progress" moves=${status.reassignments} />
  <//>`;
}
