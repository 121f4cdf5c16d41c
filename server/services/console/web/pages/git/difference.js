// What `corelog apply` reports: the changes with their cost, or the problems of the file.

import { visible } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { Badge, Message, Notice, Table } from "../../ui/index.js";

/** @typedef {{name: string, old: string | null, new: string | null}} Value */
/**
 * @typedef {{action: "create" | "alter" | "delete", resource: string, line: number | null,
 *   values: Value[]}} Change
 */
/**
 * @typedef {{changes: Change[], notes: string[], kept: string[], losses: {summary: string[]}[],
 *   uncounted: number}} Report
 */
/** @typedef {{line: number | null, message: string}} Problem */

const TONES = { create: "ok", alter: "info", delete: "bad" };
const UNSET = "(not set)";

/** @param {Value} value */
const words = (value) => visible(`${value.name}: ${value.old ?? UNSET} → ${value.new ?? UNSET}`);

const LINE = { key: "line", label: "Line", numeric: true };

/** @type {import("../../ui/table.js").Column<Change>[]} */
const CHANGES = [
  {
    key: "action",
    label: "Action",
    render: ({ action }) => html`<${Badge} tone=${TONES[action]} icon="">${action}<//>`,
  },
  {
    key: "resource",
    label: "Resource",
    wrap: true,
    render: ({ resource }) => html`<${Message} text=${resource} />`,
  },
  {
    key: "values",
    label: "Values",
    wrap: true,
    value: ({ values }) => values.map(words),
    render: ({ values }) => values.map((value) => html`<div class="mono">${words(value)}</div>`),
  },
  LINE,
];

/** @type {import("../../ui/table.js").Column<Problem>[]} */
const PROBLEMS = [
  LINE,
  {
    key: "message",
    label: "Problem",
    wrap: true,
    render: ({ message }) => html`<${Message} text=${visible(message)} />`,
  },
];

/**
 * Whether something would be deleted or unset, be it only records.
 * @param {Report} report
 */
export function isDestructive({ changes, losses, uncounted }) {
  /** @param {Change} change */
  const removes = ({ action, values }) => action === "delete" || values.some((v) => v.new === null);
  return losses.length > 0 || uncounted > 0 || changes.some(removes);
}

/** @param {{report: Report}} props */
export function Summary({ report: { changes, notes, kept, losses, uncounted } }) {
  /** @param {string} action */
  const count = (action) => `${changes.filter((it) => it.action === action).length} to ${action}`;
  const costs = losses.map((loss) => loss.summary.join(" "));
  if (uncounted > 0) costs.push(`Further changes that may delete records: ${uncounted}.`);
  const idle = kept.length
    ? "Nothing to change, but some things are kept despite the file"
    : "The cluster matches the file";
  const title = changes.length ? Object.keys(TONES).map(count).join(", ") : idle;
  return html`<div class="stack">
    <${Notice} tone=${changes.length || kept.length ? "info" : "ok"} title=${title}>
      ${notes.length > 0 && html`<${Message} text=${notes.join("\n")} />`}
    <//>
    ${costs.length > 0 && html`<${Notice} tone="warn"><${Message} text=${costs.join("\n")} /><//>`}
  </div>`;
}

/** @param {{report: Report}} props */
export function Changes({ report }) {
  const table = { label: "Changes", id: "changes", search: "Search changes", columns: CHANGES };
  return html`
    <${Summary} report=${report} />
    ${report.changes.length > 0 && html`<${Table} rows=${report.changes} ...${table} />`}
  `;
}

/** @param {{message: string, problems?: Problem[]}} props */
export function Refusal({ message, problems }) {
  return html`
    <${Notice} tone="bad" title="The file cannot be applied"><${Message} text=${message} /><//>
    ${problems &&
    html`<${Table} label="Problems" id="problems" rows=${problems} columns=${PROBLEMS} />`}
  `;
}
