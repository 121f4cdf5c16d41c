// The list of changes, of the cluster or of one topic. Its filters are in the URL.

import { useCommand } from "../../lib/api.js";
import { duration, integer, MISSING, plural } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { href, paths, setParams, useRoute } from "../../lib/router.js";
import { Badge, Button, Empty, Facts, Loaded, Name, Table, Time } from "../../ui/index.js";
import { SelectField } from "../../ui/fields.js";

/**
 * @typedef {import("../../lib/html.js").View} View
 * @typedef {{name: string, old: string | null, new: string | null}} Field
 * @typedef {{id: number, time_ms: number, principal: string, host: string, client_id: string,
 *   api: string, kind: string, action: string, resource: string, summary: string,
 *   fields: Field[]}} Change
 * @typedef {{changes: Change[], has_more: boolean, retention_ms: number}} Listing
 */

/** Changes that are loaded at once. The search covers these. */
const LIMIT = 500;
const POLL_MS = 15_000;
/** Fields that a closed row shows. */
const PREVIEW = 2;

/** Parameters of the URL, which are flags of the command too. */
const FILTERS = ["since", "kind", "principal", "resource", "before"];
const SPANS = [
  { value: "", label: "Any time" },
  { value: "1h", label: "Last hour" },
  { value: "1d", label: "Last day" },
  { value: "7d", label: "Last 7 days" },
  { value: "30d", label: "Last 30 days" },
];
const KINDS = [
  { value: "", label: "All kinds" },
  { value: "topic", label: "Topics" },
  { value: "topic-config,group-config,broker-config,client-metrics,logger", label: "Configs" },
  { value: "offsets,group", label: "Offsets and groups" },
  { value: "records,transaction,restore", label: "Records and restores" },
  { value: "schema", label: "Schemas" },
  { value: "acl,user,token", label: "ACLs and users" },
  { value: "quota", label: "Quotas" },
  { value: "reassignment,leader,directory", label: "Replicas and leaders" },
  { value: "node,feature", label: "Nodes and features" },
  { value: "connect", label: "Connectors" },
];

/** @param {{value: string | null}} props */
function Value({ value }) {
  return value === null ? html`<span>${MISSING}</span>` : html`<${Name} text=${value} />`;
}

/** @param {{change: Change}} props */
function Summary({ change: { summary, fields } }) {
  const more = fields.length - PREVIEW;
  return html`<div><${Name} text=${summary} /></div>
    ${fields.slice(0, PREVIEW).map(
      (field) => html`<div class="muted">
        <${Name} text=${field.name} />: <${Value} value=${field.old} /> →${" "}
        <${Value} value=${field.new} />
      </div>`,
    )}
    ${more > 0 && html`<div class="muted">and ${plural(more, "more value")}</div>`}`;
}

/** @type {import("../../ui/table.js").Column<Change>[]} */
const COLUMNS = [
  { key: "id", label: "Time", render: (row) => html`<${Time} ms=${row.time_ms} />` },
  {
    key: "principal",
    label: "Principal",
    render: ({ principal }) =>
      html`<${Name} text=${principal} href=${paths.changes({ principal })} />`,
  },
  {
    key: "kind",
    label: "Kind",
    render: ({ kind, action }) =>
      html`<${Badge} icon=${action === "deleted" ? "trash" : undefined}>${kind}<//>`,
  },
  {
    key: "summary",
    label: "Change",
    wrap: true,
    value: (row) => [row.summary, ...row.fields.flatMap((it) => [it.name, it.old, it.new])],
    render: (row) => html`<${Summary} change=${row} />`,
  },
];

/** @type {import("../../ui/table.js").Column<Field>[]} */
const FIELD_COLUMNS = [
  { key: "name", label: "Value", render: (row) => html`<${Name} text=${row.name} />` },
  { key: "old", label: "Old", wrap: true, render: (row) => html`<${Value} value=${row.old} />` },
  { key: "new", label: "New", wrap: true, render: (row) => html`<${Value} value=${row.new} />` },
];

/** @param {Change} change */
function details({ id, host, client_id: client, api, resource, fields }) {
  const named = html`<${Name} text=${resource} href=${paths.changes({ resource })} />`;
  const items = [
    resource && ["Resource", named],
    ["Host", host],
    client && ["Client id", html`<${Name} text=${client} />`],
    ["API", api],
  ];
  const table = { id: `change${id}`, rows: fields, columns: FIELD_COLUMNS };
  return html`<${Facts} items=${items} />
    ${fields.length > 0 && html`<${Table} label="Old and new values" ...${table} />`}`;
}

/** @param {{params: URLSearchParams}} props */
function Filters({ params }) {
  /** @type {(name: string, label: string, options: typeof KINDS) => View} */
  const choice = (name, label, options) => {
    const value = params.get(name) ?? "";
    const all = options.some((it) => it.value === value) ? options : [...options, value];
    const onChange = (/** @type {string} */ to) => setParams({ [name]: to, before: "", page: "" });
    return html`<${SelectField} ...${{ label, value, onChange, options: all }} />`;
  };
  const chips = ["principal", "resource"].filter((name) => params.has(name));
  return html`<div class="row">
    ${choice("since", "Time", SPANS)}${choice("kind", "Kind", KINDS)}
    ${chips.map(
      (name) => html`<${Button} small icon="close" onClick=${() => setParams({ [name]: "" })}>
        <${Name} text="Only the ${name} ${params.get(name)}" />
      <//>`,
    )}
  </div>`;
}

/** @param {{listing: Listing, isNewest: boolean}} props */
function Listed({ listing: { changes, has_more: hasMore, retention_ms: retention }, isNewest }) {
  const from = (/** @type {number | null} */ before) =>
    href(location.pathname, { before, page: null }, location.search);
  const toolbar = html`
    ${!isNewest && html`<${Button} small href=${from(null)}>Newest<//>`}
    ${hasMore &&
    html`<${Button} small href=${from(changes[changes.length - 1].id)}>
      Older than these ${integer(changes.length)}
    <//>`}
  `;
  const empty = html`<${Empty} icon="changes" title="No changes">
    No change that you may see matches. The list keeps ${duration(retention)}.
  <//>`;
  return html`<${Table}
    label="Changes"
    search="Search these changes"
    rowKey=${(/** @type {Change} */ row) => row.id}
    ...${{ rows: changes, columns: COLUMNS, expand: details, toolbar, empty }}
  />`;
}

/** @param {{topic?: string}} props */
export function ChangeList({ topic }) {
  const { params } = useRoute();
  const flags = FILTERS.filter((it) => params.has(it)).map((it) => `--${it}=${params.get(it)}`);
  if (topic !== undefined) flags.push(`--topic=${topic}`);
  const args = ["cluster", "changes", `--limit=${LIMIT}`, ...flags];
  const query = useCommand(args, { refreshMs: POLL_MS });
  return html`<${Filters} params=${params} />
    <${Loaded} query=${query} what="the changes">
      ${(/** @type {Listing} */ listing) =>
        html`<${Listed} listing=${listing} isNewest=${!params.has("before")} />`}
    <//>`;
}
