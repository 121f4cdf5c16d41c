// Small components that only show something.

import { ago, MISSING, percent, time, visible } from "../lib/format.js";
import { html } from "../lib/html.js";
import { Icon } from "./icon.js";

/** @typedef {import("../lib/html.js").View} View */
/** @typedef {"ok" | "warn" | "bad" | "info" | "neutral"} Tone */

/**
 * @param {{title?: View, subtitle?: View, actions?: View, flush?: boolean, children: View}} props
 */
export function Card({ title, subtitle, actions, flush, children }) {
  return html`<section class="card">
    ${(title || actions) &&
    html`<div class="card-head">
      <div>${title && html`<h2>${title}</h2>`}${subtitle && html`<p>${subtitle}</p>`}</div>
      ${actions && html`<div class="row">${actions}</div>`}
    </div>`}
    <div class=${flush ? "card-flush" : "card-body"}>${children}</div>
  </section>`;
}

/** @param {{children: View}} props */
export function Stats({ children }) {
  return html`<div class="stats">${children}</div>`;
}

/** @param {{label: string, value: View, hint?: View, tone?: Tone, href?: string}} props */
export function Stat({ label, value, hint, tone = "neutral", href }) {
  return html`<${href ? "a" : "div"} class="stat" href=${href}>
    <div class="stat-label">${label}</div>
    <div class="stat-value tone-${tone}">
      ${tone !== "neutral" && html`<${Icon} name=${tone} />`}<span>${value ?? MISSING}</span>
    </div>
    ${hint && html`<div class="stat-hint">${hint}</div>`}
  <//>`;
}

/** @param {{tone?: Tone, icon?: string, title?: string, children: View}} props */
export function Badge({ tone = "neutral", icon, title, children }) {
  const name = icon ?? (tone === "neutral" || tone === "info" ? "" : tone);
  return html`<span class="badge ${tone}" title=${title}>
    ${name && html`<${Icon} name=${name} />`}${children}
  </span>`;
}

/** @param {{items: ([string, View] | false | null | undefined)[]}} props */
export function Facts({ items }) {
  return html`<dl class="facts">
    ${items.map(
      (item) => item && html`<div><dt>${item[0]}</dt><dd>${item[1] ?? MISSING}</dd></div>`,
    )}
  </dl>`;
}

/**
 * A name that a user chose. Its direction of writing does not affect the text around it.
 * @param {{text: string, href?: string}} props
 */
export function Name({ text, href }) {
  const shown = text === "" ? html`<i class="muted">(empty)</i>` : visible(String(text ?? MISSING));
  const title = typeof shown === "string" && shown.length > 40 ? shown : undefined;
  return html`<${href ? "a" : "span"} class="name" href=${href} title=${title}>${shown}<//>`;
}

/** @param {{ms: number | bigint | null | undefined}} props */
export function Time({ ms }) {
  const date = new Date(Number(ms ?? NaN));
  if (!(date.getTime() >= 0)) return html`<span>${time(ms)}</span>`;
  const utc = date.toISOString();
  return html`<time class="nowrap" datetime=${utc} title="${utc}, ${ago(ms)}">${time(ms)}</time>`;
}

/**
 * @param {{value: number | bigint, max?: number | bigint, label: string, tone?: Tone,
 *   text?: string}} props
 */
export function Meter({ value, max = 1, label, tone = "info", text }) {
  const share = Math.min(1, Math.max(0, Number(value) / Number(max) || 0));
  const shown = text ?? percent(share);
  return html`<span
    class="meter ${tone}"
    role="meter"
    aria-label=${label}
    aria-valuenow=${Math.round(share * 100)}
    aria-valuemin="0"
    aria-valuemax="100"
    aria-valuetext=${shown || undefined}
  >
    <span class="meter-track"><span style=${{ width: `${share * 100}%` }} /></span>
    ${(tone === "warn" || tone === "bad") && html`<${Icon} name=${tone} />`}
    ${shown && html`<span class="meter-text">${shown}</span>`}
  </span>`;
}
