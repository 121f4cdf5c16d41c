// The actions that move a node's leaderships away for maintenance, and back.

import { plural } from "../../lib/format.js";
import { html, useState } from "../../lib/html.js";
import { Action, Notice } from "../../ui/index.js";

/**
 * @typedef {{node: number, dry_run: boolean, pending: number, safe_to_stop: boolean,
 *   still_leads: string[], would_be_offline: string[], would_be_under_min_isr: string[],
 *   quorum_survives: boolean, is_quorum_pending: boolean, also_drained: number[]}} Drained
 * @typedef {{node: number, dry_run: boolean, elections: number}} Undrained
 */

const NAMED = 5;

/** @param {string[]} names */
function partitions(names) {
  const more = names.length > NAMED ? ", …" : "";
  return `${plural(names.length, "partition")} (${names.slice(0, NAMED).join(", ")}${more})`;
}

/** @param {Drained} drained */
function dangers(drained) {
  const { would_be_offline: offline, would_be_under_min_isr: short } = drained;
  const others = drained.also_drained;
  return [
    offline.length > 0 && `${partitions(offline)} would be offline.`,
    short.length > 0 && `${partitions(short)} would fall below min.insync.replicas.`,
    !drained.quorum_survives && "The quorum would lose its majority.",
    others.length > 0 && `Drained node ${others.join(", ")} counts as stopped.`,
  ].filter(Boolean);
}

/** @param {Drained} drained */
function showDrained(drained) {
  const { node, dry_run: isPlan, pending, safe_to_stop: isSafe, still_leads: kept } = drained;
  const led = plural(pending - Number(drained.is_quorum_pending), "partition");
  const handed = `the leadership of ${led}${drained.is_quorum_pending ? " and the quorum" : ""}`;
  const verdict = `${isPlan ? "Afterwards it" : "It"} is ${isSafe ? "safe" : "not safe"} to stop`;
  return html`<div class="stack">
    <p>
      Node ${node} ${isPlan ? `hands over ${handed}` : "is drained"}.
      ${kept.length > 0 && ` It still leads ${partitions(kept)} that no other node can take.`}
    </p>
    <${Notice} tone=${isSafe ? "ok" : "warn"} title=${verdict}>
      ${!isSafe && html`<ul>${dangers(drained).map((danger) => html`<li>${danger}</li>`)}</ul>`}
    <//>
  </div>`;
}

/** @param {Undrained} undrained */
function showUndrained({ node, dry_run: isPlan, elections }) {
  const title = `Node ${node} ${isPlan ? "takes" : "took"} back ${plural(elections, "leadership")}`;
  return html`<${Notice} tone=${isPlan ? "info" : "ok"} title=${title} />`;
}

/** @param {{node: import("./status.js").Node, small?: boolean}} props */
export function DrainAction({ node: { id, drained }, small }) {
  // The node's state changes under the open dialog, which must keep its meaning.
  const [wasDrained, setWasDrained] = useState(drained);
  const [verb, show] = wasDrained ? ["Undrain", showUndrained] : ["Drain", showDrained];
  const args = ["cluster", verb.toLowerCase(), String(id)];
  return html`<${Action}
    label=${drained ? "Undrain" : "Drain"}
    icon=${drained ? "play" : "pause"}
    title="${verb} node ${id}"
    submit=${verb}
    small=${small}
    args=${args}
    preview=${[...args, "--dry-run"]}
    renderPreview=${show}
    renderResult=${show}
    done="${verb}ed node ${id}"
    onOpen=${() => setWasDrained(drained)}
  >
    <p>
      ${wasDrained
        ? "Lets the node lead partitions and the quorum again."
        : "Moves the node's leaderships to other nodes, as before maintenance. Its replicas stay."}
    </p>
  <//>`;
}
