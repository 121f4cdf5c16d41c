// Form fields. Each takes `value` and calls `onChange` with the new value.

import { html, useId, useState } from "../lib/html.js";
import { Button } from "./button.js";
import { Icon } from "./icon.js";

/** @typedef {import("../lib/html.js").View} View */
/** @typedef {Event & {currentTarget: HTMLInputElement}} InputEvent */
/** @typedef {string | {value: string, label: string}} Option */
/** @typedef {{key: string, value: string}} Pair */
/**
 * @template T
 * @typedef {{label: string, value: T, onChange: (value: T) => void, hint?: View, error?: View,
 *   required?: boolean, placeholder?: string, disabled?: boolean}} Props
 */

const VERBATIM = { autocomplete: "off", autocapitalize: "off", spellcheck: false };
const MAX_SUGGESTIONS = 200;

/**
 * The values of a form.
 * @template {Record<string, any>} T
 * @param {T} initial What `reset` returns to; it may change between renders.
 */
export function useForm(initial) {
  const [values, setValues] = useState(initial);
  /** @param {Partial<T>} change */
  const set = (change) => setValues((old) => ({ ...old, ...change }));
  /** @param {keyof T} name */
  const field = (name) => ({
    value: values[name],
    onChange: (/** @type {any} */ value) => setValues((old) => ({ ...old, [name]: value })),
  });
  return { values, set, field, reset: () => setValues(initial) };
}

/** @param {Props<string> & {tag: string, after?: View, inputRef?: unknown}} props */
function Field({ tag, label, hint, error, onChange, after, inputRef, ...rest }) {
  const id = useId();
  return html`<div class="field">
    <label for=${id}>${label}</label>
    <${tag}
      id=${id}
      ref=${inputRef}
      aria-describedby=${error || hint ? `${id}-hint` : undefined}
      aria-invalid=${error ? "true" : undefined}
      onInput=${(/** @type {InputEvent} */ event) => onChange(event.currentTarget.value)}
      ...${rest}
    />
    ${after}
    ${(error || hint) &&
    html`<div id="${id}-hint" class=${error ? "hint tone-bad" : "hint"}>${error || hint}</div>`}
  </div>`;
}

/** @param {{id: string, suggestions?: string[], typed?: string}} props */
function Suggestions({ id, suggestions, typed = "" }) {
  const needle = typed.toLowerCase();
  const matches = suggestions?.filter((text) => text.toLowerCase().includes(needle));
  const options = matches?.slice(0, MAX_SUGGESTIONS).map((text) => html`<option value=${text} />`);
  return options && html`<datalist id=${id}>${options}</datalist>`;
}

/** @param {Props<string> & {type?: string, mono?: boolean, suggestions?: string[]}} props */
export function TextField({ mono, suggestions, ...rest }) {
  const id = useId();
  return html`<${Field}
    tag="input"
    type="text"
    class=${mono ? "mono" : undefined}
    list=${suggestions && id}
    after=${html`<${Suggestions} id=${id} suggestions=${suggestions} typed=${rest.value} />`}
    ...${VERBATIM}
    ...${rest}
  />`;
}

/**
 * The value is text, so that 64 bits stay exact.
 * @param {Props<string> & {min?: number | bigint, max?: number | bigint, step?: string}} props
 *   `step="any"` allows fractions.
 */
export function NumberField({ min, max, step, error, ...rest }) {
  const text = String(rest.value ?? "");
  const isWhole = /^-?\d+$/.test(text);
  const number = isWhole ? BigInt(text) : Number(text);
  let problem = "";
  if (text === "") problem = "";
  else if (!step && !isWhole) problem = "Enter a whole number.";
  else if (Number.isNaN(number)) problem = "Enter a number.";
  else if (number < (min ?? -Infinity)) problem = `Enter at least ${min}.`;
  else if (number > (max ?? Infinity)) problem = `Enter at most ${max}.`;
  /** @param {HTMLInputElement | null} input */
  const blockSubmit = (input) => void input?.setCustomValidity(problem);
  return html`<${TextField}
    inputmode=${(min ?? -1) >= 0 ? "decimal" : undefined}
    error=${error || problem}
    inputRef=${blockSubmit}
    ...${rest}
  />`;
}

/** @param {Option} option */
function spelledOut(option) {
  return typeof option === "object" ? option : { value: option, label: option };
}

/** @param {Props<string> & {options: Option[]}} props */
export function SelectField({ options, ...rest }) {
  return html`<${Field} tag="select" ...${rest}>
    ${options
      .map(spelledOut)
      .map(({ value, label }) => html`<option value=${value}>${label}</option>`)}
  <//>`;
}

/** @param {Props<string> & {rows?: number}} props */
export function TextArea(props) {
  return html`<${Field} tag="textarea" class="mono" rows="6" ...${VERBATIM} ...${props} />`;
}

/** @param {Props<boolean>} props */
export function CheckboxField({ label, value, onChange, hint, disabled }) {
  const id = useId();
  return html`<div class="checkbox">
    <input
      id=${id}
      type="checkbox"
      checked=${value}
      disabled=${disabled}
      aria-describedby=${hint ? `${id}-hint` : undefined}
      onChange=${(/** @type {InputEvent} */ event) => onChange(event.currentTarget.checked)}
    />
    <label for=${id}>${label}</label>
    ${hint && html`<div id="${id}-hint" class="hint">${hint}</div>`}
  </div>`;
}

/**
 * One of a few choices, side by side.
 * @param {Props<string> & {options: Option[]}} props
 */
export function Segmented({ label, options, value, onChange, disabled }) {
  const name = useId();
  return html`<div class="segmented" role="radiogroup" aria-label=${label}>
    ${options.map(spelledOut).map(
      (option) => html`<label>
        <input
          type="radio"
          name=${name}
          checked=${option.value === value}
          disabled=${disabled}
          onChange=${() => onChange(option.value)}
        />
        <span>${option.label}</span>
      </label>`,
    )}
  </div>`;
}

/**
 * The key `/` focuses the first search box of a page.
 * @param {Props<string>} props
 */
export function SearchBox({ label, value, onChange, placeholder = label }) {
  return html`<div class="search">
    <${Icon} name="search" />
    <input
      type="search"
      aria-label=${label}
      aria-keyshortcuts="/"
      placeholder=${placeholder}
      value=${value}
      onInput=${(/** @type {InputEvent} */ event) => onChange(event.currentTarget.value)}
      ...${VERBATIM}
    />
    <kbd aria-hidden="true">/</kbd>
  </div>`;
}

/**
 * @param {Props<Pair[]> & {keyLabel?: string, valueLabel?: string, addLabel?: string,
 *   suggestions?: string[]}} props
 */
export function PairsField({ label, value: pairs, onChange, hint, suggestions, ...labels }) {
  const { keyLabel = "Key", valueLabel = "Value", addLabel = "Add" } = labels;
  const id = useId();
  /** @type {(index: number, part: keyof Pair, name: string) => View} */
  const input = (index, part, name) => html`<input
    class="mono"
    aria-label="${name} ${index + 1}"
    placeholder=${name}
    list=${part === "key" && suggestions ? id : undefined}
    value=${pairs[index][part]}
    onInput=${(/** @type {InputEvent} */ { currentTarget: { value } }) =>
      onChange(pairs.map((pair, at) => (at === index ? { ...pair, [part]: value } : pair)))}
    ...${VERBATIM}
  />`;
  /** @param {InputEvent} event */
  const add = ({ currentTarget }) => {
    onChange([...pairs, { key: "", value: "" }]);
    // After the new row is drawn.
    queueMicrotask(() => currentTarget.previousElementSibling?.querySelector("input")?.focus());
  };
  return html`<fieldset class="field pairs">
    <legend>${label}</legend>
    ${pairs.map(
      (_, index) => html`<div class="pair">
        ${input(index, "key", keyLabel)}${input(index, "value", valueLabel)}
        <${Button}
          kind="ghost"
          icon="close"
          label="Remove row ${index + 1}"
          onClick=${() => onChange(pairs.filter((_, at) => at !== index))}
        />
      </div>`,
    )}
    <${Button} small icon="plus" onClick=${add}>${addLabel}<//>
    <${Suggestions} id=${id} suggestions=${suggestions} />
    ${hint && html`<div class="hint">${hint}</div>`}
  </fieldset>`;
}
