// A share group: the depth of its queues, their oldest records, and its dead letters.

import { bound, duration, integer, MISSING, plural, sum } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { Action, Name, Notice, Stat, Stats, Table, Tabs, useTab } from "../../ui/index.js";
import { age } from "./columns.js";
import { PaceStats } from "./pace.js";
import { Members } from "./tables.js";

/** @typedef {import("./types.js").ShareGroup} ShareGroup */
/** @typedef {import("./types.js").Queue} Queue */
/**
 * @typedef {"lost" | "foreign" | "mismatched" | "aborted" | "duplicate" | "refused"
 *   | "uncertain"} Reason
 */
/** @typedef {{letters: string, reason: Reason, error: string | null}} Skipped */
/**
 * @typedef {Record<Reason, number> &
 *   {sent: Record<string, number>, skipped: Skipped[], undecided: string[]}} Redriven
 */

/** @param {Queue} row */
function oldestRecord({ topic, partition, oldest }) {
  if (oldest === null) return MISSING;
  const link = paths.records(topic, { partition, offset: oldest.offset });
  return html`<a href=${link} title="Show this record">${integer(oldest.offset)}</a>`;
}

/** @param {Queue} row */
function holder({ oldest }) {
  if (!oldest?.holder) return MISSING;
  return html`
    <${Name} text=${oldest.holder} />
    <div class="hint">For ${duration(Number(oldest.held_ms))}</div>
  `;
}

/** @type {import("../../ui/table.js").Column<Queue>[]} */
const COLUMNS = [
  {
    key: "topic",
    label: "Topic",
    render: ({ topic }) => html`<${Name} text=${topic} href=${paths.topic(topic)} />`,
  },
  { key: "partition", label: "Partition", numeric: true },
  { key: "depth", label: "Depth", numeric: true },
  { key: "waiting", label: "Waiting", numeric: true },
  { key: "acquired", label: "Acquired", numeric: true },
  { key: "redeliveries", label: "Redeliveries", numeric: true },
  {
    key: "oldest",
    label: "Oldest record",
    numeric: true,
    value: (row) => row.oldest?.offset ?? null,
    render: oldestRecord,
  },
  {
    key: "age",
    label: "Age",
    numeric: true,
    value: (row) => row.oldest?.age_seconds ?? null,
    render: (row) => age(row.oldest?.age_seconds),
  },
  {
    key: "deliveries",
    label: "Deliveries",
    numeric: true,
    value: (row) => row.oldest?.delivery_count ?? null,
  },
  { key: "holder", label: "Holder", value: (row) => row.oldest?.holder ?? null, render: holder },
];

/**
 * The sum over the queues that report this figure.
 * @param {Queue[]} queues
 * @param {"depth" | "waiting" | "acquired" | "redeliveries"} key
 */
function total(queues, key) {
  const known = queues.map((row) => row[key]).filter((figure) => figure !== null);
  // A queue that has never had a record has no figures, and lacks nothing.
  const isPartial = queues.some((row) => row[key] === null && row.latest !== 0);
  return bound(integer(known.length > 0 ? sum(known) : null), isPartial);
}

/**
 * The group's own letters, as a range if a part of the topic was not read.
 * @param {ShareGroup["dead_letters"]} dead
 */
function letters(dead) {
  if (!dead || dead.waiting === null || Number(dead.unread) === 0) return integer(dead?.waiting);
  return `${integer(dead.waiting)} to ${integer(sum([dead.waiting, dead.unread]))}`;
}

/** @param {{group: ShareGroup}} props */
function Figures({ group: { partitions, dead_letters: dead, pace } }) {
  const ages = partitions.map((row) => Number(row.oldest?.age_seconds ?? -1));
  const oldest = ages.reduce((most, seconds) => Math.max(most, seconds), -1);
  const lacksAge = partitions.some((it) => it.latest === null || it.oldest?.age_seconds === null);
  return html`<${Stats}>
    <${Stat} label="Depth" value=${total(partitions, "depth")} hint="Unfinished" />
    <${Stat} label="Waiting" value=${total(partitions, "waiting")} hint="Failed before" />
    <${Stat} label="Acquired" value=${total(partitions, "acquired")} hint="Held by workers" />
    <${Stat} label="Oldest record" value=${bound(age(oldest < 0 ? null : oldest), lacksAge)} />
    <${PaceStats} pace=${pace} />
    <${Stat} label="Redeliveries" value=${total(partitions, "redeliveries")} />
    <${Stat}
      label="Dead letters"
      value=${letters(dead)}
      hint=${dead
        ? html`<${Name} text=${dead.topic} href=${paths.records(dead.topic)} />`
        : "No dead-letter topic"}
    />
  <//>`;
}

/** @param {{group: ShareGroup}} props */
export function Queues({ group }) {
  const tabs = [
    { id: "queues", label: "Queues" },
    { id: "members", label: "Members", count: group.members.length },
  ];
  const tab = useTab(tabs);
  return html`
    <${Figures} group=${group} />
    <${Tabs} tabs=${tabs} />
    ${tab === "members"
      ? html`<${Members} group=${group} />`
      : html`<${Table}
          label="Queues by partition"
          search="Search topics and holders"
          rows=${group.partitions}
          columns=${COLUMNS}
          rowKey=${(/** @type {Queue} */ row) => `${row.topic}/${row.partition}`}
          empty="No worker has subscribed to a topic"
        />`}
  `;
}

/** @type {[Reason, string][]} */
const REASONS = [
  ["lost", "The original is deleted, and the letter has no copy."],
  ["foreign", "The group does not read the partition that the letter names."],
  [
    "mismatched",
    "The offset has another record or none, the topic was created again, or a copy is not trusted.",
  ],
  ["uncertain", "An earlier letter names the same record, and may or may not have been sent."],
  ["aborted", "The record's transaction was aborted, or is not known to be committed."],
  ["duplicate", "An earlier letter names the same record."],
  ["refused", "The topic refuses the record. Fix the cause, then use group redrive --letters."],
];

/**
 * @param {Redriven} redriven
 * @param {[Reason, string]} reason
 */
function renderSkipped(redriven, [reason, words]) {
  const named = redriven.skipped.filter((one) => one.reason === reason);
  const title = `${plural(redriven[reason], "dead letter")} skipped`;
  return html`<${Notice} tone="warn" title=${title}>
    ${words} Letters: ${named.map((one) => one.letters).join(", ")}. ${named[0]?.error}
  <//>`;
}

/** @param {Redriven} redriven */
function renderRedriven(redriven) {
  const { sent, undecided } = redriven;
  const lines = Object.entries(sent).map(
    ([topic, count]) => html`<p>${plural(count, "record")} to <${Name} text=${topic} /></p>`,
  );
  return html`
    ${lines.length > 0 ? lines : html`<p>There is nothing to send back.</p>`}
    ${REASONS.map((reason) => redriven[reason[0]] > 0 && renderSkipped(redriven, reason))}
    ${undecided.length > 0 &&
    html`<${Notice} tone="warn" title="Stopped at letter ${undecided.join(", ")}">
      The record waits for an open transaction. Redrive again when that has ended.
    <//>`}
  `;
}

/** @param {{group: ShareGroup}} props */
export function Redrive({ group }) {
  /** @param {string[]} flags */
  const command = (...flags) => ["group", "redrive", ...flags, "--", group.name];
  return html`<${Action}
    label="Redrive dead letters"
    submit="Send back"
    icon="send"
    disabled=${group.dead_letters === null && "The group has no dead-letter topic"}
    args=${command()}
    preview=${command("--dry-run")}
    renderPreview=${renderRedriven}
    renderResult=${renderRedriven}
  >
    <p>
      Each record is appended to its partition again, so every group that reads the topic gets it.
      The dead letters stay in their topic, and are not sent twice.
    </p>
  <//>`;
}
