// What a dry run says about the records that a change would delete.

import { html } from "../../lib/html.js";
import { Code, Message, Notice } from "../../ui/index.js";

/** @typedef {{summary: string[], undo: string | null}} Loss */

/** @param {{loss: Loss | null}} preview */
export function renderLoss({ loss }) {
  return loss && html`<${Notice} tone="warn"><${Message} text=${loss.summary.join("\n")} /><//>`;
}

/** @param {{loss: Loss | null}} preview */
export function renderUndo({ loss }) {
  if (!loss) return html`<p>This change deletes no record.</p>`;
  if (!loss.undo) return html`<p>No command is known to undo this change.</p>`;
  return html`
    <p>To get the saved records back, open History, or run:</p>
    <${Code} text=${loss.undo} language="shell" label="Undo command" />
  `;
}
