// Numbers, sizes and times as text. A missing value is a dash.

export { commandLine, flag } from "./command-line.js";
export { visible } from "./text.js";

/** @typedef {number | bigint | null | undefined} Amount */

export const MISSING = "–";
const GROUPED = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
/** @type {[string, number][]} */
const SPANS = [
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["min", 60_000],
  ["s", 1000],
];

/**
 * @param {(value: number) => string} format
 * @returns {(value: Amount) => string}
 */
function orMissing(format) {
  return (value) => (Number.isFinite(Number(value ?? NaN)) ? format(Number(value)) : MISSING);
}

/**
 * About three digits, without trailing zeros.
 * @param {number} value
 */
function short(value) {
  const size = Math.abs(value);
  return String(Number(value.toFixed(size >= 100 ? 0 : size >= 1 ? 1 : 2)));
}

/**
 * @param {number} value
 * @param {number} base
 * @param {string[]} units
 */
function scaled(value, base, units) {
  let step = 0;
  for (; Math.abs(value) >= base - 0.5 && step < units.length - 1; step += 1) value /= base;
  return short(value) + units[step];
}

/**
 * Every digit, also beyond 2^53.
 * @param {Amount} value
 */
export function integer(value) {
  return value === null || value === undefined ? MISSING : GROUPED.format(value);
}

/**
 * Marks a figure that lacks a part as a bound.
 * @param {string} text The formatted figure.
 * @param {boolean | undefined} isPartial
 * @param {string} [sign]
 */
export function bound(text, isPartial, sign = "≥") {
  return isPartial && text !== MISSING ? `${sign} ${text}` : text;
}

export const compact = orMissing((value) =>
  scaled(value, 1000, ["", " k", " M", " G", " T", " P"]),
);

export const bytes = orMissing((value) =>
  scaled(value, 1024, [" B", " KiB", " MiB", " GiB", " TiB", " PiB", " EiB"]),
);

export const byteRate = orMissing((value) => `${bytes(Math.round(value))}/s`);

/**
 * @param {Amount} value
 * @param {unknown} [unit] Such as "records".
 */
export function rate(value, unit) {
  const suffix = typeof unit === "string" && unit ? ` ${unit}/s` : "/s";
  return orMissing((known) => compact(known) + suffix)(value);
}

export const percent = orMissing((fraction) => `${Number((fraction * 100).toFixed(1))} %`);

/** Milliseconds in their two largest units. */
export const duration = orMissing((ms) => {
  const [sign, size] = [ms < 0 ? "-" : "", Math.abs(ms)];
  if (size < 999.5) return `${short(ms)} ms`;
  if (size < 59_950) return `${short(ms / 1000)} s`;
  const whole = Math.round(size / 1000) * 1000;
  const first = SPANS.findIndex(([, span]) => whole >= span);
  const [[unit, span], [minorUnit, minorSpan]] = SPANS.slice(first);
  const minor = Math.floor((whole % span) / minorSpan);
  const major = `${sign}${integer(Math.floor(whole / span))} ${unit}`;
  return minor ? `${major} ${minor} ${minorUnit}` : major;
});

/** @type {(value: number, digits?: number) => string} */
const pad = (value, digits = 2) => String(value).padStart(digits, "0");

/** The local time of day. */
export const clock = orMissing((ms) => {
  const date = new Date(ms);
  return `${pad(date.getHours())}:${pad(date.getMinutes())}:${pad(date.getSeconds())}`;
});

/**
 * The local date and time with milliseconds. Kafka's -1 is a dash; a timestamp beyond the
 * calendar stays a number.
 * @param {Amount} ms
 */
export function time(ms) {
  if (ms === null || ms === undefined || Number(ms) === -1) return MISSING;
  const date = new Date(Number(ms));
  if (Number.isNaN(date.getTime())) return String(ms);
  const day = `${date.getFullYear()}-${pad(date.getMonth() + 1)}-${pad(date.getDate())}`;
  return `${day} ${clock(ms)}.${pad(date.getMilliseconds(), 3)}`;
}

export const ago = orMissing((ms) => {
  const seconds = Math.round((Date.now() - ms) / 1000);
  if (Math.abs(seconds) < 2) return "just now";
  return seconds > 0 ? `${duration(seconds * 1000)} ago` : `in ${duration(-seconds * 1000)}`;
});

/**
 * @param {Amount} count
 * @param {string} one
 * @param {string} [many]
 */
export function plural(count, one, many = `${one}s`) {
  return `${integer(count)} ${Number(count) === 1 ? one : many}`;
}

/**
 * Exact for integers of any size. Missing values count as zero.
 * @param {Amount[]} values
 * @returns {number | bigint}
 */
export function sum(values) {
  const known = values.map((value) => value ?? 0);
  const near = known.reduce((/** @type {number} */ total, value) => total + Number(value), 0);
  const isSmall =
    Math.abs(near) <= Number.MAX_SAFE_INTEGER && known.every((v) => typeof v === "number");
  if (isSmall || !known.every((value) => Number.isInteger(Number(value)))) return near;
  return known.reduce((/** @type {bigint} */ total, value) => total + BigInt(value), 0n);
}
