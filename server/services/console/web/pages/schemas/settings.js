// The compatibility level and the mode, of a subject or of the whole registry.

import { useCommand } from "../../lib/api.js";
import { html } from "../../lib/html.js";
import { Action, SelectField, Stat, useForm } from "../../ui/index.js";
import { REFRESH_MS } from "./model.js";

/** @typedef {import("./model.js").Setting} Setting */
/** @typedef {import("../../lib/api.js").Query<Setting>} Query */
/** @typedef {{subject: string | null, current?: Setting}} Props */

const INHERIT = "inherit";

/** @type {Record<string, string>} */
const LEVELS = {
  BACKWARD: "A new schema reads records of the latest version. Upgrade consumers first.",
  BACKWARD_TRANSITIVE: "A new schema reads records of every version. Upgrade consumers first.",
  FORWARD: "The latest version reads records of a new schema. Upgrade producers first.",
  FORWARD_TRANSITIVE: "Every version reads records of a new schema. Upgrade producers first.",
  FULL: "A new schema and the latest version read each other's records.",
  FULL_TRANSITIVE: "A new schema and every version read each other's records.",
  NONE: "Any valid schema is accepted, even one that breaks consumers.",
};

/** @type {Record<string, string>} */
const MODES = {
  READWRITE: "Schemas can be registered and deleted.",
  READONLY: "No schema can be registered or deleted.",
  READONLY_OVERRIDE: "Read-only, also for subjects with a mode of their own.",
  IMPORT: "Schemas are registered with given ids, and without a check.",
};

/** @param {string | null} subject */
function scope(subject) {
  return subject === null ? [] : ["--", subject];
}

/**
 * @param {string | null} subject Null for the registry.
 * @returns {{level: Query, mode: Query}}
 */
export function useSettings(subject) {
  const options = { refreshMs: REFRESH_MS };
  return {
    level: useCommand(["schema", "level", ...scope(subject)], options),
    mode: useCommand(["schema", "mode", ...scope(subject)], options),
  };
}

/** @param {{level: Query, mode: Query, isGlobal?: boolean}} props */
export function SettingStats({ level, mode, isGlobal }) {
  /** @type {(label: string, query: Query) => import("../../lib/html.js").View} */
  const stat = (label, { data, error }) => {
    const origin = data?.is_inherited ? "Inherited" : "Set for this subject";
    const known = data && (isGlobal ? "For subjects without their own" : origin);
    const failed = error && (error.isDenied ? "You may not see this setting" : error.message);
    const value = data && html`<span class="schema-setting">${data.value}</span>`;
    return html`<${Stat} label=${label} value=${value} hint=${known || failed} />`;
  };
  return html`${stat("Compatibility level", level)}${stat("Mode", mode)}`;
}

/**
 * @param {Props & {verb: string, field: string, meanings: Record<string, string>}} props
 */
function SetSetting({ subject, current, verb, field, meanings }) {
  const inherits = subject !== null && (current?.is_inherited ?? true);
  const form = useForm({
    value: inherits ? INHERIT : (current?.value ?? Object.keys(meanings)[0]),
  });
  const { value } = form.values;
  const inherit = subject === null ? [] : [{ value: INHERIT, label: "Inherit" }];
  return html`<${Action}
    label="Set ${verb}"
    title="Set the ${verb} of ${subject === null ? "the registry" : "this subject"}"
    args=${["schema", verb, value === INHERIT ? "--unset" : `--set=${value}`, ...scope(subject)]}
    done="The ${verb} is set"
    onOpen=${form.reset}
  >
    <${SelectField}
      label=${field}
      options=${[...inherit, ...Object.keys(meanings)]}
      hint=${meanings[value] ?? `The ${verb} of the subject's context or of the registry applies.`}
      ...${form.field("value")}
    />
  <//>`;
}

/** @param {Props} props */
export function SetLevel(props) {
  const field = "Compatibility level";
  return html`<${SetSetting} ...${props} verb="level" field=${field} meanings=${LEVELS} />`;
}

/** @param {Props} props */
export function SetMode(props) {
  return html`<${SetSetting} ...${props} verb="mode" field="Mode" meanings=${MODES} />`;
}
