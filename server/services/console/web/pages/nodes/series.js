// Lines for the charts, from the samples of brokers.

import { HOUR_MS, PERIOD_MS } from "./activity.js";

/** @typedef {import("./activity.js").Activity} Activity */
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
 * A column of some brokers, combined. Null where none of them has a value.
 * @param {Activity} activity
 * @param {number[]} ids
 * @param {number[]} times
 * @param {string} column
 * @param {Combine} combine
 */
export function line({ samples }, ids, times, column, combine) {
  return times.map((time) => {
    const values = ids.flatMap((id) => samples.get(id)?.get(time)?.[column] ?? []);
    return values.length > 0 ? combine(values) : null;
  });
}

/**
 * The latest value of a column.
 * @param {Activity | undefined} activity
 * @param {string} column
 * @param {Combine} [combine]
 * @param {number} [id] One broker instead of all.
 */
export function latest(activity, column, combine = total, id = undefined) {
  if (!activity) return null;
  const brokers = activity.brokers.filter((one) => !one.error && (id ?? one.id) === one.id);
  const ids = brokers.map((one) => one.id);
  return line(activity, ids, timesOf(activity, 0), column, combine)[0] ?? null;
}
