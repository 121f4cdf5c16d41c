// The user's running and recent changes, which outlive their dialogs and the page.

import { request } from "./http.js";
import { Store } from "./store.js";

/**
 * @typedef {object} Job
 * @property {string} id
 * @property {string[]} args
 * @property {number} started
 * @property {string | null} [progress]
 * @property {number | null} [exit]
 * @property {string | null} [error]
 * @property {import("./http.js").FailureKind | "lost"} [kind] Of the error.
 */

/** The end of a job that was running, and that the node no longer lists. */
const LOST = {
  exit: 1,
  kind: /** @type {const} */ ("lost"),
  error:
    "The node no longer knows this job, as after a restart. It may have ended unfinished: " +
    "check what it has changed, and run it again if necessary.",
};

export const jobs = new Store(/** @type {Job[]} */ ([]));
/** Jobs whose end a dialog reports. @type {Set<string>} */
export const attended = new Set();
let latestRequest = 0;

/** @param {Job} job */
export function isRunning(job) {
  return typeof job.exit !== "number";
}

/** A failure keeps the old list; the banner or the login form reports the cause. */
export async function loadJobs() {
  const own = (latestRequest += 1);
  const expected = jobs.value.filter((job) => isRunning(job) || job.kind === "lost");
  try {
    /** @type {Job[]} */
    const listed = (await (await request("GET", "/api/jobs")).json()).jobs;
    const lost = expected.filter(({ id }) => !listed.some((job) => job.id === id));
    if (own === latestRequest) jobs.set([...listed, ...lost.map((job) => ({ ...job, ...LOST }))]);
  } catch {
    // A new array makes the list's poll try again.
    if (own === latestRequest) jobs.set([...jobs.value]);
  }
}

/**
 * Lists a running job that its dialog has lost touch with, even if the node never answers again.
 * @param {Job} job
 */
export function expectJob(job) {
  if (!jobs.value.some(({ id }) => id === job.id)) jobs.set([job, ...jobs.value]);
}

/** @param {string} id */
export async function cancelJob(id) {
  await request("DELETE", `/api/jobs/${encodeURIComponent(id)}`);
  await loadJobs();
}
