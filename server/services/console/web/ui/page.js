// A page's frame and its tabs.

import { integer, visible } from "../lib/format.js";
import { html, useLayoutEffect, useRef } from "../lib/html.js";
import { href, useRoute } from "../lib/router.js";
import { Icon } from "./icon.js";

/** @typedef {import("../lib/html.js").View} View */
/** @typedef {{id: string, label: string, count?: number | bigint | null}} Tab */

const IDENTITY = ["name", "id", "subject", "cluster", "topic", "version"];
/** The page that was shown last. */
let shown = { title: "", url: "" };

/**
 * @param {{title: string, crumbs?: {label: string, href: string}[], subtitle?: View,
 *   badges?: View, actions?: View, children: View}} props
 */
export function Page({ title, crumbs = [], subtitle, badges, actions, children }) {
  const route = useRoute();
  const heading = useRef(/** @type {HTMLElement | null} */ (null));
  const name = visible(String(title));
  const trail = crumbs.map((crumb) => visible(crumb.label)).reverse();
  const fullTitle = [name, ...trail, "Corelog"].join(" · ");
  useLayoutEffect(() => {
    document.title = fullTitle;
    // Another page starts at its heading. A tab or a filter leaves the focus where it is.
    if (shown.url && shown.url !== location.href && shown.title !== fullTitle) {
      heading.current?.focus({ preventScroll: true });
      if (!route.isReturn) scrollTo(0, 0);
    }
    shown = { title: fullTitle, url: location.href };
  }, [fullTitle, route]);
  return html`<div class="page">
    <div class="page-head">
      ${crumbs.length > 0 &&
      html`<nav class="crumbs" aria-label="Breadcrumbs">
        ${crumbs.map(
          (crumb) =>
            html`<a href=${crumb.href}>${visible(crumb.label)}</a><${Icon} name="right" />`,
        )}
      </nav>`}
      <div class="page-title">
        <div class="row"><h1 ref=${heading} tabindex="-1">${name}</h1>${badges}</div>
        ${subtitle && html`<div class="muted">${subtitle}</div>`}
      </div>
      ${actions && html`<div class="row page-actions">${actions}</div>`}
    </div>
    ${children}
  </div>`;
}

/**
 * The tab that the URL names, or else the first.
 * @param {Tab[]} tabs
 * @param {string} [param]
 */
export function useTab(tabs, param = "tab") {
  const asked = useRoute().params.get(param);
  return (tabs.find((tab) => tab.id === asked) ?? tabs[0]).id;
}

/**
 * Links, since each tab has a URL. Only the parameters in `keep` survive a switch.
 * @param {{tabs: Tab[], param?: string, keep?: string[], label?: string}} props
 */
export function Tabs({ tabs, param = "tab", keep = IDENTITY, label = "Sections" }) {
  const { path, params } = useRoute();
  const current = useTab(tabs, param);
  const list = useRef(/** @type {HTMLElement | null} */ (null));
  useLayoutEffect(() => {
    const link = list.current?.querySelector("[aria-current]");
    if (link instanceof HTMLElement) list.current?.scrollTo(link.offsetLeft - 80, 0);
  }, [current]);
  const kept = Object.fromEntries(keep.map((name) => [name, params.get(name)]));
  return html`<nav class="tabs" aria-label=${label} ref=${list}>
    ${tabs.map(
      ({ id, label: text, count }) =>
        html`<a
          href=${href(path, { ...kept, [param]: id })}
          aria-current=${id === current ? "page" : undefined}
        >
          ${text}${(count ?? null) !== null && html` <span class="count">${integer(count)}</span>`}
        </a>`,
    )}
  </nav>`;
}
