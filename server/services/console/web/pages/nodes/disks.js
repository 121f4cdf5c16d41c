// A broker's data directories, and the damage that it has found and repaired in them.

import { bytes, integer } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { Badge, Card, CommandLine, Facts, Table } from "../../ui/index.js";
import { figure } from "./figure.js";
import { DiskMeter, usedShare } from "./status.js";

/** @typedef {import("./status.js").Directory} Directory */

/** @type {import("../../ui/table.js").Column<Directory>[]} */
const COLUMNS = [
  { key: "path", label: "Directory", wrap: true },
  {
    key: "online",
    label: "State",
    render: ({ online, cordoned }) => html`<span class="badges">
      <${Badge} tone=${online ? "ok" : "bad"}>${online ? "Online" : "Failed"}<//>
      ${cordoned && html`<${Badge} tone="warn">Cordoned<//>`}
    </span>`,
  },
  { key: "replicas", label: "Replicas", numeric: true },
  figure("bytes", "Logs", bytes),
  figure("total_bytes", "Capacity", bytes),
  {
    key: "used",
    label: "Disk",
    value: usedShare,
    render: (directory) => html`<${DiskMeter} directory=${directory} />`,
  },
];

/** @param {{node: import("./status.js").Node, broker?: import("./activity.js").Broker}} props */
export function Disks({ node, broker }) {
  const items = [
    ["Reads that found damage", integer(broker?.damaged_batches)],
    ["Repairs", integer(broker?.repairs)],
    ["Damaged ranges skipped", integer(broker?.skipped_ranges)],
  ];
  return html`
    <${Card} title="Data directories" flush>
      <${Table}
        id="disks"
        label="Data directories"
        rows=${node.directories}
        columns=${COLUMNS}
        rowKey=${(/** @type {Directory} */ directory) => directory.path}
        empty="The node does not report its directories"
      />
    <//>
    <${Card} title="Damage and repairs" subtitle="Since the node started">
      <${Facts} items=${items} />
      <p class="muted">
        A broker repairs damaged segments from other replicas. Damage that remains, and replicas
        that are being rebuilt, show as findings at the top of this page. To read and compare all
        replicas now:
      </p>
      <${CommandLine} args=${["cluster", "verify"]} />
    <//>
  `;
}
