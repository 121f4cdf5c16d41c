// Lines for the charts, from the samples of brokers.

import { HOUR_MS, PERIOD_MS } from "./activity.js";

/** @typedef {import("./activity.js").Activity} Activity */
/** @typedef {import("./activity.js").Sample} Sample */
/** @typedef {{value: number | null, isPartial: boolean}} Figure */
/** @typedef {(values: number[]) => number} Combine */

/** @type {Combine} */
export const total = (values) => values.reduce((sum, value) => sum + value, 0);
/** @type {Combine} */
export const highest = (values) => Math.max(...values);
/** @type {Combine} */
export const lowest = (values) => Math.min(...values);

/**
 * The times of the samples within a span. The axis ends where every answering broker has reported,
 * since a sum would dip at a sample that only some have taken. A broker that is far behind, by a
 * stall or by its clock, does not hold the axis back.
 * @param {Activity} activity
 * @param {number} [spanMs]
 */
export function timesOf({ brokers, samples }, spanMs = HOUR_MS) {
  const known = brokers
    .map(({ id, error }) => ({ error, times: [...(samples.get(id)?.keys() ?? [])] }))
    .filter(({ times }) => times.length > 0);
  if (known.length === 0) return [];
  const newest = highest(known.map(({ times }) => highest(times)));
  const ends = known.filter(({ error }) => !error).map(({ times }) => highest(times));
  const end = lowest([newest, ...ends.filter((time) => time >= newest - 2 * PERIOD_MS)]);
  const start = Math.max(lowest(known.map(({ times }) => lowest(times))), end - spanMs);
  return Array.from({ length: (end - start) / PERIOD_MS + 1 }, (_, at) => start + at * PERIOD_MS);
}

/**
 * A column of some brokers at one time, combined. The figure is partial if a broker has no sample,
 * does not know its value, or knows only a part of it.
 * @param {(Sample | undefined)[]} samples
 * @param {string} column
 * @param {Combine} combine
 * @returns {Figure & {hasUnknown: boolean}}
 */
function combined(samples, column, combine) {
  const values = samples.flatMap((sample) => sample?.[column] ?? []);
  // A broker without produce requests has no latency, which is not an unknown one.
  const isLatency = column.startsWith("produce_");
  const hasUnknown = !isLatency && samples.some((sample) => sample?.[column] === null);
  const isPartial = hasUnknown || samples.some((sample) => !sample || sample[`${column}_partial`]);
  return { value: values.length > 0 ? combine(values) : null, isPartial, hasUnknown };
}

/**
 * A column of some brokers over time. A broker that does not know its value leaves a gap, since
 * that is usually brief, and a line without that broker would look like a dip.
 * @param {Activity} activity
 * @param {number[]} ids
 * @param {number[]} times
 * @param {string} column
 * @param {Combine} combine
 */
export function line({ samples }, ids, times, column, combine) {
  const points = times.map((time) =>
    combined(ids.map((id) => samples.get(id)?.get(time)), column, combine),
  );
  return {
    values: points.map(({ value, hasUnknown }) => (hasUnknown ? null : value)),
    partial: points.map(({ isPartial }) => isPartial),
    sign: combine === lowest ? "≤" : "≥",
  };
}

/**
 * The latest value of a column.
 * @param {Activity | undefined} activity
 * @param {string} column
 * @param {Combine} [combine]
 * @param {number} [id] One broker instead of all.
 * @returns {Figure}
 */
export function latest(activity, column, combine = total, id = undefined) {
  if (!activity) return { value: null, isPartial: false };
  const [time] = timesOf(activity, 0);
  const brokers = activity.brokers.filter((one) => (id ?? one.id) === one.id);
  const { samples } = activity;
  const last = brokers.map((one) => (one.error ? undefined : samples.get(one.id)?.get(time)));
  return combined(last, column, combine);
}
