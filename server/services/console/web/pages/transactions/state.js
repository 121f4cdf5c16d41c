// A transaction's JSON, and how its state looks.

import { html } from "../../lib/html.js";
import { Badge } from "../../ui/index.js";

/** @typedef {import("../../lib/api.js").Int} Int */
/**
 * Of `transaction describe`. The plain list has only the first three fields.
 * @typedef {{id: string, state: string, producer_id: Int, producer_epoch?: number,
 *   timeout_ms?: number, open_ms?: number | null, overdue?: boolean,
 *   partitions?: Record<string, number[]>}} Transaction
 */

/** @param {Transaction} transaction */
export function isOpen({ state }) {
  return state === "Ongoing" || state.startsWith("Prepare");
}

/** @param {{transaction: Transaction}} props */
export function TransactionState({ transaction }) {
  return html`<span class="row">
    ${transaction.overdue && html`<${Badge} tone="bad">Overdue<//>`}
    <${Badge} tone=${isOpen(transaction) ? "info" : "neutral"}>${transaction.state}<//>
  </span>`;
}
