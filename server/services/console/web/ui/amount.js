// Durations and sizes. A command takes a bare number as milliseconds or bytes, which is rarely what
// a person means, so a form asks for the unit.

import { html } from "../lib/html.js";
import { Button } from "./button.js";
import { TextField } from "./fields.js";

/** @typedef {"milliseconds" | "bytes"} Unit */

/** @type {Record<Unit, [suffix: string, word: string, scale: bigint][]>} */
const UNITS = {
  milliseconds: [
    ["ms", "ms", 1n],
    ["s", "seconds", 1000n],
    ["m", "minutes", 60_000n],
    ["h", "hours", 3_600_000n],
    ["d", "days", 86_400_000n],
  ],
  bytes: [
    ["B", "bytes", 1n],
    ["KiB", "KiB", 1n << 10n],
    ["MiB", "MiB", 1n << 20n],
    ["GiB", "GiB", 1n << 30n],
  ],
};

/** Zero, and the negative numbers that stand for no limit, are the same in every unit. */
const BARE = /^\s*\+?0*([1-9]\d*)\s*$/;

/**
 * The unit of a config, by its name.
 * @param {string} name
 * @returns {Unit | undefined}
 */
export function unitOf(name) {
  if (name.endsWith(".ms")) return "milliseconds";
  return name.endsWith(".bytes") ? "bytes" : undefined;
}

/**
 * What to ask of a person who has typed a bare number; otherwise empty.
 * @param {string} text
 * @param {Unit | null | undefined} unit
 */
export function missingUnit(text, unit) {
  const [, number] = BARE.exec(text) ?? [];
  if (!unit || !number) return "";
  const choices = UNITS[unit].map(([suffix]) => number + suffix);
  return `Add a unit: ${choices.slice(0, -1).join(", ")} or ${choices.at(-1)}.`;
}

/**
 * A stored number in its largest whole unit, such as `7d`.
 * @param {string} text
 * @param {Unit | null | undefined} unit
 */
export function withUnit(text, unit) {
  const [, number] = BARE.exec(text) ?? [];
  if (!unit || !number) return text;
  const fitting = UNITS[unit].filter(([, , scale]) => BigInt(number) % scale === 0n);
  const [suffix, , scale] = fitting[fitting.length - 1];
  return `${BigInt(number) / scale}${suffix}`;
}

/**
 * Without a `unit` this is a plain text field.
 * @param {import("./fields.js").Props<string> & {unit?: Unit | null, mono?: boolean}} props
 */
export function AmountField({ unit, error, ...rest }) {
  const problem = missingUnit(rest.value, unit);
  const number = BARE.exec(rest.value)?.[1];
  /** @param {HTMLInputElement | null} input */
  const blockSubmit = (input) => void input?.setCustomValidity(problem);
  const choices = (unit && problem ? UNITS[unit] : []).map(
    ([suffix, word]) =>
      html`<${Button} small onClick=${() => rest.onChange(number + suffix)}>${word}<//>`,
  );
  return html`<${TextField}
    error=${error || problem}
    inputRef=${blockSubmit}
    after=${problem && html`<div class="row" role="group" aria-label="Unit">${choices}</div>`}
    ...${rest}
  />`;
}
