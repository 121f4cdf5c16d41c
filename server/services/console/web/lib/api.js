// Runs `corelog` commands on the server, and reads their output as it comes.

import { CommandError, lines, request } from "./http.js";
import { parse } from "./json.js";
import { useLoader } from "./query.js";

export { CommandError, isAbort, messageOf } from "./http.js";
export { refreshAll, useIsVisible } from "./query.js";

/** @typedef {number | bigint} Int */
/** @typedef {import("./http.js").FailureKind} FailureKind */
/** @typedef {{text: string, kind: "remark" | "warning" | "denied"}} Note */
/** @typedef {{percent?: number, read?: number, is_retry?: boolean}} Progress */
/** @typedef {{gaps: string[], gap_kinds: FailureKind[]}} Gaps */
/**
 * @template T
 * @typedef {import("./query.js").Query<T>} Query
 */
/**
 * @typedef {object} Outcome
 * @property {any} value The last value.
 * @property {any[]} values All values, unless `onValue` took them.
 * @property {number} exit 0, or 10 for a verdict such as "unhealthy".
 * @property {Note[]} notes
 * @property {string} [error] What the command said with its verdict.
 * @property {FailureKind} [kind] Of the error.
 */
/**
 * @typedef {object} RunOptions
 * @property {string} [input] Standard input.
 * @property {AbortSignal} [signal]
 * @property {boolean} [isBackground] The request does not keep the session alive.
 * @property {(value: any, text: string) => void} [onValue] Gets the value's JSON text too.
 * @property {(text: string, progress: Progress) => void} [onProgress]
 * @property {(text: string) => void} [onNote]
 * @property {(id: string) => void} [onJob]
 */

const VERDICT = 10;
const MAX_NOTES = 100;

/**
 * @param {string[]} args The words after `corelog`.
 * @param {RunOptions} [options]
 * @returns {Promise<Outcome>}
 */
export async function run(args, options = {}) {
  const { input, signal, isBackground, onValue, onProgress, onNote, onJob } = options;
  const body = { args, input, is_background: isBackground || undefined };
  const response = await request("POST", "/api/command", { body, signal });
  /** @type {Outcome} */
  const outcome = { value: undefined, values: [], exit: -1, notes: [] };
  for await (const batch of lines(response)) {
    for (const line of batch) {
      signal?.throwIfAborted();
      const event = line ? parse(line) : {};
      if ("value" in event) {
        outcome.value = event.value;
        if (onValue) onValue(event.value, line.slice(line.indexOf(":") + 1, line.lastIndexOf("}")));
        else outcome.values.push(event.value);
      } else if ("note" in event) {
        const note = { text: event.note, kind: event.kind };
        if (outcome.notes.length < MAX_NOTES) outcome.notes.push(note);
        onNote?.(event.note);
      } else if ("progress" in event) onProgress?.(event.progress, event);
      else if ("job" in event) onJob?.(event.job);
      else if ("exit" in event) Object.assign(outcome, event);
    }
  }
  const { exit, error, kind, value, notes } = outcome;
  if (exit === 0 || (exit === VERDICT && value !== undefined)) return outcome;
  if (exit < 0) throw new CommandError("The answer ended before the command did.", { status: 0 });
  const message = error ?? notes.at(-1)?.text ?? `The command ended with exit code ${exit}.`;
  throw new CommandError(message, { exit, value, kind });
}

/**
 * Follows the output of a command that reads. Null runs nothing.
 * @param {string[] | null} args
 * @param {{refreshMs?: number, input?: string, all?: boolean}} [options]
 * @returns {Query<any>}
 */
export function useCommand(args, { refreshMs, input, all } = {}) {
  const key = args && JSON.stringify([args, input, all]);
  return useLoader(key, refreshMs, async (context) => {
    const { value, values, exit, notes } = await run(args ?? [], { ...context, input });
    return { data: all ? values : (value ?? null), exit, notes };
  });
}

/**
 * Follows the result of any loader. `key` must change whenever the loader's arguments do.
 * @template T
 * @param {string | null} key
 * @param {(context: import("./query.js").Context) => Promise<T>} load
 * @param {{refreshMs?: number}} [options]
 * @returns {Query<T>}
 */
export function useQuery(key, load, { refreshMs } = {}) {
  return useLoader(key, refreshMs, async (context) => ({ data: await load(context) }));
}

/**
 * Where the raw output of a command that reads records can be downloaded.
 * @param {string[]} args
 * @param {string} name
 */
export function exportUrl(args, name) {
  const words = encodeURIComponent(JSON.stringify(args));
  return `/api/export?args=${words}&name=${encodeURIComponent(name)}`;
}
