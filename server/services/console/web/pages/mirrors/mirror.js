// One mirror: its lag, its problems, its topics and their partitions.

import { useCommand } from "../../lib/api.js";
import { byteRate, integer, plural } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { Loaded, Name, Page, Stat, Stats, Table, Tabs, useTab } from "../../ui/index.js";
import { Failover, Pause, Promote } from "./actions.js";
import { LAG_COLUMNS, mirrored, POLL_MS, Problems, seconds, showState } from "./model.js";

/** @typedef {import("./model.js").Mirror} Mirror */
/** @typedef {import("./model.js").Topic} Topic */
/** @typedef {import("./model.js").Partition & {name: string}} Partition */

const CRUMBS = [{ label: "Mirrors", href: paths.mirrors() }];
const TABS = [
  { id: "topics", label: "Topics" },
  { id: "partitions", label: "Partitions" },
];

/** @type {import("../../ui/table.js").Column<Topic>[]} */
const TOPICS = [
  {
    key: "topic",
    label: "Topic",
    render: ({ topic }) => html`<${Name} text=${topic} href=${paths.topic(topic)} />`,
  },
  { key: "state", label: "State", render: showState },
  ...LAG_COLUMNS,
];

/** @type {import("../../ui/table.js").Column<Partition>[]} */
const PARTITIONS = [
  { key: "name", label: "Partition", render: ({ name }) => html`<${Name} text=${name} />` },
  { key: "node", label: "Node" },
  { key: "state", label: "State", render: showState },
  { key: "end", label: "End", numeric: true },
  { key: "source_end", label: "Source end", numeric: true },
  ...LAG_COLUMNS,
  {
    key: "problem",
    label: "Problem",
    wrap: true,
    value: ({ problem }) => problem && `${problem.problem}; ${problem.remedy}`,
  },
];

/** @param {{mirror: Mirror}} props */
function Figures({ mirror }) {
  const { limit_bytes_per_second: limit, sync_age_seconds: age } = mirror;
  const topics = mirrored(mirror);
  const partitions = plural(topics.flatMap((topic) => topic.partitions).length, "partition");
  const synced = age !== null && `Synced ${seconds(age)} ago`;
  return html`<${Stats}>
    <${Stat} label="Lag" value=${integer(mirror.lag_records)} hint="Records, as last known" />
    <${Stat} label="Behind" value=${seconds(mirror.lag_seconds)} hint="The worst partition" />
    <${Stat} label="Mirrored topics" value=${integer(topics.length)} hint=${partitions} />
    <${Stat} label="Groups" value=${integer(mirror.groups)} hint=${synced} />
    <${Stat} label="Limit" value=${limit === null ? "None" : byteRate(limit)} />
  <//>`;
}

/** @param {{topics: Topic[]}} props */
function Rows({ topics }) {
  if (useTab(TABS) === "topics") {
    const rowKey = (/** @type {Topic} */ row) => row.topic;
    const table = { rows: topics, columns: TOPICS, rowKey };
    return html`<${Table} key="topics" label="Topics" search="Search topics" ...${table} />`;
  }
  const rows = topics.flatMap(({ topic, partitions }) =>
    partitions.map((one) => ({ ...one, name: `${topic}-${one.partition}` })),
  );
  const table = { rows, columns: PARTITIONS, rowKey: (/** @type {Partition} */ row) => row.name };
  return html`<${Table} label="Partitions" search="Search partitions" ...${table} />`;
}

/** @param {{name: string}} props */
export function MirrorPage({ name }) {
  const query = useCommand(["mirror", "status", "--", name], { refreshMs: POLL_MS });
  /** @type {Mirror | undefined} */
  const mirror = query.data?.mirrors[0];
  const head = mirror && {
    badges: showState(mirror),
    subtitle: html`From <${Name} text=${mirror.from} />`,
    actions: [Pause, Promote, Failover].map((action) => html`<${action} mirror=${mirror} />`),
  };
  return html`<${Page} title=${name} crumbs=${CRUMBS} ...${head}>
    <${Loaded} query=${query} what="this mirror">
      ${(/** @type {{mirrors: Mirror[]}} */ { mirrors: [shown] }) => html`
        ${shown.state !== "sealed" && html`<${Figures} mirror=${shown} />`}
        <${Problems} problems=${shown.problems} />
        <${Tabs} tabs=${TABS} />
        <${Rows} topics=${shown.topics} />
      `}
    <//>
  <//>`;
}
