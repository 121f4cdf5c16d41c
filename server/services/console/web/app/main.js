// The entry point: the login form or the console, and the banner above both.

import { html, render, useEffect } from "../lib/html.js";
import { session } from "../lib/session.js";
import { useStore } from "../lib/store.js";
import { clearToasts, Toasts } from "../ui/toast.js";
import { CurrentArea, preloadArea } from "./areas.js";
import { ConnectionBanner } from "./connection.js";
import { Login } from "./login.js";
import { Sidebar } from "./sidebar.js";

/** @param {KeyboardEvent} event */
function focusSearch(event) {
  if (event.key !== "/" || event.ctrlKey || event.metaKey || event.altKey) return;
  const typing = "input:not([type=checkbox], [type=radio]), textarea, select";
  if (event.target instanceof Element && event.target.matches(typing)) return;
  const scope = document.querySelector("dialog[open]") ?? document;
  const box = scope.querySelector("input[type=search], [aria-keyshortcuts='/']");
  if (!(box instanceof HTMLInputElement)) return;
  event.preventDefault();
  box.focus();
  box.select();
}

/** @param {Event} event */
function skipToContent(event) {
  event.preventDefault();
  document.getElementById("content")?.focus();
}

function App() {
  const current = useStore(session);
  const principal = current?.principal;
  useEffect(() => clearToasts, [principal]);
  if (!principal) {
    return html`<main class="entrance">
      <${ConnectionBanner} />${current && html`<${Login} session=${current} />`}
    </main>`;
  }
  return html`<div class="shell" key=${principal}>
    <a class="skip button" href="#content" onClick=${skipToContent}>Skip to content</a>
    <${Sidebar} />
    <main id="content" tabindex="-1"><${ConnectionBanner} /><${CurrentArea} /><${Toasts} /></main>
  </div>`;
}

document.addEventListener("keydown", focusSearch);
preloadArea();
render(html`<${App} />`, /** @type {HTMLElement} */ (document.getElementById("app")));
