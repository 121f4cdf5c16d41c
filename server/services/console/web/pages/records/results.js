// The results of a search, as pages or live: their state, their table and their buttons.

import { integer, plural } from "../../lib/format.js";
import { html, useEffect, useState } from "../../lib/html.js";
import { paths, setParams } from "../../lib/router.js";
import { Badge, Button, CommandLine, Empty, Meter, Notice, SelectField } from "../../ui/index.js";
import { RecordTable } from "./rows.js";
import { LIVE_ROWS, mayRecover, useLive, usePage } from "./scan.js";
import { atTerminal, DEFAULT_SIZE, liveCommand, pageCommand, search, SIZES } from "./view.js";

/** @typedef {import("../../lib/html.js").View} View */
/** @typedef {import("./scan.js").Scan} Scan */
/** @typedef {import("./view.js").RecordsView} RecordsView */
/** @typedef {{view: RecordsView, attempt: number, onReload: () => void}} Props */

/** @param {Props} props */
export function Pages({ view, attempt, onReload }) {
  const { args, isReversed } = pageCommand(view);
  const scan = usePage(args, attempt);
  const isRunning = scan.status === "running";
  const tools = html`
    <${PageStatus} view=${view} scan=${scan} />
    <span class="row">
      <${Button}
        small
        icon=${isRunning ? "stop" : "refresh"}
        onClick=${isRunning ? () => scan.cancel() : onReload}
        children=${isRunning ? "Cancel" : "Refresh"}
      />
      <${Turns} view=${view} scan=${scan} />
    </span>
  `;
  const footer = html`<div class="pager spread records-pager">
    <${SelectField}
      label="Records per page"
      options=${SIZES}
      value=${view.size}
      onChange=${(/** @type {string} */ size) => setParams({ size: size !== DEFAULT_SIZE && size })}
    />
    <span class="row"><${Turns} view=${view} scan=${scan} /></span>
  </div>`;
  const rows = isReversed ? scan.rows.reverse() : scan.rows;
  return html`<${Results}
    ...${{ view, scan, args, rows, tools, onReload }}
    isBusy=${isRunning}
    footer=${rows.length > 0 && footer}
    empty=${scan.status === "done" && html`<${NoRecords} view=${view} />`}
  />`;
}

/**
 * A page ends when it is full, so only a search that fits one page knows how many records match.
 * @param {RecordsView} view
 * @param {Scan} scan
 */
function matches({ older, newer }, { rows, cursors }) {
  const count = integer(rows.length);
  if (older || newer) return `${count} matched on this page`;
  return Number(cursors?.remaining ?? 0) > 0 ? `The first ${count} matches` : `${count} matched`;
}

/** @param {{view: RecordsView, scan: Scan}} props */
function PageStatus({ view, scan }) {
  const { status, percent, read, remark } = scan;
  const count = scan.rows.length;
  const counts = `${matches(view, scan)}, ${plural(read, "record")} read`;
  if (status === "running") {
    return html`<span class="row records-status">
      ${read > 0 && html`<${Meter} label="Scanned" value=${percent} max=${100} />`}
      <span>${remark || (read > 0 ? counts : "Reading…")}</span>
    </span>`;
  }
  const total = view.filters.length > 0 ? counts : plural(count, "record");
  return html`<span class="records-status" role="status">
    ${status === "cancelled" ? `Cancelled at ${percent} %: ${counts}` : total}
  </span>`;
}

/** @param {{view: RecordsView, scan: Scan}} props */
function Turns({ view, scan: { cursors } }) {
  const sides = /** @type {const} */ (["older", "newer"]);
  return (view.mode === "newest" ? [...sides].reverse() : sides).map((side, index) => {
    const cursor = cursors?.[`has_${side}`] ? cursors[side] : null;
    const turn = () => {
      if (cursor === null) return;
      search({ [side]: cursor });
      const results = document.querySelector(".records-results");
      if (results && results.getBoundingClientRect().top < 0) results.scrollIntoView();
    };
    // Not `disabled`, which would drop the focus while a page loads.
    return html`<${Button}
      small
      icon=${index === 0 ? "left" : "right"}
      class=${index === 0 ? undefined : "records-next"}
      aria-disabled=${cursor === null}
      onClick=${turn}
      children=${side === "older" ? "Older" : "Newer"}
    />`;
  });
}

/** @param {{view: RecordsView}} props */
function NoRecords({ view: { mode, filters, older, newer, partition } }) {
  const more = older ? "older " : newer ? "newer " : "";
  if (filters.length > 0) {
    return html`<${Empty} icon="filter" title="No ${more}record meets the filters" />`;
  }
  if (more || mode === "offset" || mode === "time") {
    const title = more ? `No ${more}records` : `No records from this ${mode} on`;
    return html`<${Empty} title=${title} />`;
  }
  return html`<${Empty} title="This ${partition ? "partition" : "topic"} has no records">
    Choose Live to see records as they arrive.
  <//>`;
}

/** @param {Props} props */
export function Live({ view, attempt, onReload }) {
  const [isPaused, setPaused] = useState(false);
  const scan = useLive(view, isPaused, attempt);
  const key = JSON.stringify(liveCommand(view));
  useEffect(() => setPaused(false), [key]);
  const { rows, cursors, error, skipped } = scan;
  const state = isPaused ? "Paused" : error ? "Interrupted" : cursors ? "Live" : "Connecting";
  const tone = { Paused: "neutral", Interrupted: "warn", Live: "ok", Connecting: "neutral" }[state];
  const tools = html`
    <span class="row records-status">
      <span role="status"><${Badge} tone=${tone}>${state}<//></span>
      <span>${rows.length >= LIVE_ROWS && "The last "}${plural(rows.length, "record")}</span>
      ${skipped > 0 && html`<span>${plural(skipped, "offset")} skipped to keep up</span>`}
      ${scan.remark && html`<span>${scan.remark}</span>`}
    </span>
    <span class="row">
      <${Button} small icon=${isPaused ? "play" : "pause"} onClick=${() => setPaused(!isPaused)}>
        ${isPaused ? "Resume" : "Pause"}
      <//>
      <${Button} small onClick=${() => scan.clear()}>Clear<//>
    </span>
  `;
  const waiting = html`<${Empty} icon="clock" title="Waiting for records">
    New records${view.filters.length > 0 && " that meet the filters"} appear here, the newest first.
  <//>`;
  return html`<${Results}
    ...${{ view, scan, rows, tools, onReload }}
    args=${liveCommand(view)}
    isBusy=${state === "Connecting"}
    isRecovering=${mayRecover(scan)}
    empty=${state === "Live" && waiting}
    onOpen=${() => setPaused(true)}
  />`;
}

/**
 * @param {{view: RecordsView, scan: Scan, args: string[], rows: Scan["rows"], tools: View,
 *   empty: View, footer?: View, isBusy: boolean, isRecovering?: boolean, onReload: () => void,
 *   onOpen?: () => void}} props
 */
function Results({ view, scan, args, rows, tools, empty, footer, isBusy, onOpen, ...failure }) {
  const { error, notes } = scan;
  return html`<section class="records-results stack" aria-label="Results">
    ${error && html`<${Failure} error=${error} ...${failure} />`}
    ${
      scan.hasRestarted &&
      html`<${Notice} tone="warn" title="The topic was deleted">
        This view shows only the records of a new topic with the same name.
      <//>`
    }
    ${
      notes.length > 0 &&
      html`<${Notice} tone="warn"><span class="lines">${notes.join("\n")}</span><//>`
    }
    <div class="table" aria-busy=${isBusy}>
      <div class="table-tools spread">${tools}</div>
      <${RecordTable} rows=${rows} selected=${view.record} onOpen=${onOpen} />
      ${rows.length === 0 && isBusy && html`<div class="skeleton"><i /><i /><i /></div>`}
      ${rows.length === 0 && empty && html`<div class="table-empty">${empty}</div>`}
      ${footer}
    </div>
    <details class="records-command">
      <summary>The command of this view</summary>
      <${CommandLine} args=${atTerminal(args)} />
    </details>
  </section>`;
}

/**
 * @param {{error: import("../../lib/api.js").CommandError, isRecovering?: boolean,
 *   onReload: () => void}} props
 */
function Failure({ error, isRecovering, onReload }) {
  const failed = error.isDenied ? "You may not read these records" : "Could not read the records";
  const actions = html`
    ${error.isDenied && html`<${Button} small href=${paths.security("explain")}>Explain<//>`}
    <${Button} small onClick=${onReload}>Retry<//>
  `;
  return html`<${Notice}
    tone=${isRecovering ? "warn" : "bad"}
    icon=${error.isDenied ? "lock" : undefined}
    title=${isRecovering ? "The stream broke. Trying again" : failed}
    actions=${actions}
  >
    <span class="lines">${error.message}</span>
  <//>`;
}
