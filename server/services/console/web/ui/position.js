// The fields that choose a position in a log, and the word that the command line has for it.

import { html } from "../lib/html.js";
import { NumberField, SelectField, TextField } from "./fields.js";

/** @typedef {{position: string, offset: string, time: string, partition: string}} Position */

/** The fields' part of a form, without the choice itself. */
export const NO_POSITION = { offset: "", time: "", partition: "" };

/**
 * Null while a field is empty or wrong.
 * @param {Position} values
 */
export function positionWord({ position, offset, time, partition }) {
  if (!/^\d*$/.test(partition)) return null;
  if (position === "offset") return /^\d+$/.test(offset) ? offset : null;
  return position === "time" ? timeWord(time) : position;
}

/**
 * Null while the field is empty or wrong.
 * @param {string} time The value of a `TimeField`.
 */
export function timeWord(time) {
  const date = new Date(time);
  return date.getTime() >= 0 ? date.toISOString() : null;
}

/** @param {{value: string, onChange: (value: string) => void}} props */
export function TimeField(props) {
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  return html`<${TextField}
    label="Time"
    type="datetime-local"
    step="any"
    hint="In your time zone, ${zone}"
    required
    ...${props}
  />`;
}

/**
 * The options `offset` and `time` have a field of their own.
 * @param {{label: string, options: {value: string, label: string}[], children?: unknown,
 *   form: {values: Position, field: (name: keyof Position) => object}}} props
 */
export function PositionFields({ label, options, form, children }) {
  const { position } = form.values;
  return html`<div class="fields">
    <${SelectField} label=${label} options=${options} ...${form.field("position")} />
    ${position === "offset" &&
    html`<${NumberField} label="Offset" min=${0} required ...${form.field("offset")} />`}
    ${position === "time" && html`<${TimeField} ...${form.field("time")} />`}
    ${children}
    <${NumberField} label="Partition" min=${0} placeholder="All" ...${form.field("partition")} />
  </div>`;
}
