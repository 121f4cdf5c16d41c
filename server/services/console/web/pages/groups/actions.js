// The changes of a group: other offsets, after a preview, and its deletion.

import { flag, integer, MISSING, plural, sum } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { navigate, paths } from "../../lib/router.js";
import {
  Action,
  Notice,
  NumberField,
  SelectField,
  Table,
  TextField,
  useForm,
} from "../../ui/index.js";
import { NO_POSITION, PositionFields, positionWord } from "../../ui/position.js";

/** @typedef {import("./types.js").Group} Group */
/** @typedef {import("./types.js").Int} Int */
/** @typedef {{partition: number, before: Int | null, after: Int}} Move */

const POSITIONS = [
  { value: "earliest", label: "The earliest record" },
  { value: "latest", label: "The end" },
  { value: "time", label: "A time" },
  { value: "offset", label: "An offset" },
  { value: "shift", label: "The offset, shifted" },
];

/** @param {Move} move */
export function effect({ before, after }) {
  if (before === null) return MISSING;
  if (after === before) return "No change";
  const change = sum([after, -before]);
  return change > 0 ? `Skips ${integer(change)}` : `Reads ${integer(-change)} again`;
}

/** @type {import("../../ui/table.js").Column<Move>[]} */
const COLUMNS = [
  { key: "partition", label: "Partition" },
  { key: "before", label: "Before", numeric: true },
  { key: "after", label: "After", numeric: true },
  { key: "effect", label: "Effect", value: effect },
];

/** @param {{partitions: Move[]}} preview */
function renderPreview({ partitions }) {
  return html`<${Table} label="Preview" rows=${partitions} columns=${COLUMNS} pageSize=${6} />`;
}

/** @param {{group: Group}} props */
function InUse({ group: { members } }) {
  if (members.length === 0) return null;
  return html`<${Notice} tone="warn" title="The group has ${plural(members.length, "member")}">
    Stop its consumers first. The broker refuses this change until they have left.
  <//>`;
}

/** @param {{group: Group}} props */
export function ResetOffsets({ group }) {
  const topics = [...new Set(group.partitions.map((row) => row.topic))];
  const form = useForm({ ...NO_POSITION, position: "earliest", shift: "", topic: topics[0] ?? "" });
  const { topic, partition, shift } = form.values;
  const word = positionWord(form.values);
  const to = word === "shift" ? flag("by", /^-?\d+$/.test(shift) && shift) : flag("to", word);
  const flags = [...flag("topic", topic), ...flag("partition", partition), ...to];
  /** @param {string[]} more */
  const command = (...more) =>
    topic && to.length > 0 ? ["group", "reset", ...flags, ...more, "--", group.name] : null;
  return html`<${Action}
    label="Reset offsets"
    icon="refresh"
    wide
    args=${command()}
    preview=${command("--dry-run")}
    renderPreview=${renderPreview}
    labels=${{ to: "Continue at", by: "Shift" }}
    confirm=${group.name}
    done="Reset the offsets in ${topic}"
    onOpen=${form.reset}
  >
    <${InUse} group=${group} />
    ${topics.length > 0
      ? html`<${SelectField} label="Topic" options=${topics} ...${form.field("topic")} />`
      : html`<${TextField} label="Topic" mono required ...${form.field("topic")} />`}
    <${PositionFields} label="Continue at" options=${POSITIONS} form=${form}>
      ${form.values.position === "shift" &&
      html`<${NumberField} label="Shift" hint="Negative to go back" ...${form.field("shift")} />`}
    <//>
  <//>`;
}

/** @param {{group: Group}} props */
export function DeleteGroup({ group }) {
  return html`<${Action}
    label="Delete"
    title="Delete group"
    submit="Delete group"
    icon="trash"
    kind="danger"
    args=${["group", "delete", "--", group.name]}
    confirm=${group.name}
    done="Deleted group ${group.name}"
    onDone=${() => navigate(paths.groups())}
  >
    <${InUse} group=${group} />
    ${group.type === "share"
      ? html`<p>The state of its queues is lost. New workers start at share.auto.offset.reset.</p>`
      : html`<p>
          The committed offsets are lost. The next consumer starts at its auto.offset.reset.
        </p>`}
  <//>`;
}
