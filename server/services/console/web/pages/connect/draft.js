// A config while it is edited: as fields or as JSON, and what differs from the stored config.

import { messageOf } from "../../lib/api.js";
import { useState } from "../../lib/html.js";
import { tokens } from "../../lib/json.js";

/** @typedef {import("./model.js").Config} Config */
/**
 * @typedef {object} Draft
 * @property {Config} stored The config when the editor was opened; empty for a new connector.
 * @property {Record<string, string>} fields
 * @property {import("../../ui/fields.js").Pair[]} more
 * @property {string | null} json Null while the fields are shown.
 */

/**
 * @param {Config} stored
 * @param {Config} [config]
 * @returns {Draft}
 */
function draftOf(stored, config = stored) {
  const fields = Object.fromEntries(Object.entries(config).map(([key, it]) => [key, it ?? ""]));
  return { stored, fields, more: [], json: null };
}

/** @type {(value: unknown) => boolean} */
const isObject = (value) => typeof value === "object" && value !== null && !Array.isArray(value);

/**
 * Also takes the body of Connect's own request, `{"name": ..., "config": {...}}`.
 * @param {string} text
 * @returns {Config}
 */
function fromJson(text) {
  if (!isObject(JSON.parse(text))) throw new Error("Enter a JSON object.");
  // A number is sent as it is written: 1.10 is not 1.1.
  const quoted = [...tokens(text)].map(([kind, it]) => (kind === "number" ? `"${it}"` : it));
  const json = JSON.parse(quoted.join(""));
  const outer = { name: json.name, initial_state: json.initial_state };
  const settings = isObject(json.config) ? { ...outer, ...json.config } : json;
  const entries = Object.entries(settings).filter(([, value]) => (value ?? null) !== null);
  const nested = entries.find(([, value]) => typeof value === "object");
  if (nested) throw new Error(`The value of ${nested[0]} must be a string, such as "a,b".`);
  return Object.fromEntries(entries.map(([key, value]) => [key, String(value)]));
}

/**
 * An empty field leaves its setting out, unless the stored value is empty too.
 * @param {Draft} draft
 * @returns {{config: Config | null, problem?: string}}
 */
function read({ stored, fields, more, json }) {
  if (json !== null) {
    try {
      return { config: fromJson(json) };
    } catch (error) {
      return { config: null, problem: messageOf(error) };
    }
  }
  const filled = Object.entries(fields).filter(([key, it]) => it !== "" || stored[key] === "");
  const added = more.map(({ key, value }) => [key.trim(), value]).filter(([key]) => key !== "");
  return { config: Object.fromEntries([...filled, ...added]) };
}

/**
 * The settings that differ; null removes one. An untouched secret is thus never sent back.
 * @param {Config} stored
 * @param {Config} config
 * @returns {Config}
 */
export function difference(stored, config) {
  const [before, after] = [stored, config].map((one) => new Map(Object.entries(one)));
  const keys = [...new Set([...before.keys(), ...after.keys()])];
  const changed = keys.filter((key) => (before.get(key) ?? null) !== (after.get(key) ?? null));
  return Object.fromEntries(changed.map((key) => [key, after.get(key) ?? null]));
}

export function useDraft() {
  const [draft, setDraft] = useState(draftOf({}));
  const { config, problem } = read(draft);
  /** @param {Partial<Draft>} change */
  const set = (change) => setDraft((old) => ({ ...old, ...change }));
  return {
    ...draft,
    config,
    problem,
    set,
    /** @type {(key: string, value: string) => void} */
    setField: (key, value) =>
      setDraft((old) => ({ ...old, fields: { ...old.fields, [key]: value } })),
    /** @param {Config} stored */
    open: (stored) => setDraft(draftOf(stored)),
    /** @param {boolean} isJson */
    showJson: (isJson) => {
      if (!config) return;
      if (isJson) set({ json: JSON.stringify(config, null, 2) });
      else setDraft(draftOf(draft.stored, config));
    },
  };
}
