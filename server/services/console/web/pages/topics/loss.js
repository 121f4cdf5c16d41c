// What a dry run says about the records that a change would delete.

import { html } from "../../lib/html.js";
import { Code, Message, Notice } from "../../ui/index.js";

/** @typedef {{records: import("./types.js").Int, summary: string[], undo: string | null}} Loss */

/** @param {{loss: Loss | null}} preview */
export function renderLoss({ loss }) {
  if (!loss) return html`<p>This change deletes no record.</p>`;
  return html`
    <${Notice} tone="warn"><${Message} text=${loss.summary.join("\n")} /><//>
    ${loss.undo &&
    html`
      <p>To get them back, open History, or run:</p>
      <${Code} text=${loss.undo} language="shell" label="Undo command" />
    `}
  `;
}
