// All topics, with their sizes, rates and health.

import { useDetailedList } from "../../lib/costly.js";
import { byteRate, bytes, plural, sum } from "../../lib/format.js";
import { html, useMemo } from "../../lib/html.js";
import { paths, useParam } from "../../lib/router.js";
import { Gaps, LoadingDetails } from "../../ui/gaps.js";
import { Badge, Button, CheckboxField, Empty, Loaded, Name, Page, Table } from "../../ui/index.js";
import { withRemote } from "../../ui/remote.js";
import { RESTORE } from "./actions.js";
import { CreateTopic } from "./create.js";
import { Health } from "./health.js";
import { Undecided, UnusedFilter, USAGE_COLUMNS } from "./usage.js";

/** @typedef {import("./types.js").Listed} Listed */

// Kafka marks only its own topics as internal. By convention, those of tools begin with `_`.
const isInternal = (/** @type {Listed} */ topic) => topic.internal || topic.name.startsWith("_");

/** @type {(key: "bytes_in_per_second" | "bytes_out_per_second", label: string) => Column} */
const rateColumn = (key, label) => ({
  key,
  label,
  numeric: true,
  render: (row) => html`<span class=${row[key] ? "" : "muted"}>${byteRate(row[key])}</span>`,
});

/**
 * For search and sort.
 * @param {Listed} topic
 */
function healthWord({ offline_partitions: offline, under_replicated_partitions: under }) {
  if (offline === undefined) return null;
  return offline > 0 ? "offline" : under ? "under-replicated" : "healthy";
}

/** @typedef {import("../../ui/table.js").Column<Listed>} Column */
/** @type {Column[]} */
const COLUMNS = [
  {
    key: "name",
    label: "Topic",
    wrap: true,
    render: (row) => html`<span class="row">
      <${Name} text=${row.name} href=${paths.topic(row.name)} />
      ${isInternal(row) && html`<${Badge}>internal<//>`}
      ${row.remote?.tiered && html`<${Badge}>tiered<//>`}
      ${row.mirror === RESTORE && html`<${Badge} tone="warn">being restored<//>`}
      ${row.mirror &&
      row.mirror !== RESTORE &&
      html`<${Badge} tone="info" title="By ${row.mirror}">mirrored<//>`}
    </span>`,
  },
  { key: "partitions", label: "Partitions", numeric: true },
  { key: "replication_factor", label: "Replicas", numeric: true },
  { key: "records", label: "Records", numeric: true },
  { key: "bytes", label: "Size", numeric: true, render: (row) => bytes(row.bytes) },
  rateColumn("bytes_in_per_second", "In"),
  rateColumn("bytes_out_per_second", "Out"),
  {
    key: "health",
    label: "Health",
    value: healthWord,
    render: (row) => html`<${Health}
      offline=${row.offline_partitions}
      underReplicated=${row.under_replicated_partitions}
    />`,
  },
  ...USAGE_COLUMNS,
];

/** @param {Listed[]} topics */
function totals(topics) {
  const partitions = sum(topics.map((topic) => topic.partitions));
  const words = [plural(topics.length, "topic"), plural(partitions, "partition")];
  const sizes = topics.map((topic) => topic.bytes ?? null);
  const place = topics.some((topic) => topic.remote) ? " on disk" : "";
  if (sizes.length > 0 && !sizes.includes(null)) words.push(bytes(sum(sizes)) + place);
  return words.join(" · ");
}

export function TopicList() {
  const [unused, setUnused] = useParam("unused");
  const args = ["topic", "list", ...(unused ? [`--unused=${unused}`] : [])];
  /** @type {ReturnType<typeof useDetailedList<Listed>>} */
  const { list, details } = useDetailedList(args, "--details", "topics", "name");
  const [internal, setInternal] = useParam("internal");
  // Whoever searches for `_schemas` wants to find that topic.
  const [search] = useParam("q");
  const showsAll = Boolean(internal) || search.trim().startsWith("_");
  const rows = useMemo(
    () => (list.data ?? []).filter((topic) => showsAll || !isInternal(topic)),
    [list.data, showsAll],
  );
  const toolbar = html`
    <${CheckboxField}
      label="Show internal topics"
      value=${Boolean(internal)}
      onChange=${(/** @type {boolean} */ isOn) => setInternal(isOn ? "1" : "")}
    />
    <${UnusedFilter} value=${unused} onChange=${setUnused} />
    <${LoadingDetails} query=${details} />
  `;
  const empty = html`<${Empty} icon="topics" title="No topics">
    ${unused
      ? "No topic is known to be unused for so long."
      : "There is no topic yet, or none that you may describe."}
  <//>`;
  const actions = html`
    <${Button} icon="clock" href=${paths.history()}>History<//>
    <${CreateTopic} />
  `;
  return html`<${Page} title="Topics" subtitle=${list.data && totals(rows)} actions=${actions}>
    <${Loaded} query=${list} what="the topics">
      ${() => html`
        ${rows.length > 0 && html`<${Gaps} query=${details} />`}
        <${Undecided} topics=${/** @type {any} */ (details.data)?.undecided} />
        <${Table}
          label="Topics"
          search="Search topics"
          sort="name"
          rowKey=${(/** @type {Listed} */ row) => row.name}
          ...${{ rows, toolbar, empty, columns: withRemote(COLUMNS, rows) }}
        />
      `}
    <//>
  <//>`;
}
