// Commands whose cost grows with the cluster. The longer one takes, the more rarely it is polled.

import { run, useCommand, useQuery } from "./api.js";
import { useMemo, useRef } from "./html.js";

/**
 * @template T
 * @typedef {import("./api.js").Query<T>} Query
 */
/** @typedef {import("./api.js").Note} Note */

// The second answer comes early: brokers measure rates only once they have been asked.
const SECOND_POLL_MS = 2000;
const LEAST_POLL_MS = 5000;
// A command runs for about 0.5 % of the time, so that ten open consoles cost producers little.
const REST_FACTOR = 200;
// Brokers stop measuring rates a minute after the last request.
const MOST_POLL_MS = 45_000;

/** @param {number} started When a command that has just ended began, by `performance.now`. */
export function restAfter(started) {
  return Math.min(MOST_POLL_MS, REST_FACTOR * (performance.now() - started));
}

/**
 * Like `useCommand`, with polls in proportion to the command's time.
 * @param {string[] | null} args
 * @returns {Query<any>}
 */
export function useCostlyCommand(args) {
  const last = useRef({ refreshMs: 0, notes: /** @type {Note[]} */ ([]) }).current;
  const query = useQuery(
    args && JSON.stringify(args),
    async (context) => {
      const started = performance.now();
      // A failure takes long because of its retries, which says nothing about the cost.
      last.refreshMs = LEAST_POLL_MS;
      const { value, notes } = await run(args ?? [], context);
      const rest = restAfter(started);
      last.refreshMs = context.isBackground ? Math.max(LEAST_POLL_MS, rest) : SECOND_POLL_MS;
      last.notes = notes;
      return value;
    },
    { refreshMs: last.refreshMs },
  );
  return { ...query, notes: last.notes };
}

/**
 * A list that appears with the plain command, and gains its details when `flag` has returned them.
 * @template Row
 * @param {string[]} args
 * @param {string} flag
 * @param {string} field The name of the list in the command's output.
 * @param {keyof Row} key
 * @returns {{list: Query<Row[]>, details: Query<import("./api.js").Gaps>}}
 */
export function useDetailedList(args, flag, field, key) {
  const plain = useCommand(args);
  const details = useCostlyCommand(plain.data || plain.error ? [...args, flag] : null);
  // After a change the plain list is the first to know which rows there are.
  const isPlainNewer = !details.data || (plain.updatedAt ?? 0) > (details.updatedAt ?? 0);
  const data = useMemo(() => {
    /** @type {(Row[] | undefined)[]} */
    const [rows, detailed] = [plain.data?.[field], details.data?.[field]];
    if (!isPlainNewer || !rows || !detailed) return detailed ?? rows;
    const known = new Map(detailed.map((row) => [row[key], row]));
    return rows.map((row) => ({ ...known.get(row[key]), ...row }));
  }, [plain.data, details.data, isPlainNewer, field, key]);
  return { list: { ...(isPlainNewer ? plain : details), data }, details };
}
