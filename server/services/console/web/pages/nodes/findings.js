// Problems with their remedies, and the way to the page that deals with each.

import { html, useState } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { plural } from "../../lib/format.js";
import { Button, Card, Icon, Message } from "../../ui/index.js";
import { capitalised } from "./status.js";

/** @typedef {import("./status.js").Finding} Finding */

const FIRST_SHOWN = 6;
const TABS = new Map([
  ["hot_core", "cores"],
  ["disk_full", "disks"],
  ["disk_low", "disks"],
  ["directory_failed", "disks"],
]);
const OF_TOPICS = [
  "offline",
  "under_min_isr",
  "under_replicated",
  "internal_topic_factor",
  "low_min_isr",
  "unreplicated"
];
const OF_NODES =
  /^(autopilot_|no_|voter_|.*_voters|not_a_voter|reassigning|imbalance|rack_|.*throttle)/;

/**
 * A broker's advice on its hot cores, as notes.
 * @param {import("./activity.js").Broker} broker
 * @returns {Finding[]}
 */
export function hotCores({ id, hot_cores }) {
  return hot_cores.map(({ problem, remedy }) => {
    const about = { kind: "hot_core", is_fault: false, node: id };
    return { ...about, problem: `broker ${id}: ${problem}`, remedy: remedy ?? "" };
  });
}

/**
 * @param {Finding} finding
 * @returns {[string, string] | null} A label and a URL.
 */
function destination({ kind, node }) {
  const tab = TABS.get(kind);
  if (kind === "mirror") return ["Mirrors", paths.mirrors()];
  if (node !== null) return [`Node ${node}`, paths.node(node, tab)];
  if (kind === "group_past_end") return ["Groups", paths.groups()];
  if (OF_TOPICS.includes(kind)) return ["Topics", paths.topics()];
  return OF_NODES.test(kind) ? ["Nodes", paths.nodes()] : null;
}

/** @param {{finding: Finding, hasLink: boolean}} props */
function Item({ finding, hasLink }) {
  const tone = finding.is_fault ? "bad" : "warn";
  const [label, href] = (hasLink && destination(finding)) || [];
  return html`<li class="finding">
    <span class="tone-${tone}">
      <${Icon} name=${tone} /><span class="sr-only">${finding.is_fault ? "Fault" : "Note"}</span>
    </span>
    <div class="finding-text">
      <strong><${Message} text=${capitalised(finding.problem)} /></strong>
      <div class="muted"><${Message} text=${capitalised(finding.remedy)} /></div>
    </div>
    ${href && html`<${Button} small href=${href}>${label}<${Icon} name="right" /><//>`}
  </li>`;
}

/** @param {{findings: Finding[], hasLinks?: boolean}} props */
export function Findings({ findings, hasLinks = false }) {
  const [showsAll, setShowsAll] = useState(false);
  const shown = showsAll ? findings : findings.slice(0, FIRST_SHOWN);
  if (findings.length === 0) return null;
  return html`<ul class="findings" aria-label="Findings">
    ${shown.map((finding) => html`<${Item} finding=${finding} hasLink=${hasLinks} />`)}
    ${shown.length < findings.length &&
    html`<li class="finding">
      <${Button} small onClick=${() => setShowsAll(true)}>
        Show ${plural(findings.length - shown.length, "more finding")}
      <//>
    </li>`}
  </ul>`;
}

/** @param {{findings: Finding[]}} props */
export function FindingsCard({ findings }) {
  return findings.length > 0 && html`<${Card} flush><${Findings} findings=${findings} /><//>`;
}
