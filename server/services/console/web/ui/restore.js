// What the restores of topics and of groups share: the choice of a time, and their remarks.

import { flag } from "../lib/format.js";
import { html } from "../lib/html.js";
import { SelectField } from "./fields.js";
import { Notice } from "./loaded.js";
import { Message } from "./message.js";
import { TimeField, timeWord } from "./position.js";

/** @typedef {{state: string, time: string}} AsOf `state` is `last` or `time`. */

/**
 * Null while the time is missing.
 * @param {AsOf} values
 */
export function asOfFlags({ state, time }) {
  if (state !== "time") return [];
  const word = timeWord(time);
  return word ? flag("as-of", word) : null;
}

/**
 * `last` names what is restored without a time.
 * @param {{last: string, children?: unknown,
 *   form: {values: AsOf, field: (name: keyof AsOf) => object}}} props
 */
export function AsOfFields({ last, form, children }) {
  const options = [
    { value: "last", label: last },
    { value: "time", label: "The state at a time" },
  ];
  return html`<div class="fields">
    <${SelectField} label="Go back to" options=${options} ...${form.field("state")} />
    ${form.values.state === "time" && html`<${TimeField} ...${form.field("time")} />`}
    ${children}
  </div>`;
}

/** @param {{changed: string[], lost: string[]}} props */
export function Remarks({ changed, lost }) {
  /** @type {(lines: string[], tone: string, title: string) => unknown} */
  const notice = (lines, tone, title) =>
    lines.length > 0 &&
    html`<${Notice} tone=${tone} title=${title}><${Message} text=${lines.join("\n")} /><//>`;
  return html`${notice(lost, "warn", "Missing")}${notice(changed, "info", "Notes")}`;
}
