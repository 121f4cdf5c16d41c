// Short messages about what has just happened.

import { html } from "../lib/html.js";
import { Store, useStore } from "../lib/store.js";
import { Button } from "./button.js";
import { Icon } from "./icon.js";
import { Message } from "./message.js";

/** @typedef {{text: string, tone: import("./display.js").Tone}} Toast */

const MAX_TOASTS = 3;
const SHOWN_MS = 6000;
const toasts = new Store(/** @type {Toast[]} */ ([]));

/** @param {Toast} old */
function dismiss(old) {
  toasts.set(toasts.value.filter((other) => other !== old));
}

/**
 * A failure stays until the user dismisses it.
 * @param {string} text
 * @param {Toast["tone"]} [tone]
 */
export function toast(text, tone = "ok") {
  const added = { text, tone };
  const others = toasts.value.filter((other) => other.text !== text);
  toasts.set([...others, added].slice(-MAX_TOASTS));
  if (tone !== "bad") setTimeout(() => dismiss(added), SHOWN_MS);
}

export function clearToasts() {
  toasts.set([]);
}

export function Toasts() {
  return html`<div class="toasts" aria-live="polite">
    ${useStore(toasts).map(
      (each) => html`<div class="toast ${each.tone}" key=${each}>
        <${Icon} name=${each.tone} /><span class="grow"><${Message} text=${each.text} /></span>
        <${Button} kind="ghost" small icon="close" label="Dismiss" onClick=${() => dismiss(each)} />
      </div>`,
    )}
  </div>`;
}
