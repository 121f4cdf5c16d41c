// Templates and hooks: the only module that imports Preact and htm.

import htm from "../vendor/htm.js";
import { h } from "../vendor/preact.js";
import { escapeHidden } from "./text.js";

export { Fragment, createContext, createPortal, render } from "../vendor/preact.js";
export {
  useCallback,
  useContext,
  useEffect,
  useErrorBoundary,
  useId,
  useLayoutEffect,
  useMemo,
  useRef,
  useState,
} from "../vendor/hooks.js";

/** @typedef {import("../vendor/preact.js").ComponentChildren} View */

/**
 * @param {unknown} child
 * @returns {any}
 */
function escapeChild(child) {
  if (typeof child === "string") return escapeHidden(child);
  return Array.isArray(child) ? child.map(escapeChild) : child;
}

/**
 * Escapes hidden characters here, so that no page can forget to.
 * @param {any} type
 * @param {Record<string, any>} props
 * @param {any[]} children
 */
function element(type, props, ...children) {
  return h(type, props, ...(typeof type === "string" ? children.map(escapeChild) : children));
}

export const html = htm.bind(element);

/**
 * Adds a style sheet. Resolves after a failure too: a plain page is better than none.
 * @param {URL} url
 * @returns {Promise<unknown>}
 */
export function loadStyle(url) {
  return new Promise((resolve) => {
    const link = document.createElement("link");
    Object.assign(link, { rel: "stylesheet", href: url.href, onload: resolve, onerror: resolve });
    document.head.append(link);
  });
}
