// All nodes, their quorum, the autopilot, and the reassignments in progress.

import { byteRate, bytes, plural } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { Loaded, Page, Table } from "../../ui/index.js";
import { withRemote } from "../../ui/remote.js";
import { AutopilotCard } from "./autopilot.js";
import { BundleDownload } from "./bundle.js";
import { LoadMeter } from "./cores.js";
import { DrainAction } from "./drain.js";
import { figure } from "./figure.js";
import { FindingsCard } from "./findings.js";
import { BalanceAction, CancelAction, Reassignments } from "./moves.js";
import { QuorumCard } from "./quorum.js";
import { highest, latest, total } from "./series.js";
import { DiskMeter, NodeLink, StateBadges, usedShare } from "./status.js";

/** @typedef {import("./status.js").Status} Status */
/** @typedef {import("./activity.js").Activity} Activity */
/**
 * @typedef {import("./status.js").Node & {busy: number | null, in: number | null,
 *   out: number | null, fullest?: import("./status.js").Directory}} Row
 */

/** @type {import("../../ui/table.js").Column<Row>[]} */
const COLUMNS = [
  {
    key: "id",
    label: "Node",
    render: ({ id, address, rack }) => html`<${NodeLink} id=${id} />
      <div class="hint nowrap">${address}${rack !== null && `, rack ${rack}`}</div>`,
  },
  {
    key: "state",
    label: "State",
    render: (node) => html`<${StateBadges} node=${node} />
      <div class="hint nowrap">${node.roles.join(", ")}</div>`,
  },
  { key: "leaders", label: "Leaders", numeric: true },
  { key: "replicas", label: "Replicas", numeric: true },
  {
    key: "in",
    label: "Throughput",
    numeric: true,
    render: (node) =>
      node.in === null
        ? "–"
        : html`${byteRate(node.in)} in<div class="hint">${byteRate(node.out)} out</div>`,
  },
  {
    key: "busy",
    label: "Busiest core",
    render: ({ id, busy }) =>
      busy === null ? "–" : html`<${LoadMeter} busy=${busy} label="Busiest core of node ${id}" />`,
  },
  figure("bytes", "Logs", bytes),
  {
    key: "disk",
    label: "Fullest disk",
    value: ({ fullest }) => fullest && usedShare(fullest),
    render: ({ fullest }) => html`<${DiskMeter} directory=${fullest} />`,
  },
];

/** @type {import("../../ui/table.js").Column<Row>} */
const ACTIONS = {
  key: "actions",
  label: "Actions",
  hideLabel: true,
  render: (node) => html`<${DrainAction} node=${node} small />`,
};

/**
 * @param {import("./status.js").Node} node
 * @param {Activity | undefined} activity
 * @returns {Row}
 */
function row(node, activity) {
  const cores = activity?.brokers.find(({ id }) => id === node.id)?.cores ?? [];
  const byUse = node.directories.toSorted((a, b) => (usedShare(b) ?? 0) - (usedShare(a) ?? 0));
  return {
    ...node,
    busy: cores.length > 0 ? highest(cores.map(({ busy }) => busy)) : null,
    in: latest(activity, "bytes_in_per_second", total, node.id).value,
    out: latest(activity, "bytes_out_per_second", total, node.id).value,
    fullest: byUse[0],
  };
}

/** @param {{status: Status, activity?: Activity}} props */
function Nodes({ status, activity }) {
  const { nodes, is_single_node: isAlone } = status;
  return html`
    <${FindingsCard} findings=${status.findings} />
    <${Table}
      label="Nodes"
      rows=${nodes.map((node) => row(node, activity))}
      columns=${withRemote(isAlone ? COLUMNS : [...COLUMNS, ACTIONS], nodes)}
      rowKey=${(/** @type {Row} */ node) => String(node.id)}
    />
    <${Reassignments} status=${status} />
    ${(!isAlone || nodes[0].directories.length > 1) && html`<${AutopilotCard} />`}
    ${isAlone
      ? html`<p class="muted">
          This is a single node, so it has no quorum of controllers, and nothing to balance or
          drain. The command <code>corelog cluster grow</code> makes it the first of a cluster.
        </p>`
      : html`<${QuorumCard} quorum=${status.quorum} />`}
  `;
}

/** @param {ReturnType<typeof import("./activity.js").useCluster>} props */
export function NodeList({ status, activity }) {
  const found = status.data;
  const up = found?.nodes.filter(({ state }) => state === "up").length;
  const subtitle = found && `${up} of ${plural(found.nodes.length, "node")} up`;
  const moves =
    found && !found.is_single_node && html`<${BalanceAction} /><${CancelAction} status=${found} />`;
  const actions = html`${moves}<${BundleDownload} />`;
  return html`<${Page} title="Nodes" subtitle=${subtitle} actions=${actions}>
    <${Loaded} query=${status} what="the nodes">
      ${(/** @type {Status} */ data) => html`<${Nodes} status=${data} activity=${activity.data} />`}
    <//>
  <//>`;
}
