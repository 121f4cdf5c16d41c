// What the backup can restore, deleted topics too: `corelog topic history`.

import { useCommand } from "../../lib/api.js";
import { ago, bytes, duration, MISSING, plural, time } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import {
  Badge,
  Button,
  Empty,
  Loaded,
  Message,
  Name,
  Notice,
  Page,
  Table,
  Time,
} from "../../ui/index.js";
import { RestoreTopic } from "./restore.js";

/** @typedef {import("./types.js").Int} Int */
/**
 * @typedef {{name: string, id: string, deleted_ms: Int | null, expires_ms: Int | null,
 *   from_ms: Int | null, until_ms: Int | null, bytes: Int, notes: string[]}} Past
 * @typedef {{keep_ms: Int | null, topics: Past[], omitted: number, notes: string[]}} History
 */

const CRUMBS = [{ label: "Topics", href: paths.topics() }];

/** @param {Past} row */
function nameOf({ name, id, deleted_ms: deleted, notes }) {
  return html`
    <${Name} text=${name} href=${deleted === null ? paths.topic(name) : undefined} />
    <div class="hint mono">${id}</div>
    ${notes.length > 0 && html`<div class="hint"><${Message} text=${notes.join("\n")} /></div>`}
  `;
}

/** @param {Past} row */
function stateOf({ deleted_ms: deleted, expires_ms: expires }) {
  if (deleted === null) return html`<${Badge}>live<//>`;
  return html`
    <${Badge} tone="warn">deleted<//>
    <div class="hint"><${Time} ms=${deleted} /></div>
    ${expires !== null &&
    html`<div class="hint" title=${time(expires)}>Expires ${ago(expires)}</div>`}
  `;
}

/** @type {(key: "from_ms" | "until_ms", label: string) => Column} */
const timeColumn = (key, label) => ({
  key,
  label,
  render: (row) => (row[key] === null ? MISSING : html`<${Time} ms=${row[key]} />`),
});

/** @typedef {import("../../ui/table.js").Column<Past>} Column */
/** @type {Column[]} */
const COLUMNS = [
  { key: "name", label: "Topic", wrap: true, render: nameOf },
  {
    key: "state",
    label: "State",
    value: (row) => (row.deleted_ms === null ? "live" : `deleted ${row.deleted_ms}`),
    render: stateOf,
  },
  timeColumn("from_ms", "Restorable from"),
  timeColumn("until_ms", "Last saved"),
  { key: "bytes", label: "Size", numeric: true, render: (row) => bytes(row.bytes) },
];

/** @param {{history: History}} props */
function Listing({ history: { topics, omitted, notes } }) {
  const live = new Set(topics.filter((row) => row.deleted_ms === null).map((row) => row.name));
  /** @type {Column} */
  const restore = {
    key: "actions",
    label: "Actions",
    hideLabel: true,
    render: (row) => html`<${RestoreTopic} past=${row} isTaken=${live.has(row.name)} />`,
  };
  const empty = html`<${Empty} icon="clock" title="Nothing to restore">
    Topics appear here once the cluster's backup has saved them.
  <//>`;
  const more = omitted > 0 ? [`The list leaves out ${plural(omitted, "topic")}.`] : [];
  const remarks = [...notes, ...more].join("\n");
  return html`
    ${remarks && html`<${Notice} tone="info"><${Message} text=${remarks} /><//>`}
    <${Table}
      label="History"
      search="Search the history"
      sort="state"
      rows=${topics}
      columns=${[...COLUMNS, restore]}
      rowKey=${(/** @type {Past} */ row) => row.id}
      empty=${empty}
    />
  `;
}

/**
 * The command reads the object store, so the page does not poll.
 * @param {{name: string}} props An empty name stands for all topics.
 */
export function HistoryPage({ name }) {
  /** @type {import("../../lib/api.js").Query<History>} */
  const query = useCommand(["topic", "history", ...(name ? ["--", name] : [])]);
  const keep = query.data?.keep_ms;
  const actions = html`
    ${name && html`<${Button} href=${paths.history()}>All topics<//>`}
    <${Button} icon="refresh" disabled=${query.isLoading} onClick=${query.refresh}>Refresh<//>
  `;
  return html`<${Page}
    title=${name ? `History of ${name}` : "History"}
    subtitle=${keep ? `The backup keeps whatever is deleted for ${duration(keep)}.` : undefined}
    crumbs=${CRUMBS}
    actions=${actions}
  >
    <${Loaded} query=${query} what="the history">
      ${(/** @type {History} */ history) => html`<${Listing} history=${history} />`}
    <//>
  <//>`;
}
