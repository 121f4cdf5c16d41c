// The current theme. app/theme.js sets it on the document before the first paint.

import { Store } from "./store.js";

const root = document.documentElement;

export const theme = new Store(root.dataset.theme);
new MutationObserver(() => theme.set(root.dataset.theme)).observe(root, { attributes: true });

export function switchTheme() {
  dispatchEvent(new Event("switchtheme"));
}
