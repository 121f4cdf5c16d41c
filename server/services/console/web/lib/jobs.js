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
 */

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
  try {
    const answer = await (await request("GET", "/api/jobs")).json();
    if (own === latestRequest) jobs.set(answer.jobs);
  } catch {
    // A new array makes the list's poll try again.
    if (own === latestRequest) jobs.set([...jobs.value]);
  }
}

/** @param {string} id */
export async function cancelJob(id) {
  await request("DELETE", `/api/jobs/${encodeURIComponent(id)}`);
  await loadJobs();
}
