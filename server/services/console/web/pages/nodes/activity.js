// Follows `corelog cluster activity`: the hour once, and then only the new samples.

import { run, useQuery } from "../../lib/api.js";
import { flag } from "../../lib/format.js";
import { useEffect, useRef } from "../../lib/html.js";
import { useStatus } from "./status.js";

/** @typedef {import("../../lib/api.js").Int} Int */
/**
 * @typedef {Record<string, number | null>} Sample One row of the columns of a broker's history.
 * @typedef {{name: string, bytes_in_per_second: number, bytes_out_per_second: number,
 *   records_in_per_second: number, requests_per_second: number}} Rates
 * @typedef {{topic: string | null, partition: number | null, operations_per_second: number,
 *   bytes_in_per_second: number, bytes_out_per_second: number}} HotPartition
 * @typedef {Rates & {busy: number, connections: number, core: number, pinned: boolean,
 *   partitions: number, hottest_partitions: HotPartition[]}} Core
 * @typedef {{id: number, error: string | null, uptime_seconds: number | null,
 *   damaged_batches: Int | null, repairs: Int | null, skipped_ranges: Int | null,
 *   is_lag_complete: boolean, seconds: number | null, cores: Core[],
 *   hot_cores: {problem: string, remedy: string | null}[],
 *   history: Record<string, (Int | null)[]>}} Broker
 * @typedef {{name: string, members: number, records: Int, seconds: number | null,
 *   is_lag_partial: boolean, is_age_partial: boolean}} Group
 * @typedef {Map<number, Map<number, Sample>>} Samples By broker and time.
 * @typedef {{brokers: Broker[], topics: Rates[] | null, groups: Group[], samples: Samples,
 *   are_rates_complete: boolean, is_lag_complete: boolean, hasRates: boolean}} Activity
 * @typedef {import("../../lib/api.js").Query<Activity>} ActivityQuery
 */

export const PERIOD_MS = 5000;
export const HOUR_MS = 3_600_000;
// A broker goes on measuring its rates for a little longer than this after a request.
const MEASURED_MS = 50_000;

/**
 * Outlives the pages, so that a switch between them fetches no hour again. A broker that is down
 * or has restarted keeps the samples that it had reported.
 * @type {Samples}
 */
const samples = new Map();
/** The brokers that answered last time, and when the measuring of their rates ends. */
let previous = { answered: /** @type {number[]} */ ([]), measuredUntil: 0 };

/** @param {Map<number, Sample> | undefined} series */
function lastTime(series) {
  return Math.max(0, ...(series?.keys() ?? []));
}

/** @param {Broker[]} brokers */
function merge(brokers) {
  for (const id of samples.keys()) if (!brokers.some((one) => one.id === id)) samples.delete(id);
  for (const { id, history } of brokers) {
    const series = samples.get(id) ?? new Map();
    const columns = Object.entries(history);
    history.time_ms.forEach((time, at) => {
      const cells = columns.map(([name, all]) => [name, all[at] && Number(all[at])]);
      series.set(Number(time), Object.fromEntries(cells));
    });
    const oldest = lastTime(series) - HOUR_MS;
    for (const time of series.keys()) if (time <= oldest) series.delete(time);
    samples.set(id, series);
  }
}

/**
 * @param {import("../../lib/query.js").Context} context
 * @param {boolean} hasRates
 * @returns {Promise<Activity>}
 */
async function load(context, hasRates) {
  const ends = previous.answered.map((id) => lastTime(samples.get(id)));
  /** @param {number} since */
  const ask = async (since) => {
    const flags = [...flag("since", since || null), ...flag("no-rates", !hasRates)];
    return /** @type {Activity} */ ((await run(["cluster", "activity", ...flags], context)).value);
  };
  /** @param {Activity} found */
  const answering = (found) => found.brokers.filter((one) => !one.error).map((one) => one.id);
  const since = ends.length > 0 ? Math.min(...ends) : 0;
  let report = await ask(since);
  // A broker that was out of reach has samples from the meantime.
  const hasReturned = answering(report).some((id) => !previous.answered.includes(id));
  if (since && hasReturned) report = await ask(0);
  merge(report.brokers);
  const measuredUntil = hasRates ? Date.now() + MEASURED_MS : previous.measuredUntil;
  previous = { answered: answering(report), measuredUntil };
  return { ...report, samples: new Map(samples), hasRates };
}

/**
 * A broker needs a second for its first rates, so the charts come first and the rates follow.
 * @returns {ActivityQuery}
 */
function useActivity() {
  const loads = useRef(0);
  /** @type {ActivityQuery} */
  const query = useQuery(
    "activity",
    (context) => load(context, (loads.current += 1) > 1 || Date.now() < previous.measuredUntil),
    { refreshMs: PERIOD_MS },
  );
  const { data, refresh } = query;
  useEffect(() => void (data?.hasRates === false && refresh()), [data]);
  return query;
}

/**
 * The status and the activity. When a broker stops or starts to answer, the status follows at once.
 * @returns {{status: import("./status.js").StatusQuery, activity: ActivityQuery}}
 */
export function useCluster() {
  const [status, activity] = [useStatus(), useActivity()];
  const silent = activity.data?.brokers.map((broker) => Boolean(broker.error)).join();
  const before = useRef(silent);
  useEffect(() => {
    if (before.current !== undefined && before.current !== silent) status.refresh();
    before.current = silent;
  }, [silent]);
  return { status, activity };
}
