// The tabs of a group: lag by partition, members with their assignments, tasks and rebalances.

import { bound, duration, integer, MISSING, sum } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { Badge, Empty, Name, Table } from "../../ui/index.js";
import { PartitionsByTopic, TopicLinks } from "../../ui/names.js";
import { age } from "./columns.js";

/** @typedef {import("./types.js").Group} Group */
/** @typedef {import("./types.js").Partition} Partition */
/**
 * @typedef {import("./types.js").Member &
 *   {lag: import("./types.js").Int | null, isPartial: boolean}} Member
 */
/**
 * @template Row
 * @typedef {import("../../ui/table.js").Column<Row>} Column
 */

/** A link to the first unread record, if there is one. @param {Partition} row */
function committedOffset({ topic, partition, committed, lag }) {
  if (!lag) return integer(committed);
  const link = paths.records(topic, { partition, offset: committed });
  return html`<a href=${link} title="Show the unread records">${integer(committed)}</a>`;
}

/** @type {Column<Partition>[]} */
const LAG_COLUMNS = [
  {
    key: "topic",
    label: "Topic",
    render: ({ topic }) => html`<${Name} text=${topic} href=${paths.topic(topic)} />`,
  },
  { key: "partition", label: "Partition", numeric: true },
  { key: "committed", label: "Committed", numeric: true, render: committedOffset },
  { key: "latest", label: "Latest", numeric: true },
  { key: "lag", label: "Lag in records", numeric: true },
  {
    key: "lag_seconds",
    label: "Lag in time",
    numeric: true,
    render: (row) => age(row.lag_seconds),
  },
  {
    key: "member",
    label: "Member",
    render: ({ member }) => (member === null ? MISSING : html`<${Name} text=${member} />`),
  },
];

/** @param {{group: Group}} props */
export function Lag({ group }) {
  return html`<${Table}
    label="Lag by partition"
    search="Search topics and members"
    rows=${group.partitions}
    columns=${LAG_COLUMNS}
    rowKey=${(/** @type {Partition} */ row) => `${row.topic}/${row.partition}`}
    empty="The group has no committed offsets and no assigned partitions"
  />`;
}

/** @type {Column<Member>[]} */
const MEMBER_COLUMNS = [
  {
    key: "id",
    label: "Member",
    value: (row) => `${row.id} ${row.instance ?? ""}`,
    render: ({ id, instance }) => html`
      <${Name} text=${id} />
      ${instance !== null && html`<div class="hint">Instance <${Name} text=${instance} /></div>`}
    `,
  },
  { key: "client", label: "Client", render: (row) => html`<${Name} text=${row.client} />` },
  { key: "host", label: "Host", value: (row) => row.host.replace(/^\//, "") },
  {
    key: "partitions",
    label: "Assignment",
    wrap: true,
    value: (row) => Object.keys(row.partitions),
    render: (row) => html`<${PartitionsByTopic} partitions=${row.partitions} />`,
  },
  {
    key: "lag",
    label: "Lag in records",
    numeric: true,
    render: (row) => bound(integer(row.lag), row.isPartial),
  },
];

/** The members of a share group share their partitions, so no member has a lag. */
const WORKER_COLUMNS = MEMBER_COLUMNS.filter((column) => column.key !== "lag");

/** @param {{group: Group}} props */
export function Members({ group }) {
  /** @type {Map<string | null, import("./types.js").Int>} */
  const lags = new Map();
  for (const { member, lag } of group.partitions) {
    if (lag !== null) lags.set(member, sum([lags.get(member), lag]));
  }
  const unknown = group.partitions.filter(({ lag, latest }) => lag === null && latest !== 0);
  const lacking = new Set(unknown.map(({ member }) => member));
  const rows = group.members.map((member) => ({
    ...member,
    lag: lags.get(member.id) ?? null,
    isPartial: lacking.has(member.id),
  }));
  return html`<${Table}
    label="Members"
    search="Search members"
    rows=${rows}
    columns=${group.type === "share" ? WORKER_COLUMNS : MEMBER_COLUMNS}
    rowKey=${(/** @type {Member} */ row) => row.id}
    empty="No consumer is in the group"
  />`;
}

/** @type {Column<import("./types.js").Task>[]} */
const TASK_COLUMNS = [
  { key: "task", label: "Task", value: (row) => `${row.subtopology}_${row.partition}` },
  { key: "role", label: "Role" },
  { key: "topics", label: "Reads", render: (row) => html`<${TopicLinks} names=${row.topics} />` },
  { key: "lag", label: "Lag in records", numeric: true },
  { key: "changelog_lag", label: "Changelog lag", numeric: true },
  { key: "member", label: "Member", render: (row) => html`<${Name} text=${row.member} />` },
];

/** @param {{group: Group}} props */
export function Tasks({ group }) {
  return html`<${Table}
    label="Tasks"
    search="Search tasks and members"
    rows=${group.tasks ?? []}
    columns=${TASK_COLUMNS}
    empty="No task is assigned"
  />`;
}

/** @type {Column<import("./types.js").Rebalance>[]} */
const REBALANCE_COLUMNS = [
  { key: "seconds_ago", label: "Began", render: (row) => `${age(row.seconds_ago)} ago` },
  { key: "cause", label: "Reason", wrap: true },
  {
    key: "milliseconds",
    label: "Took",
    numeric: true,
    render: (row) => duration(row.milliseconds),
  },
  { key: "moved", label: "Partitions moved", numeric: true },
  {
    key: "number",
    label: "Generation",
    numeric: true,
    render: ({ number }) => number ?? html`<${Badge} tone="warn">In progress<//>`,
  },
];

/** @param {{group: Group}} props */
export function Rebalances({ group }) {
  const empty = html`<${Empty} icon="balance" title="No recent rebalances">
    The group's coordinator remembers the rebalances since it took over. Apache Kafka reports none.
  <//>`;
  const rows = [...group.rebalances].reverse();
  return html`<${Table} label="Rebalances" columns=${REBALANCE_COLUMNS} ...${{ rows, empty }} />`;
}
