// The URL as the state of the view, and the URLs of all views.

import { Store, useStore } from "./store.js";

/** @typedef {Record<string, string | number | bigint | boolean | null | undefined>} Params */
/** @typedef {{path: string, params: URLSearchParams, isReturn: boolean}} Route */

/** @returns {Route} */
function current(isReturn = false) {
  const path = location.pathname.replace(/(.)\/$/, "$1");
  return { path, params: new URLSearchParams(location.search), isReturn };
}

const route = new Store(current());
addEventListener("popstate", () => route.set(current(true)));

document.addEventListener("click", (event) => {
  const link = event.target instanceof Element ? event.target.closest("a") : null;
  const isModified = event.metaKey || event.ctrlKey || event.shiftKey || event.altKey;
  if (!link || event.defaultPrevented || event.button !== 0 || isModified) return;
  const isView = link.origin === location.origin && !/^\/(api|assets)\//.test(link.pathname);
  if (!isView || link.target || link.hash || link.hasAttribute("download")) return;
  event.preventDefault();
  navigate(link.pathname + link.search);
});

export function useRoute() {
  return useStore(route);
}

/**
 * @param {string} url
 * @param {{replace?: boolean}} [options]
 */
export function navigate(url, { replace = false } = {}) {
  if (url === location.pathname + location.search) return;
  history[replace ? "replaceState" : "pushState"](null, "", url);
  route.set(current());
}

/**
 * A URL. Null, undefined and false leave a parameter out; an empty name is a name.
 * @param {string} path
 * @param {Params} [changes]
 * @param {string} [search] The parameters to start from.
 */
export function href(path, changes = {}, search = "") {
  const params = new URLSearchParams(search);
  for (const [name, value] of Object.entries(changes)) {
    if (value === null || value === undefined || value === false) params.delete(name);
    else params.set(name, String(value));
  }
  const query = params.toString();
  return query ? `${path}?${query}` : path;
}

/**
 * The URL of this view with other parameters. An empty value removes its parameter.
 * @param {Params} changes
 */
export function withParams(changes) {
  const entries = Object.entries(changes).map(([name, v]) => [name, v === "" ? null : v]);
  return href(location.pathname, Object.fromEntries(entries), location.search);
}

/**
 * @param {Params} changes
 * @param {{push?: boolean}} [options] With `push`, the Back button undoes the change.
 */
export function setParams(changes, { push = false } = {}) {
  navigate(withParams(changes), { replace: !push });
}

/**
 * @param {string} name
 * @param {string} [fallback]
 * @returns {[string, (value: string | null, options?: {push?: boolean}) => void]}
 */
export function useParam(name, fallback = "") {
  return [
    useRoute().params.get(name) ?? fallback,
    (value, options) => setParams({ [name]: value === fallback ? null : value }, options),
  ];
}

export const paths = {
  overview: () => "/",
  nodes: () => "/nodes",
  /** @type {(id: number | string, tab?: string) => string} */
  node: (id, tab) => href("/nodes", { id, tab }),
  /** @type {(name?: string) => string} */
  mirrors: (name) => href("/mirrors", { name }),
  /** @type {(filters?: Params) => string} */
  changes: (filters) => href("/changes", filters),
  topics: () => "/topics",
  /** @type {(name: string, tab?: string) => string} */
  topic: (name, tab) => href("/topics", { name, tab }),
  /** @type {(topic?: string) => string} */
  history: (topic = "") => href("/topics", { history: topic }),
  /** @type {(topic?: string, more?: Params) => string} */
  records: (topic, more) => href("/records", { topic, ...more }),
  groups: () => "/groups",
  /** @type {(name: string, tab?: string) => string} */
  group: (name, tab) => href("/groups", { name, tab }),
  transactions: () => "/transactions",
  /** @type {(id: string) => string} */
  transaction: (id) => href("/transactions", { id }),
  schemas: () => "/schemas",
  /** @type {(subject: string, version?: number | string) => string} */
  subject: (subject, version) => href("/schemas", { subject, version }),
  /** @type {(tab?: string, more?: Params) => string} */
  security: (tab, more) => href("/security", { tab, ...more }),
  /** @type {(cluster?: string) => string} */
  connect: (cluster) => href("/connect", { cluster }),
  /** @type {(cluster: string, name: string) => string} */
  connector: (cluster, name) => href("/connect", { cluster, name }),
};
