// Gives a group the offsets that the backup has, after a dry run: `corelog group restore`.

import { flag, plural } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { Action, CheckboxField, Name, Table, TextField, Time, useForm } from "../../ui/index.js";
import { AsOfFields, asOfFlags, Remarks } from "../../ui/restore.js";
import { effect } from "./actions.js";

/** @typedef {import("./types.js").Int} Int */
/**
 * @typedef {{topic: string, partition: number, before: Int | null, after: Int,
 *   time_ms: Int}} Position
 */

/** @type {import("../../ui/table.js").Column<Position>[]} */
const COLUMNS = [
  { key: "topic", label: "Topic", wrap: true, render: (it) => html`<${Name} text=${it.topic} />` },
  { key: "partition", label: "Partition" },
  { key: "before", label: "Before", numeric: true },
  { key: "after", label: "After", numeric: true },
  { key: "effect", label: "Effect", value: effect },
  { key: "time_ms", label: "Committed", render: (it) => html`<${Time} ms=${it.time_ms} />` },
];

/** @param {{dry_run: boolean, partitions: Position[], changed: string[], lost: string[]}} report */
function renderReport({ dry_run: isDry, partitions, changed, lost }) {
  return html`
    <p>${isDry ? "Restores" : "Restored"} ${plural(partitions.length, "offset")}.</p>
    <${Remarks} changed=${changed} lost=${lost} />
    <${Table} label="Offsets" rows=${partitions} columns=${COLUMNS} pageSize=${6} />
  `;
}

/**
 * @param {{name?: string, exists?: boolean}} props Without a name the form asks for one, since no
 *   list has the deleted groups.
 */
export function RestoreGroup({ name, exists }) {
  const form = useForm({
    state: exists ? "time" : "last",
    time: "",
    group: "",
    topic: "",
    skipsDamaged: false,
  });
  const group = name ?? form.values.group;
  const time = asOfFlags(form.values);
  const flags = [
    ...(time ?? []),
    ...flag("topic", form.values.topic.trim()),
    ...flag("skip-damaged", form.values.skipsDamaged),
  ];
  /** @param {string[]} more */
  const command = (...more) =>
    time && group ? ["group", "restore", ...flags, ...more, "--", group] : null;
  return html`<${Action}
    label="Restore offsets"
    icon="clock"
    wide
    args=${command()}
    preview=${command("--dry-run")}
    isPreviewCostly
    renderPreview=${renderReport}
    renderResult=${renderReport}
    labels=${{ "as-of": "Time", "skip-damaged": "Skip damaged objects" }}
    confirm=${form.values.state === "time" && group ? group : undefined}
    done="Restored the offsets of ${group}"
    onOpen=${form.reset}
  >
    <p>The offsets come from the cluster's backup. Stop the group's consumers first.</p>
    ${name === undefined &&
    html`<${TextField} label="Group" mono required ...${form.field("group")} />`}
    <${AsOfFields} last="The state before a deletion" form=${form}>
      <${TextField} label="Topic" mono placeholder="All" ...${form.field("topic")} />
    <//>
    <${CheckboxField}
      label="Skip damaged objects"
      hint="Older offsets may come back in place of theirs."
      ...${form.field("skipsDamaged")}
    />
  <//>`;
}
