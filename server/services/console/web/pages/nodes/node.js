// One node: its findings and figures, and tabs for its activity, cores, disks and settings.

import { bytes, duration, integer, percent, plural } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { Badge, Button, Empty, Loaded, Page, Stat, Stats, Tabs, useTab } from "../../ui/index.js";
import { Charts } from "./charts.js";
import { Cores } from "./cores.js";
import { Disks } from "./disks.js";
import { DrainAction } from "./drain.js";
import { FindingsCard } from "./findings.js";
import { Settings } from "./settings.js";
import { StateBadges } from "./status.js";

/** @typedef {import("./status.js").Node} Node */
/** @typedef {import("./status.js").Status} Status */
/** @typedef {import("./activity.js").ActivityQuery} ActivityQuery */

const TABS = [
  { id: "activity", label: "Activity" },
  { id: "cores", label: "Cores" },
  { id: "disks", label: "Disks and repairs" },
  { id: "settings", label: "Settings" },
];

/** @param {{node: Node, activity: ActivityQuery}} props */
function Broker({ node, activity }) {
  const { id } = node;
  const tab = useTab(TABS);
  const broker = activity.data?.brokers.find((one) => one.id === id);
  const uptime = broker?.uptime_seconds ? duration(Math.round(broker.uptime_seconds) * 1000) : null;
  const cores = new Set(broker?.cores.map(({ core }) => core)).size;
  const loads = broker?.cores.map(({ busy }) => busy) ?? [];
  const busiest = cores > 0 && `the busiest at ${percent(Math.max(...loads))}`;
  const replicas = `of ${plural(node.replicas, "replica")}`;
  const free = node.free_bytes !== null && `${bytes(node.free_bytes)} free`;
  return html`
    <${Stats}>
      <${Stat} label="Leaders" value=${integer(node.leaders)} hint=${replicas} />
      <${Stat} label="Logs" value=${bytes(node.bytes)} hint=${free} />
      <${Stat} label="Cores" value=${cores || null} hint=${busiest} />
      <${Stat} label="Uptime" value=${uptime} />
    <//>
    <${Tabs} tabs=${TABS} />
    ${tab === "activity" && html`<${Charts} query=${activity} node=${id} />`}
    ${tab === "cores" && html`<${Cores} query=${activity} id=${id} />`}
    ${tab === "disks" && html`<${Disks} node=${node} broker=${broker} />`}
    ${tab === "settings" && html`<${Settings} id=${id} />`}
  `;
}

/** @param {{status: Status, node: Node | undefined, activity: ActivityQuery}} props */
function Details({ status, node, activity }) {
  if (!node) {
    return html`<${Empty} icon="nodes" title="The cluster has no such node">
      <${Button} href=${paths.nodes()}>All nodes<//>
    <//>`;
  }
  const findings = status.findings.filter((finding) => finding.node === node.id);
  return html`
    <${FindingsCard} findings=${findings} />
    ${node.roles.includes("broker")
      ? html`<${Broker} node=${node} activity=${activity} />`
      : html`<${Empty} icon="nodes" title="This node is only a controller">
          <p>It has no partitions and no clients.</p>
          <${Button} href=${paths.nodes()}>See the quorum<//>
        <//>`}
  `;
}

/** @param {ReturnType<typeof import("./activity.js").useCluster> & {id: string}} props */
export function NodePage({ id, status, activity }) {
  const found = status.data;
  const node = found?.nodes.find((one) => String(one.id) === id);
  const isInCluster = node && !found?.is_single_node;
  const leads = isInCluster && found?.quorum?.leader === node.id;
  const facts = node && [node.roles.join(" and "), node.address, node.rack && `rack ${node.rack}`];
  return html`<${Page}
    title="Node ${id}"
    crumbs=${[{ label: "Nodes", href: paths.nodes() }]}
    subtitle=${facts?.filter(Boolean).join(" · ")}
    badges=${node &&
    html`<${StateBadges} node=${node} />
      ${leads && html`<${Badge} tone="info">Active controller<//>`}`}
    actions=${isInCluster && html`<${DrainAction} key=${id} node=${node} />`}
  >
    <${Loaded} query=${status} what="the node">
      ${(/** @type {Status} */ data) =>
        html`<${Details} status=${data} node=${node} activity=${activity} />`}
    <//>
  <//>`;
}
