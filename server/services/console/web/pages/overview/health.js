// The verdict of `corelog cluster status`, with its findings.

import { clock, plural } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { Icon } from "../../ui/index.js";
import { Findings, hotCores } from "../nodes/findings.js";

/**
 * In place of a verdict that could not be renewed.
 * @param {{updatedAt?: number}} props
 */
export function UnknownHealth({ updatedAt }) {
  return html`<section class="card health">
    <div class="verdict">
      <span class="verdict-icon muted"><${Icon} name="clock" /></span>
      <div class="grow" aria-live="polite">
        <h2>The cluster's health is unknown</h2>
        <p class="muted">The last check that succeeded was at ${clock(updatedAt)}.</p>
      </div>
    </div>
  </section>`;
}

/**
 * @param {{status: import("../nodes/status.js").Status, updatedAt: number,
 *   activity?: import("../nodes/activity.js").Activity}} props
 */
export function Health({ status, activity, updatedAt }) {
  const findings = [...status.findings, ...(activity?.brokers.flatMap(hotCores) ?? [])];
  const faults = findings.filter((finding) => finding.is_fault).length;
  const notes = findings.length - faults;
  const tone = status.healthy ? "ok" : "bad";
  const well = status.is_single_node
    ? "The node is up, and every partition is online."
    : "All nodes are up, and every replica is in sync.";
  const counts = [faults > 0 && plural(faults, "fault"), notes > 0 && plural(notes, "note")];
  const found = counts.filter(Boolean).join(" and ");
  const summary = status.healthy ? well + (found && ` ${found} below.`) : `${found}, causes first.`;
  return html`<section class="card health">
    <div class="verdict verdict-${tone}">
      <span class="verdict-icon"><${Icon} name=${tone} /></span>
      <div class="grow" aria-live="polite">
        <h2>${status.healthy ? "The cluster is healthy" : "The cluster needs attention"}</h2>
        <p class="muted">${summary}</p>
      </div>
      <span class="hint nowrap">Checked at ${clock(updatedAt)}</span>
    </div>
    <${Findings} findings=${findings} hasLinks />
  </section>`;
}
