// The controllers: who leads, and how far each voter is behind.

import { duration, integer } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { Badge, Card, Notice, Table } from "../../ui/index.js";
import { capitalised, NodeLink } from "./status.js";

/** @typedef {import("./status.js").Voter} Voter */

/** @type {Record<string, import("../../ui/display.js").Tone>} */
const TONES = { leader: "info", follower: "neutral", lagging: "warn", silent: "bad" };

/** @type {import("../../ui/table.js").Column<Voter>[]} */
const COLUMNS = [
  { key: "id", label: "Voter", render: ({ id }) => html`<${NodeLink} id=${id} />` },
  {
    key: "state",
    label: "State",
    render: ({ state }) => html`<${Badge} tone=${TONES[state]}>${capitalised(state)}<//>`,
  },
  { key: "address", label: "Controller address" },
  { key: "lag", label: "Offsets behind", numeric: true },
  {
    key: "last_contact_ms_ago",
    label: "Last contact",
    numeric: true,
    render: ({ state, last_contact_ms_ago: ms }) =>
      state === "leader" ? "–" : ms === null ? "never" : `${duration(ms)} ago`,
  },
];

/** @param {{quorum: import("./status.js").Quorum | null}} props */
export function QuorumCard({ quorum }) {
  if (!quorum) {
    return html`<${Card} title="Quorum">
      <${Notice} tone="bad" title="No controller is active">
        Leaders and topics cannot change until a majority of the voters runs.
      <//>
    <//>`;
  }
  const { leader, epoch, high_watermark: offset, voters } = quorum;
  const subtitle = `Node ${leader} leads, in epoch ${epoch}, at metadata offset ${integer(offset)}`;
  const rowKey = (/** @type {Voter} */ voter) => String(voter.id);
  return html`<${Card} title="Quorum" subtitle=${subtitle} flush>
    <${Table} id="voters" label="Voters" rows=${voters} columns=${COLUMNS} rowKey=${rowKey} />
  <//>`;
}
