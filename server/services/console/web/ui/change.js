// A change that a dialog starts: its progress, its end, and its hand-over to the jobs.

import { CommandError, isAbort, messageOf, refreshAll, run } from "../lib/api.js";
import { useLayoutEffect, useRef, useState } from "../lib/html.js";
import { attended, cancelJob, expectJob, loadJobs } from "../lib/jobs.js";
import { toast } from "./toast.js";

/** @typedef {import("../lib/api.js").Outcome} Outcome */
/**
 * @typedef {{tone: import("./display.js").Tone, title: string, text: string}} Problem
 * @typedef {{isRunning?: boolean, job?: string, progress?: string, problem?: Problem,
 *   outcome?: Outcome, isDetached?: boolean}} State `isDetached`: only the job knows the end.
 */

// A closed dialog waits this long for its answer. Then it frees its connection, and the list of
// jobs follows the change.
const LINGER_MS = 2000;
const CONTINUES = "The change continues. Follow it under Jobs.";
/** @type {Problem} */
const UNKNOWN = {
  tone: "warn",
  title: "The connection broke, and the result is unknown",
  text:
    "The change may have been made, may still be running, or may have ended unfinished with its " +
    "node. Look under Jobs, and check the result before you repeat the change.",
};

/**
 * Whether the server may have got the request. A proxy answers with 502 or 504 in its place.
 * @param {unknown} error
 */
function isUnanswered(error) {
  return error instanceof CommandError && [0, 502, 504].includes(error.status ?? -1);
}

/**
 * @param {unknown} error
 * @returns {Problem}
 */
function problemOf(error) {
  const text = messageOf(error);
  const isStopped = error instanceof CommandError && error.kind === "stopped";
  if (isStopped) return { tone: "warn", title: "Stopped", text };
  return { tone: "bad", title: "The command failed", text };
}

/**
 * Tells of a change whose dialog is closed.
 * @param {Problem} problem
 * @param {boolean} isDropped The dialog has only stopped waiting for the answer.
 * @param {string} job
 */
function announce(problem, isDropped, job) {
  if (!isDropped) toast(problem.text, "bad");
  else if (job) toast(CONTINUES, "info");
}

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
    const started = Date.now();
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
      const isUnknown = !reads && isUnanswered(error);
      if (job && (isUnknown || isAbort(error))) expectJob({ id: job, args, started });
      const problem = isUnknown ? UNKNOWN : problemOf(error);
      setState({ problem, isDetached: isUnknown && job !== "" });
      if (!own.isOpen) announce(problem, isAbort(error), job);
    }
    attended.delete(job);
    if (job) loadJobs();
    // A change that failed may have done a part of its work.
    refreshAll();
  }

  const cancel = () =>
    state.job && cancelJob(state.job).catch((error) => update({ problem: problemOf(error) }));
  return { ...state, start, cancel };
}
