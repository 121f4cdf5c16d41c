// The charts of the last hour, for the cluster or for one node.

import { byteRate, bytes, compact, duration, rate } from "../../lib/format.js";
import { html, useMemo } from "../../lib/html.js";
import { useParam } from "../../lib/router.js";
import { Card, Chart, Loaded, Notice, Segmented } from "../../ui/index.js";
import { highest, line, lowest, timesOf, total } from "./series.js";

/** @typedef {import("./activity.js").Activity} Activity */
/**
 * @typedef {object} View One way to look at a chart's subject.
 * @property {string} label
 * @property {string} subtitle
 * @property {(value: number) => string} format
 * @property {import("./series.js").Combine} combine Makes the cluster's value of the brokers'.
 * @property {[string, string][]} lines Labels and columns. The first is also drawn by node.
 */

/** @type {Record<string, number>} */
const SPANS_MS = { "5m": 300_000, "15m": 900_000, "1h": 3_600_000 };
const SPANS = [
  { value: "5m", label: "5 min" },
  { value: "15m", label: "15 min" },
  { value: "1h", label: "1 hour" },
];
const SPLITS = [{ value: "", label: "Cluster" }, { value: "node", label: "By node" }];

/** @type {Record<string, View>} */
const VIEWS = {
  bytes: {
    label: "Bytes",
    subtitle: "Of clients, without replication",
    format: byteRate,
    combine: total,
    lines: [["In", "bytes_in_per_second"], ["Out", "bytes_out_per_second"]],
  },
  records: {
    label: "Records",
    subtitle: "Records produced",
    format: rate,
    combine: total,
    lines: [["In", "records_in_per_second"]],
  },
  latency: {
    label: "Latency",
    subtitle: "From request to response",
    format: duration,
    combine: highest,
    lines: [["p99", "produce_p99_ms"], ["p50", "produce_p50_ms"]],
  },
  unread: {
    label: "Records",
    subtitle: "Records that groups have not read",
    format: compact,
    combine: total,
    lines: [["Unread", "lag_records"]],
  },
  age: {
    label: "Time",
    subtitle: "Age of the oldest unread record",
    format: (seconds) => duration(seconds * 1000),
    combine: highest,
    lines: [["Age", "lag_seconds"]],
  },
  used: {
    label: "Used",
    subtitle: "Size of all replicas",
    format: bytes,
    combine: total,
    lines: [["Logs", "log_bytes"]],
  },
  free: {
    label: "Free",
    subtitle: "Space that is left",
    format: bytes,
    combine: lowest,
    lines: [["Free", "disk_free_bytes"]],
  },
};

const CHARTS = [
  { id: "throughput", title: "Throughput", views: ["bytes", "records"] },
  { id: "latency", title: "Produce latency", views: ["latency"] },
  { id: "lag", title: "Consumer lag", views: ["unread", "age"] },
  { id: "disk", title: "Disk", views: ["used", "free"] },
];

/**
 * @param {{chart: (typeof CHARTS)[number], activity: Activity, ids: number[], times: number[],
 *   isSplit: boolean}} props
 */
function ChartCard({ chart: { id, title, views }, activity, ids, times, isSplit }) {
  const [chosen, choose] = useParam(id, views[0]);
  const name = views.includes(chosen) ? chosen : views[0];
  const view = VIEWS[name];
  const series = useMemo(() => {
    /** @type {(of: number[], column: string) => ReturnType<typeof line>} */
    const values = (of, column) => line(activity, of, times, column, view.combine);
    return isSplit
      ? ids.map((node) => ({ label: `Node ${node}`, ...values([node], view.lines[0][1]) }))
      : view.lines.map(([label, column]) => ({ label, ...values(ids, column) }));
  }, [activity, times, view, isSplit, ids.join()]);
  let subtitle = view.subtitle;
  if (isSplit && view.lines.length > 1) subtitle = `${view.lines[0][0]}, by node`;
  else if (!isSplit && ids.length > 1 && view.combine !== total) subtitle += ", on the worst node";
  const options = views.map((one) => ({ value: one, label: VIEWS[one].label }));
  const actions =
    views.length > 1 &&
    html`<${Segmented} label="${title} in" options=${options} value=${name} onChange=${choose} />`;
  return html`<${Card} title=${title} subtitle=${subtitle} actions=${actions}>
    <${Chart}
      key=${name}
      label="${title}: ${subtitle}"
      ...${{ times, series, format: view.format }}
      binary=${view.format === bytes || view.format === byteRate}
      height=${160}
    />
  <//>`;
}

/** @param {{activity: Activity, ids: number[], spanMs: number, isSplit: boolean}} props */
function Cards({ activity, ids, spanMs, isSplit }) {
  const times = useMemo(() => timesOf(activity, spanMs), [activity, spanMs]);
  const shared = { activity, ids, times, isSplit };
  const silent = activity.brokers.filter(({ id, error }) => error && ids.includes(id));
  return html`
    ${silent.length > 0 &&
    html`<${Notice} tone="warn" title="The charts have gaps">
      ${silent.map(({ id, error }) => html`<div>Node ${id}: ${error}</div>`)}
      ${ids.length > 1 && html`<div>A dotted line lacks the figures of a node.</div>`}
    <//>`}
    <div class="grid">
      ${CHARTS.map((chart) => html`<${ChartCard} chart=${chart} ...${shared} />`)}
    </div>
  `;
}

/** @param {{query: import("./activity.js").ActivityQuery, node?: number}} props */
export function Charts({ query, node }) {
  const [span, setSpan] = useParam("span", "1h");
  const [split, setSplit] = useParam("by");
  const ids = node === undefined ? (query.data?.brokers.map(({ id }) => id) ?? []) : [node];
  const shown = { ids, spanMs: SPANS_MS[span] ?? SPANS_MS["1h"] };
  const isSplit = split === "node" && ids.length > 1;
  return html`<section class="stack charts">
    <div class="spread">
      <h2>${node === undefined ? "Activity" : "History"}</h2>
      ${query.data &&
      html`<div class="row">
        ${ids.length > 1 &&
        html`<${Segmented} label="Lines" options=${SPLITS} value=${split} onChange=${setSplit} />`}
        <${Segmented} label="Time span" options=${SPANS} value=${span} onChange=${setSpan} />
      </div>`}
    </div>
    <${Loaded} query=${query} what="the activity">
      ${(/** @type {Activity} */ activity) =>
        html`<${Cards} activity=${activity} isSplit=${isSplit} ...${shown} />`}
    <//>
  </section>`;
}
