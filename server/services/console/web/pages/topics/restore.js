// Brings a topic back from the backup, after a dry run: `corelog topic restore`.

import { bytes, flag, plural, sum } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { Action, CheckboxField, Name, Table, TextField, Time, useForm } from "../../ui/index.js";
import { AsOfFields, asOfFlags, Remarks } from "../../ui/restore.js";
import { nameProblem } from "./create.js";

/** @typedef {import("./types.js").Int} Int */
/**
 * @typedef {{partition: number, start_offset: Int, end_offset: Int, bytes: Int,
 *   saved_ms: Int | null}} Restored
 * @typedef {{dry_run: boolean, name: string, partitions: Restored[], changed: string[],
 *   lost: string[], groups: string[]}} Report
 */

/** @type {import("../../ui/table.js").Column<Restored>[]} */
const COLUMNS = [
  { key: "partition", label: "Partition" },
  { key: "start_offset", label: "Start offset", numeric: true },
  { key: "end_offset", label: "End offset", numeric: true },
  { key: "bytes", label: "Size", numeric: true, render: (row) => bytes(row.bytes) },
  { key: "saved_ms", label: "Saved", render: (row) => html`<${Time} ms=${row.saved_ms} />` },
];

/** @param {Report} report */
function renderReport({ dry_run: isDry, name, partitions, groups, changed, lost }) {
  const offsets = sum(partitions.flatMap((row) => [row.end_offset, -row.start_offset]));
  const size = `${plural(offsets, "offset")} (${bytes(sum(partitions.map((row) => row.bytes)))})`;
  const topic = html`<${Name} text=${name} href=${isDry ? undefined : paths.topic(name)} />`;
  return html`
    <p>${isDry ? "Restores" : "Restored"} ${size} as ${topic}.</p>
    ${groups.length > 0 &&
    html`<p class="row">Groups: ${groups.map((group) => html`<${Name} text=${group} />`)}</p>`}
    <${Remarks} changed=${changed} lost=${lost} />
    <${Table} label="Partitions" rows=${partitions} columns=${COLUMNS} pageSize=${6} />
  `;
}

/**
 * @param {{past: import("./history.js").Past, isTaken: boolean}} props `isTaken`: a live topic has
 *   the name.
 */
export function RestoreTopic({ past: { name, id, deleted_ms: deleted }, isTaken }) {
  const form = useForm({
    state: deleted === null ? "time" : "last",
    time: "",
    target: isTaken ? `${name}-restored` : name,
    groups: false,
    skipsDamaged: false,
  });
  const { target, groups, skipsDamaged } = form.values;
  const time = asOfFlags(form.values);
  const flags = [
    ...flag("id", id),
    ...(time ?? []),
    ...flag("as", target !== name && target),
    ...flag("groups", groups),
    ...flag("skip-damaged", skipsDamaged),
  ];
  const isComplete = time && target && !nameProblem(target);
  /** @param {string[]} more */
  const command = (...more) =>
    isComplete ? ["topic", "restore", ...flags, ...more, "--", name] : null;
  return html`<${Action}
    label="Restore"
    title="Restore ${name}"
    icon="clock"
    small
    wide
    args=${command()}
    preview=${command("--dry-run")}
    isPreviewCostly
    renderPreview=${renderReport}
    renderResult=${renderReport}
    labels=${{ as: "Restore as", "as-of": "Time", "skip-damaged": "Skip damaged objects" }}
    done="Restored ${target}"
    onOpen=${form.reset}
  >
    <p>The records come back in a new topic, with their offsets and the configs of that time.</p>
    <${AsOfFields} last="The last saved state" form=${form}>
      <${TextField}
        label="Restore as"
        mono
        required
        error=${nameProblem(target)}
        ...${form.field("target")}
      />
    <//>
    <${CheckboxField}
      label="Restore the groups' offsets"
      hint="Only groups without members are changed."
      ...${form.field("groups")}
    />
    <${CheckboxField}
      label="Skip damaged objects"
      hint="Their records are left out."
      ...${form.field("skipsDamaged")}
    />
  <//>`;
}
