// The connectors of one Connect cluster.

import { useCommand } from "../../lib/api.js";
import { integer } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { Badge, Empty, Loaded, Name, Page, Stat, Stats, Table, Tabs } from "../../ui/index.js";
import { CreateConnector } from "./configure.js";
import { PauseOrResume, Restart } from "./controls.js";
import { command, REFRESH_MS, shortName, State } from "./model.js";

/** @typedef {import("./model.js").Summary} Summary */
/** @typedef {{worker: string, connectors: Summary[]}} Listing */

/** @param {Summary} row */
const hasFailed = (row) => row.state === "FAILED" || row.failed_tasks > 0;

/** @param {{clusters: string[], cluster: string}} props */
export function ConnectorList({ clusters, cluster }) {
  /** @type {import("../../lib/api.js").Query<Listing>} */
  const query = useCommand(command("list", cluster), { refreshMs: REFRESH_MS });
  const tabs = clusters.map((name) => ({ id: name, label: name }));
  const empty = html`<${Empty} icon="connect" title="No connectors yet">
    A source connector writes to topics, and a sink connector reads from them.
  <//>`;
  return html`<${Page}
    title="Connect"
    subtitle=${`Cluster ${cluster}${query.data ? `, through ${query.data.worker}` : ""}`}
    actions=${query.data && html`<${CreateConnector} cluster=${cluster} />`}
  >
    ${tabs.length > 1 && html`<${Tabs} tabs=${tabs} param="cluster" keep=${[]} label="Clusters" />`}
    <${Loaded}
      query=${query}
      what="the connectors"
      isEmpty=${(/** @type {Listing} */ data) => data.connectors.length === 0}
      empty=${empty}
    >
      ${(/** @type {Listing} */ { connectors }) => html`
        <${Totals} connectors=${connectors} />
        <${Table}
          label="Connectors"
          search="Search connectors"
          sort="name"
          rows=${connectors}
          columns=${columns(cluster)}
          rowKey=${(/** @type {Summary} */ row) => row.name}
        />
      `}
    <//>
  <//>`;
}

/** @param {{connectors: Summary[]}} props */
function Totals({ connectors }) {
  /** @param {(row: Summary) => number | boolean} of */
  const total = (of) => connectors.reduce((sum, row) => sum + Number(of(row)), 0);
  const failing = total(hasFailed);
  return html`<${Stats}>
    <${Stat} label="Connectors" value=${integer(connectors.length)} />
    <${Stat} label="With failures" value=${integer(failing)} tone=${failing ? "bad" : "ok"} />
    <${Stat} label="Paused" value=${integer(total((row) => row.state === "PAUSED"))} />
    <${Stat}
      label="Running tasks"
      value="${integer(total((row) => row.running_tasks))} of ${integer(total((row) => row.tasks))}"
    />
  <//>`;
}

/**
 * @param {string} cluster
 * @returns {import("../../ui/table.js").Column<Summary>[]}
 */
function columns(cluster) {
  return [
    {
      key: "name",
      label: "Connector",
      wrap: true,
      render: ({ name, error }) => html`
        <${Name} text=${name} href=${paths.connector(cluster, name)} />
        ${error && html`<div class="connect-error">${error}</div>`}
      `,
    },
    {
      key: "state",
      label: "State",
      value: (row) => (row.failed_tasks > 0 ? `FAILED task, ${row.state}` : row.state),
      render: ({ state, failed_tasks: failed }) => html`<span class="row">
        <${State} state=${state} />
        ${failed > 0 && html`<${Badge} tone="bad">${integer(failed)} failed<//>`}
      </span>`,
    },
    { key: "type", label: "Type" },
    { key: "class", label: "Plugin", value: (row) => shortName(row.class) },
    {
      key: "tasks",
      label: "Running tasks",
      numeric: true,
      render: (row) => `${integer(row.running_tasks)} of ${integer(row.tasks)}`,
    },
    {
      key: "actions",
      label: "Actions",
      hideLabel: true,
      render: (row) => {
        const target = { cluster, name: row.name, small: true, iconOnly: true };
        return html`
          <${PauseOrResume} ...${target} state=${row.state} />
          <${Restart} ...${target} hasFailed=${hasFailed(row)} />
        `;
      },
    },
  ];
}
