// The load of a broker's cores, and the partitions that cause it.

import { byteRate, duration, rate } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { Badge, Card, Loaded, Meter, Name, Notice, Table } from "../../ui/index.js";
import { Skeleton } from "../../ui/loaded.js";
import { figure } from "./figure.js";
import { FindingsCard, hotCores } from "./findings.js";

/** @typedef {import("./activity.js").Core} Core */
/** @typedef {import("./activity.js").HotPartition & {core: number, key: string}} Hot */

// Where `corelog status` calls a core saturated, and where it stops calling one spare.
const [SATURATED, SPARE] = [0.9, 0.6];
const NAMED = 3;

/** @param {{busy: number, label: string}} props */
export function LoadMeter({ busy, label }) {
  const tone = busy > SATURATED ? "bad" : busy > SPARE ? "warn" : "info";
  return html`<${Meter} label=${label} value=${busy} tone=${tone} />`;
}

/** @param {import("./activity.js").HotPartition} hot */
function link({ topic, partition }) {
  if (topic === null) return html`<i class="muted">(hidden)</i>`;
  return html`<${Name} text="${topic}-${partition}" href=${paths.topic(topic)} />`;
}

/** @type {import("../../ui/table.js").Column<Core>[]} */
const CORE_COLUMNS = [
  {
    key: "core",
    label: "Core",
    render: ({ core, pinned }) => html`${core} ${pinned && html`<${Badge} icon="pin">Pinned<//>`}`,
  },
  { key: "name", label: "Shard" },
  {
    key: "busy",
    label: "Load",
    render: ({ busy, name }) => html`<${LoadMeter} busy=${busy} label="Load of shard ${name}" />`,
  },
  { key: "connections", label: "Connections", numeric: true },
  figure("requests_per_second", "Requests", rate),
  { key: "partitions", label: "Partitions", numeric: true },
  {
    key: "hottest_partitions",
    label: "Hottest partitions",
    sortable: false,
    wrap: true,
    render: ({ hottest_partitions: all }) =>
      all.length > 0 ? html`<div class="row">${all.slice(0, NAMED).map(link)}</div>` : "–",
  },
];

/** @type {import("../../ui/table.js").Column<Hot>[]} */
const PARTITION_COLUMNS = [
  { key: "topic", label: "Partition", render: link },
  { key: "core", label: "Core", numeric: true },
  figure("operations_per_second", "Appends and reads", rate),
  figure("bytes_in_per_second", "In", byteRate),
  figure("bytes_out_per_second", "Out", byteRate),
];

/** @param {{broker: import("./activity.js").Broker}} props */
function BrokerCores({ broker }) {
  const { cores, seconds } = broker;
  const hottest = cores.flatMap(({ core, name, hottest_partitions: all }) =>
    all.map((hot, rank) => ({ ...hot, core, key: `${name}/${rank}` })),
  );
  const measured = `In ${duration(Number(seconds) * 1000)}, without the time spent polling`;
  return html`
    <${FindingsCard} findings=${hotCores(broker)} />
    <${Card} title="Cores" subtitle=${measured} flush>
      <${Table}
        id="cores"
        label="Cores"
        rows=${cores}
        columns=${CORE_COLUMNS}
        rowKey=${(/** @type {Core} */ core) => core.name}
      />
    <//>
    <${Card} title="Hottest partitions" subtitle="The busiest of each core, with replication" flush>
      <${Table}
        id="hot"
        label="Hottest partitions"
        rows=${hottest}
        columns=${PARTITION_COLUMNS}
        rowKey=${(/** @type {Hot} */ hot) => hot.key}
        sort="-operations_per_second"
        pageSize=${20}
        empty="No partition has traffic"
      />
    <//>
  `;
}

/** @param {{query: import("./activity.js").ActivityQuery, id: number}} props */
export function Cores({ query, id }) {
  /** @param {import("./activity.js").Activity} activity */
  const view = ({ brokers, hasRates }) => {
    const broker = brokers.find((one) => one.id === id);
    if (broker?.cores.length) return html`<${BrokerCores} broker=${broker} />`;
    if (!hasRates) return html`<${Skeleton} label="Measuring" progress="Measuring the cores" />`;
    return html`<${Notice} tone="warn" title="The node does not report its cores">
      ${broker?.error}
    <//>`;
  };
  return html`<${Loaded} query=${query} what="the cores">${view}<//>`;
}
