// The states of a section: loading, empty, failed and stale.

import { clock } from "../lib/format.js";
import { html, useErrorBoundary, useLayoutEffect } from "../lib/html.js";
import { Button } from "./button.js";
import { Icon } from "./icon.js";
import { Message } from "./message.js";

/** @typedef {import("../lib/html.js").View} View */

/**
 * @param {{tone?: import("./display.js").Tone, icon?: string, title?: View, actions?: View,
 *   children?: View}} props
 */
export function Notice({ tone = "info", icon, title, actions, children }) {
  return html`<div class="notice ${tone}" role=${tone === "bad" ? "alert" : undefined}>
    <${Icon} name=${icon ?? (tone === "neutral" ? "info" : tone)} />
    <div class="notice-text">
      ${title && html`<strong>${title}</strong>`}${children && html`<div>${children}</div>`}
    </div>
    ${actions && html`<div class="row">${actions}</div>`}
  </div>`;
}

/** @param {{title: string, icon?: string, children?: View}} props */
export function Empty({ title, icon = "inbox", children }) {
  return html`<div class="empty">
    <span class="empty-icon"><${Icon} name=${icon} /></span>
    <strong>${title}</strong>
    ${children && html`<div class="empty-text">${children}</div>`}
  </div>`;
}

/** @param {{label?: string}} props */
export function Spinner({ label }) {
  return html`<span class="busy" role="status"><span class="spinner" />${label}</span>`;
}

/** @param {{label: string, progress?: string}} props */
export function Skeleton({ label, progress }) {
  return html`<div class="skeleton" role="status" aria-busy="true">
    <span class=${progress ? "muted" : "sr-only"}>${progress ?? label}</span><i /><i /><i />
  </div>`;
}

/**
 * Keeps an exception in one part from emptying the page. A new `resetKey` tries again.
 * @param {{what: string, resetKey?: unknown, children: View}} props
 */
export function Boundary({ what, resetKey, children }) {
  const [error, reset] = useErrorBoundary((cause) => console.error(cause));
  useLayoutEffect(() => void (error && reset()), [resetKey]);
  if (!error) return children;
  const reload = html`<${Button} small onClick=${() => location.reload()}>Reload<//>`;
  return html`<${Notice} tone="bad" title="Could not show ${what}" actions=${reload}>
    ${String(error)}
  <//>`;
}

/** @param {{notes: import("../lib/api.js").Note[]}} props A command's standard error. */
function Notes({ notes }) {
  if (notes.length === 0) return null;
  const tone = notes.every(({ kind }) => kind === "remark") ? "info" : "warn";
  const lines = notes.map(({ text }) => text);
  return html`<${Notice} tone=${tone}><${Message} text=${lines.join("\n")} /><//>`;
}

/** @param {{data: unknown, view: (data: any) => View}} props */
function Content({ data, view }) {
  return view(data);
}

/** @param {{query: import("../lib/api.js").Query<unknown>, what: string}} props */
function Failure({ query: { data, error, isLoading, refresh, updatedAt }, what }) {
  if (!error) return null;
  const isStale = data !== undefined;
  // The banner already says that the server is away.
  if (isStale && error.status === 0) {
    return html`<p class="stale"><${Icon} name="clock" />As of ${clock(updatedAt)}</p>`;
  }
  const failed = error.isDenied ? `You may not see ${what}` : `Could not load ${what}`;
  return html`<${Notice}
    tone=${isStale ? "warn" : "bad"}
    icon=${error.isDenied ? "lock" : undefined}
    title=${isStale ? `Showing ${what} as of ${clock(updatedAt)}` : failed}
    actions=${html`<${Button} small disabled=${isLoading} onClick=${refresh}>Retry<//>`}
  >
    <${Message} text=${error.message} />
  <//>`;
}

/**
 * @template T
 * @param {{query: import("../lib/api.js").Query<T>, what?: string, empty?: View,
 *   isEmpty?: (data: T) => boolean, children: (data: T) => View}} props
 */
export function Loaded({ query, what = "the data", isEmpty, empty, children }) {
  const { data, error, notes } = query;
  if (data === undefined) {
    if (error) return html`<${Failure} query=${query} what=${what} />`;
    return (
      query.isLoading && html`<${Skeleton} label="Loading ${what}" progress=${query.progress} />`
    );
  }
  /** @param {T} loaded */
  const view = (loaded) => {
    const hasNothing = isEmpty ? isEmpty(loaded) : empty && Array.isArray(loaded) && !loaded.length;
    return hasNothing ? (empty ?? html`<${Empty} title="Nothing to show" />`) : children(loaded);
  };
  return html`
    <${Failure} query=${query} what=${what} />
    <${Notes} notes=${notes} />
    <${Boundary} what=${what} resetKey=${data}><${Content} data=${data} view=${view} /><//>
  `;
}
