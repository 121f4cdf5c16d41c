// The list of the user's running and recent changes.

import { ago, commandLine, time } from "../lib/format.js";
import { html, useEffect, useRef, useState } from "../lib/html.js";
import { isReachable, messageOf } from "../lib/http.js";
import { attended, cancelJob, isRunning, jobs, loadJobs } from "../lib/jobs.js";
import { refreshAll, useIsVisible } from "../lib/query.js";
import { useStore } from "../lib/store.js";
import { Button } from "../ui/button.js";
import { Dialog } from "../ui/dialog.js";
import { Badge } from "../ui/display.js";
import { Icon } from "../ui/icon.js";
import { Empty, Notice, Spinner } from "../ui/loaded.js";
import { Message } from "../ui/message.js";
import { toast } from "../ui/toast.js";

/** @typedef {import("../lib/jobs.js").Job} Job */

const POLL_MS = 1000;

/** @param {Job} job */
function titleOf({ args }) {
  return args
    .slice(0, 2)
    .filter((word) => !word.startsWith("-"))
    .join(" ");
}

/**
 * @param {Job} job One that has ended.
 * @returns {[import("../ui/display.js").Tone, string]}
 */
function verdictOf({ exit, kind }) {
  if (exit === 0) return ["ok", "Done"];
  if (kind === "stopped") return ["warn", "Stopped"];
  if (kind === "lost") return ["warn", "Unknown"];
  return exit === 10 ? ["warn", "Needs attention"] : ["bad", "Failed"];
}

/** Polls while a job runs, and announces the end of each job that no dialog follows. */
function useJobs() {
  const list = useStore(jobs);
  const isVisible = useIsVisible();
  const followed = useRef(/** @type {string[]} */ ([]));
  useEffect(() => () => jobs.set([]), []);
  useEffect(() => void (isVisible && loadJobs()), [isVisible]);
  useEffect(() => {
    const ended = list.filter((job) => !isRunning(job) && followed.current.includes(job.id));
    for (const job of ended) {
      if (job.exit === 0) toast(`Finished: ${titleOf(job)}`);
      else toast(`${titleOf(job)}: ${job.error ?? "not complete"}`, "bad");
    }
    if (ended.length > 0) refreshAll();
    followed.current = list
      .filter((job) => isRunning(job) && !attended.has(job.id))
      .map(({ id }) => id);
    const timer = isVisible && list.some(isRunning) ? setTimeout(loadJobs, POLL_MS) : 0;
    return () => clearTimeout(timer);
  }, [list, isVisible]);
  return list;
}

/** @param {{job: Job}} props */
function JobItem({ job }) {
  const [refusal, setRefusal] = useState("");
  const stop = () => cancelJob(job.id).catch((error) => setRefusal(messageOf(error)));
  const [tone, verdict] = verdictOf(job);
  const progress = useStore(isReachable) ? job.progress || "Running" : "The node does not answer";
  return html`<li class="job">
    <div class="row">
      <strong>${titleOf(job)}</strong>
      <span class="muted small grow" title=${time(job.started)}>${ago(job.started)}</span>
      ${isRunning(job)
        ? html`<${Button} small icon="stop" onClick=${stop}>Stop<//>`
        : html`<${Badge} tone=${tone}>${verdict}<//>`}
    </div>
    <code class="muted break">${commandLine(job.args)}</code>
    ${isRunning(job) && html`<${Spinner} label=${progress} />`}
    ${job.error && html`<p class="tone-${tone}"><${Message} text=${job.error} /></p>`}
    ${refusal && html`<${Notice} tone="bad">${refusal}<//>`}
  </li>`;
}

export function Jobs() {
  const list = useJobs();
  const [isOpen, setOpen] = useState(false);
  const running = list.filter(isRunning).length;
  const open = () => {
    loadJobs();
    setOpen(true);
  };
  const ordered = [...list].sort(
    (a, b) => Number(isRunning(b)) - Number(isRunning(a)) || b.started - a.started,
  );
  return html`
    <button type="button" class="nav-item" aria-haspopup="dialog" onClick=${open}>
      <${Icon} name="jobs" /><span class="grow">Jobs</span>
      ${running > 0 && html` <${Badge} tone="info"><span class="spinner" />${running} running<//>`}
    </button>
    ${isOpen &&
    html`<${Dialog} title="Jobs" onClose=${() => setOpen(false)}>
      ${list.length > 0
        ? html`<ul class="jobs" tabindex="0" aria-label="Jobs">
            ${ordered.map((job) => html`<${JobItem} key=${job.id} job=${job} />`)}
          </ul>`
        : html`<${Empty} icon="jobs" title="No jobs">
            Your changes through this node appear here. They continue if you close the page.
          <//>`}
    <//>`}
  `;
}
