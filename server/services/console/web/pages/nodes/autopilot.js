// The autopilot: its mode, the brokers against their mean, and what it does and declines to do.

import { useCostlyCommand } from "../../lib/costly.js";
import { bytes, duration, MISSING, percent } from "../../lib/format.js";
import { html, useState } from "../../lib/html.js";
import { Action, Badge, Card, Loaded, Message, Table, Time } from "../../ui/index.js";
import { capitalised, NodeLink } from "./status.js";

/**
 * @typedef {{id: number, load_ratio: number | null, bytes: number | null, disk_use: number | null,
 *   disk_use_ratio: number | null, report_age_ms: number | null, problem: string | null}} Broker
 * @typedef {{time_ms: number, stance: string, broker: number | null, text: string}} Line
 * @typedef {{mode: string | null, summary: string, can_act: boolean, brokers: Broker[],
 *   lines: Line[]}} Autopilot
 */

/** @type {Record<string, import("../../ui/display.js").Tone>} */
const TONES = { does: "info", did: "ok", advises: "neutral", declines: "warn" };

/** @param {number | null} ratio */
const times = (ratio) => (ratio === null ? MISSING : `${ratio.toFixed(2)} ×`);

/** @type {import("../../ui/table.js").Column<Broker>[]} */
const BROKER_COLUMNS = [
  { key: "id", label: "Broker", render: ({ id }) => html`<${NodeLink} id=${id} />` },
  {
    key: "load_ratio",
    label: "Load against the mean",
    numeric: true,
    render: (broker) => times(broker.load_ratio),
  },
  { key: "bytes", label: "Size", numeric: true, render: (broker) => bytes(broker.bytes) },
  { key: "disk_use", label: "Disk use", numeric: true, render: (it) => percent(it.disk_use) },
  {
    key: "disk_use_ratio",
    label: "Use against the mean",
    numeric: true,
    render: (broker) => times(broker.disk_use_ratio),
  },
  {
    key: "report_age_ms",
    label: "Report",
    render: ({ report_age_ms: ms, problem }) =>
      ms === null ? `None: ${problem}` : `${duration(ms)} ago`,
  },
];

/** @type {import("../../ui/table.js").Column<Line & {key: string}>[]} */
const LINE_COLUMNS = [
  {
    key: "stance",
    label: "The autopilot",
    render: ({ stance }) => html`<${Badge} tone=${TONES[stance]}>${capitalised(stance)}<//>`,
  },
  {
    key: "text",
    label: "What and why",
    render: ({ broker, text }) => {
      const sentence = broker === null ? capitalised(text) : `Broker ${broker}: ${text}`;
      return html`<${Message} text=${sentence} />`;
    },
  },
  { key: "time_ms", label: "Time", render: (line) => html`<${Time} ms=${line.time_ms} />` },
];

/** @param {{isOn: boolean}} props */
function SwitchAction({ isOn }) {
  // The mode may change under the open dialog, which must keep its meaning.
  const [wasOn, setWasOn] = useState(isOn);
  const verb = wasOn ? "Pause" : "Resume";
  return html`<${Action}
    label=${isOn ? "Pause" : "Resume"}
    icon=${isOn ? "pause" : "play"}
    title="${verb} the autopilot"
    submit=${verb}
    small
    args=${["cluster", "autopilot", verb.toLowerCase()]}
    done="${verb}d the autopilot"
    onOpen=${() => setWasOn(isOn)}
  >
    <p>
      ${wasOn
        ? "It then only advises, also if a broker dies or is slow. Its copies are cancelled."
        : "It then rebuilds replicas, sidelines a slow broker, and evens out loads and disks."}
    </p>
  <//>`;
}

/** @param {Autopilot} autopilot */
function showTables({ brokers, lines }) {
  return html`<${Table}
      id="loads"
      label="Loads of the brokers"
      rows=${brokers}
      columns=${BROKER_COLUMNS}
      rowKey=${(/** @type {Broker} */ broker) => String(broker.id)}
    />
    ${lines.length > 0 &&
    html`<${Table}
      id="autopilot"
      label="Actions of the autopilot"
      pageSize=${10}
      rows=${lines.map((line, index) => ({ ...line, key: String(index) }))}
      columns=${LINE_COLUMNS}
      rowKey=${(/** @type {{key: string}} */ line) => line.key}
    />`}`;
}

export function AutopilotCard() {
  const query = useCostlyCommand(["cluster", "autopilot", "--rows=200"]);
  const found = /** @type {Autopilot | undefined} */ (query.data);
  const subtitle = found && html`<${Message} text=${capitalised(found.summary)} />`;
  const actions = found?.can_act && html`<${SwitchAction} isOn=${found.mode === "on"} />`;
  return html`<${Card} title="Autopilot" subtitle=${subtitle} actions=${actions} flush>
    <${Loaded} query=${query} what="the autopilot">${showTables}<//>
  <//>`;
}
