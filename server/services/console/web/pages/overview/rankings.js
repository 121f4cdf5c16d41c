// The busiest topics, and the groups that are furthest behind.

import { bound, byteRate, duration, integer, rate } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { Badge, Button, Card, Name, Table } from "../../ui/index.js";
import { Skeleton } from "../../ui/loaded.js";
import { figure } from "../nodes/figure.js";
import { latest } from "../nodes/series.js";

/** @typedef {import("../nodes/activity.js").Rates} Rates */
/** @typedef {import("../nodes/activity.js").Group} Group */

/** @type {import("../../ui/table.js").Column<Rates>[]} */
const TOPIC_COLUMNS = [
  {
    key: "name",
    label: "Topic",
    wrap: true,
    render: ({ name }) => html`<${Name} text=${name} href=${paths.topic(name)} />`,
  },
  figure("records_in_per_second", "Records", rate),
  figure("bytes_in_per_second", "In", byteRate),
  figure("bytes_out_per_second", "Out", byteRate),
];

/** @type {import("../../ui/table.js").Column<Group>[]} */
const GROUP_COLUMNS = [
  {
    key: "name",
    label: "Group",
    wrap: true,
    render: ({ name }) => html`<${Name} text=${name} href=${paths.group(name)} />`,
  },
  {
    key: "members",
    label: "Members",
    numeric: true,
    render: ({ members }) => members || html`<${Badge} tone="warn">none<//>`,
  },
  {
    key: "records",
    label: "Records",
    numeric: true,
    render: (row) => bound(integer(row.records), row.is_lag_partial),
  },
  {
    key: "seconds",
    label: "Time",
    numeric: true,
    render: (row) => bound(duration(row.seconds && row.seconds * 1000), row.is_age_partial),
  },
];

/** @param {{name: string}} row */
const rowKey = ({ name }) => name;

/** @param {{activity: import("../nodes/activity.js").Activity}} props */
export function Rankings({ activity }) {
  const { topics, groups, hasRates, are_rates_complete: hasAllRates } = activity;
  const busy = topics?.filter((one) => one.bytes_in_per_second + one.bytes_out_per_second > 0);
  const isComplete = activity.is_lag_complete && !latest(activity, "lag_records").isPartial;
  const span = `In the last few seconds${busy && !hasAllRates ? "; a node is missing" : ""}`;
  const idle = hasAllRates ? "No topic has traffic" : "No traffic on the nodes that report";
  const allTopics = html`<${Button} small href=${paths.topics()}>All topics<//>`;
  const allGroups = html`<${Button} small href=${paths.groups()}>All groups<//>`;
  return html`<div class="grid rankings">
    <${Card} title="Busiest topics" subtitle=${span} actions=${allTopics} flush>
      ${hasRates
        ? html`<${Table}
            id="topics"
            label="Busiest topics"
            ...${{ rows: busy ?? [], columns: TOPIC_COLUMNS, rowKey }}
            empty=${busy ? idle : "No broker reports rates"}
          />`
        : html`<${Skeleton} label="Measuring the rates of topics" />`}
    <//>
    <${Card}
      title="Most lagging groups"
      subtitle=${isComplete ? "By unread records" : "By unread records; some groups may be missing"}
      actions=${allGroups}
      flush
    >
      <${Table}
        id="groups"
        label="Most lagging groups"
        ...${{ rows: groups, columns: GROUP_COLUMNS, rowKey }}
        empty=${isComplete ? "No group is behind" : "The lag of some groups is unknown"}
      />
    <//>
  </div>`;
}
