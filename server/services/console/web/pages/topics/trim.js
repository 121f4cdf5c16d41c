// Deletes the oldest records of a topic, after a preview.

import { flag, integer, plural, sum } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { Action, Table, useForm } from "../../ui/index.js";
import { NO_POSITION, PositionFields, positionWord } from "../../ui/position.js";
import { valueOf } from "./configs.js";
import { renderLoss, renderUndo } from "./loss.js";

/** @typedef {import("./types.js").Int} Int */
/** @typedef {{partition: number, earliest: Int, deleted: Int, kept: Int}} Deletion */
/** @typedef {{partitions: Deletion[], loss: import("./loss.js").Loss}} Preview */

const POSITIONS = [
  { value: "time", label: "Records before a time" },
  { value: "offset", label: "Records before an offset" },
  { value: "end", label: "All records" },
];
/** @type {import("../../ui/table.js").Column<Deletion>[]} */
const COLUMNS = [
  { key: "partition", label: "Partition" },
  { key: "deleted", label: "Offsets deleted", numeric: true },
  { key: "kept", label: "Offsets kept", numeric: true },
  { key: "earliest", label: "New earliest offset", numeric: true },
];

/** @param {Preview} preview */
function renderPreview({ partitions, loss }) {
  const deleted = plural(sum(partitions.map((row) => row.deleted)), "offset");
  return html`
    <p>Deletes ${deleted} and keeps ${integer(sum(partitions.map((row) => row.kept)))}.</p>
    <p class="hint">Transaction markers and compaction leave fewer records than offsets.</p>
    <${Table} label="Preview" rows=${partitions} columns=${COLUMNS} pageSize=${6} />
    ${loss.undo && renderUndo({ loss })}
  `;
}

/** @param {Preview} preview */
function renderWarning(preview) {
  return preview.partitions.some((row) => row.deleted > 0) && renderLoss(preview);
}

/**
 * Why a broker would refuse; empty if it would not, or if the configs are unknown.
 * @param {import("./types.js").Configs} configs
 */
function refusal(configs) {
  const [mirror, policy] = [valueOf(configs, "mirror.name"), valueOf(configs, "cleanup.policy")];
  if (mirror) return `The mirror ${mirror} writes this topic. Trim the topic at the source.`;
  if (!policy?.includes("compact") || policy.includes("delete")) return "";
  return "A compacted topic cannot be trimmed: it keeps the last record of each key.";
}

/** @param {{name: string, isTiered: boolean, configs: import("./types.js").Configs}} props */
export function Trim({ name, isTiered, configs }) {
  const form = useForm({ ...NO_POSITION, position: "time" });
  const before = positionWord(form.values);
  const flags = [...flag("before", before), ...flag("partition", form.values.partition)];
  /** @param {string[]} more */
  const command = (...more) => before && ["topic", "delete-records", ...flags, ...more, "--", name];
  return html`<${Action}
    label="Trim"
    title="Trim topic"
    submit="Delete records"
    icon="scissors"
    wide
    outdated=${refusal(configs)}
    labels=${{ before: "Delete" }}
    args=${command()}
    preview=${refusal(configs) ? null : command("--dry-run")}
    renderPreview=${renderPreview}
    renderWarning=${renderWarning}
    confirm=${name}
    done="Trimmed ${name}"
    onOpen=${form.reset}
  >
    <p>The oldest records are deleted. The other records keep their offsets.</p>
    ${isTiered && html`<p>They are deleted from the object store too.</p>`}
    <${PositionFields} label="Delete" options=${POSITIONS} form=${form} />
  <//>`;
}
