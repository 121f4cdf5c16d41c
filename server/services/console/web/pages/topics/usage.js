// When topics were last written and read, and the filter for unused ones.

import { ago, duration, MISSING, plural, time } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { Message, Notice, Stat } from "../../ui/index.js";

/** @typedef {import("./types.js").Usage} Usage */
/** @typedef {import("./types.js").Listed} Listed */
/** @typedef {"last_write_ms" | "last_read_ms"} Key */

/** @type {[Key, string][]} */
const USES = [
  ["last_write_ms", "Last write"],
  ["last_read_ms", "Last read"],
];
const PERIODS = [
  { value: "1d", label: "1 day" },
  { value: "7d", label: "7 days" },
  { value: "30d", label: "30 days" },
  { value: "90d", label: "90 days" },
];
const NAMED = 5;

/** @type {(usage: Usage, key: Key) => string} */
function lastUse(usage, key) {
  if (usage[key]) return ago(usage[key]) + (usage.is_use_partial ? " or later" : "");
  const watched = usage.watched_ms ?? null;
  return watched === null ? MISSING : `None in ${duration(Math.floor(watched / 1000) * 1000)}`;
}

/** @type {import("../../ui/table.js").Column<Listed>[]} */
export const USAGE_COLUMNS = USES.map(([key, label]) => ({
  key,
  label,
  numeric: true,
  render: (row) => html`<span class=${row[key] ? "" : "muted"}>${lastUse(row, key)}</span>`,
}));

/** @param {{topic: Usage}} props */
export function UsageStats({ topic }) {
  return USES.map(([key, label]) => {
    const hint = topic[key] && time(topic[key]).slice(0, -".000".length);
    return html`<${Stat} label=${label} value=${lastUse(topic, key)} hint=${hint} />`;
  });
}

/** @param {{value: string, onChange: (value: string) => void}} props */
export function UnusedFilter({ value, onChange }) {
  const isOwn = value !== "" && PERIODS.every((period) => period.value !== value);
  const periods = isOwn ? [...PERIODS, { value, label: value }] : PERIODS;
  return html`<select
    aria-label="Use"
    value=${value}
    onInput=${(/** @type {{currentTarget: HTMLSelectElement}} */ event) =>
      onChange(event.currentTarget.value)}
  >
    <option value="">Used or not</option>
    ${periods.map((it) => html`<option value=${it.value}>Unused for ${it.label}</option>`)}
  </select>`;
}

/** @param {{topics?: {name: string, reason: string}[]}} props */
export function Undecided({ topics = [] }) {
  if (topics.length === 0) return null;
  const lines = [...new Set(topics.map((topic) => topic.reason))].map((reason) => {
    const names = topics.filter((topic) => topic.reason === reason).map((topic) => topic.name);
    return `${names.slice(0, NAMED).join(", ")}${names.length > NAMED ? ", …" : ""}: ${reason}`;
  });
  const title = `Left out: ${plural(topics.length, "topic")} that may have been used`;
  return html`<${Notice} tone="info" title=${title}><${Message} text=${lines.join("\n")} /><//>`;
}
