// A change that a dialog starts: its progress, its end, and its hand-over to the jobs.

import { CommandError, isAbort, messageOf, refreshAll, run } from "../lib/api.js";
import { useLayoutEffect, useRef, useState } from "../lib/html.js";
import { attended, cancelJob, loadJobs } from "../lib/jobs.js";
import { toast } from "./toast.js";

/** @typedef {import("../lib/api.js").Outcome} Outcome */
/**
 * @typedef {{isRunning?: boolean, job?: string, progress?: string, error?: string,
 *   outcome?: Outcome, isDetached?: boolean}} State `isDetached`: only the job knows the end.
 */

// A closed dialog waits this long for its answer. Then it frees its connection, and the list of
// jobs follows the change.
const LINGER_MS = 2000;
export const CONTINUES = "The change continues. Follow it under Jobs.";

/** @param {boolean} [reads] The command gets no job, and may be dropped at any time. */
export function useChange(reads) {
  const [state, setState] = useState(/** @type {State} */ ({}));
  const own = useRef({ isOpen: true, hasJob: false, controller: new AbortController() }).current;
  const linger = () => setTimeout(() => own.controller.abort(), LINGER_MS);
  useLayoutEffect(
    () => () => {
      own.isOpen = false;
      // An abort before the job exists could drop the change without a word.
      if (own.hasJob || reads) linger();
    },
    [],
  );
  /** @param {State} change */
  const update = (change) => setState((old) => ({ ...old, ...change }));

  /**
   * @param {string[]} args
   * @param {string | undefined} input
   * @param {(outcome: Outcome, isOpen: boolean) => void} onDone
   */
  async function start(args, input, onDone) {
    let job = "";
    own.hasJob = false;
    setState({ isRunning: true });
    try {
      const outcome = await run(args, {
        input,
        signal: own.controller.signal,
        onProgress: (progress) => update({ progress }),
        onJob: (id) => {
          attended.add((job = id));
          own.hasJob = true;
          if (!own.isOpen) linger();
          update({ job });
        },
      });
      setState({ outcome });
      onDone(outcome, own.isOpen);
    } catch (error) {
      const isBroken = error instanceof CommandError && error.status === 0;
      if (job && (isBroken || isAbort(error))) {
        setState({ isDetached: true });
        if (!own.isOpen) toast(CONTINUES, "info");
      } else if (!isAbort(error)) {
        setState({ error: messageOf(error) });
        if (!own.isOpen) toast(messageOf(error), "bad");
      }
    }
    attended.delete(job);
    if (job) loadJobs();
    // A change that failed may have done a part of its work.
    refreshAll();
  }

  function cancel() {
    if (state.job) cancelJob(state.job).catch((error) => update({ error: messageOf(error) }));
  }

  return { ...state, start, cancel };
}
