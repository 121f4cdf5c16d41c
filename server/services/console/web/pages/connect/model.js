// What `corelog connect` prints, its words, and the badge of a state.

import { html } from "../../lib/html.js";
import { Badge } from "../../ui/index.js";

/** @typedef {Record<string, string | null>} Config */
/**
 * @typedef {{name: string, type: string | null, class: string | null, state: string,
 *   tasks: number, running_tasks: number, failed_tasks: number, error: string | null}} Summary
 * @typedef {{id?: number, state: string, worker_id: string | null, error: string | null,
 *   trace: string | null}} Instance
 * @typedef {Instance & {name: string, type: string | null, class: string | null,
 *   tasks: Instance[], topics: string[], config: Config}} Connector
 * @typedef {{class: string, type: string | null, version: string | null}} Plugin
 * @typedef {{name: string, type: string, required: boolean, default_value: string | null,
 *   importance: string | null, documentation: string | null}} Definition
 */

export const CLASS = "connector.class";
/** What the server sends in place of a secret. */
export const HIDDEN = "[hidden]";
export const REFRESH_MS = 5000;

/** @type {Record<string, import("../../ui/display.js").Tone>} */
const TONES = { RUNNING: "ok", FAILED: "bad", UNASSIGNED: "warn", RESTARTING: "warn" };
/** @type {Record<string, string>} */
const ICONS = { PAUSED: "pause", STOPPED: "stop", RESTARTING: "refresh" };

/**
 * @param {string} verb
 * @param {string} cluster
 * @param {string} [name] A connector or a plugin.
 * @param {string[]} flags
 */
export function command(verb, cluster, name, ...flags) {
  const names = name === undefined ? [] : ["--", name];
  return ["connect", verb, `--cluster=${cluster}`, ...flags, ...names];
}

/** @param {string | null} className */
export function shortName(className) {
  return className?.split(".").at(-1) ?? "";
}

/** @param {{state: string}} props */
export function State({ state }) {
  const word = state.slice(0, 1) + state.slice(1).toLowerCase();
  return html`<${Badge} tone=${TONES[state]} icon=${ICONS[state]}>${word}<//>`;
}
